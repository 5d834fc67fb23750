// Keeps the page current. The page polls instead of streaming, because a browser allows only six
// connections per host across all tabs, and because a CDN can cache the public responses.

import { FlashsaleError } from "@flashsale/client";
import { useLayoutEffect, useState } from "preact/hooks";
import { now } from "./clock";

const BACKOFF_MS_MAX = 8000;
const RETRY_AFTER_SECONDS_MAX = 60;
/** The interval for state that the buyer is not looking at. */
export const SLOW_POLL_MS = 15_000;

let render = (): void => {};

/** Renders the page again after a change of state. */
export function notify(): void {
    render();
}

/** Renders the root component on `notify`, and at each full second of the server's clock. */
export function useUpdates(): void {
    const [, setVersion] = useState(0);
    useLayoutEffect(() => {
        render = () => setVersion((version) => version + 1);
        let timer: number;
        const tick = () => {
            render();
            timer = window.setTimeout(tick, 1005 - (now() % 1000));
        };
        tick();
        return () => clearTimeout(timer);
    }, []);
}

/** Varies a delay, so that a crowd does not send its requests at the same moment. */
export function jitter(ms: number): number {
    return ms * (0.75 + Math.random() / 2);
}

/** Returns the interval for a change that is most likely at `time`. It grows with the distance from that time. */
export function pollMsNear(time: number, minMs: number, maxMs = 30_000): number {
    const ms = Math.min(Math.abs(time - now()) / 4, maxMs);
    return jitter(Math.max(ms, document.hidden ? SLOW_POLL_MS : minMs));
}

/** Tracks the failures of a repeated read, and when to try it again. */
export class Backoff {
    /** The number of consecutive runs that failed. */
    failures = 0;
    /** Why the last run failed: the load, a fault of the shop, or no answer. */
    cause: "busy" | "unavailable" | "offline" = "offline";
    private blockedUntil = 0;
    private retryAt = 0;

    get remainingMs(): number {
        return Math.max(this.retryAt - performance.now(), 0);
    }

    /** Returns undefined if the task fails, or is skipped because the last `Retry-After` has not passed. */
    async run<T>(task: () => Promise<T>): Promise<T | undefined> {
        if (performance.now() < this.blockedUntil) return undefined;
        try {
            const result = await task();
            this.failures = 0;
            this.cause = "offline";
            return result;
        } catch (error) {
            const { code, status, retryAfter = 0 } = error instanceof FlashsaleError ? error : {};
            if (status === 429 || code === "overloaded") this.cause = "busy";
            else this.cause = status === 503 ? "unavailable" : "offline";
            this.blockedUntil = performance.now() + Math.min(retryAfter, RETRY_AFTER_SECONDS_MAX) * 1000;
            this.retryAt = this.blockedUntil + jitter(Math.min(500 * 2 ** this.failures++, BACKOFF_MS_MAX));
            return undefined;
        }
    }
}

/** Repeats a task, which returns the milliseconds until its next run. Runs never overlap. */
export class Poller {
    readonly backoff = new Backoff();
    private timer?: number;
    private running = false;
    private requestedDelay?: number;

    constructor(
        private readonly task: () => Promise<number>,
        private readonly signal?: AbortSignal,
    ) {}

    /** Schedules the next run in `delay` milliseconds, counted from the end of a run in progress. */
    wake(delay = 0): void {
        clearTimeout(this.timer);
        if (this.running) this.requestedDelay = delay;
        else this.timer = window.setTimeout(() => void this.run(), delay);
    }

    private async run(): Promise<void> {
        if (this.signal?.aborted) return;
        this.running = true;
        const delay = (await this.backoff.run(this.task)) ?? this.backoff.remainingMs;
        this.running = false;
        this.wake(Math.min(delay, this.requestedDelay ?? delay));
        this.requestedDelay = undefined;
        notify();
    }
}

/** Calls `listener` when the buyer returns to the tab or the network returns. */
export function onResume(listener: () => void, signal?: AbortSignal): void {
    document.addEventListener("visibilitychange", () => document.hidden || listener(), { signal });
    addEventListener("online", listener, { signal });
}
