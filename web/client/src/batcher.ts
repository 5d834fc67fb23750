// Combines concurrent reservation requests into requests to the batch route. It replaces only the `fetch` of one
// attempt, so keys, retries, timeouts, challenges and errors stay with the transport.

import { FlashsaleError } from "./error.js";
import { isTransientStatus } from "./retry.js";

/** `problems=full` returns each error as the single route does. */
const PATH = "/v1/reservations/batch?problems=full";
const MAX_ATTEMPTS = 1_000;
/** The route's limit, less room for the enclosing object. */
const MAX_BYTES = 8 * 2 ** 20 - 64;
/**
 * The single route's default limit, less the same room. A node reads this much of a request that it rejects.
 * With more, it can reset the connection, and the client would not learn that the node lacks the route.
 */
const SMALL_BYTES = 16 * 2 ** 10 - 64;
/** Full batches stay below the default `limits.in_flight` of a node. */
const MAX_CONCURRENT = 16;
const MAX_QUEUED = 50_000;
/** How long to collect calls while an earlier request is in flight. */
const COLLECT_MS = 5;
/** How long to use the single route after a node or proxy has refused the batch route. */
const PAUSE_MS = 60_000;

const BODY_FIELDS = ["quantity", "reference", "metadata"];
const JWT = /^Bearer [\w-]+\.[\w-]+\.[\w-]*$/;

// Read once, so that the fake timers of an application's tests do not hold calls back.
const { setImmediate } = globalThis as unknown as { setImmediate: (action: () => void) => void };
const { setTimeout } = globalThis;

/** A request to the single route. */
export interface SingleRequest {
    productId: string;
    headers: Record<string, string>;
    body: unknown;
}

interface Waiter {
    /** The attempt as an element of `attempts`. */
    json: string;
    /** The size of `json` and a comma. */
    bytes: number;
    authorization: string;
    send: typeof fetch;
    signal: AbortSignal;
    resolve: (response: Response | undefined) => void;
    reject: (cause: unknown) => void;
    /** Set while the attempt is in a request. */
    onAbort?: () => void;
}

interface Result {
    status: number;
    reservation?: { id: string };
    replayed?: boolean;
    retry_after?: number;
}

/** The batches for one URL. */
export class Batcher {
    readonly #url: string;
    readonly #queue = new Set<Waiter>();
    #isScheduled = false;
    #concurrent = 0;
    /** The requests in flight to the single route. */
    #singles = 0;
    /** Whether the most recent batch was executed. */
    #hasRoute = false;
    #maxBytes = MAX_BYTES;
    #pausedUntil = 0;

    constructor(baseUrl: string) {
        this.#url = baseUrl + PATH;
    }

    /**
     * Returns the response that the single route would give, or rejects as `fetch` would. Returns `undefined` if
     * the request has not been executed and the caller must send it to the single route.
     */
    async submit(
        request: SingleRequest,
        signal: AbortSignal,
        send: typeof fetch,
    ): Promise<Response | undefined> {
        const authorization = request.headers.Authorization;
        if (!authorization || JWT.test(authorization) || this.#isPaused()) return undefined;
        const json = encode(request);
        if (!json) return undefined;
        const bytes = new TextEncoder().encode(json).length + 1;
        // The node's limit for the single route decides about a large body.
        if (bytes > SMALL_BYTES) return undefined;
        signal.throwIfAborted();
        if (this.#queue.size >= MAX_QUEUED) {
            const detail = `${String(MAX_QUEUED)} calls are waiting in this client; send fewer at once, or retry later`;
            throw Object.assign(new FlashsaleError("overloaded", detail), { status: 503 });
        }
        return new Promise((resolve, reject) => {
            const waiter: Waiter = { json, bytes, authorization, send, signal, resolve, reject };
            signal.addEventListener("abort", () => {
                this.#queue.delete(waiter);
                waiter.onAbort?.();
                waiter.reject(signal.reason);
            });
            this.#queue.add(waiter);
            this.#schedule();
        });
    }

    /** Counts a request to the single route as in flight until it settles. */
    async track(request: Promise<Response>): Promise<Response> {
        this.#singles++;
        try {
            return await request;
        } finally {
            this.#singles--;
        }
    }

    #isPaused(): boolean {
        return performance.now() < this.#pausedUntil;
    }

