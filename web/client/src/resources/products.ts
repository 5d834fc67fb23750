import { list, type List } from "../list.js";
import type { IdempotentOptions, PutOptions, RequestOptions, RevisionOptions } from "../options.js";
import { stream, type Stream } from "../stream.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

type ChangeOptions = IdempotentOptions & RevisionOptions;

export const products = (transport: Transport) => ({
    /** Lists products, sorted by id. */
    list: (query?: api.ProductQuery, options?: RequestOptions): List<api.Product> =>
        list(transport, v1`/products`, query, options),

    retrieve: (id: string, options?: RequestOptions): Promise<api.Product> =>
        transport.get(v1`/products/${id}`, options),

    /** Creates or replaces a product. Omitted times and limits are kept, or else come from the sale. */
    put: (id: string, body: api.ProductDescription, options?: PutOptions): Promise<api.Product> =>
        transport.send({ method: "PUT", path: v1`/products/${id}`, body }, options),

    /** Changes the given fields. `null` resets a field to its default. */
    update: (id: string, body: api.ProductPatch, options?: RevisionOptions): Promise<api.Product> =>
        transport.send({ method: "PATCH", path: v1`/products/${id}`, body }, options),

    /** Rejects new reservations. Existing holds and payments continue. */
    pause: (id: string, options?: ChangeOptions): Promise<api.Product> =>
        transport.post(v1`/products/${id}/pause`, undefined, options),

    resume: (id: string, options?: ChangeOptions): Promise<api.Product> =>
        transport.post(v1`/products/${id}/resume`, undefined, options),

    /** Permanently takes the product off sale. */
    archive: (id: string, options?: ChangeOptions): Promise<api.Product> =>
        transport.post(v1`/products/${id}/archive`, undefined, options),

    /** Returns the stock from the node's cache, which can be about a second out of date. */
    stock: (id: string, options?: RequestOptions): Promise<api.Stock> =>
        transport.get(v1`/products/${id}/stock`, options),

    /** Yields the stock and its changes. */
    async *streamStock(id: string, options?: RequestOptions): Stream<api.Stock> {
        let version = -1;
        for await (const stock of stream<api.Stock>(
            transport,
            { path: v1`/products/${id}/stock/stream` },
            options,
        )) {
            // After a reconnect, the new node can be behind the previous one.
            if (stock.version < version) continue;
            version = stock.version;
            yield stock;
        }
    },

    /** Changes the stock by `delta`, or sets its `total` or `on_hand`. */
    adjustStock: (id: string, body: api.StockAdjustment, options?: ChangeOptions): Promise<api.Adjustment> =>
        transport.post(v1`/products/${id}/stock-adjustments`, body, options),

    listReservations: (
        id: string,
        query?: api.ProductReservationQuery,
        options?: RequestOptions,
    ): List<api.Reservation> => list(transport, v1`/products/${id}/reservations`, query, options),

    listOrders: (id: string, query?: api.ProductOrderQuery, options?: RequestOptions): List<api.Order> =>
        list(transport, v1`/products/${id}/orders`, query, options),

    /** Returns the requests that would import a product file. It changes nothing. In Node, use `fs.openAsBlob`. */
    previewImport: (
        file: Blob,
        query?: api.ImportQuery,
        options?: RequestOptions,
    ): Promise<api.ImportPreview> =>
        transport.send(
            {
                method: "POST",
                path: v1`/product-imports/preview`,
                query,
                body: file,
                readOnly: true,
                timeout: 120_000,
            },
            options,
        ),
});

