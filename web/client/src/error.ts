import type { Problem } from "./types.js";

/**
 * The API's error codes, and those of failures without an error document:
 *
 * - `connection_failed`: no node was reached, or the connection broke.
 * - `timeout`: no complete response arrived within `timeout`.
 * - `aborted`: the request's `signal` was aborted.
 * - `unexpected_response`: the response was not from the API, such as a proxy's error page.
 */
export type ErrorCode = Problem["code"] | "connection_failed" | "timeout" | "aborted" | "unexpected_response";

/** The error with which every request of the client rejects. */
export class FlashsaleError extends Error {
    override readonly name = "FlashsaleError";
    /** The HTTP status, or 0 if there was no response. */
    status = 0;
    /** The error document, with the additional fields of its code, such as `available` for `sold_out`. */
    problem: Partial<Problem> = {};
    /** The response's `X-Request-Id`, which also appears in the nodes' logs. */
    requestId: string | undefined;
    /** The response's `Retry-After`, in seconds. */
    retryAfter: number | undefined;
    /**
     * True if the request may have taken effect, in its last attempt or an earlier one. Repeat the call with
     * `idempotencyKey` to get the result. If the route takes no key, read the object.
     */
    outcomeUnknown = false;
    /** The key that the request was sent with, if its route takes one. */
    idempotencyKey: string | undefined;

    constructor(
        readonly code: ErrorCode,
        /** The cause and the remedy, in English. The same as `message`. */
        readonly detail: string,
        options?: { cause?: unknown },
    ) {
        super(detail, options);
    }
}

/** Converts an unsuccessful response. `text` is its body. */
export function responseError(response: Response, text: string): FlashsaleError {
    const { status, headers } = response;
    const problem = parseProblem(text);
    const error = problem
        ? new FlashsaleError(problem.code, problem.detail)
        : new FlashsaleError(
              "unexpected_response",
              `the response with status ${String(status)} is not from the flashsale API; check baseUrl and any proxy`,
          );
    error.status = status;
    error.problem = problem ?? {};
    error.requestId = headers.get("x-request-id") ?? undefined;
    // Nodes send seconds. A proxy can also send a date.
    const retryAfter = headers.get("retry-after") ?? "";
    const seconds = /^\d+$/.test(retryAfter)
        ? Number(retryAfter)
        : (Date.parse(retryAfter) - Date.now()) / 1000;
    if (seconds >= 0) error.retryAfter = seconds;
    return error;
}

function parseProblem(text: string): Problem | undefined {
    try {
        const problem = JSON.parse(text) as Partial<Problem>;
        return typeof problem.code === "string" && typeof problem.detail === "string"
            ? (problem as Problem)
            : undefined;
    } catch {
        return undefined;
    }
}

export function abortError(signal: AbortSignal): FlashsaleError {
    return new FlashsaleError("aborted", "the request was aborted", { cause: signal.reason });
}
