// Keeps the page current. The page polls instead of streaming, because a browser allows only six
// connections per host across all tabs, and because a CDN can cache the public responses.

import { useLayoutEffect, useState } from "preact/hooks";
import { now } from "./clock";

const BACKOFF_MS_MAX = 8000;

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

/** Repeats a task, which returns the milliseconds until its next run. Runs never overlap. */
export class Poller {
    /** The number of consecutive runs that failed. */
    failures = 0;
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
        let delay;
        try {
            delay = await this.task();
            this.failures = 0;
        } catch {
            // The jitter keeps a crowd from returning at the same moment.
            delay = Math.min(500 * 2 ** this.failures++, BACKOFF_MS_MAX) * (0.5 + Math.random());
        }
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