    /**
     * An idle client sends at the end of this turn of the event loop. A busy one waits for more calls: Node accepts
     * one connection per turn, so calls that come from new connections never share a turn.
     */
    #schedule(): void {
        if (this.#isScheduled || !this.#queue.size) return;
        this.#isScheduled = true;
        const flush = () => {
            this.#isScheduled = false;
            while (this.#concurrent < MAX_CONCURRENT) {
                const [first, ...others] = this.#take();
                if (!first) break;
                if (others.length && !this.#isPaused()) void this.#send([first, ...others]);
                else for (const waiter of [first, ...others]) waiter.resolve(undefined);
            }
        };
        const isBusy = this.#concurrent + this.#singles > 0;
        if (isBusy && this.#queue.size < MAX_ATTEMPTS) setTimeout(flush, COLLECT_MS);
        else setImmediate(flush);
    }

    /** Removes the oldest attempts that fit in one request. */
    #take(): Waiter[] {
        const batch: Waiter[] = [];
        let room = Math.min(this.#maxBytes, this.#hasRoute ? MAX_BYTES : SMALL_BYTES);
        for (const waiter of this.#queue) {
            const [first] = batch;
            room -= waiter.bytes;
            if (first && (room < 0 || waiter.authorization !== first.authorization)) break;
            this.#queue.delete(waiter);
            if (batch.push(waiter) === MAX_ATTEMPTS) break;
        }
        return batch;
    }

    async #send(batch: [Waiter, ...Waiter[]]): Promise<void> {
        const [{ authorization, send }] = batch;
        // Each attempt has its own timeout and signal. The request ends when no attempt waits for it.
        const controller = new AbortController();
        let waiting = batch.length;
        const onAbort = () => {
            if (--waiting === 0) controller.abort();
        };
        for (const waiter of batch) waiter.onAbort = onAbort;
        this.#concurrent++;
        try {
            const response = await send(this.#url, {
                method: "POST",
                headers: { Authorization: authorization, "Content-Type": "application/json" },
                body: `{"attempts":[${batch.map(({ json }) => json).join()}]}`,
                signal: controller.signal,
                redirect: "manual",
            });
            this.#deliver(batch, response, await response.text());
        } catch (cause) {
            this.#hasRoute = false;
            for (const waiter of batch) waiter.reject(cause);
        } finally {
            this.#concurrent--;
            this.#schedule();
        }
    }

    #deliver(batch: Waiter[], { ok, status, headers }: Response, text: string): void {
        const results = ok ? parseResults(text, batch.length) : undefined;
        this.#hasRoute = !!results;
        if (results) {
            const requestId = headers.get("x-request-id");
            results.forEach((result, index) => batch[index]?.resolve(singleResponse(result, requestId)));
        } else if (ok || status >= 500 || isTransientStatus(status)) {
            // An empty body keeps a 200 that is not from the API from being taken for a reservation.
            for (const waiter of batch)
                waiter.resolve(newResponse(ok ? 200 : status, headers, ok ? "" : text));
        } else if (status === 413) {
            // A proxy has a lower limit than the node.
            const bytes = batch.reduce((sum, waiter) => sum + waiter.bytes, 0);
            this.#maxBytes = Math.min(this.#maxBytes, bytes / 2);
            for (const waiter of batch) if (!waiter.signal.aborted) this.#queue.add(waiter);
        } else {
            // Nothing was executed, and the single route gives each attempt its own result. A 400 or 401 is
            // about this request only. Other statuses, such as a proxy's 405, are about the route.
            if (status !== 400 && status !== 401) this.#pausedUntil = performance.now() + PAUSE_MS;
            for (const waiter of batch) waiter.resolve(undefined);
        }
    }
}

/** Returns the request as an element of `attempts`, unless the two routes could treat it differently. */
function encode({ productId, headers, body }: SingleRequest): string | undefined {
    const { "Buyer-Id": buyer, "Idempotency-Key": key } = headers;
    if (!buyer || !key || !/^[\w.-]{1,64}$/.test(productId)) return undefined;
    // A header loses its outer spaces, and the error for an invalid id names the header.
    if (buyer.length > 255 || /^ | $/.test(buyer) || key.length > 255) return undefined;
    const fields: unknown = typeof body === "string" ? JSON.parse(body) : undefined;
    if (typeof fields !== "object" || !fields || Array.isArray(fields)) return undefined;
    // The single route rejects a body with a field such as `buyer_id`, which a batch would obey.
    if (!Object.keys(fields).every((name) => BODY_FIELDS.includes(name))) return undefined;
    return JSON.stringify({
        // The single route also accepts the numbers that a caller without types may pass.
        product_id: productId.toString(),
        buyer_id: buyer.toString(),
        idempotency_key: key.toString(),
        ...fields,
        challenge_solution: headers["Challenge-Solution"]?.trim(),
    });
}

function parseResults(text: string, count: number): Result[] | undefined {
    try {
        const { results } = JSON.parse(text) as { results: Result[] };
        const isValid = ({ status, reservation }: Result) => (reservation ? status === 201 : status >= 400);
        return results.length === count && results.every(isValid) ? results : undefined;
    } catch {
        return undefined;
    }
}

function singleResponse(result: Result, requestId: string | null): Response {
    const { reservation, replayed, retry_after, ...problem } = result;
    const headers: Record<string, string> = {};
    if (requestId) headers["x-request-id"] = requestId;
    if (reservation) headers.location = `/v1/reservations/${reservation.id}`;
    if (replayed) headers["idempotent-replayed"] = "true";
    if (retry_after !== undefined) headers["retry-after"] = String(retry_after);
    return newResponse(result.status, headers, JSON.stringify(reservation ?? problem));
}

/** The transport only calls `text`. A real body is a stream, which costs more than the rest of the call. */
function newResponse(status: number, headers: HeadersInit, text: string): Response {
    return Object.assign(new Response(null, { status, headers }), { text: () => Promise.resolve(text) });
}
