import type { RequestOptions } from "./options.js";
import type { Transport } from "./transport.js";

export interface Page<T> {
    data: T[];
    has_more: boolean;
    next_cursor: string | null;
}

/** `await` gives the first page. `for await` gives every item, and fetches further pages as needed. */
export interface List<T> extends Promise<Page<T>>, AsyncIterable<T> {
    /** Returns the items of all pages, up to `max`. */
    toArray(max: number): Promise<T[]>;
}

export function list<T>(
    transport: Transport,
    path: string,
    query?: object,
    options?: RequestOptions,
): List<T> {
    const first = transport.get<Page<T>>(path, options, query);
    async function* items() {
        let page = await first;
        yield* page.data;
        // A page of events can be empty although more follow.
        while (page.has_more && page.next_cursor) {
            page = await transport.get<Page<T>>(path, options, { ...query, after: page.next_cursor });
            yield* page.data;
        }
    }
    async function toArray(max: number) {
        const all: T[] = [];
        for await (const item of items()) if (all.push(item) >= max) break;
        return all.slice(0, max);
    }
    return Object.assign(first, { [Symbol.asyncIterator]: items, toArray });
}
