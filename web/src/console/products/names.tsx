// The names of products, for the API's objects that have only their ids.

import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { count, isolate } from "../../shared/format";
import { client, href, Store, useStore } from "../kit";

/** After this time, the next page that shows a name reads it again. */
const FRESH_MS = 30_000;
/** Without a quorum, these reads must not occupy the browser's few connections. */
const TIMEOUT_MS = 5000;

const names = new Store(new Map<string, string>());
const requestedAt = new Map<string, number>();

export function rememberName(id: string, name: string): void {
    if (names.value.get(id) !== name) names.set(new Map(names.value).set(id, name));
}

async function request(id: string): Promise<void> {
    if (Date.now() - (requestedAt.get(id) ?? 0) < FRESH_MS) return;
    requestedAt.set(id, Date.now());
    try {
        const { name } = await client.products.retrieve(id, { maxRetries: 0, timeout: TIMEOUT_MS });
        rememberName(id, name);
    } catch {
        // The id also identifies the product, and the page reports an outage itself.
        requestedAt.delete(id);
        if (!names.value.has(id)) rememberName(id, id);
    }
}

/** An order's line has the `name` under which it was bought. */
type Item = { product_id: string; quantity?: number; name?: string };

/** Returns a function that names the items' products. Those that share a name also get their id. */
export function useProductNames(items: Item[]): (id: string) => string {
    const known = useStore(names);
    const ids = items.map(({ product_id }) => product_id);
    const key = items.flatMap(({ product_id, name }) => (name === undefined ? product_id : [])).join();
    const find = (id: string) => items.find(({ product_id }) => product_id === id)?.name ?? known.get(id);
    useEffect(() => {
        for (const id of key.split(",").filter(Boolean)) void request(id);
    }, [key]);
    return (id) => {
        const name = find(id);
        if (name === undefined) return "…";
        const isShared = ids.some((other) => other !== id && find(other) === name);
        return isShared ? `${isolate(name)} (${id})` : isolate(name);
    };
}

/** `among` has the products from which this one must be told apart. */
export function ProductLink({ id, among }: { id: string; among?: Item[] }): JSX.Element {
    const nameOf = useProductNames(among ?? [{ product_id: id }]);
    return <a href={href(["products", "items", id])}>{nameOf(id)}</a>;
}

const LISTED_MAX = 20;

/** Shows a line for each product, because names often contain commas. */
export function ProductLines({ items }: { items: Item[] }): JSX.Element {
    const listed = items.slice(0, LISTED_MAX);
    const nameOf = useProductNames(listed);
    return (
        <div>
            {listed.map(({ product_id, quantity }) => (
                <div key={product_id}>
                    {quantity !== undefined && `${count(quantity)} × `}
                    {nameOf(product_id)}
                </div>
            ))}
            {items.length > LISTED_MAX && (
                <details>
                    <summary>{count(items.length - LISTED_MAX)} more</summary>
                    {items
                        .slice(LISTED_MAX)
                        .map(({ product_id }) => product_id)
                        .join(", ")}
                </details>
            )}
        </div>
    );
}
