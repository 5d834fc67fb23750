import type { FlashsaleError } from "./error.js";
import type { CaptchaChallenge } from "./types.js";

/** A retry that is about to start. */
export interface Retry {
    /** Why the previous attempt failed. */
    error: FlashsaleError;
    /** 1 for the first retry. */
    retry: number;
    /** Milliseconds until the retry. */
    delay: number;
}

/** Options that can be set for the client and overridden for one call. */
export interface CommonOptions {
    /** Milliseconds to wait for the response to each attempt. Default: 15,000. */
    timeout?: number | undefined;
    /** The most retries after the first attempt. Default: 8, which takes about 20 seconds. */
    maxRetries?: number | undefined;
    /** Called before each retry, and before a stream reconnects. */
    onRetry?: ((retry: Retry) => void) | undefined;
    /** Called with each response, including those that are retried. Do not read its body. */
    onResponse?: ((response: Response) => void) | undefined;
    /** Returns a token from the cluster's CAPTCHA service. A proof of work needs no callback. */
    solveCaptcha?:
        ((challenge: CaptchaChallenge, signal?: AbortSignal) => string | Promise<string>) | undefined;
}

export interface ClientOptions extends CommonOptions {
    /**
     * The URL of a node or load balancer. With several, the client uses the first until it fails, then the next.
     * In a browser, the default is the page's origin.
     */
    baseUrl?: string | readonly string[] | undefined;
    /** An operator's token or a buyer's JWT. A function is called before each attempt, so it can renew a JWT. */
    token?: string | (() => string | undefined | Promise<string | undefined>) | undefined;
    /** The `Buyer-Id` header. It needs a `service` token, unless `auth.buyers` is `"open"`. */
    buyerId?: string | undefined;
    /** Authenticates with the cookie that `session.create` sets. Only for pages that a node serves. */
    session?: boolean | undefined;
    /** Replaces the global `fetch`. */
    fetch?: typeof fetch | undefined;
    /** Whether a server sends concurrent calls of `reservations.create` in one request. Default: true. */
    batch?: boolean | undefined;
}

export interface RequestOptions extends CommonOptions {
    /** Stops the call, including its retries. The call then rejects with the code `aborted`. */
    signal?: AbortSignal | undefined;
}

export interface IdempotentOptions extends RequestOptions {
    /** Default: a random key for this call and its retries. Set it to repeat a call after a reload or restart. */
    idempotencyKey?: string | undefined;
}

export interface ReserveOptions extends IdempotentOptions {
    /** Overrides the client's `batch` option. */
    batch?: boolean | undefined;
}

export interface RevisionOptions extends RequestOptions {
    /** Fails with `precondition_failed` unless the product has this `revision`. */
    ifMatch?: number | undefined;
}

export interface PutOptions extends RevisionOptions {
    /** `"*"` fails with `precondition_failed` if the product exists. */
    ifNoneMatch?: "*" | undefined;
}

export interface EraseOptions extends RequestOptions {
    /** Also erases a buyer whose units count against a limit in a running sale. They can then buy again. */
    force?: boolean | undefined;
}

/** A wait outlasts failures of the cluster or the network, unless the call sets `maxRetries`. */
export interface WaitOptions<T> extends RequestOptions {
    /** Called with the result of each poll, including the last. */
    onUpdate?: ((value: T) => void) | undefined;
}

export interface PaymentWaitOptions<T> extends WaitOptions<T> {
    /** Keeps waiting during `requires_action`. Set it once the buyer has been sent to 3-D Secure. */
    afterAction?: boolean | undefined;
}
