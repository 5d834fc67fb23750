// The server's time. The device's clock can be wrong, so the page uses only its monotonic timer.

/** A sample this far behind the estimate means that the estimate is wrong, not that the response was slow. */
const RESET_MS = 10_000;

let offset: number | undefined;

/** Records a time that the server has reached. Responses only arrive late, so the latest sample is the best. */
export function observe(serverTime: number): void {
    const sample = serverTime - performance.now();
    if (offset === undefined || sample > offset || sample < offset - RESET_MS) offset = sample;
}

export function now(): number {
    return performance.now() + (offset ?? performance.timeOrigin);
}

/** Returns the milliseconds until `time`, which are negative once it has passed. */
export function until(time: string): number {
    return Date.parse(time) - now();
}
