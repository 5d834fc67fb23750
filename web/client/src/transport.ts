import { Batcher } from "./batcher.js";
import { solve } from "./challenge.js";
import { abortError, FlashsaleError, responseError } from "./error.js";
import type { ClientOptions, PutOptions, RequestOptions, ReserveOptions } from "./options.js";
import {
    failureCode,
    abortable,
    followsKeyLookup,
    isAmbiguous,
    isTransient,
    MAX_RETRY_AFTER_SECONDS,
    onAbort,
    retryDelay,
    sleep,
} from "./retry.js";

const TIMEOUT_MS = 15_000;
const DOWNLOAD_TIMEOUT_MS = 600_000;
const MAX_RETRIES = 8;
/** A solution can be refused because the difficulty rose or another node received a single-use token. */
const MAX_CHALLENGES = 4;
const MAX_UNRESOLVED = 10_000;

export interface Call {
    method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
    path: string;
    query?: object | undefined;
    /** A `Blob` is sent as it is, and anything else as JSON. */
    body?: object | undefined;
    /** The route takes an `Idempotency-Key`. */
    keyed?: boolean;
    /** A second execution has its own effect, so the call is retried only after attempts that had none. */
    once?: boolean;
    /** The call can be partly done after a 503. */
    spansShards?: boolean;
    /** The call changes nothing, although its method is not `GET`. */
    readOnly?: boolean;
    /** The route needs no credentials. Sending none lets a CDN cache the response. */
    anonymous?: boolean;
    /** Sends the header of a session even if the client has no `session` option. */
    session?: boolean;
    /** Replaces the client's `timeout` for a route that is slow by design. */
    timeout?: number;
    /** The call reserves this product, so it can be part of a batch. */
    productId?: string;
}

export type CallOptions = ReserveOptions & PutOptions;

/** The state that a client shares with those from its `forBuyer`. */
export interface Shared {
    urls: readonly string[];
    /** The index of the URL in use. */
    current: number;
    /** Keyed calls that ended with an unknown outcome, oldest first. It stays unknown if a repeat fails too. */
    unresolved: Set<string>;
    /** One for each URL. Only on a server. */
    batchers?: Batcher[];
}

