import { FlashsaleError, responseError } from "./error.js";
import type { RequestOptions } from "./options.js";
import { persistent } from "./poll.js";
import { onAbort, retryDelay, sleep } from "./retry.js";
import type { Call, Transport } from "./transport.js";

/** Nodes send a keep-alive every 15 seconds, so a connection that is silent for this long is broken. */
const SILENCE_MS = 40_000;
/** Far above the largest event, a reservation with 32 KiB of metadata. */
const MAX_EVENT_LENGTH = 1 << 20;
/** A connection that lasted this long resets the backoff. */
const STABLE_MS = 5_000;

/** Yields the current state and then each change. It ends when the loop is left or `signal` is aborted. */
export type Stream<T> = AsyncGenerator<T, void, undefined>;

/** Follows a route of server-sent events across broken connections, until an event `isLast`. */
export async function* stream<T>(
    transport: Transport,
    call: Omit<Call, "method">,
    overrides: RequestOptions = {},
    isLast?: (value: T) => boolean,
): Stream<T> {
    const options = transport.resolve(persistent(overrides));
    const { signal, maxRetries = Infinity } = options;
    try {
        for (let retry = 1; ; retry++) {
            const body = await transport.execute({ ...call, method: "GET" }, options, eventBody);
            const node = transport.currentNode;
            const opened = Date.now();
            for await (const data of readEvents(body, signal)) {
                if (signal?.aborted) return;
                const value = JSON.parse(data) as T;
                yield value;
                if (isLast?.(value)) return;
            }
            if (signal?.aborted) return;
            transport.failOver(node);
            if (Date.now() - opened > STABLE_MS) retry = 1;
            const error = new FlashsaleError("connection_failed", "the stream's connection was closed");
            if (retry > maxRetries) throw error;
            const delay = retryDelay(retry, error);
            options.onRetry?.({ error, retry, delay });
            await sleep(delay, signal);
        }
    } catch (error) {
        if (!signal?.aborted) throw error;
    }
}

async function eventBody(response: Response): Promise<ReadableStream<Uint8Array>> {
    if (response.body && response.headers.get("content-type")?.startsWith("text/event-stream"))
        return response.body;
    await response.body?.cancel();
    throw responseError(response, "");
}

/** Yields the data of each complete event, until the connection ends, breaks or goes silent. */
async function* readEvents(
    body: ReadableStream<Uint8Array>,
    signal: AbortSignal | undefined,
): Stream<string> {
    const reader = body.getReader();
    const close = () => void reader.cancel().catch(() => undefined);
    const stopListening = onAbort(signal, close);
    const decoder = new TextDecoder();
    let partialLine = "";
    let data = "";
    try {
        while (partialLine.length + data.length < MAX_EVENT_LENGTH) {
            const timer = setTimeout(close, SILENCE_MS);
            const chunk = await reader.read().catch(() => undefined);
            clearTimeout(timer);
            if (!chunk?.value) return;
            const lines = (partialLine + decoder.decode(chunk.value, { stream: true })).split(/\r?\n/);
            partialLine = lines.pop() ?? "";
            for (const line of lines) {
                if (line.startsWith("data:")) data += `${line.slice(5)}\n`;
                if (line || !data) continue;
                yield data;
                data = "";
            }
        }
    } finally {
        stopListening();
        close();
    }
}
