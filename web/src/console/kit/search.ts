// Combines the API's filtered lists into one search.

import type { RequestOptions } from "@flashsale/client";
import type { Page } from "./load";
import { statusOf } from "./session";

export type PageQuery = { after?: string; limit: number; consistent: boolean };

export type Source<T> = (query: PageQuery, options: RequestOptions) => Promise<Page<T>>;

/** Returns null if the object does not exist. */
export async function orMissing<T>(request: Promise<T>): Promise<T | null> {
    try {
        return await request;
    } catch (error) {
        if (statusOf(error) === 404) return null;
        throw error;
    }
}

/** Each page has the next page of every source. The cursor lists theirs, with null for one that has ended. */
export function combine<T extends { id: string }>(sources: Source<T>[]): Source<T> {
    return async (query, options) => {
        const cursors = JSON.parse(query.after ?? "[]") as (string | null)[];
        const pages = await Promise.all(
            sources.map(async (source, index) => {
                const after = cursors[index];
                return after === null ? null : source({ ...query, after }, options);
            }),
        );
        const items = new Map(pages.flatMap((page) => page?.data ?? []).map((item) => [item.id, item]));
        const next = pages.map((page) => (page?.has_more ? page.next_cursor : null));
        return { data: [...items.values()], has_more: next.some(Boolean), next_cursor: JSON.stringify(next) };
    };
}

/**
 * Reads data that includes the operator's latest change. Without a quorum, or with a `stock` token, which may not ask
 * for that, it reads the node's replica.
 */
export async function readLatest<T>(
    read: (consistent: boolean, options: RequestOptions) => Promise<T>,
    signal: AbortSignal,
): Promise<T> {
    try {
        return await read(true, { signal, maxRetries: 0 });
    } catch (error) {
        if (signal.aborted || [400, 401, 404].includes(statusOf(error))) throw error;
        return read(false, { signal });
    }
}

export function readPage<T>(
    source: Source<T>,
    after: string | undefined,
    signal: AbortSignal,
): Promise<Page<T>> {
    return readLatest((consistent, options) => source({ after, limit: 25, consistent }, options), signal);
}
