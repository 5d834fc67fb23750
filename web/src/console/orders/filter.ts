// Finds the orders that match the search and the filters.

import type { Order, RequestOptions } from "@flashsale/client";
import { client } from "../kit";
import { isBuyerId } from "../kit/parse";
import { combine, orMissing, type Source } from "../kit/search";

export const STATUSES = ["confirmed", "partially_refunded", "refunded", "cancelled"] as const;
const REFERENCE_LENGTH_MAX = 255;

/** `q` is the text of the search box. */
export type Filter = { q?: string; status?: Order["status"]; product?: string; group?: string };

export function readFilter(query: URLSearchParams): Filter {
    const read = (name: string): string | undefined => query.get(name)?.trim() || undefined;
    const status = STATUSES.find((status) => status === query.get("status"));
    return { q: read("q"), status, product: read("product"), group: read("group") };
}

export function isUuid(text: string): boolean {
    return /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text);
}

/** One way to read the search text. The API combines its filters with "and", so each needs its own request. */
export type Match = { search?: string; reference?: string; buyer_id?: string };

export async function matchesOf(q: string, options: RequestOptions): Promise<Match[]> {
    const reservation = isUuid(q) ? await orMissing(client.reservations.retrieve(q, options)) : null;
    return [
        { search: reservation?.order_id ?? q },
        ...(q.length <= REFERENCE_LENGTH_MAX ? [{ reference: q }] : []),
        ...(isBuyerId(q) ? [{ buyer_id: q }] : []),
    ];
}

export function findOrders(filter: Filter): Source<Order> {
    const { q } = filter;
    if (!q) return listOrders(filter, {});
    return async (query, options) => {
        const sources = (await matchesOf(q, options)).map((match) => listOrders(filter, match));
        const page = await combine(sources)(query, options);
        return {
            ...page,
            data: page.data.sort((a, b) => Date.parse(b.created_at) - Date.parse(a.created_at)),
        };
    };
}

export function listOrders({ status, product, group }: Filter, { buyer_id, ...match }: Match): Source<Order> {
    return async (page, options) => {
        const query = { ...page, ...match, status };
        if (!product)
            return (buyer_id ? client.forBuyer(buyer_id) : client).orders.list({ ...query, group }, options);
        const orders = await orMissing(client.products.listOrders(product, { ...query, buyer_id }, options));
        return orders ?? { data: [], has_more: false };
    };
}
