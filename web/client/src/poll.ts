import type { RequestOptions, WaitOptions } from "./options.js";
import { sleep } from "./retry.js";

/** Returns the options for the requests of a wait or a stream, which outlast failures by default. */
export function persistent(options: RequestOptions): RequestOptions {
    return { ...options, maxRetries: options.maxRetries ?? Infinity };
}

/** Calls `read` until `interval`, which gives the seconds before the next poll, returns null for the result. */
export async function poll<T>(
    read: (options: RequestOptions) => Promise<T>,
    interval: (value: T, polls: number) => number | null,
    options: WaitOptions<T> = {},
): Promise<T> {
    for (let polls = 1; ; polls++) {
        const value = await read(persistent(options));
        options.onUpdate?.(value);
        const seconds = interval(value, polls);
        if (seconds === null) return value;
        // Jitter spreads out the buyers who joined at the same moment.
        await sleep(seconds * (1000 + Math.random() * 100), options.signal);
    }
}
