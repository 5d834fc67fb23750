import { list, type List } from "../list.js";
import type { IdempotentOptions, RequestOptions } from "../options.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

export const orders = (transport: Transport) => ({
    /** Lists the buyer's orders, or all if the client has no buyer. Newest first. */
    list: (query?: api.OrderQuery, options?: RequestOptions): List<api.Order> =>
        list(transport, v1`/orders`, query, options),

    retrieve: (id: string, options?: RequestOptions): Promise<api.Order> =>
        transport.get(v1`/orders/${id}`, options),

    /** Corrects the order's `metadata`. Keys are merged, and `null` removes one. */
    update: (id: string, body: api.OrderPatch, options?: IdempotentOptions): Promise<api.Order> =>
        transport.send({ method: "PATCH", path: v1`/orders/${id}`, body, keyed: true }, options),

    /** Returns the note that only operators can read. */
    retrieveNote: (id: string, options?: RequestOptions): Promise<api.OrderNote> =>
        transport.get(v1`/orders/${id}/note`, options),

    /** Replaces the note. `null` removes it. */
    putNote: (id: string, body: api.OrderNote, options?: RequestOptions): Promise<api.OrderNote> =>
        transport.send({ method: "PUT", path: v1`/orders/${id}/note`, body }, options),

    /** Cancels a free order and puts its units back on sale, if the group has `buyers_cancel_free_orders`. */
    cancel: (id: string, options?: RequestOptions): Promise<api.Order> =>
        transport.send({ method: "POST", path: v1`/orders/${id}/cancel` }, options),

    /** Returns the operators' changes to the order, newest first. */
    listActivity: (id: string, options?: RequestOptions): Promise<api.OrderActivity> =>
        transport.get(v1`/orders/${id}/activity`, options),

    /** Returns a file of the matching orders. A download that breaks off starts again, so the file is complete. */
    export: (query?: api.OrderExportQuery, options?: RequestOptions): Promise<Blob> =>
        transport.download(v1`/orders/export`, query, options),

    /** Records the buyer's request to withdraw. It refunds nothing. */
    requestWithdrawal: (id: string, options?: RequestOptions): Promise<api.Order> =>
        transport.send({ method: "POST", path: v1`/orders/${id}/withdrawal` }, options),

    /** Lists the orders with a request to withdraw, until they are refunded or returned. Oldest first. */
    listWithdrawals: (query?: api.WithdrawalQuery, options?: RequestOptions): List<api.Order> =>
        list(transport, v1`/withdrawals`, query, options),

    /** Mails the order's confirmation again, to the address that the order has now. */
    resendConfirmation: (id: string, options?: IdempotentOptions): Promise<api.Order> =>
        transport.send({ method: "POST", path: v1`/orders/${id}/confirmation`, keyed: true }, options),

    /** Removes a failed refund or a fraud warning from `do_not_ship`. It moves no money. */
    clear: (id: string, body: api.ClearanceRequest, options?: IdempotentOptions): Promise<api.Order> =>
        transport.post(v1`/orders/${id}/clear`, body, options),

    /** Replaces units by those of another product of the same sale at the same price. It moves no money. */
    exchange: (id: string, body: api.ExchangeRequest, options?: IdempotentOptions): Promise<api.Order> =>
        transport.post(v1`/orders/${id}/exchanges`, body, options),

    /** Makes the cluster read the order's captured amount, refunds and disputes from the provider. */
    sync: (id: string, options?: RequestOptions): Promise<api.Order> =>
        transport.send({ method: "POST", path: v1`/orders/${id}/sync` }, options),
});

export const refunds = (transport: Transport) => ({
    /** Refunds `amount`, by default the share of `lines` or all that remains. An external refund is only recorded. */
    create: (
        orderId: string,
        body: api.RefundRequest = {},
        options?: IdempotentOptions,
    ): Promise<api.Refund> => transport.post(v1`/orders/${orderId}/refunds`, body, options),

    /** Returns what `create` would do, and changes nothing. */
    preview: (
        orderId: string,
        body: api.RefundRequest = {},
        options?: RequestOptions,
    ): Promise<api.RefundPreview> =>
        transport.send({ method: "POST", path: v1`/orders/${orderId}/refunds/preview`, body }, options),

    list: (orderId: string, query?: api.RefundQuery, options?: RequestOptions): List<api.Refund> =>
        list(transport, v1`/orders/${orderId}/refunds`, query, options),

    retrieve: (id: string, options?: RequestOptions): Promise<api.Refund> =>
        transport.get(v1`/refunds/${id}`, options),

    /** Returns a file of the refunds that have succeeded, each with its tax. */
    export: (query?: api.RefundExportQuery, options?: RequestOptions): Promise<Blob> =>
        transport.download(v1`/refunds/export`, query, options),

    /** Marks a refund with `outcome_unknown` as failed. It cancels nothing at the provider. */
    abandon: (orderId: string, id: string, options?: RequestOptions): Promise<api.Refund> =>
        transport.send({ method: "POST", path: v1`/orders/${orderId}/refunds/${id}/abandon` }, options),
});

export const shopIds = (transport: Transport) => ({
    /** Returns the ids that the shop's payments have as `shop` in their metadata at the provider. */
    list: (options?: RequestOptions): Promise<api.ShopIds> => transport.get(v1`/shop-ids`, options),
});

export const returns = (transport: Transport) => ({
    /** Puts units of the order back on sale. It moves no money. */
    create: (orderId: string, body: api.ReturnRequest, options?: IdempotentOptions): Promise<api.Return> =>
        transport.post(v1`/orders/${orderId}/returns`, body, options),
});
