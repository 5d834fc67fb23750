// Loads and polls data for a page.

import { useCallback, useContext, useEffect, useRef, useState } from "preact/hooks";
import { FreshnessContext } from "./freshness";
import { checkSession } from "./session";

const HIDDEN_POLL_MS = 15_000;

export type Load<T> = {
    /** The latest result for the current key. It stays during a reload, and after one that failed. */
    data: T | undefined;
    /** Why the latest request failed, or undefined. */
    error: unknown;
    /** True during the first request and after `reload`, but not during a poll. */
    loading: boolean;
    reload: () => void;
};

type Options = { pollMs?: number };

/**
 * Calls `request` on mount and whenever `key` changes. The key must contain everything that the request
 * depends on. With `pollMs`, it repeats the request at that interval, and less often while the tab is hidden.
 */
export function useLoad<T>(
    key: string,
    request: (signal: AbortSignal) => Promise<T>,
    { pollMs }: Options = {},
): Load<T> {
    const [state, setState] = useState<{ key: string; round: number; data?: T; error?: unknown }>();
    const [round, setRound] = useState(0);
    const latest = useRef(request);
    latest.current = request;

    useEffect(() => {
        const controller = new AbortController();
        const { signal } = controller;
        let timer: number | undefined;
        async function run(): Promise<void> {
            clearTimeout(timer);
            timer = undefined;
            const started = performance.now();
            try {
                const data = await latest.current(signal);
                if (signal.aborted) return;
                setState({ key, round, data });
            } catch (error) {
                if (signal.aborted) return;
                checkSession(error);
                setState((old) => ({ key, round, data: old?.key === key ? old.data : undefined, error }));
            }
            if (pollMs === undefined) return;
            const interval = document.hidden ? Math.max(pollMs, HIDDEN_POLL_MS) : pollMs;
            // A slow server always gets a pause between requests.
            const delay = Math.max(interval - (performance.now() - started), interval / 2);
            timer = window.setTimeout(() => void run(), delay);
        }
        const resume = (): void => {
            if (!document.hidden && timer !== undefined) void run();
        };
        document.addEventListener("visibilitychange", resume, { signal });
        void run();
        return () => {
            controller.abort();
            clearTimeout(timer);
        };
    }, [key, round, pollMs]);

    const reload = useCallback(() => setRound((old) => old + 1), []);
    const current = state?.key === key ? state : undefined;
    return { data: current?.data, error: current?.error, loading: current?.round !== round, reload };
}

export type Page<T> = { data: T[]; has_more: boolean; next_cursor?: string | null };

export type Pages<T> = Load<Page<T>> & { previous?: () => void; next?: () => void };

/** Loads a list one page at a time. A new `key` returns to the first page. */
export function usePages<T>(
    key: string,
    request: (after: string | undefined, signal: AbortSignal) => Promise<Page<T>>,
    options?: Options,
): Pages<T> {
    const [position, setPosition] = useState({ key, cursors: [] as string[] });
    if (position.key !== key) setPosition({ key, cursors: [] });
    const cursors = position.key === key ? position.cursors : [];
    const after = cursors.at(-1);
    const load = useLoad(JSON.stringify([key, after]), (signal) => request(after, signal), options);
    useReloadAfterOutage(load.reload);

    const cursor = load.data?.has_more && load.data.next_cursor;
    return {
        ...load,
        previous: after ? () => setPosition({ key, cursors: cursors.slice(0, -1) }) : undefined,
        next: cursor ? () => setPosition({ key, cursors: [...cursors, cursor] }) : undefined,
    };
}

/** A list that was read during an outage would otherwise look current once the warnings are gone. */
function useReloadAfterOutage(reload: () => void): void {
    const isStale = useContext(FreshnessContext) === "stale";
    useEffect(() => (isStale ? reload : undefined), [isStale, reload]);
}
