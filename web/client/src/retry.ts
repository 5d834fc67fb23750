import { abortError, type FlashsaleError } from "./error.js";

const FIRST_DELAY_MS = 250;
const MAX_DELAY_MS = 5_000;
/** A call fails rather than wait longer than this for one retry. */
export const MAX_RETRY_AFTER_SECONDS = 60;

/** Returns whether the same request can succeed later or on another node. */
export function isTransient({ code, status }: FlashsaleError): boolean {
    return code === "connection_failed" || code === "timeout" || isTransientStatus(status);
}

export function isTransientStatus(status: number): boolean {
    return [408, 429, 502, 503, 504].includes(status);
}

/** Returns why `fetch` failed. Node reports that, and browsers do not. */
export function failureCode(error: unknown): string | undefined {
    return (error as { cause?: { code?: string } } | undefined)?.cause?.code;
}

/** Returns whether a node may have executed the attempt that failed with `error`. */
export function isAmbiguous({ code, status, cause }: FlashsaleError): boolean {
    const reason = failureCode(cause);
    if (reason === "ECONNREFUSED" || reason === "ENOTFOUND") return false;
    // Only a node's own 503 promises no effect. A proxy also sends 503 when its connection to the node breaks.
    if (code === "unavailable" || code === "overloaded") return false;
    return status < 300 || status >= 500;
}

/**
 * Returns whether the shard rejected the request after it looked up the idempotency key. It would have replayed
 * a success, so no earlier attempt with that key succeeded.
 */
export function followsKeyLookup({ code, status }: FlashsaleError): boolean {
    const isEarlier = ["forbidden", "challenge_required", "unexpected_response"].includes(code);
    return !isEarlier && [403, 409, 410, 412].includes(status);
}

/** Returns the milliseconds before retry number `retry`. Jitter spreads out clients that failed together. */
export function retryDelay(retry: number, { retryAfter = 0 }: FlashsaleError): number {
    const backoff = Math.min(FIRST_DELAY_MS * 2 ** (retry - 1), MAX_DELAY_MS);
    const jitter = (Math.random() * backoff) / 2;
    return Math.round(Math.max(backoff / 2, Math.min(retryAfter, MAX_RETRY_AFTER_SECONDS) * 1000) + jitter);
}

export function sleep(milliseconds: number, signal: AbortSignal | undefined): Promise<void> {
    let timer: ReturnType<typeof setTimeout>;
    const elapsed = new Promise<void>((resolve) => (timer = setTimeout(resolve, milliseconds)));
    return abortable(elapsed, signal).finally(() => {
        clearTimeout(timer);
    });
}

/** Settles as `work` does, or rejects as soon as `signal` is aborted. */
export function abortable<T>(work: T | Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    return new Promise((resolve, reject) => {
        const stopListening = onAbort(signal, (aborted) => {
            reject(abortError(aborted));
        });
        Promise.resolve(work).finally(stopListening).then(resolve, reject);
    });
}

/** Calls `action` when `signal` is aborted, or now if it already is. Returns a function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, action: (signal: AbortSignal) => void): () => void {
    const listener = () => {
        if (signal?.aborted) action(signal);
    };
    listener();
    signal?.addEventListener("abort", listener);
    return () => signal?.removeEventListener("abort", listener);
}