export const groups = (transport: Transport) => ({
    /** Atomically creates a sale with its products, settings and mode. It fails if the group already has products. */
    create: (body: api.GroupDescription, options?: IdempotentOptions): Promise<api.Group> =>
        transport.post(v1`/groups`, body, options),

    /** Lists the sales with their states and totals, which can be about a second out of date. */
    list: (query?: api.GroupQuery, options?: RequestOptions): List<api.GroupSummary> =>
        list(transport, v1`/groups`, query, options),

    /** Returns the group's state and totals, and its settings, such as its title, shipping and tax. */
    retrieve: (group: string, options?: RequestOptions): Promise<api.Group> =>
        transport.get(v1`/groups/${group}`, options),

    /** Changes the given settings. `shipping` and `tax_rates` are merged by country, and `null` clears a value. */
    update: (group: string, body: api.GroupPatch, options?: RequestOptions): Promise<api.Group> =>
        transport.send({ method: "PATCH", path: v1`/groups/${group}`, body }, options),

    /** Pauses the sale, also for products that are added later. */
    pause: (group: string, options?: IdempotentOptions): Promise<api.GroupChange> =>
        transport.post(v1`/groups/${group}/pause`, undefined, options),

    resume: (group: string, options?: IdempotentOptions): Promise<api.GroupChange> =>
        transport.post(v1`/groups/${group}/resume`, undefined, options),

    /** Sets the sale's `opens_at`, `closes_at` or both. `draw_closes_at` moves its draw too. */
    schedule: (group: string, body: api.Schedule, options?: IdempotentOptions): Promise<api.GroupChange> =>
        transport.post(v1`/groups/${group}/schedule`, body, options),

    /** Atomically gives all products of the group one price, or those in `products`. */
    changePrices: (
        group: string,
        body: api.PriceChange,
        options?: IdempotentOptions,
    ): Promise<api.GroupChange> => transport.post(v1`/groups/${group}/prices`, body, options),

    /** Returns the group's mode, with its queue and latest draw. */
    retrieveAccess: (group: string, options?: RequestOptions): Promise<api.Access> =>
        transport.get(v1`/groups/${group}/access`, options),

    /** Sets the mode (`open`, `queue` or `draw`) and its settings. */
    setAccess: (group: string, body: api.AccessDescription, options?: RequestOptions): Promise<api.Access> =>
        transport.send({ method: "PUT", path: v1`/groups/${group}/access`, body }, options),

    /** Returns the sale's totals and timeline, which outlast restarts and archiving. */
    report: (group: string, options?: RequestOptions): Promise<api.SaleReport> =>
        transport.get(v1`/groups/${group}/report`, options),

    /** Permanently ends the sale and starts refunding every order. A repeat changes nothing. */
    cancel: (group: string, options?: IdempotentOptions): Promise<api.Cancellation> =>
        transport.send(
            { method: "POST", path: v1`/groups/${group}/cancellation`, keyed: true, spansShards: true },
            options,
        ),

    /** Tries each failed refund of a cancelled sale once more. */
    retryRefunds: (group: string, options?: IdempotentOptions): Promise<api.Cancellation> =>
        transport.send(
            {
                method: "POST",
                path: v1`/groups/${group}/cancellation`,
                query: { retry_failed: true },
                keyed: true,
                spansShards: true,
            },
            options,
        ),

    /** Returns the progress of `cancel`, or before it, what it would refund. */
    retrieveCancellation: (group: string, options?: RequestOptions): Promise<api.Cancellation> =>
        transport.get(v1`/groups/${group}/cancellation`, options),

    /** Lists the orders of a cancelled sale that the cluster cannot refund. */
    listUnrefundedOrders: (
        group: string,
        query?: api.UnrefundedOrderQuery,
        options?: RequestOptions,
    ): List<api.UnrefundedOrder> => list(transport, v1`/groups/${group}/cancellation/orders`, query, options),
});

/** The public data of the sale page, which `[shop]` enables. */
export const shop = (transport: Transport) => ({
    /** Returns the sales that are `listed`. */
    frontPage: (options?: RequestOptions): Promise<api.FrontPage> =>
        transport.send({ method: "GET", path: v1`/shop`, anonymous: true }, options),

    retrieve: (group: string, options?: RequestOptions): Promise<api.Shop> =>
        transport.send({ method: "GET", path: v1`/shop/${group}`, anonymous: true }, options),

    /** Returns the page's settings without products. Unlike `retrieve`, it works for an archived group. */
    settings: (group: string, options?: RequestOptions): Promise<api.Shop> =>
        transport.send({ method: "GET", path: v1`/shop/${group}/settings`, anonymous: true }, options),

    /** Returns the stock of every product. `now` is the server's time, corrected by the time spent in a cache. */
    async stock(group: string, options: RequestOptions = {}): Promise<api.ShopStock> {
        let age = 0;
        const onResponse = (response: Response) => {
            age = Number(response.headers.get("age")) || 0;
            transport.resolve(options).onResponse?.(response);
        };
        const path = v1`/shop/${group}/stock`;
        const stock = await transport.send<api.ShopStock>(
            { method: "GET", path, anonymous: true },
            { ...options, onResponse },
        );
        return { ...stock, now: new Date(Date.parse(stock.now) + age * 1000).toISOString() };
    },
});