/** Returns a random key. Unlike `crypto.randomUUID`, it also works in pages on plain HTTP. */
export function newIdempotencyKey(): string {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** A template tag that builds a path below `/v1` and percent-encodes each id. */
export function v1(parts: TemplateStringsArray, ...ids: (string | number)[]): string {
    return `/v1${String.raw(parts, ...ids.map(encodeURIComponent))}`;
}

export function newShared(baseUrl: ClientOptions["baseUrl"]): Shared {
    const given = baseUrl ?? (typeof location === "undefined" ? [] : location.origin);
    const urls = [given].flat().map((url) => url.trim().replace(/\/+$/, ""));
    if (!urls.length || !urls.every((url) => /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/i.test(url))) {
        throw new TypeError(
            'baseUrl must be one or more http or https URLs, such as "http://127.0.0.1:8080"',
        );
    }
    const shared: Shared = { urls, current: 0, unresolved: new Set() };
    // The pages' build defines `globalThis.process` as undefined, which removes the batcher from their bundles.
    if ((globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node) {
        // Electron's pages have a `process`. In Cloudflare Workers, one request cannot do I/O for another.
        const isWorker = typeof navigator !== "undefined" && navigator.userAgent === "Cloudflare-Workers";
        if (typeof document === "undefined" && !isWorker)
            shared.batchers = urls.map((url) => new Batcher(url));
    }
    return shared;
}

/** Sends calls: authentication, idempotency keys, retries, failover and challenges. */
export class Transport {
    // Private fields keep the token out of `console.log(client)`.
    readonly #options: ClientOptions;
    readonly #shared: Shared;

    constructor(options: ClientOptions, shared: Shared) {
        this.#options = options;
        this.#shared = shared;
    }

    get<T>(path: string, options: RequestOptions | undefined, query?: object): Promise<T> {
        return this.send({ method: "GET", path, query }, options);
    }

    /** Sends a `POST` with an idempotency key. */
    post<T>(path: string, body: object | undefined, options: CallOptions | undefined): Promise<T> {
        return this.send({ method: "POST", path, body, keyed: true }, options);
    }

    download(path: string, query: object | undefined, options: RequestOptions | undefined): Promise<Blob> {
        const call: Call = { method: "GET", path, query, timeout: DOWNLOAD_TIMEOUT_MS };
        return this.execute(call, options, (response) => response.blob());
    }

    /** Deletes an entry. It also succeeds if a retry finds that an earlier attempt has deleted the entry. */
    async remove(path: string, options: RequestOptions | undefined): Promise<void> {
        try {
            await this.send({ method: "DELETE", path }, options);
        } catch (error) {
            if (!(error instanceof FlashsaleError && error.code === "not_found" && error.outcomeUnknown))
                throw error;
        }
    }

    send<T>(call: Call, options: CallOptions | undefined): Promise<T> {
        return this.execute(call, options, readJson<T>);
    }

    /** Repeats `call` until `read` accepts a successful response, or an error is final. */
    async execute<T>(
        call: Call,
        overrides: CallOptions = {},
        read: (response: Response) => Promise<T>,
    ): Promise<T> {
        const options = this.resolve({ ...overrides, timeout: overrides.timeout ?? call.timeout });
        const { signal, maxRetries = MAX_RETRIES } = options;
        const key = call.keyed ? (options.idempotencyKey ?? newIdempotencyKey()) : undefined;
        const writes = call.method !== "GET" && !call.readOnly;
        // Encoded once: a retry with the same key must have the same body, even if the caller changes the object.
        const body = call.body instanceof Blob ? call.body : call.body && JSON.stringify(call.body);
        let solution: string | undefined;
        const { unresolved } = this.#shared;
        const scope = key && [options.buyerId, call.path, key].join("\n");
        let outcomeUnknown = !!scope && unresolved.has(scope);
        let retry = 0;
        let challenges = 0;
        const { productId } = call;
        const batchers = options.batch === false ? undefined : this.#shared.batchers;
        try {
            const target = pathAndQuery(call);
            for (;;) {
                const headers = await this.#headers(call, options, key, solution);
                const node = this.#shared.current;
                const url = `${this.#shared.urls[node] ?? ""}${target}`;
                const send = options.fetch ?? fetch;
                const request = (signal: AbortSignal) =>
                    // Following a redirect can turn a `POST` into a `GET`, whose response would be taken for the result.
                    send(url, {
                        method: call.method,
                        headers,
                        body: body ?? null,
                        signal,
                        redirect: "manual",
                    });
                const batcher = batchers?.[node];
                const exchange =
                    batcher && productId
                        ? async (signal: AbortSignal) =>
                              (await batcher.submit({ productId, headers, body }, signal, send)) ??
                              batcher.track(request(signal))
                        : request;
                const result = await this.#attempt(url, exchange, options, read);
                if (!(result instanceof FlashsaleError)) {
                    outcomeUnknown = false;
                    return result;
                }

                if (writes && (isAmbiguous(result) || (call.spansShards && result.status === 503)))
                    outcomeUnknown = true;
                else if (call.keyed && followsKeyLookup(result)) outcomeUnknown = false;
                if (result.code === "challenge_required" && challenges++ < MAX_CHALLENGES) {
                    solution = await solve(result, options);
                    continue;
                }
                if (!isTransient(result)) throw result;
                // A rate limit is about the caller, not the node.
                if (result.status !== 429) this.failOver(node);
                const waitsTooLong =
                    (result.retryAfter ?? 0) > MAX_RETRY_AFTER_SECONDS && maxRetries !== Infinity;
                if (++retry > maxRetries || waitsTooLong || (call.once && outcomeUnknown)) throw result;
                const delay = retryDelay(retry, result);
                options.onRetry?.({
                    error: Object.assign(result, { outcomeUnknown, idempotencyKey: key }),
                    retry,
                    delay,
                });
                await sleep(delay, signal);
            }
        } catch (error) {
            throw error instanceof FlashsaleError
                ? Object.assign(error, { outcomeUnknown, idempotencyKey: key })
                : error;
        } finally {
            if (scope) unresolved[outcomeUnknown ? "add" : "delete"](scope);
            if (unresolved.size > MAX_UNRESOLVED) unresolved.delete(unresolved.keys().next().value ?? "");
        }
    }

    /** Returns the client's options with those of a call applied. */
    resolve(overrides: CallOptions): ClientOptions & CallOptions {
        const defined = Object.entries(overrides).filter(([, value]) => value !== undefined);
        return { ...this.#options, ...Object.fromEntries(defined) };
    }

    /** Moves to the node after `failed`, unless a concurrent call has already moved. */
    failOver(failed: number): void {
        if (this.#shared.current === failed) this.#shared.current = (failed + 1) % this.#shared.urls.length;
    }

    get currentNode(): number {
        return this.#shared.current;
    }

    async #headers(call: Call, options: ClientOptions & CallOptions, key?: string, solution?: string) {
        const { token, buyerId, session } = call.anonymous ? ({} as ClientOptions) : options;
        const { ifMatch, ifNoneMatch, signal } = options;
        const credential = await abortable(readToken(token), signal);
        const values = {
            Authorization: credential ? `Bearer ${credential}` : undefined,
            "Buyer-Id": buyerId,
            "Flashsale-Session": (call.session ?? session) ? "1" : undefined,
            "Content-Type":
                call.body && (call.body instanceof Blob ? "application/octet-stream" : "application/json"),
            "Idempotency-Key": key,
            "Challenge-Solution": solution,
            "If-Match": ifMatch === undefined ? undefined : `"${String(ifMatch)}"`,
            "If-None-Match": ifNoneMatch,
        };
        const headers: Record<string, string> = {};
        for (const [name, value] of Object.entries(values)) {
            if (value === undefined) continue;
            // The error of `fetch` for such a value looks like a network failure, and can quote a token.
            if (!/^[ -~]+$/.test(value)) {
                throw new FlashsaleError(
                    "invalid_request",
                    `${name} must be one or more printable ASCII characters`,
                );
            }
            headers[name] = value;
        }
        return headers;
    }

    async #attempt<T>(
        url: string,
        exchange: (signal: AbortSignal) => Promise<Response>,
        { signal, timeout = TIMEOUT_MS, onResponse }: ClientOptions & CallOptions,
        read: (response: Response) => Promise<T>,
    ): Promise<T | FlashsaleError> {
        const controller = new AbortController();
        const abort = () => {
            controller.abort();
        };
        // A longer delay, such as `Infinity`, would overflow and fire at once.
        const timer = setTimeout(abort, Math.min(timeout, 2 ** 31 - 1));
        const stopListening = onAbort(signal, abort);
        let response: Response | undefined;
        try {
            response = await exchange(controller.signal);
            return response.ok ? await read(response) : responseError(response, await response.text());
        } catch (cause) {
            if (cause instanceof FlashsaleError) return cause;
            if (signal?.aborted) return abortError(signal);
            const origin = url.split("/", 3).join("/");
            const remedy = /CERT|VERIFY/.test(failureCode(cause) ?? "")
                ? "check its certificate, and that NODE_EXTRA_CA_CERTS names its CA"
                : "check the network";
            return controller.signal.aborted
                ? new FlashsaleError("timeout", `${origin} did not respond within ${String(timeout)} ms`)
                : new FlashsaleError("connection_failed", `the connection to ${origin} failed; ${remedy}`, {
                      cause,
                  });
        } finally {
            clearTimeout(timer);
            stopListening();
            if (response) onResponse?.(response);
        }
    }
}

async function readToken(token: ClientOptions["token"]): Promise<string | undefined> {
    try {
        // A token that was read from a file usually ends with a newline.
        return (typeof token === "function" ? await token() : token)?.trim();
    } catch (cause) {
        throw new FlashsaleError("unauthenticated", "the client's token function failed; see the cause", {
            cause,
        });
    }
}

async function readJson<T>(response: Response): Promise<T> {
    const text = await response.text();
    try {
        return (response.status === 204 ? undefined : JSON.parse(text)) as T;
    } catch {
        throw responseError(response, "");
    }
}

function pathAndQuery({ path, query = {} }: Call): string {
    // A URL cannot contain these segments, even percent-encoded, so the request would reach another route.
    if (/\/\.{0,2}(\/|$)/.test(path))
        throw new FlashsaleError("invalid_request", 'an id cannot be empty, "." or ".."');
    const search = new URLSearchParams();
    for (const [name, value] of Object.entries(query)) {
        if (value !== undefined && value !== null) search.set(name, String(value));
    }
    return `${path}?${search.toString()}`.replace(/\?$/, "");
}
