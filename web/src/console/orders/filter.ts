// Finds the orders that match the search and the filters.

import type { Order, RequestOptions } from "@flashsale/client";
import { client } from "../kit";
import { isBuyerId } from "../kit/parse";
import { combine, lookup, orMissing, type Source } from "../kit/search";
import { groupOf } from "../products/model";

export const STATUSES = ["confirmed", "partially_refunded", "refunded", "cancelled"] as const;

/** `q` is a reference, buyer id, order id or reservation id. */
export type Filter = { q?: string; status?: Order["status"]; product?: string; group?: string };

export function readFilter(query: URLSearchParams): Filter {
    const read = (name: string): string | undefined => query.get(name)?.trim() || undefined;
    const status = STATUSES.find((status) => status === query.get("status"));
    return { q: read("q"), status, product: read("product"), group: read("group") };
}

export function isUuid(text: string): boolean {
    return /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text);
}

export function findOrders(filter: Filter): Source<Order> {
    const { q } = filter;
    if (!q) return listOrders(filter, {});
    const sources = [listOrders(filter, { reference: q })];
    if (isBuyerId(q)) sources.push(listOrders(filter, { buyer: q }));
    // A shop's references and buyer ids can be UUIDs too, so the lists are read in any case.
    if (isUuid(q)) sources.push(lookup((options) => retrieveOrder(q, filter, options)));
    const source = combine(sources);
    return async (query, options) => {
        const page = await source(query, options);
        return { ...page, data: page.data.sort(newestFirst) };
    };
}

export function newestFirst(a: Order, b: Order): number {
    return Date.parse(b.created_at) - Date.parse(a.created_at);
}

function listOrders(
    filter: Filter,
    { reference, buyer }: { reference?: string; buyer?: string },
): Source<Order> {
    const { status, product, group } = filter;
    return async (page, options) => {
        const query = { ...page, status, reference };
        if (!product)
            return (buyer ? client.forBuyer(buyer) : client).orders.list({ ...query, group }, options);
        const orders = await orMissing(
            client.products.listOrders(product, { ...query, buyer_id: buyer }, options),
        );
        return orders ?? { data: [], has_more: false };
    };
}

/** Returns the order with this id or reservation id, if it passes the other filters. */
async function retrieveOrder(id: string, filter: Filter, options: RequestOptions): Promise<Order | null> {
    const reservation = await orMissing(client.reservations.retrieve(id, options));
    const order = await client.orders.retrieve(reservation?.order_id ?? id, options);
    const { status = order.status, product = order.product_id, group = groupOf(order.product_id) } = filter;
    return status === order.status && product === order.product_id && group === groupOf(product)
        ? order
        : null;
}
