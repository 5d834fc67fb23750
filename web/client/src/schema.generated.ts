// @generated from /openapi.json by web/client/generate.mjs. Do not edit.

export interface paths {
    "/assets/{name}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_asset"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/readyz": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_readiness"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/activity": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_activity"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/audit": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["audit"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/buyers/{id}/erase": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        post: operations["erase_buyer"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_cluster"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/shards/{id}/archive": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_archive_file"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/shards/{id}/capture": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_capture"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/cluster/shards/{id}/journal": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_journal_page"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/events": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_events"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/gates/{name}/_flashsale/assets/{file}": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_gate_asset"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/gates/{name}/_flashsale/wait": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["enter_gate"];
        put?: never;
        post: operations["enter_gate_with_form"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/gates/{name}/check": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["check_gate"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_groups"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups/{group}/cancellation": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        post: operations["cancel_sale"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups/{group}/cancellation/orders": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_cancellation_orders"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups/{group}/draw/entries/all": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_draw_entries"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups/{group}/draw/entries/export": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["export_draw_entries"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups/{group}/queue/entries": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_queue_entries"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/groups/{group}/queue/entries/export": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["export_queue_entries"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/orders": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_orders"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/orders/export": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["export_orders"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/orders/{id}/refunds": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_refunds"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/product-imports/preview": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        post: operations["preview_product_import"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/products": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_products"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/products/{id}/orders": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_orders_of_product"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/products/{id}/reservations": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_reservations_of_product"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/products/{id}/stock/stream": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["watch_stock"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/products/{id}/waitlist/entries": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_waitlist_entries"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/products/{id}/waitlist/entries/export": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["export_waitlist_entries"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/refunds/export": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["export_refunds"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/reservations": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_reservations"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/reservations/batch": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get?: never;
        put?: never;
        post: operations["reserve_batch"];
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/reservations/{id}/stream": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["watch_reservation"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/stats": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["get_stats"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
    "/v1/withdrawals": {
        parameters: {
            query?: never;
            header?: never;
            path?: never;
            cookie?: never;
        };
        get: operations["list_withdrawals"];
        put?: never;
        post?: never;
        delete?: never;
        options?: never;
        head?: never;
        patch?: never;
        trace?: never;
    };
}
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        /** @description The result of accepting the loss of writes that only absent voters may have. */
        AcceptedLoss: {
            /** @description The IDs of the connected nodes that did not answer in time. Shards may still wait because of them. */
            not_answered: number[];
            /** @description The shards that were waiting for a voter. */
            shards: components["schemas"]["ShardLoss"][];
        };
        /**
         * @description The way in which buyers get the units of a product group.
         * @example {
         *       "draw": null,
         *       "group": "sample",
         *       "mode": "queue",
         *       "queue": {
         *         "active": 200,
         *         "admission_seconds": 120,
         *         "admit_per_minute": null,
         *         "admitted_total": 360,
         *         "max_active": 200,
         *         "max_waiting": 2000000,
         *         "message": null,
         *         "no_show_total": 12,
         *         "opens_at": null,
         *         "paused": false,
         *         "seed": null,
         *         "state": "admitting",
         *         "waiting": 1840
         *       },
         *       "waitlisted": 0
         *     }
         */
        Access: {
            draw: components["schemas"]["Draw"] | null;
            /** @example sample */
            group: string;
            /** @description Present if `mail.rate` cannot reach all admitted buyers or winners before their time is up. */
            mail_warning?: string;
            /** @enum {string} */
            mode: "open" | "queue" | "draw";
            queue: components["schemas"]["Queue"] | null;
            /**
             * Format: int64
             * @description The number of entries that wait on the waitlists of the group's products.
             */
            waitlisted: number;
        };
        /**
         * @description A product group's mode and its settings. A queue requires `max_active`, and a draw requires `closes_at`. Setting a field that belongs to another mode is an error.
         * @example {
         *       "admission_seconds": 120,
         *       "max_active": 200,
         *       "mode": "queue"
         *     }
         */
        AccessDescription: {
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400, or null for the default of 300.
             */
            admission_seconds?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            admit_per_minute?: number | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", in the future and after `opens_at` for a draw, and null otherwise.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 604800 (at least 60 if the beacon is drand quicknet).
             */
            draw_delay_seconds?: number | null;
            /** @description Must be true to discard waiting buyers if the change requires it, or false. */
            force?: boolean | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000 for a queue, and null otherwise.
             */
            max_active?: number | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000, or null for the default of 2000000.
             */
            max_waiting?: number | null;
            /** @description Must be 1 to 1000 characters of text without control characters other than line breaks and tabs, or null. */
            message?: string | null;
            /**
             * @description Must be one of "open", "queue", "draw".
             * @enum {string}
             */
            mode: "open" | "queue" | "draw";
            /**
             * Format: int64
             * @description Must be an integer from 1 to 1209600, or null to use each product's `offer_seconds`, or else 12 hours.
             */
            offer_seconds?: number | null;
            /** @description Must be true to treat addresses that differ only by a `+tag` or Gmail's dots as one, or false. */
            one_entry_per_mailbox?: boolean | null;
            /**
             * @description When the queue or the draw opens, or null for immediately. If it is omitted, it opens with the sale.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be true to stop admissions, or false. */
            paused?: boolean | null;
        };
        /**
         * @description A buyer was admitted from a queue, was offered units by a waitlist, or won or lost a draw. Fields that do
         *     not apply are null.
         */
        AccessResult: {
            /** @example alice */
            buyer_id: string;
            /** Format: date-time */
            created_at: string;
            /** Format: date-time */
            expires_at: string | null;
            /** @example sample */
            group: string;
            /** Format: uuid */
            id: string;
            /** @description The product of a waitlist or draw entry. */
            product_id: string | null;
            /**
             * Format: int64
             * @description The quantity of a waitlist or draw entry.
             */
            quantity: number | null;
            /** Format: uuid */
            reservation_id: string | null;
            /** @description The ticket of a draw entry, in hexadecimal. */
            ticket: string | null;
        };
        /** @description A change by an operator. */
        Activity: {
            /** @description The `operationId` of the route, such as `refund_order`. */
            action: string;
            /**
             * Format: int64
             * @description The amount of a refund, in the smallest currency unit.
             */
            amount: number | null;
            /** Format: date-time */
            created_at: string;
            currency: string | null;
            /** @description English text, such as the corrected metadata keys. */
            detail: string | null;
            /** Format: uuid */
            id: string;
            /** @description The first ID in the route's path, unless that is a buyer's. */
            object: string | null;
            /** @description The name of the operator's token. */
            operator: string;
            /** @description The `number` of the order that `object` names. */
            order_number?: string;
            /** @description The action in English. */
            summary: string;
        };
        /** @description A page of `Activity` objects. */
        ActivityList: {
            data: components["schemas"]["Activity"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /**
         * AddingReplacementShard
         * @description The new node is being added to the shard.
         */
        AddingReplacementShard: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            stage: "adding";
        };
        /**
         * @description Where a node found the client's address.
         * @enum {string}
         */
        AddressSource: "connection" | "header" | "proxy" | "secret" | "wrong_secret";
        /**
         * @description A stock adjustment and the resulting stock.
         * @example {
         *       "created_at": "2026-11-27T18:20:00.000Z",
         *       "delta": 100,
         *       "id": "01a2b246-f692-7001-8410-6415a216478b",
         *       "product_id": "sample",
         *       "reason": "Second delivery",
         *       "stock": {
         *         "available": 100,
         *         "held": 12,
         *         "payments_protected": false,
         *         "shortfall": 0,
         *         "sold": 88,
         *         "total": 200,
         *         "version": 243
         *       }
         *     }
         */
        Adjustment: {
            /** Format: date-time */
            created_at: string;
            /** Format: int64 */
            delta: number;
            /** Format: uuid */
            id: string;
            product_id: string;
            reason: string;
            stock: components["schemas"]["Stock"];
            /** @description In the response to an adjustment, what it could not do. Omitted if there are none. */
            warnings?: string[];
        };
        /** AdjustmentEvent */
        AdjustmentEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Adjustment"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "adjustment";
        };
        /** AdmissionEvent */
        AdmissionEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["AccessResult"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "admission";
        };
        /**
         * @description The buyers to admit without waiting.
         * @example {
         *       "buyer_ids": [
         *         "alice",
         *         "bob"
         *       ]
         *     }
         */
        AdmissionRequest: {
            /** @description Must be a list of 1 to 1000 buyer ids. */
            buyer_ids: string[];
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", in the future, or null for `admission_seconds` after now or after the queue's `opens_at`, whichever is later.
             * @example 2026-11-29T18:00:00Z
             */
            expires_at?: string | null;
            /** @description Accepts email addresses although buyers are known by the `sub` of an identity provider. */
            force?: boolean | null;
        };
        /**
         * @description The kind of a payment alarm. Each kind is described by the field of the same name in `Alarms`.
         * @enum {string}
         */
        AlarmKind:
            | "unsettled"
            | "compensating"
            | "capture_failed"
            | "refund_returned"
            | "disputed"
            | "refund_unknown";
        /** @description Counts of open payment alarms: known issues that are being resolved. */
        Alarms: {
            /**
             * Format: int64
             * @description Orders whose payment was authorized but could not be captured.
             */
            capture_failed: number;
            /**
             * Format: int64
             * @description Payments that were captured despite being cancelled and are not yet refunded.
             */
            compensating: number;
            /**
             * Format: int64
             * @description Orders with an open dispute.
             */
            disputed: number;
            /**
             * Format: int64
             * @description Orders with a failed refund that staff have neither repeated nor cleared.
             */
            refund_returned: number;
            /**
             * Format: int64
             * @description Refunds whose outcome is unknown.
             */
            refund_unknown: number;
            /**
             * Format: int64
             * @description Payments whose units were released but whose cancellation the provider has not confirmed.
             */
            unsettled: number;
        };
        /**
         * @description Parameters for creating a reservation.
         * @example {
         *       "quantity": 1,
         *       "reference": "cart-77"
         *     }
         */
        Attempt: {
            /**
             * @description Must be a code of 1 to 64 characters, not counting spaces and hyphens, or null.
             * @example K7QM-2XWD-9HTB
             */
            access_code?: string | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
            /**
             * @description Must be 1 to 255 characters of text without control characters, or null.
             * @example cart-77
             */
            reference?: string | null;
        };
        /** @description The result of a consistency audit. */
        AuditReport: {
            /** @description IDs of the reached nodes that did not finish checking those files or the journal. A later audit has their findings. */
            files_not_checked: number[];
            /** @description IDs of the nodes with at least one replica that could not be audited. */
            not_reached: number[];
            /** @description Whether a quorum of replicas was reached and all reached replicas are consistent. */
            ok: boolean;
            /** @description Totals of the payments made through the payment provider, for all audited products. */
            payments: components["schemas"]["PaymentAudit"];
            /** @description The counts for each product on each replica. */
            products: components["schemas"]["ProductAudit"][];
            /** @description IDs of the nodes whose replicas were all audited. The report covers these nodes. */
            reached: number[];
            /**
             * @description The damaged snapshots and log segments that the nodes have replaced since they started. One that is not
             *     replaced yet is a violation. An audit of one product leaves both out.
             */
            repaired_files: string[];
            /** @description The comparison of each shard's replicas. */
            shards: components["schemas"]["ShardAudit"][];
            /** @description A human-readable description of each inconsistency. */
            violations: string[];
        };
        /** @description The results of the scheduled backups. */
        BackupStatus: {
            /** @description Why the last attempt of shard 0's leader failed. Null if it did not. */
            error?: string | null;
            /** @description The ID of the newest complete backup that a reachable node knows, if any. */
            last_good?: string | null;
            /** Format: date-time */
            last_good_at?: string | null;
        };
        /**
         * @description Parameters for creating several reservations.
         * @example {
         *       "attempts": [
         *         {
         *           "buyer_id": "alice",
         *           "idempotency_key": "cart-77",
         *           "product_id": "sample",
         *           "quantity": 1
         *         },
         *         {
         *           "buyer_id": "bob",
         *           "idempotency_key": "cart-78",
         *           "product_id": "sample",
         *           "quantity": 1
         *         }
         *       ]
         *     }
         */
        Batch: {
            /** @description The attempts, which succeed or fail independently. */
            attempts: components["schemas"]["BatchAttempt"][];
        };
        /** @description One attempt of a batch: the path, headers and body of a request to create a reservation. */
        BatchAttempt: {
            /**
             * @description Must be a code of 1 to 64 characters, not counting spaces and hyphens, or null.
             * @example K7QM-2XWD-9HTB
             */
            access_code?: string | null;
            /**
             * @description Must be 1 to 255 visible ASCII characters.
             * @example alice
             */
            buyer_id: string;
            /** @description The solution to the `challenge` from a `challenge_required` result. */
            challenge_solution?: string | null;
            /**
             * @description Must be 1 to 255 visible ASCII characters or spaces, optionally in double quotes.
             * @example 6f1c9f0e-0c1b-4d6f-9d0f-6a2d0b9c7a11
             */
            idempotency_key: string;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /**
             * @description Must be 1 to 64 characters of A-Z a-z 0-9 _ . -.
             * @example sample
             */
            product_id: string;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
            /**
             * @description Must be 1 to 255 characters of text without control characters, or null.
             * @example cart-77
             */
            reference?: string | null;
        };
        /** @description The result of one attempt. If `status` is 201, it has `reservation`, or with `Prefer: return=minimal`, `reservation_id` and either `expires_at` or `order_id`. Otherwise it has `code` and the other members of the error. */
        BatchResult: {
            /**
             * Format: int64
             * @description The total to pay, which differs from `expected_amount`.
             */
            amount?: number;
            /**
             * Format: int64
             * @description The number of units currently available.
             */
            available?: number;
            /** @description The challenge to solve before retrying the request: an ALTCHA proof of work, or the `site_key` of a CAPTCHA service. */
            challenge?: {
                [key: string]: unknown;
            };
            /** @enum {string} */
            code?:
                | "rate_limited"
                | "overloaded"
                | "invalid_request"
                | "idempotency_key_missing"
                | "unauthenticated"
                | "forbidden"
                | "not_found"
                | "idempotency_key_reused"
                | "precondition_failed"
                | "challenge_required"
                | "not_admitted"
                | "access_code_refused"
                | "sale_not_started"
                | "sale_paused"
                | "sale_ended"
                | "limit_reached"
                | "sold_out"
                | "conflict"
                | "stock_committed"
                | "queue_full"
                | "buyers_waiting"
                | "reservation_expired"
                | "events_missed"
                | "unavailable"
                | "outcome_unknown"
                | "internal_error"
                | "payment_declined"
                | "payment_timed_out"
                | "payment_cancelled"
                | "capture_failed"
                | "payment_request_failed";
            /** @description The columns of a file that needs the `map` or `ignore` option. */
            columns?: {
                /** @description The product's field, or null if the column is not imported. */
                field: string | null;
                header: string;
                /** @description Whether the file is refused until this column is mapped or ignored. */
                undecided: boolean;
            }[];
            /** @description The object's current status, which does not allow this operation. */
            current_status?: string;
            /** @description A human-readable explanation of the error and how to resolve it. */
            detail?: string;
            /** Format: date-time */
            expires_at?: string;
            /**
             * Format: int64
             * @description The number of units held by reservations.
             */
            held?: number;
            in_article?: boolean;
            in_group?: boolean;
            /**
             * Format: int64
             * @description The maximum number of units per buyer, or of entries in a queue, waitlist or draw.
             */
            limit?: number;
            /**
             * Format: int64
             * @description The position of the cart's line that was refused, from 0.
             */
            line?: number;
            may_return?: boolean;
            /** @description The group's access mode, which does not allow this operation. */
            mode?: string;
            /** Format: date-time */
            opens_at?: string;
            /** Format: uuid */
            order_id?: string;
            /** @description The name of the limit that rejected the request. */
            policy?: string;
            /** @description The product of that line. */
            product_id?: string;
            /** @description A name for the cause of some errors, such as `no_payment_provider` or `used_up`. */
            reason?: string;
            /** @description `true` if an earlier attempt with the same idempotency key created the reservation. */
            replayed?: boolean;
            reservation?: components["schemas"]["Reservation"];
            /** Format: uuid */
            reservation_id?: string;
            /** @description IDs of the buyer's active reservations. */
            reservations?: string[];
            /**
             * Format: int64
             * @description The number of seconds to wait before retrying.
             */
            retry_after?: number;
            /**
             * Format: int64
             * @description The product's current revision.
             */
            revision?: number;
            /**
             * Format: int64
             * @description The number of units sold.
             */
            sold?: number;
            /** @description The HTTP status that the attempt would have had as a separate request. */
            status: number;
            title?: string;
            /** @description Path of a page that documents the error code. */
            type?: string;
            /**
             * Format: int64
             * @description The number of places and entries that the change would discard.
             */
            waiting?: number;
        };
        /**
         * @description The results of a batch.
         * @example {
         *       "results": [
         *         {
         *           "reservation": {
         *             "amount": 1999,
         *             "buyer_id": "alice",
         *             "charges": null,
         *             "created_at": "2026-11-27T18:00:02.711Z",
         *             "currency": "usd",
         *             "expires_at": "2026-11-27T18:10:02.711Z",
         *             "id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *             "lines": [
         *               {
         *                 "product_id": "sample",
         *                 "quantity": 1,
         *                 "unit_amount": 1999
         *               }
         *             ],
         *             "metadata": {},
         *             "order_id": null,
         *             "payment": null,
         *             "product_id": "sample",
         *             "quantity": 1,
         *             "reference": "cart-77",
         *             "status": "held",
         *             "stream_url": "/v1/reservations/01a2b246-ee57-7001-b742-9993a652a0b3/stream?ticket=AQAAAaKyR9i3tOudyFmVHHut6zdVDB9kSA"
         *           },
         *           "status": 201
         *         },
         *         {
         *           "available": 0,
         *           "code": "sold_out",
         *           "may_return": true,
         *           "status": 409
         *         }
         *       ]
         *     }
         */
        BatchResults: {
            /** @description One result for each attempt, in the order of the request. */
            results: components["schemas"]["BatchResult"][];
        };
        /** @description A beacon round's signature. The answer of a drand relay is a valid body. */
        BeaconRequest: {
            /** @description Must be a string, which is ignored. */
            previous_signature?: string | null;
            /** @description Must be a string, which is ignored. */
            randomness?: string | null;
            /**
             * Format: int64
             * @description Must be the draw's round.
             */
            round?: number | null;
            /** @description Must be the beacon's signature of the draw's round, as 96 hexadecimal digits. */
            signature: string;
        };
        /** @description The logo and color of the shop's pages and mail. */
        Brand: {
            /** @description `#rrggbb`, or null for `default_color`. */
            color: string | null;
            /** @description The configuration's `shop.color`. */
            default_color: string | null;
            /** @description The configuration's `shop.logo_url`. */
            default_logo_url: string | null;
            /** @description The id of an image, or null for `default_logo_url`. */
            logo: string | null;
        };
        /**
         * @description The values to change. An omitted field keeps its value.
         * @example {
         *       "color": "#0a7d55"
         *     }
         */
        BrandPatch: {
            /** @description Must be a color like "#0a7d55" or "rgb(10, 125, 85)", or null for `shop.color`. */
            color?: string | null;
            /** @description Must be an id from POST /v1/images, or null for `shop.logo_url`. */
            logo?: string | null;
        };
        /** @description The credentials of a buyer who has signed in. */
        BuyerToken: {
            buyer_id: string;
            /** Format: date-time */
            expires_at: string;
            /** @description Send it as `Authorization: Bearer TOKEN`. */
            token: string;
        };
        /** @description The cancellation of a group's sale. */
        Cancellation: {
            amounts: components["schemas"]["CancellationAmounts"][];
            /** Format: date-time */
            cancelled_at: string | null;
            /** @example sample */
            group: string;
            /**
             * Format: int64
             * @description Reservations that are held or being paid.
             */
            holds: number;
            /**
             * Format: int64
             * @description Orders that the cluster cannot refund.
             */
            needs_attention: number;
            /**
             * Format: int64
             * @description All orders, except those whose capture failed. It is the sum of the next three.
             */
            orders: number;
            /** Format: int64 */
            orders_refunded: number;
            /** Format: int64 */
            orders_remaining: number;
            /** @enum {string} */
            status: "not_cancelled" | "running" | "finished";
        };
        /** @description A sale's money in one currency, in its smallest unit. */
        CancellationAmounts: {
            /** @example usd */
            currency: string;
            /** Format: int64 */
            paid_amount: number;
            /** Format: int64 */
            refunded_amount: number;
            /** Format: int64 */
            remaining_amount: number;
        };
        /** @description The CAPTCHA widget that the sale page shows to suspected bots. */
        CaptchaWidget: {
            /** @description The action name that the page passes to the widget. The CAPTCHA service must report it back. */
            action: string | null;
            /** @enum {string} */
            service: "turnstile" | "hcaptcha" | "recaptcha";
        };
        /**
         * @description Parameters for paying for a reservation. Exactly one of `payment_method` and `confirmation_token` is required. `customer` and `account` require a `service` token.
         * @example {
         *       "expected_amount": 1999,
         *       "payment_method": "pm_card_visa"
         *     }
         */
        Card: {
            /** @description Must be the name of the configured provider account that owns `customer`, or null for the buyer's. */
            account?: string | null;
            /** @description Must be the ID of a confirmation token from Stripe.js, or null with `payment_method`. */
            confirmation_token?: string | null;
            /** @description Must be the payment provider's ID of the customer that owns a saved card. */
            customer?: string | null;
            /**
             * Format: int64
             * @description Must be the total that the buyer agreed to, as an integer in the smallest currency unit.
             */
            expected_amount?: number | null;
            /**
             * @description Must be the payment provider's ID of the card (1 to 255 visible ASCII characters), or null with `confirmation_token`.
             * @example pm_card_visa
             */
            payment_method?: string | null;
            /**
             * @description Must be an email address of at most 254 characters, or null.
             * @example alice@shop.example
             */
            receipt_email?: string | null;
            /**
             * @description Must be an http or https URL with a host, or an app's URL like "myshop://paid", of at most 2048 visible ASCII characters, or null.
             * @example https://shop.example/back
             */
            return_url?: string | null;
        };
        /**
         * @description Parameters for reserving several products of a group.
         * @example {
         *       "lines": [
         *         {
         *           "product_id": "sample",
         *           "quantity": 1
         *         }
         *       ],
         *       "reference": "cart-77"
         *     }
         */
        Cart: {
            /**
             * @description Must be a code of 1 to 64 characters, not counting spaces and hyphens, or null.
             * @example K7QM-2XWD-9HTB
             */
            access_code?: string | null;
            /** @description Must be a list of 1 to 20 objects with `product_id` and `quantity`, with at most 1000000 units in total. */
            lines: components["schemas"]["CartLine"][];
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /**
             * @description Must be 1 to 255 characters of text without control characters, or null.
             * @example cart-77
             */
            reference?: string | null;
        };
        /** @description A product and the units to reserve. */
        CartLine: {
            /**
             * @description Must be 1 to 64 characters of A-Z a-z 0-9 _ . -.
             * @example sample
             */
            product_id: string;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
        };
        /**
         * CatchingUpReplacementShard
         * @description The new node is catching up with the log.
         */
        CatchingUpReplacementShard: {
            /**
             * Format: int64
             * @description The number of entries that the new node is missing. Null until it has received any.
             */
            behind?: number | null;
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            stage: "catching_up";
        };
        /** @description An amount added to the price of the units, such as shipping. */
        Charge: {
            /**
             * Format: int64
             * @description The amount in the smallest currency unit. Negative for a discount.
             */
            amount: number;
            /**
             * Format: int64
             * @description With `rate`: the tax that the prices and shipping already contain. It is not added to the total.
             */
            included_amount?: number;
            /**
             * Format: double
             * @description The percentage of a tax that the group's `tax_rates` determined.
             */
            rate?: number;
            /** @enum {string} */
            type: "shipping" | "tax" | "fee" | "discount";
        };
        /** @description An amount to add to the price of the units. */
        ChargeRequest: {
            /**
             * Format: int64
             * @description The amount in the smallest currency unit. Negative for a discount.
             */
            amount: number;
            /**
             * @description Must be one of "shipping", "tax", "fee", "discount".
             * @enum {string}
             */
            type: "shipping" | "tax" | "fee" | "discount";
        };
        /** @description Order counts by capture status. */
        ChargedOrders: {
            /**
             * Format: int64
             * @description Orders whose payment was captured.
             */
            captured: number;
            /**
             * Format: int64
             * @description Orders whose capture failed.
             */
            failed: number;
            /**
             * Format: int64
             * @description Orders that are authorized and awaiting capture.
             */
            pending: number;
        };
        /**
         * @description Parameters for clearing a reason not to ship an order.
         * @example {
         *       "reason": "fraud_warning"
         *     }
         */
        ClearanceRequest: {
            /**
             * @description Must be one of "refund_failed", "fraud_warning"; the other reasons end only at the payment provider.
             * @enum {string}
             */
            reason: "refund_failed" | "fraud_warning";
        };
        /** @description The address whose limits apply to a request. */
        ClientAddress: {
            /** @description The client's address. An IPv6 address shares its limits with its /64. Null if the connection has no address. */
            address?: string | null;
            /** @description The name and the last 200 bytes of the forwarding header. Null without that token, or without such a header. */
            header?: string | null;
            /** @description The address of the connection. Null without a token that includes the `viewer` role. */
            peer?: string | null;
            /** @description Why the request counts as this address, in English. */
            reason: string;
            source: components["schemas"]["AddressSource"];
            /** @description Whether the address is in `limits.unlimited`. */
            unlimited: boolean;
        };
        /**
         * @description Parameters for changing the nodes of the cluster or the placement of its replicas.
         * @example {
         *       "dry_run": true,
         *       "nodes": [
         *         {
         *           "id": 4,
         *           "peer": "10.0.0.4:9080"
         *         }
         *       ],
         *       "type": "add_nodes"
         *     }
         */
        ClusterChange: {
            /** @description Whether to only check the change and return the replica moves that it would make. */
            dry_run?: boolean | null;
            /**
             * Format: int64
             * @description The ID of the node. Required for `remove_node` and `rejoin`.
             */
            node?: number | null;
            /** @description The nodes to add for `add_nodes`, or the one node and its new address for `set_address`. */
            nodes?: components["schemas"]["NewNodeRequest"][] | null;
            /**
             * Format: int32
             * @description The new number of replicas per shard: 1, 3, 5 or 7. Optional for `add_nodes` and `rebalance`.
             */
            replicas?: number | null;
            /** @description The kind of change. */
            type: components["schemas"]["ClusterChangeType"];
        };
        /** @description A cluster change and its progress. */
        ClusterChangeStatus: {
            /** @description Whether the change is complete. */
            done: boolean;
            /** @description The shards whose voters change. Empty once the change is complete. */
            moves: components["schemas"]["ShardMove"][];
            /**
             * Format: int64
             * @description The ID of the node of `remove_node`, `rejoin`, `evacuate` or `readmit`. Null otherwise.
             */
            node?: number | null;
            /** @description The nodes of `add_nodes` or `set_address`. Empty otherwise. */
            nodes: components["schemas"]["NewNode"][];
            /**
             * Format: int64
             * @description The requested number of replicas per shard. Null if the change keeps the number.
             */
            replicas?: number | null;
            /** @description False if this is only the plan of a dry run. */
            started: boolean;
            /** @description The kind of change. */
            type: components["schemas"]["ClusterChangeType"];
            /** @description The condition that the change as a whole is waiting for, if any. */
            waiting?: string | null;
            /** @description How the change lowers fault tolerance, or makes a quorum depend on new nodes. */
            warnings: string[];
        };
        /**
         * @description The kind of a cluster change. Only the cluster itself starts `evacuate` and `readmit`.
         * @enum {string}
         */
        ClusterChangeType:
            | "add_nodes"
            | "remove_node"
            | "rebalance"
            | "abort"
            | "set_address"
            | "rejoin"
            | "evacuate"
            | "readmit";
        /** @description Something that is wrong with the cluster. */
        ClusterProblem: {
            /** @description What is wrong, in English. It can quote text from outside the cluster. */
            cause: string;
            code: components["schemas"]["ClusterProblemCode"];
            /** @description The IDs of the nodes that the problem is about. */
            nodes: number[];
            /** @description What to do, in English. */
            remedy: string;
            /** @description The section of the manual that has the details. */
            runbook: string;
            severity: components["schemas"]["ClusterProblemSeverity"];
            /** @description The IDs of the shards that the problem is about. */
            shards: number[];
        };
        /**
         * @description The kind of a problem. Later releases can add kinds.
         * @enum {string}
         */
        ClusterProblemCode:
            | "no_quorum"
            | "awaiting_voter"
            | "no_leader"
            | "no_memory"
            | "paused"
            | "partly_paused"
            | "cut_off"
            | "node_unreachable"
            | "waiting_to_rejoin"
            | "cannot_heal"
            | "node_evacuated"
            | "recent_rejoin"
            | "retired_files"
            | "directory_displaced"
            | "node_degraded"
            | "link_down"
            | "links_on_probation"
            | "slow_link"
            | "replica_behind"
            | "wrong_log_time"
            | "outdated_release"
            | "settings_differ"
            | "backup_failing"
            | "certificate_expires"
            | "ca_expires"
            | "open_buyers"
            | "shared_address"
            | "identity_provider_failing"
            | "mail_failing"
            | "no_failover"
            | "gateway_holds_replicas"
            | "zone_majority";
        /**
         * @description How urgent a problem is.
         * @enum {string}
         */
        ClusterProblemSeverity: "critical" | "warning" | "info";
        /** @description The status of the cluster as seen by the responding node. */
        ClusterStatus: {
            /**
             * Format: int64
             * @description The ID of the responding node.
             */
            answered_by: number;
            /** @description Whether the responding node's configuration has `cluster.auto_heal`. */
            auto_heal: boolean;
            backups?: components["schemas"]["BackupStatus"] | null;
            change?: components["schemas"]["ClusterChangeStatus"] | null;
            /** @description The settings that must be equal on all nodes, and differ between the reachable ones. */
            differing_settings: components["schemas"]["DifferingSetting"][];
            /** @description The last 100 changes of leader that the reachable nodes remember, newest first. */
            leader_changes: components["schemas"]["LeaderChange"][];
            /** @description The name of the cluster. */
            name: string;
            /** @description The nodes of the cluster. */
            nodes: components["schemas"]["NodeStatus"][];
            /** @description Whether anyone on another machine can act as any buyer, because `auth.buyers` is `open`. */
            open_buyers_exposed: boolean;
            /** @description Whether any shard that responded is paused after a restore. */
            paused: boolean;
            /** @description The IDs of those shards. */
            paused_shards: number[];
            /** @description Whether it has a `[payment]` section. */
            payment_provider: boolean;
            /** @description What is wrong, the most severe first. */
            problems: components["schemas"]["ClusterProblem"][];
            /**
             * Format: int64
             * @description The number of replicas per shard.
             */
            replicas: number;
            /**
             * Format: int64
             * @description The longest round trip between nodes at which leaders are stable with the configured heartbeat, in
             *     microseconds.
             */
            round_trip_limit_micros: number;
            rules?: components["schemas"]["RulesStatus"] | null;
            /**
             * Format: int64
             * @description The number of groups that `sales` would have without its limit.
             */
            sale_count: number;
            /**
             * @description Up to 100 product groups and their shards, from the responding node's own copy. Groups on sale come first, then
             *     scheduled groups.
             */
            sales: components["schemas"]["SaleStatus"][];
            /** @description For each shard, by its number, how many groups with stock on it have not ended. */
            sales_per_shard?: number[];
            /** @description Whether the responding node's configuration has a `[backup]` section. */
            scheduled_backups: boolean;
            /** @description The shards of the cluster. */
            shards: components["schemas"]["ShardStatus"][];
            /** @description Whether one of its payment accounts has test keys and is not retired. Test cards then buy real stock. */
            test_mode: boolean;
            /** @description The IDs of the old and the new node of a replacement that has started and not finished, if any. */
            unfinished_replacement?: number[] | null;
        };
        /** @description The result of adding or revoking codes. */
        CodeChange: {
            /**
             * Format: int64
             * @description The number of codes that were added or revoked. The others already were.
             */
            changed: number;
        };
        /** @description What an access code allows. */
        CodeCheck: {
            problem: ("unknown" | "revoked" | "not_yet_valid" | "expired" | "used_up") | null;
            /** @description The hidden products that the code unlocks. Empty if it is revoked. */
            products: components["schemas"]["SalePageProduct"][];
            /** @description The name of the code's set. Null without an API token. */
            set: string | null;
            skips_queue: boolean;
            /** @description Their stock, which can be about a second out of date. */
            stock: components["schemas"]["SalePageProductStock"][];
            /** @description Whether the code allows to reserve before the sale opens. */
            trial: boolean;
            /**
             * Format: int64
             * @description Null for no limit.
             */
            uses_left: number | null;
            /** Format: date-time */
            valid_from: string | null;
            /** Format: date-time */
            valid_until: string | null;
        };
        /**
         * @description The access code to check.
         * @example {
         *       "access_code": "K7QM-2XWD-9HTB"
         *     }
         */
        CodeCheckRequest: {
            /**
             * @description Must be a code of 1 to 64 characters, not counting spaces and hyphens.
             * @example K7QM-2XWD-9HTB
             */
            access_code: string;
        };
        /** @description The size and use of a set of codes. */
        CodeCounts: {
            /**
             * Format: int64
             * @description Includes the revoked codes.
             */
            codes: number;
            /** Format: int64 */
            revoked: number;
            /**
             * Format: int64
             * @description The holds and orders that were made with the codes.
             */
            uses: number;
        };
        /**
         * @description Access codes. Case, spaces and hyphens do not matter.
         * @example {
         *       "codes": [
         *         "K7QM-2XWD-9HTB"
         *       ]
         *     }
         */
        CodeList: {
            /** @description Must be a list of 1 to 1000 codes, as strings. */
            codes: string[];
        };
        /** @description Access codes with the same terms. The codes themselves are not stored. */
        CodeSet: {
            counts: components["schemas"]["CodeCounts"];
            /**
             * Format: int64
             * @description The holds and orders that each code allows. Null for no limit.
             */
            max_uses: number | null;
            name: string;
            /** @description Whether an order returns its use once it is refunded in full and all its units are back on sale. */
            reusable_after_refund: boolean;
            skips_queue: boolean;
            /** @description Whether the codes allow to reserve before the sale opens. */
            trial: boolean;
            unlocks: string[];
            /** Format: date-time */
            valid_from: string | null;
            /** Format: date-time */
            valid_until: string | null;
        };
        /**
         * @description The terms of a set of codes. It needs `skips_queue`, `unlocks` or `trial`.
         * @example {
         *       "max_uses": 1,
         *       "skips_queue": true
         *     }
         */
        CodeSetDescription: {
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit; the default is 1.
             */
            max_uses?: number | null;
            /** @description Must be true to return the use of an order that is refunded and restocked, or false. */
            reusable_after_refund?: boolean | null;
            /** @description Must be true to admit a code's holder ahead of the queue, or false. */
            skips_queue?: boolean | null;
            /** @description Must be true to let staff reserve before the sale opens, or false. */
            trial?: boolean | null;
            /** @description Must be a list of up to 1000 ids of the group's products that have `requires_code`. */
            unlocks?: string[];
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null.
             * @example 2026-11-27T18:00:00Z
             */
            valid_from?: string | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", after `valid_from`.
             * @example 2026-11-29T18:00:00Z
             */
            valid_until?: string | null;
        };
        /** @description All sets of codes of a group. */
        CodeSets: {
            data: components["schemas"]["CodeSet"][];
        };
        /** @description The result of compacting the logs. */
        Compaction: {
            /** @description Whether every node has compacted its log. If not, remove the cause and repeat the request. */
            done: boolean;
            /** @description The result of each node. */
            nodes: components["schemas"]["NodeCompaction"][];
        };
        /**
         * @description Parameters for confirming a payment that the shop collected itself.
         * @example {
         *       "amount": 1999,
         *       "currency": "usd",
         *       "payment_reference": "txn_8841"
         *     }
         */
        Confirmation: {
            /**
             * Format: int64
             * @description Must be an integer in the smallest currency unit: the price of the units plus the charges.
             */
            amount: number;
            /** @description Replaces the reservation's charges. `amount` must include them. */
            charges?: components["schemas"]["ChargeRequest"][] | null;
            /**
             * @description Must be a three-letter ISO 4217 code, like "usd" or "EUR".
             * @example usd
             */
            currency: string;
            /**
             * Format: int64
             * @description With `charges`: the tax within the total. The default follows from the group's `tax_rates`.
             */
            included_tax_amount?: number | null;
            /** @description Must be 1 to 255 visible ASCII characters. */
            payment_reference: string;
            /** @description Whether to order the units under a new reservation if this one has expired. */
            reserve_if_expired?: boolean | null;
        };
        /**
         * @description A buyer's contact details. A field that is omitted, null or empty is deleted.
         * @example {
         *       "country": "US",
         *       "email": "alice@shop.example",
         *       "name": "Alice"
         *     }
         */
        ContactRequest: {
            /** @description Must be true if the buyer has accepted the terms at `shop.terms_url`. */
            accept_terms?: boolean | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            city?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            country?: string | null;
            /** @description Must be "shipping" or "pickup", or null. */
            delivery?: ("shipping" | "pickup") | null;
            /**
             * @description Must be an email address of at most 254 characters, with only ASCII before the @, or null.
             * @example alice@shop.example
             */
            email?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            line1?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            line2?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            name?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            phone?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            postal_code?: string | null;
            /** @description Must be up to 255 characters of text without control characters, or null. */
            state?: string | null;
        };
        /** @description A set of shard snapshots for a backup, taken while no stock moved between the shards. */
        Cut: {
            /** @description The shards that hold a lane of a product that is split across shards. */
            shards: components["schemas"]["CutShard"][];
        };
        /** @description One shard's snapshot in a set that was taken together for a backup. */
        CutShard: {
            /** @description The name under which the shard's snapshot can be downloaded. */
            capture: string;
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
        };
        /** @description A setting on which the nodes disagree. Its values are never reported. */
        DifferingSetting: {
            /** @description The key, such as `backup.url`, or a section that some nodes lack, such as `webhook.shop`. */
            name: string;
            /** @description The IDs of the nodes, with one list for each value. The shortest list is first. */
            nodes: number[][];
        };
        /** @description A buyer's claim, through their bank, against the payment of an order. */
        Dispute: {
            /**
             * Format: int64
             * @description The disputed amount, in the smallest currency unit.
             */
            amount: number;
            /** Format: date-time */
            created_at: string;
            /** @example usd */
            currency: string;
            /** Format: date-time */
            evidence_due_by?: string | null;
            /** @description The payment provider's ID for the dispute. */
            id: string;
            /** @description Whether the outcome is still undecided. */
            open: boolean;
            /** Format: uuid */
            order_id: string;
            /** @description The provider's reason, such as `fraudulent`. */
            reason: string;
            /** @description The provider's status, such as `needs_response`, `won` or `lost`. */
            status: string;
        };
        /** DisputeEvent */
        DisputeEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Dispute"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "dispute";
        };
        /**
         * DoneReplacementShard
         * @description The new node has replaced the old one.
         */
        DoneReplacementShard: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            stage: "done";
        };
        /** @description A draw for the units of a product group. */
        Draw: {
            /** @description The hash that identifies the drand beacon, in hexadecimal. */
            chain: string;
            /** Format: date-time */
            closes_at: string;
            /**
             * @description The hash of the entries and the stock, in hexadecimal. Save it before `round_due_at`, so that you can
             *     later check the draw's published proof against it.
             */
            commitment: string | null;
            /** Format: date-time */
            committed_at: string | null;
            /**
             * Format: int64
             * @description The time from `closes_at` to `round_due_at`. To keep the same round when you update the draw's
             *     settings, send this value again.
             */
            draw_delay_seconds: number;
            /** @description The closing times that the operator moved later before they passed, oldest first. */
            earlier_closing_times: string[];
            /**
             * Format: int64
             * @description The number of buyers who have entered the draw.
             */
            entries: number;
            /**
             * Format: int64
             * @description The number of entries that the operator excluded before entries closed. They are not in `entries` or the proof.
             */
            excluded: number;
            /** @example sample */
            group: string;
            /**
             * @description Whether `commitment` was made when the round was already due. The round's random value could then have
             *     been known, so the draw cannot be proven fair.
             */
            late: boolean;
            /** @description The operator's message to buyers. */
            message: string | null;
            /**
             * Format: int64
             * @description How long the units stay reserved for a winner. If null, the product's `offer_seconds` applies, or else 12 hours.
             */
            offer_seconds: number | null;
            /** @description Whether an address is refused if it differs from an entrant's only by a `+tag` or Gmail's dots. */
            one_entry_per_mailbox: boolean;
            /** Format: date-time */
            opens_at: string | null;
            /**
             * Format: int64
             * @description The beacon round that decides the draw.
             */
            round: number;
            /** Format: date-time */
            round_due_at: string;
            /** @description The beacon's signature of the round, in hexadecimal. */
            signature: string | null;
            /** @enum {string} */
            status: "scheduled" | "open" | "closed" | "committed" | "allocating" | "done" | "purged";
            /**
             * Format: int64
             * @description The number of entries that have won so far.
             */
            winners: number;
        };
        /** @description The mailboxes and domains that have several entries in a draw. Each list has the 50 largest, largest first. */
        DrawClusters: {
            /** @description False if only the first 200,000 entries were compared. */
            complete: boolean;
            domains: components["schemas"]["EntryCluster"][];
            /** @description The domains whose addresses cannot enter the draw. */
            excluded_domains: string[];
            mailboxes: components["schemas"]["EntryCluster"][];
        };
        /**
         * @description A buyer's entry in a draw.
         * @example {
         *       "expires_at": null,
         *       "group": "sample",
         *       "product_id": "sample",
         *       "quantity": 1,
         *       "reservation_id": null,
         *       "status": "entered",
         *       "ticket": "5d006adcc68dd2546194c39053cd60f20260715ce8416ae1fdea1363dd48afe9"
         *     }
         */
        DrawEntry: {
            /** Format: date-time */
            expires_at: string | null;
            /** @example sample */
            group: string;
            product_id: string;
            /** Format: int64 */
            quantity: number;
            /** Format: uuid */
            reservation_id: string | null;
            /** @enum {string} */
            status: "entered" | "won" | "lost";
            /**
             * @description The entry's identifier in the document that lets anyone verify the draw: 32 random bytes in
             *     hexadecimal.
             */
            ticket: string;
        };
        /**
         * @description Parameters for entering a draw.
         * @example {
         *       "product_id": "sample",
         *       "quantity": 1
         *     }
         */
        DrawEntryRequest: {
            /**
             * @description Must be the id of a product of the group in the path.
             * @example sample
             */
            product_id: string;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for the default of 1.
             */
            quantity?: number | null;
        };
        /** DrawLossEvent */
        DrawLossEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["AccessResult"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "draw_loss";
        };
        /** @description The counts of a product group's latest draw, or their sums over several groups. */
        DrawTotals: {
            /**
             * Format: int64
             * @description The number of entries.
             */
            entries: number;
            /**
             * Format: int64
             * @description The number of entries that have won so far.
             */
            winners: number;
        };
        /** DrawWinEvent */
        DrawWinEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["AccessResult"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "draw_win";
        };
        /** @description The entries of one mailbox or domain. */
        EntryCluster: {
            /** @description The first 1,000 entrants. */
            buyer_ids: string[];
            /** Format: int64 */
            entries: number;
            name: string;
        };
        /** @description A completed erasure. */
        Erasure: {
            /** @description The ID that was erased. */
            buyer_id: string;
            /** @description Always `true`. */
            erased: boolean;
            /** @description The IDs of the nodes whose `retired` directory may keep the buyer's data until you delete it. Omitted if there are none. */
            nodes_with_retired_files?: number[];
        };
        /** @description Parameters for erasing a buyer. */
        ErasureRequest: {
            /**
             * @description Must be 1 to 255 visible ASCII characters.
             * @example alice
             */
            buyer_id: string;
            /** @description Also erases a buyer whose orders count against a limit, who can then buy again. */
            force?: boolean | null;
        };
        /**
         * @description A change to a product, its stock, a reservation, an order, a refund or a dispute. An event can also report
         *     returned units, or a buyer's result in a queue, a waitlist or a draw.
         * @example {
         *       "created_at": "2026-11-27T18:01:15.630Z",
         *       "data": {
         *         "amount": 1999,
         *         "buyer_id": "alice",
         *         "buyer_name": null,
         *         "capture": "captured",
         *         "captured_amount": 1999,
         *         "charges": null,
         *         "created_at": "2026-11-27T18:01:15.204Z",
         *         "currency": "usd",
         *         "dispute": null,
         *         "id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *         "lines": [
         *           {
         *             "name": "Sample",
         *             "product_id": "sample",
         *             "quantity": 1,
         *             "quantity_to_ship": 1,
         *             "refunded_quantity": 0,
         *             "returned_quantity": 0,
         *             "sku": "SMP-1",
         *             "total_amount": 1999,
         *             "unit_amount": 1999
         *           }
         *         ],
         *         "metadata": {},
         *         "number": "1EC90792",
         *         "payment_id": "pi_3QPk2mFx4cDDolQy0AIoTNE1",
         *         "product_id": "sample",
         *         "quantity": 1,
         *         "reference": "cart-77",
         *         "refunded_amount": 0,
         *         "reservation_id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *         "returned_quantity": 0,
         *         "sku": "SMP-1",
         *         "status": "confirmed"
         *       },
         *       "id": "01a2b246-e6da-7001-8000-000000000412",
         *       "type": "order"
         *     }
         */
        Event:
            | components["schemas"]["ProductEvent"]
            | components["schemas"]["AdjustmentEvent"]
            | components["schemas"]["ReservationEvent"]
            | components["schemas"]["OrderEvent"]
            | components["schemas"]["RefundEvent"]
            | components["schemas"]["DisputeEvent"]
            | components["schemas"]["ReturnEvent"]
            | components["schemas"]["AdmissionEvent"]
            | components["schemas"]["OfferEvent"]
            | components["schemas"]["DrawWinEvent"]
            | components["schemas"]["DrawLossEvent"]
            | components["schemas"]["WithdrawalEvent"]
            | components["schemas"]["OrderCorrectionEvent"]
            | components["schemas"]["SaleCancellationEvent"];
        /**
         * @description A page of `Event` objects.
         * @example {
         *       "data": [
         *         {
         *           "created_at": "2026-11-27T18:01:15.630Z",
         *           "data": {
         *             "amount": 1999,
         *             "buyer_id": "alice",
         *             "buyer_name": null,
         *             "capture": "captured",
         *             "captured_amount": 1999,
         *             "charges": null,
         *             "created_at": "2026-11-27T18:01:15.204Z",
         *             "currency": "usd",
         *             "dispute": null,
         *             "id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *             "lines": [
         *               {
         *                 "name": "Sample",
         *                 "product_id": "sample",
         *                 "quantity": 1,
         *                 "quantity_to_ship": 1,
         *                 "refunded_quantity": 0,
         *                 "returned_quantity": 0,
         *                 "sku": "SMP-1",
         *                 "total_amount": 1999,
         *                 "unit_amount": 1999
         *               }
         *             ],
         *             "metadata": {},
         *             "number": "1EC90792",
         *             "payment_id": "pi_3QPk2mFx4cDDolQy0AIoTNE1",
         *             "product_id": "sample",
         *             "quantity": 1,
         *             "reference": "cart-77",
         *             "refunded_amount": 0,
         *             "reservation_id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *             "returned_quantity": 0,
         *             "sku": "SMP-1",
         *             "status": "confirmed"
         *           },
         *           "id": "01a2b246-e6da-7001-8000-000000000412",
         *           "type": "order"
         *         }
         *       ],
         *       "has_more": false,
         *       "next_cursor": "AQgYQS02zSmIAwABAA"
         *     }
         */
        EventList: {
            data: components["schemas"]["Event"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description Units of an order that were replaced by those of another product. */
        Exchange: {
            /** Format: date-time */
            created_at: string;
            from_product_id: string;
            /** Format: int64 */
            quantity: number;
            /**
             * Format: int64
             * @description The old units that are back on sale. The others count as sold until a return names them.
             */
            returned_quantity: number;
            to_product_id: string;
        };
        /**
         * @description Parameters for exchanging units of an order.
         * @example {
         *       "quantity": 1,
         *       "to_product_id": "phone.blue"
         *     }
         */
        ExchangeRequest: {
            /**
             * @description Must be the product of one of the order's `lines`, or null if it has only one.
             * @example sample
             */
            from_product_id?: string | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
            /** @description Otherwise, the old units count as sold until a return names them. */
            restock?: boolean | null;
            /**
             * @description Must be another product of the order's sale.
             * @example sample
             */
            to_product_id: string;
        };
        /**
         * @description The entrants to exclude from a draw.
         * @example {
         *       "buyer_ids": [
         *         "email:sam+1@example.org"
         *       ]
         *     }
         */
        ExclusionRequest: {
            /** @description Must be a list of up to 1000 buyer ids, with at least one unless there are `domains`. */
            buyer_ids?: string[];
            /** @description Excludes every address at these domains and their subdomains, also those that try to enter later. */
            domains?: string[] | null;
            /** @description Accepts email addresses although buyers are known by the `sub` of an identity provider. */
            force?: boolean | null;
        };
        /** @description The affected object, as it was immediately after the event. */
        Fact:
            | components["schemas"]["ProductEvent"]
            | components["schemas"]["AdjustmentEvent"]
            | components["schemas"]["ReservationEvent"]
            | components["schemas"]["OrderEvent"]
            | components["schemas"]["RefundEvent"]
            | components["schemas"]["DisputeEvent"]
            | components["schemas"]["ReturnEvent"]
            | components["schemas"]["AdmissionEvent"]
            | components["schemas"]["OfferEvent"]
            | components["schemas"]["DrawWinEvent"]
            | components["schemas"]["DrawLossEvent"]
            | components["schemas"]["WithdrawalEvent"]
            | components["schemas"]["OrderCorrectionEvent"]
            | components["schemas"]["SaleCancellationEvent"];
        /** @description The shop's front page. */
        FrontPage: {
            /** @description Whether buyers can sign in by email. */
            email_sign_in: boolean;
            language: string;
            /** @description The page's texts that differ from the built-in English ones. */
            messages: {
                [key: string]: string;
            };
            openid: components["schemas"]["OpenIdClient"] | null;
            sales: components["schemas"]["ListedSale"][];
            shop: components["schemas"]["ShopProfile"];
        };
        /** @description A waiting room in front of a site. */
        Gate: {
            /** Format: int64 */
            admit_per_minute: number | null;
            block_networks?: string[];
            bypass: string[];
            bypass_networks?: string[];
            bypass_well_known?: boolean;
            /** Format: int64 */
            challenge_percent?: number | null;
            cookie_domain?: string | null;
            count_absent?: boolean;
            exit: string[];
            fail_open: boolean;
            /** Format: int64 */
            fail_open_per_minute?: number | null;
            group: string | null;
            /** Format: int64 */
            guest_requests_per_minute?: number | null;
            /** Format: int64 */
            idle_seconds: number;
            /** Format: int64 */
            keep_place_seconds?: number | null;
            link_origins?: boolean;
            /** Format: int64 */
            max_active: number;
            /** Format: int64 */
            max_age_seconds: number;
            /** Format: int64 */
            max_missed_turns?: number | null;
            /** Format: int64 */
            max_per_address?: number | null;
            /** Format: int64 */
            max_waiting: number;
            message: string | null;
            name: string;
            /** Format: date-time */
            opens_at: string | null;
            origins: string[];
            paused: boolean;
            protect: string[];
            /** Format: int64 */
            requests_per_minute: number;
            /**
             * Format: int64
             * @description The number of changes so far.
             */
            revision: number;
            /** Format: int64 */
            silence_grace_seconds?: number | null;
            site_name?: string | null;
            status: components["schemas"]["GateStatus"];
            /** Format: int64 */
            visitors_per_unit: number;
            /** Format: date-time */
            waiting_starts_at?: string | null;
            /** Format: int64 */
            well_known_requests_per_minute?: number | null;
        };
        /** @description The visitors from one IPv4 address or IPv6 /48. */
        GateAddress: {
            /** Format: int64 */
            active: number;
            address: string;
            /** Format: int64 */
            waiting: number;
        };
        /**
         * @description The settings of a gate. An omitted field gets its default, unless it says that it is kept.
         * @example {
         *       "max_active": 500,
         *       "origins": [
         *         "https://shop.example"
         *       ]
         *     }
         */
        GateDescription: {
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            admit_per_minute?: number | null;
            /** @description Must be a list of up to 200 addresses or networks, or null (kept if omitted). */
            block_networks?: string[] | null;
            /** @description Must be a list of up to 50 paths that need no pass. */
            bypass?: string[] | null;
            /** @description Must be a list of up to 200 addresses or networks, or null (kept if omitted). */
            bypass_networks?: string[] | null;
            /** @description Must be 16 to 128 visible ASCII characters, or null for none (kept if omitted). */
            bypass_secret?: string | null;
            /** @description Must be true or false (kept if omitted or null). */
            bypass_well_known?: boolean | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 100, or null for no share (kept if omitted).
             */
            challenge_percent?: number | null;
            /** @description Must be a domain of yours like "shop.example" that covers one or more of `origins`, all with the same scheme, or null for none, as with `--cookie-domain off` (kept if omitted). */
            cookie_domain?: string | null;
            /** @description Must be true or false (kept if omitted or null). */
            count_absent?: boolean | null;
            /** @description Must be a list of up to 50 paths that end a pass. */
            exit?: string[] | null;
            /** @description Must be true to let newcomers pass during an outage, or false. */
            fail_open?: boolean | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for no limit (kept if omitted).
             */
            fail_open_per_minute?: number | null;
            /** @description Must be true to end all places and passes if a new `opens_at` requires it, or false. */
            force?: boolean | null;
            /**
             * @description Must be the name of a group that has products, or null to follow no stock.
             * @example sample
             */
            group?: string | null;
            /**
             * Format: int32
             * @description Must be an integer from 0 to 1000000, or null (kept if omitted).
             */
            guest_requests_per_minute?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 10 to 86400, or null for the default of 300.
             */
            idle_seconds?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 10 to 86400, or null to skip nobody (kept if omitted).
             */
            keep_place_seconds?: number | null;
            /** @description Must be true or false (kept if omitted or null). */
            link_origins?: boolean | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 50000.
             */
            max_active: number;
            /**
             * Format: int64
             * @description Must be an integer from 10 to 86400, or null for the default of 3600.
             */
            max_age_seconds?: number | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 100, or null for no limit (kept if omitted).
             */
            max_missed_turns?: number | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000, or null for no limit (kept if omitted).
             */
            max_per_address?: number | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000, or null for the default of 2000000.
             */
            max_waiting?: number | null;
            /** @description Must be 1 to 1000 characters of text without control characters other than line breaks and tabs, or null. */
            message?: string | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be a list of 1 to 50 origins of the site, like "https://shop.example". */
            origins: string[];
            /** @description Must be true to stop admissions, or false. */
            paused?: boolean | null;
            /** @description Must be a list of up to 50 paths that need a pass, or null for the whole site. */
            protect?: string[] | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for the default of 600.
             */
            requests_per_minute?: number | null;
            /**
             * Format: int64
             * @description Must be the revision that the gate must have, which is 0 for a new one.
             */
            revision?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 10 to 600, or null for no grace (kept if omitted).
             */
            silence_grace_seconds?: number | null;
            /** @description Must be 1 to 200 characters of text without control characters, or null for the shop's name (kept if omitted). */
            site_name?: string | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000, or null for the default of 2.
             */
            visitors_per_unit?: number | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", not after `opens_at`, or null for now (kept if omitted).
             * @example 2026-11-27T18:00:00Z
             */
            waiting_starts_at?: string | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for no limit (kept if omitted).
             */
            well_known_requests_per_minute?: number | null;
        };
        /**
         * @description Parameters for evicting an address.
         * @example {
         *       "address": "203.0.113.7"
         *     }
         */
        GateEviction: {
            /** @description Must be one IPv4 address or IPv6 /48, as in `status.largest_addresses`. */
            address: string;
        };
        /** @description A gate's recent figures, oldest first. */
        GateHistory: {
            data: components["schemas"]["GateSample"][];
        };
        /**
         * @description Parameters for joining a gate's queue.
         * @example {
         *       "access_code": "K7QM-2XWD-9HTB"
         *     }
         */
        GateJoinRequest: {
            /**
             * @description Must be a code of 1 to 64 characters, not counting spaces and hyphens, or null.
             * @example K7QM-2XWD-9HTB
             */
            access_code?: string | null;
        };
        /** @description A visitor's place at a gate. */
        GatePlace: {
            /**
             * Format: int64
             * @description The visitors in front. Null before the shuffle.
             */
            ahead: number | null;
            /** Format: int64 */
            estimated_wait_seconds: number | null;
            has_codes: boolean;
            /**
             * Format: int64
             * @description How long a visitor who stops polling keeps their position. Null if the gate does not watch for that.
             */
            keep_place_seconds: number | null;
            message: string | null;
            /** Format: date-time */
            opens_at: string | null;
            /** Format: int64 */
            poll_after_seconds: number;
            site_name: string | null;
            /** @enum {string} */
            state:
                | "scheduled"
                | "shuffling"
                | "admitting"
                | "waiting_for_stock"
                | "paused"
                | "sold_out"
                | "ended";
            /**
             * @description `none` means that the visitor has not joined, or that their pass has ended.
             * @enum {string}
             */
            status: "none" | "waiting" | "admitted";
        };
        /** @description A part of a gate's status at one time. */
        GateSample: {
            /** Format: int64 */
            absent: number;
            /** Format: int64 */
            active: number;
            /** Format: int64 */
            arrived_total: number;
            /** Format: int64 */
            entered_total: number;
            /** Format: date-time */
            time: string;
            /** Format: int64 */
            waiting: number;
        };
        /** @description The visitors of a gate. The totals start again when it gets a new opening time. */
        GateStatus: {
            /**
             * Format: int64
             * @description The visitors who have stopped polling, and still have a position. `waiting` does not count them.
             */
            absent: number;
            /**
             * Format: int64
             * @description The slots in use.
             */
            active: number;
            /**
             * Format: int64
             * @description The passes from codes that are in use. They take no slots.
             */
            active_by_code: number;
            /** Format: int64 */
            admitted_by_code_total: number;
            /** Format: int64 */
            admitted_total: number;
            /**
             * Format: int64
             * @description The visitors who got a place or a pass.
             */
            arrived_total: number;
            /**
             * Format: int64
             * @description The passes that reached their visitors, including those from codes.
             */
            entered_total: number;
            /**
             * Format: int64
             * @description The estimated wait of a visitor who joins now. Null unless `state` is `admitting`.
             */
            estimated_wait_seconds: number | null;
            /**
             * Format: int64
             * @description The passes that nodes issued without a quorum.
             */
            failed_open_total: number;
            has_bypass_secret: boolean;
            /** @description Up to ten addresses that have several visitors, the largest first. */
            largest_addresses: components["schemas"]["GateAddress"][];
            /**
             * Format: int64
             * @description `max_active`, or fewer while stock is short.
             */
            slots: number;
            /** @enum {string} */
            state:
                | "scheduled"
                | "shuffling"
                | "admitting"
                | "waiting_for_stock"
                | "paused"
                | "sold_out"
                | "ended";
            /**
             * Format: int64
             * @description The units of `group` that can be bought.
             */
            units_left: number | null;
            /** Format: int64 */
            waiting: number;
        };
        /** @description All gates. */
        Gates: {
            data: components["schemas"]["Gate"][];
        };
        /** @description The settings of a group's sale. A group that is retrieved by itself also has its state and totals. */
        Group: {
            buyers_cancel_free_orders: boolean;
            /** @description Whether a reservation can have several `lines`. */
            carts: boolean;
            /** Format: date-time */
            closes_at?: string;
            /** @description The currency of the amounts. Null without shipping, pickup or tax. */
            currency: string | null;
            description: string | null;
            /**
             * Format: int64
             * @description The price of the units from which shipping is free.
             */
            free_shipping_from: number | null;
            /** @example sample */
            group: string;
            image_url: string | null;
            /** @description Null for `shop.language`. */
            language: string | null;
            /** @description Whether a product's `max_per_buyer` counts all variants of its article. */
            limit_per_article: boolean;
            /** @description Whether `/shop` shows the sale. */
            listed: boolean;
            /** Format: int64 */
            max_orders_per_card: number | null;
            /**
             * Format: int64
             * @description The most units that one buyer can have of all the group's products. The products' own limits apply too.
             */
            max_per_buyer: number | null;
            /** @description Whether nothing is shipped or collected. The sale page then asks for no address. */
            no_delivery: boolean;
            /** Format: date-time */
            opens_at?: string;
            /** @description For operators, the link to the sale page, or only its path without `shop.url`. Omitted if there is no page. */
            page_url?: string;
            /** @description With `state`, whether a pause keeps the sale from selling. A draw then still takes entries. Omitted if false. */
            paused?: boolean;
            pickup: components["schemas"]["Pickup"] | null;
            /**
             * Format: int64
             * @description The number of changes to the settings so far.
             */
            revision: number;
            /** @description With `state`, what to check before buyers come. Omitted if there is nothing, or the sale has ended. */
            setup_warnings?: (
                "test_keys" | "paused_products" | "no_payment_provider" | "no_mail_server" | "no_limit"
            )[];
            /** @description The countries served, and the price of shipping an order there. `*` stands for all others. */
            shipping: {
                [key: string]: number;
            };
            /** @enum {string} */
            state?:
                | "on_sale"
                | "entries_open"
                | "drawing"
                | "drawn"
                | "scheduled"
                | "paused"
                | "sold_out"
                | "ended";
            /** @description With `no_delivery`, the country whose rate every buyer pays. */
            tax_country: string | null;
            /** @description Whether prices and shipping include the tax. Null without `tax_rates`. */
            tax_included: boolean | null;
            /** @description Percentages by country. `*` stands for all others. */
            tax_rates: {
                [key: string]: number;
            };
            title: string | null;
            totals?: components["schemas"]["GroupTotals"];
            /** @description After a change, the rates of single countries that `EU` has replaced. Omitted if there are none. */
            warnings?: string[];
        };
        /**
         * @description The result of a change to a whole sale.
         * @example {
         *       "changed": 1,
         *       "group": "sample",
         *       "products": 1,
         *       "skipped": 0
         *     }
         */
        GroupChange: {
            /**
             * Format: int64
             * @description The number of products that changed.
             */
            changed: number;
            group: string;
            /**
             * Format: int64
             * @description The number of products in the group.
             */
            products: number;
            /**
             * Format: int64
             * @description The number of products skipped because they are archived, or frozen after a failed stock check.
             */
            skipped: number;
            /** @description The code of each of the `warnings`, in their order. */
            warning_codes?: (
                "queue_not_moved" | "draw_closes_earlier" | "draw_stays_open" | "admissions_not_extended"
            )[];
            /** @description How the group's queue or draw does not fit a new opening time. Omitted if it does. */
            warnings?: string[];
        };
        /**
         * @description A new sale: a group with its products, settings and access mode.
         * @example {
         *       "group": "hoodie",
         *       "opens_at": "2026-11-27T18:00:00Z",
         *       "products": [
         *         {
         *           "id": "hoodie.m",
         *           "name": "Hoodie M",
         *           "price": {
         *             "amount": 4900,
         *             "currency": "usd"
         *           },
         *           "stock": 60
         *         },
         *         {
         *           "id": "hoodie.l",
         *           "name": "Hoodie L",
         *           "price": {
         *             "amount": 4900,
         *             "currency": "usd"
         *           },
         *           "stock": 40
         *         }
         *       ],
         *       "settings": {
         *         "max_per_buyer": 2,
         *         "title": "Winter hoodie"
         *       }
         *     }
         */
        GroupDescription: {
            /** @description The access mode. The default is `open`. */
            access?: components["schemas"]["AccessDescription"];
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", after `opens_at`, or null to never close.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /**
             * @description Must be 1 to 64 characters of A-Z a-z 0-9 _ - (the part of a product id before the first dot).
             * @example sample
             */
            group: string;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Whether the sale starts paused. */
            paused?: boolean;
            /** @description Must be a list of 1 to 500 products of the group, each with its `id`. */
            products: {
                /** @description Must be 1 to 200 characters of text without control characters, or null. */
                article?: string | null;
                /** @description Must be true to let buyers change their own reservations, or false. */
                buyer_can_edit?: boolean | null;
                /**
                 * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", after `opens_at`, or null to close with the sale.
                 * @example 2026-11-29T18:00:00Z
                 */
                closes_at?: string | null;
                /** @description Must be 1 to 20000 characters of text without control characters other than line breaks and tabs, or null. */
                description?: string | null;
                /** @description Must be true to keep the product off sale and from all buyers, or false to publish it. */
                draft?: boolean | null;
                /**
                 * Format: int64
                 * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external").
                 */
                hold_seconds?: number | null;
                /** @example sample */
                id: string;
                /** @description Must be an http or https URL of at most 2048 characters, or null. */
                image_url?: string | null;
                /**
                 * Format: int64
                 * @description Must be an integer from 1 to 4294967295, or null for the sale's limit, or else 1.
                 */
                max_per_buyer?: number | null;
                /**
                 * Format: int64
                 * @description Must be an integer from 1 to 4294967295, or null for no limit.
                 */
                max_per_buyer_in_group?: number | null;
                /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
                metadata?: {
                    [key: string]: string | null;
                } | null;
                /** @description Must be 1 to 200 characters of text without control characters. */
                name: string;
                /**
                 * Format: int64
                 * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external"), or null to use `hold_seconds`.
                 */
                offer_seconds?: number | null;
                /**
                 * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open as soon as the sale does.
                 * @example 2026-11-27T18:00:00Z
                 */
                opens_at?: string | null;
                /** @description Must be true to pause the product or false to resume it. */
                paused?: boolean | null;
                /** @description Must be one of "provider", "external", "none", or null for the default of "provider". */
                payment?: ("provider" | "external" | "none") | null;
                /**
                 * Format: int64
                 * @description Must be an integer from 0 to 4294967295 by which the sale page sorts.
                 */
                position?: number | null;
                price: components["schemas"]["PriceDescription"];
                /** @description Must be true to refuse payment until a reservation's `charges` are set, or false. */
                require_charges?: boolean | null;
                /** @description Must be true to hide the product from buyers without an access code, or false. */
                requires_code?: boolean | null;
                /** @description Must be 1 to 255 characters of text without control characters, or null. */
                sku?: string | null;
                /**
                 * Format: int64
                 * @description Must be an integer from 0 to 1000000000.
                 */
                stock: number;
                /** @description Must be true to let buyers join a waitlist, or false. */
                waitlist?: boolean | null;
            }[];
            /** @description The settings. Their `max_per_buyer` is also the limit of each product without its own. */
            settings?: components["schemas"]["GroupPatch"];
        };
        /**
         * @description The settings to change. An omitted field keeps its value, and null clears it. `shipping` and `tax_rates` are merged by country.
         * @example {
         *       "listed": true,
         *       "title": "Winter sale"
         *     }
         */
        GroupPatch: {
            /** @description Must be true to let buyers cancel their own free orders, or false. */
            buyers_cancel_free_orders?: boolean | null;
            /** @description Must be true to allow several products in one order, once everything that ships orders reads `lines`; or false. */
            carts?: boolean | null;
            /** @description Must be 1 to 20000 characters of text without control characters other than line breaks and tabs, or null. */
            description?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 5000000000 in the smallest currency unit, or null.
             */
            free_shipping_from?: number | null;
            /** @description Must be an http or https URL of at most 2048 characters, or null. */
            image_url?: string | null;
            /** @description Must be a language that has a message file, like "de", or null for `shop.language`. */
            language?: string | null;
            /** @description Must be true to count all variants of an article against `max_per_buyer`, or false. */
            limit_per_article?: boolean | null;
            /** @description Must be true to show the sale at /shop, or false. */
            listed?: boolean | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            max_orders_per_card?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, the most units that one buyer can have of all the group's products, or null for no limit.
             */
            max_per_buyer?: number | null;
            /** @description Must be true if nothing is shipped or collected, or false. */
            no_delivery?: boolean | null;
            /** @description Must be an object with `country` and `instructions`, or null. */
            pickup?: components["schemas"]["PickupDescription"] | null;
            /** @description Must be an object of amounts by country, like {"DE": 490, "EU": 990, "*": 1990}. */
            shipping?: {
                [key: string]: number | null;
            } | null;
            /** @description Must be a two-letter ISO 3166-1 country code, like DE, whose rate every buyer pays with `no_delivery`. */
            tax_country?: string | null;
            /** @description Must be true if prices and shipping include the tax, or false if it is added; null keeps the setting, so it is refused with the first tax rate. */
            tax_included?: boolean | null;
            /** @description Must be an object of percentages by country, like {"DE": 19, "AT": 20}. */
            tax_rates?: {
                [key: string]: number | string | null;
            } | null;
            /** @description Must be 1 to 200 characters of text without control characters, or null. */
            title?: string | null;
        };
        /** @description The totals of one product group. */
        GroupStats: {
            /** @example sample */
            group: string;
            /** @enum {string} */
            mode: "open" | "queue" | "draw";
            /** @description The name of the group's first product. */
            name: string;
            /**
             * Format: int64
             * @description The number of products.
             */
            products: number;
            /** @enum {string} */
            status: "scheduled" | "open" | "sold_out" | "paused" | "frozen" | "closed" | "archived" | "draft";
            stock: components["schemas"]["StockTotals"];
        };
        /** @description A group in the list of sales. */
        GroupSummary: {
            /** Format: date-time */
            closes_at?: string;
            /** Format: date-time */
            created_at: string;
            /** @example sample */
            group: string;
            /** @enum {string} */
            mode: "open" | "queue" | "draw";
            /** Format: date-time */
            opens_at?: string;
            /** @description As in the group. */
            paused?: boolean;
            /** @enum {string} */
            state:
                | "on_sale"
                | "entries_open"
                | "drawing"
                | "drawn"
                | "scheduled"
                | "paused"
                | "sold_out"
                | "ended";
            /** @description The sale's title, or else the name of its first product. */
            title: string;
            totals: components["schemas"]["GroupTotals"];
        };
        /** @description A page of `GroupSummary` objects. */
        GroupSummaryList: {
            data: components["schemas"]["GroupSummary"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description The sums over a group's products. They leave out the available units that the sale no longer offers, or not yet. */
        GroupTotals: {
            /**
             * Format: int64
             * @description The number of products that are paused and have not ended.
             */
            paused_products: number;
            /**
             * Format: int64
             * @description The number of products.
             */
            products: number;
            /** @description The revenue in each currency that has orders. */
            revenue: components["schemas"]["Revenue"][];
            stock: components["schemas"]["StockTotals"];
        };
        /**
         * HandingOverReplacementShard
         * @description The old node is transferring leadership.
         */
        HandingOverReplacementShard: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            stage: "handing_over";
        };
        /** @description An uploaded image. */
        Image: {
            /** @description The hash of the content, and an extension. */
            id: string;
            /** @description The path at which every node serves the image. */
            url: string;
        };
        /** @description The space that the cluster's images take, and the articles that have photos. */
        ImageUsage: {
            articles: components["schemas"]["Photos"][];
            /** Format: int64 */
            max_bytes: number;
            /** Format: int64 */
            used_bytes: number;
        };
        /** @description How a column of a file is read. */
        ImportColumn: {
            /** @description The product's field, or null if the column is not imported. */
            field: string | null;
            header: string;
            /** @description Whether the file is refused until this column is mapped or ignored. */
            undecided: boolean;
        };
        /** @description The changes that importing a file would make. */
        ImportPreview: {
            /** @description The first 500 columns. */
            columns: components["schemas"]["ImportColumn"][];
            /** @description The text encoding. Null for a workbook. */
            encoding?: string | null;
            /** @description The columns that have values but are not imported. */
            ignored_columns: string[];
            /**
             * @description The rows that cannot be imported, in order. With `only_stock`, such a row can also be in `products`, with an
             *     adjustment that is safe however the row is corrected.
             */
            invalid: components["schemas"]["InvalidImportRow"][];
            /** @description The detected set of columns: `plain`, `shopify`, `woocommerce`, `vendure` or `magento`. */
            layout: string;
            /** @description With `only_stock`, the IDs of the products that the file does not list. */
            missing_products?: string[] | null;
            /** @description One item for each valid row. The API requests of different rows can be sent in any order. */
            products: components["schemas"]["ImportRow"][];
            /**
             * Format: int64
             * @description With `only_stock`, the number of skipped rows, whose products are unknown, archived or outside `group`.
             */
            unknown_rows?: number | null;
            /** @description The warnings about rows that can be imported. */
            warnings: components["schemas"]["ImportWarning"][];
        };
        /** @description The API requests that would import a valid row. */
        ImportRow: {
            /** @enum {string} */
            action: "create" | "update" | "unchanged";
            /** @description For `update`, the body of a stock adjustment to send after `patch`. */
            adjustment?: components["schemas"]["StockAdjustment"] | null;
            /** @description For `update`, a description of each changed field, with its old and new value. */
            changes: string[];
            /** @description The ID of the product. */
            id: string;
            /** @description For `update`, the body of a `PATCH`. Null if only the stock changes. */
            patch?: components["schemas"]["ProductPatch"] | null;
            /** @description For `create`, the body to `PUT` with `If-None-Match: *`. */
            product?: components["schemas"]["ProductDescription"] | null;
            /**
             * Format: int64
             * @description For `update`, the revision to send in `If-Match` with `patch`.
             */
            revision?: number | null;
            /**
             * Format: int64
             * @description The row as a spreadsheet numbers it, or the line of a JSON Lines file.
             */
            row: number;
            sku?: string | null;
        };
        /** @description A warning and the rows that it applies to. */
        ImportWarning: {
            /** @description A stable name for the problem, if an option or a change to a product solves it. */
            code?: string | null;
            message: string;
            rows: number[];
        };
        /** @description A row that cannot be imported. */
        InvalidImportRow: {
            /** @description A stable name for the problem, if an option or a change to a product solves it. */
            code?: string | null;
            /** @description The column's header, or the field's name if the file has no such column. */
            column?: string | null;
            /** @description What is wrong with the row, and how to fix it. */
            message: string;
            /**
             * Format: int64
             * @description The row as a spreadsheet numbers it, or the line of a JSON Lines file.
             */
            row: number;
        };
        /** @description A line of a reservation, and its units to keep. */
        KeptLine: {
            /**
             * @description Must be 1 to 64 characters of A-Z a-z 0-9 _ . -.
             * @example sample
             */
            product_id: string;
            /**
             * Format: int32
             * @description Must be an integer from 0 to 1000000, where 0 removes the line.
             */
            quantity: number;
        };
        /** @description A change of a shard's leader. */
        LeaderChange: {
            /** Format: date-time */
            at: string;
            cause: components["schemas"]["LeaderChangeCause"];
            /**
             * Format: int64
             * @description The ID of the old leader's node.
             */
            from: number;
            /**
             * Format: int64
             * @description The shard number.
             */
            shard: number;
            /**
             * Format: int64
             * @description The new leader's Raft term.
             */
            term: number;
            /**
             * Format: int64
             * @description The ID of the new leader's node.
             */
            to: number;
        };
        /**
         * @description Why a leader was replaced.
         * @enum {string}
         */
        LeaderChangeCause:
            | "exited"
            | "silent"
            | "shutdown"
            | "balance"
            | "disk"
            | "memory"
            | "links"
            | "membership"
            | "unknown";
        /** @description A buyer's entry in a queue, waitlist or draw. */
        ListedEntry: {
            buyer_id: string;
            /** Format: date-time */
            expires_at: string | null;
            /** @enum {string} */
            outcome?: "held" | "paying" | "paid" | "expired" | "cancelled";
            /**
             * Format: int64
             * @description Null unless the entry is waiting in a waitlist or a shuffled queue.
             */
            position: number | null;
            /** @description Null in a queue. */
            product_id: string | null;
            /** Format: int64 */
            quantity: number | null;
            /** Format: uuid */
            reservation_id: string | null;
            /** @description The `status` that the buyer sees in the `Place`, `WaitlistEntry` or `DrawEntry`, or `excluded`. */
            status: string;
            /** @description The entry's identifier in the proof of a draw. */
            ticket: string | null;
        };
        /** @description A page of `ListedEntry` objects. */
        ListedEntryList: {
            data: components["schemas"]["ListedEntry"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description A sale on the front page. */
        ListedSale: {
            /**
             * Format: int64
             * @description The lowest price, in the smallest currency unit.
             */
            amount: number;
            currency: string;
            /** @enum {string} */
            draw_status?: "scheduled" | "open" | "closed" | "committed" | "allocating" | "done" | "purged";
            group: string;
            image_url: string | null;
            /** Format: date-time */
            opens_at: string | null;
            /** @description Whether some products cost more. */
            prices_vary: boolean;
            /** @description Whether no unit is available or held. */
            sold_out: boolean;
            /** @enum {string} */
            status: "scheduled" | "open" | "sold_out" | "paused" | "frozen" | "closed" | "archived" | "draft";
            title: string;
        };
        /** @description How the shards' log time compares with the nodes' clocks. */
        LogTime: {
            /** @description The IDs of the other shards. */
            not_answered: number[];
            /** @description The shards whose leader answered. */
            shards: components["schemas"]["ShardTime"][];
        };
        /**
         * @description The role of a member in a shard's Raft group.
         * @enum {string}
         */
        MemberRole: "voter" | "learner" | "joining" | "leaving";
        /** @description A member of a shard's Raft group. */
        MemberStatus: {
            /**
             * Format: int64
             * @description The ID of the member's node.
             */
            node: number;
            /** @description The member's role in the group. */
            role: components["schemas"]["MemberRole"];
        };
        /**
         * @description The stage of a shard's move.
         * @enum {string}
         */
        MoveStage: "waiting" | "adding" | "catching_up" | "handing_over" | "swapping" | "done";
        /** @description A node that a change adds, or whose address it sets. */
        NewNode: {
            /**
             * Format: int64
             * @description The ID of the node.
             */
            id: number;
            /** @description The address that other nodes connect to. */
            peer: string;
        };
        /** @description A running node. For `add_nodes`, its data directory must be empty. */
        NewNodeRequest: {
            /**
             * Format: int64
             * @description The ID of the node. For `add_nodes`, one that the cluster has never used.
             */
            id: number;
            /**
             * @description Must be the node's own peer address as host:port, with a port from 1 to 65535.
             * @example 10.0.0.4:9080
             */
            peer: string;
        };
        /** @description The result of compacting one node's log. */
        NodeCompaction: {
            /** @description Why the node did not finish. Null if it did. */
            error?: string | null;
            /**
             * Format: int64
             * @description The ID of the node.
             */
            id: number;
        };
        /**
         * @description The role of a node in the cluster.
         * @enum {string}
         */
        NodeRole: "storage" | "gateway";
        /** @description The reservation and purchase requests that a node has answered since it started. */
        NodeStats: {
            /**
             * @description The count of each outcome that has occurred: `granted`, `replayed` or an error code. Two keys cover
             *     requests of any route: `shed_before_routing` counts those refused because of overload, and
             *     `limited_before_routing` counts those refused by a rate limit.
             */
            attempts: {
                [key: string]: number;
            };
            /**
             * Format: int64
             * @description The node's ID.
             */
            id: number;
            /** @description The number of requests in each latency bucket, not cumulative. The last bucket has no upper bound. */
            latency_buckets: number[];
            /** Format: date-time */
            started_at: string;
        };
        /** @description The status of a node. */
        NodeStatus: {
            /** Format: date-time */
            ca_expires_at?: string | null;
            /** @description Why the cluster cannot let the node rejoin, or cannot move its replicas, if it needs that. */
            cannot_heal?: string | null;
            /** Format: date-time */
            certificate_expires_at?: string | null;
            /** @description The URL of the node's console, from its advertised address. Null if the responding node does not know it. */
            console_url?: string | null;
            /** @description Why the node avoids leading shards, if its disk is slow, stuck or failing, or it is short of memory. */
            degraded?: string | null;
            /** Format: date-time */
            degraded_since?: string | null;
            /** @description Whether the node's configured path no longer leads to the data directory that it runs on. */
            directory_displaced: boolean;
            /** @description Whether the cluster keeps replicas off the node, because it was unreachable for too long. */
            evacuated: boolean;
            /** @description Whether the node has files from before a rejoin that it will not delete by itself. False if it did not report that. */
            has_retired_files: boolean;
            /** @description The address of the node's HTTP API. */
            http: string;
            /**
             * Format: int64
             * @description The ID of the node.
             */
            id: number;
            /** @description Why the node's last fetch of the identity provider's keys failed, if it did. */
            identity_provider_error?: string | null;
            /** @description Whether leaderships stay away from the node, because several of its links have stalled recently. */
            links_on_probation: boolean;
            /** @description Why the mail server takes no mail from the node, if it does not. */
            mail_error?: string | null;
            /** @description The address that other nodes connect to. */
            peer: string;
            /**
             * Format: int64
             * @description The node's process ID, if known.
             */
            pid?: number | null;
            /** @description Whether the responding node could reach this node. */
            reachable: boolean;
            /**
             * @description The peer address that the cluster has recorded for this node. Set only if it differs from the address
             *     in the responding node's configuration.
             */
            recorded_peer?: string | null;
            /**
             * Format: int64
             * @description The number of its rejoins up to that one that followed each other within a day.
             */
            rejoin_streak: number;
            /** Format: date-time */
            rejoined_at?: string | null;
            /** @description Whether the node can hold replicas. */
            role: components["schemas"]["NodeRole"];
            /** @description The round trip to each node that this node is connected to. Null if the node did not report them. */
            round_trips?: components["schemas"]["RoundTrip"][] | null;
            /** @description What the node has seen, if nearly all its recent buyers share a few addresses. It quotes a request's header. */
            shared_address?: string | null;
            /** @description Whether the node is short of memory. */
            short_of_memory: boolean;
            /** Format: date-time */
            started_at?: string | null;
            /** Format: date-time */
            unreachable_since?: string | null;
            /** @description Whether the node runs without a usable data directory, and has applied to rejoin. It is not `reachable` meanwhile. */
            waiting_to_rejoin: boolean;
            /** @description The node's zone, if it has one. */
            zone?: string | null;
        };
        /** OfferEvent */
        OfferEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["AccessResult"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "offer";
        };
        /** @description A payment that needs an operator's attention. */
        OpenAlarm: {
            /** @description The kind of alarm. */
            alarm: components["schemas"]["AlarmKind"];
            /** @description The provider's ID for the payment. */
            payment_id?: string | null;
            /** @description The ID of the product. */
            product_id: string;
            /** @description The ID of the reservation. */
            reservation_id: string;
            /**
             * Format: int64
             * @description The number of the payment attempt, starting at 1.
             */
            try: number;
        };
        /** @description The identity provider at which the page signs buyers in, by OpenID Connect. */
        OpenIdClient: {
            client_id: string;
            issuer: string;
        };
        /** @description Counts of refunds that have not succeeded. */
        OpenRefunds: {
            /**
             * Format: int64
             * @description Failed refunds, including those that were later replaced by another refund.
             */
            failed: number;
            /**
             * Format: int64
             * @description Refunds in progress.
             */
            pending: number;
        };
        /**
         * @description A completed purchase.
         * @example {
         *       "amount": 1999,
         *       "buyer_id": "alice",
         *       "buyer_name": null,
         *       "capture": "captured",
         *       "captured_amount": 1999,
         *       "charges": null,
         *       "created_at": "2026-11-27T18:01:15.204Z",
         *       "currency": "usd",
         *       "dispute": null,
         *       "id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *       "lines": [
         *         {
         *           "name": "Sample",
         *           "product_id": "sample",
         *           "quantity": 1,
         *           "quantity_to_ship": 1,
         *           "refunded_quantity": 0,
         *           "returned_quantity": 0,
         *           "sku": "SMP-1",
         *           "total_amount": 1999,
         *           "unit_amount": 1999
         *         }
         *       ],
         *       "metadata": {},
         *       "number": "1EC90792",
         *       "payment_id": "pi_3QPk2mFx4cDDolQy0AIoTNE1",
         *       "product_id": "sample",
         *       "quantity": 1,
         *       "reference": "cart-77",
         *       "refunded_amount": 0,
         *       "reservation_id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *       "returned_quantity": 0,
         *       "sku": "SMP-1",
         *       "status": "confirmed"
         *     }
         */
        Order: {
            /**
             * Format: int64
             * @description The total including `charges`, in the smallest currency unit.
             */
            amount: number;
            buyer_id: string;
            /** @description The metadata's `name`, or else its `first_name` and `last_name`. */
            buyer_name?: string | null;
            /** @enum {string} */
            capture: "external" | "pending" | "captured" | "failed";
            /**
             * Format: int64
             * @description The amount that the payment provider collected, which is less than `amount` after a partial capture.
             *     Null unless `capture` is `captured`.
             */
            captured_amount?: number | null;
            /** @description Amounts added to the price of the units, copied from the reservation. */
            charges?: components["schemas"]["Charge"][] | null;
            /** Format: date-time */
            cleared_at?: string;
            /** @description The set of the access code that the order used. Buyers do not see it. */
            code_set?: string;
            /** Format: date-time */
            created_at: string;
            /** @example usd */
            currency: string;
            dispute?: components["schemas"]["Dispute"] | null;
            /** @description Present while the order's money may not stay with the shop. Do not ship the order, also for a reason that you do not know. Buyers do not see `in_review` and `fraud_warning`. */
            do_not_ship?: (
                | "test_mode"
                | "refund_pending"
                | "refund_failed"
                | "dispute"
                | "fraud_warning"
                | "in_review"
                | "capture_pending"
            )[];
            /** @description Oldest first. `lines` has the result. */
            exchanges?: components["schemas"]["Exchange"][];
            /** Format: uuid */
            id: string;
            /**
             * Format: int64
             * @description The tax within `amount`. Present if the group's prices include tax, or if the shop stated it.
             */
            included_tax_amount?: number;
            /** @description The products to deliver. Only an order from a cart has several. */
            lines: components["schemas"]["OrderLine"][];
            metadata: {
                [key: string]: string;
            };
            /** @description The short number that the buyer sees: the last eight digits of `id`. It is not unique. */
            number: string;
            /** @description The ID of the payment at the payment provider, or your reference for an external payment. */
            payment_id?: string | null;
            /** @description Present with `cleared_at` if the order had been free to ship before, so it may have left already. */
            possibly_shipped?: boolean;
            /** @description The product of the first line. `quantity`, `sku` and `returned_quantity` describe that line too. */
            product_id: string;
            /** Format: int64 */
            quantity: number;
            reference?: string | null;
            /** Format: int64 */
            refunded_amount: number;
            /** Format: uuid */
            reservation_id: string;
            /**
             * Format: int64
             * @description The units that are back on sale after returns, a refund with `restock` or a failed capture.
             */
            returned_quantity: number;
            /** @description Present if the order's sale was cancelled. Do not deliver the order. */
            sale_cancelled?: boolean;
            /** @description The SKU that the product was sold under. */
            sku?: string | null;
            /** @enum {string} */
            status: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
            /** @description The country whose rate applied when the order was made. A correction of the address does not change it. */
            tax_country?: string;
            /**
             * Format: double
             * @description The percentage from the group's `tax_rates`. Present if it was applied.
             */
            tax_rate?: number;
            /** Format: date-time */
            withdrawal_requested_at?: string;
        };
        /** @description The changes to an order. */
        OrderActivity: {
            data: components["schemas"]["Activity"][];
        };
        /** OrderCorrectionEvent */
        OrderCorrectionEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Order"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "order_correction";
        };
        /** @description The number of orders in each status, including archived ones. */
        OrderCounts: {
            /** Format: int64 */
            cancelled: number;
            /** Format: int64 */
            confirmed: number;
            /** Format: int64 */
            partially_refunded: number;
            /** Format: int64 */
            refunded: number;
        };
        /** OrderEvent */
        OrderEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Order"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "order";
        };
        /** @description The units of one product in an order. */
        OrderLine: {
            /** @description The product's name when it was bought. Events lack it. */
            name?: string;
            product_id: string;
            /** Format: int64 */
            quantity: number;
            /**
             * Format: int64
             * @description The units that are neither returned nor refunded, or 0 if the order or its sale is void or the order has
             *     `do_not_ship`.
             */
            quantity_to_ship: number;
            /**
             * Format: int64
             * @description The units in the `lines` of refunds that have not failed. Do not ship them.
             */
            refunded_quantity: number;
            /**
             * Format: int64
             * @description The units that are back on sale.
             */
            returned_quantity: number;
            sku: string | null;
            /**
             * Format: int64
             * @description The price of all units, with their share of the discounts and of the added tax.
             */
            total_amount: number;
            /**
             * Format: int64
             * @description The price of one unit when it was reserved, in the smallest currency unit.
             */
            unit_amount: number;
        };
        /**
         * @description A page of `Order` objects.
         * @example {
         *       "data": [
         *         {
         *           "amount": 1999,
         *           "buyer_id": "alice",
         *           "buyer_name": null,
         *           "capture": "captured",
         *           "captured_amount": 1999,
         *           "charges": null,
         *           "created_at": "2026-11-27T18:01:15.204Z",
         *           "currency": "usd",
         *           "dispute": null,
         *           "id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *           "lines": [
         *             {
         *               "name": "Sample",
         *               "product_id": "sample",
         *               "quantity": 1,
         *               "quantity_to_ship": 1,
         *               "refunded_quantity": 0,
         *               "returned_quantity": 0,
         *               "sku": "SMP-1",
         *               "total_amount": 1999,
         *               "unit_amount": 1999
         *             }
         *           ],
         *           "metadata": {},
         *           "number": "1EC90792",
         *           "payment_id": "pi_3QPk2mFx4cDDolQy0AIoTNE1",
         *           "product_id": "sample",
         *           "quantity": 1,
         *           "reference": "cart-77",
         *           "refunded_amount": 0,
         *           "reservation_id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *           "returned_quantity": 0,
         *           "sku": "SMP-1",
         *           "status": "confirmed"
         *         }
         *       ],
         *       "has_more": false,
         *       "next_cursor": null
         *     }
         */
        OrderList: {
            data: components["schemas"]["Order"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /**
         * @description A note that only staff can read.
         * @example {
         *       "note": "Asked to ship after Monday."
         *     }
         */
        OrderNote: {
            /** @description Must be 1 to 1000 characters of text without control characters other than line breaks and tabs, or null. */
            note: string | null;
        };
        /**
         * @description The metadata to correct. It is merged by key.
         * @example {
         *       "metadata": {
         *         "city": "Dresden"
         *       }
         *     }
         */
        OrderPatch: {
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata: {
                [key: string]: string | null;
            } | null;
        };
        /** @description The most recent attempt to pay for a reservation. */
        Payment: {
            /**
             * Format: int64
             * @description The total of this attempt. It differs from the reservation's `amount` if the reservation changed
             *     later.
             */
            amount: number;
            error?: components["schemas"]["PaymentProblem"] | null;
            /** @description The action that the buyer must take to continue, in the payment provider's format. Callers that are not acting for the buyer see only its `type`. */
            next_action?:
                | ({
                      /** @description Unless the action has a URL to redirect to, the argument of `stripe.handleNextAction`. */
                      client_secret?: string;
                      redirect_to_url?: {
                          /** @description The page to send the buyer to. */
                          url?: string;
                      } & {
                          [key: string]: unknown;
                      };
                      /** @description Such as `redirect_to_url` or `use_stripe_sdk`. */
                      type?: string;
                  } & {
                      [key: string]: unknown;
                  })
                | null;
            /** Format: date-time */
            pay_by: string;
            /** @enum {string} */
            status:
                | "queued"
                | "processing"
                | "requires_action"
                | "authorized"
                | "declined"
                | "cancelling"
                | "unsettled";
            /**
             * Format: int64
             * @description The number of this payment attempt, starting at 1.
             */
            try: number;
        };
        /** @description Provider payment totals for all products, taken from the most advanced replica of each shard. */
        PaymentAudit: components["schemas"]["PaymentCounts"] & {
            /** @description The first 100 open alarms of each kind, sorted by reservation ID. `alarms` has the total counts. */
            open_alarms: components["schemas"]["OpenAlarm"][];
        };
        /** @description The provider account and publishable key that a browser uses to tokenize a buyer's card. */
        PaymentConfig: {
            account: string;
            publishable_key: string;
        };
        /** @description Counts of provider payments by status. */
        PaymentCounts: {
            /** @description Counts of payments that need an operator's attention. */
            alarms: components["schemas"]["Alarms"];
            /** @description Orders paid through the provider. */
            orders: components["schemas"]["ChargedOrders"];
            /**
             * Format: int64
             * @description The number of reservations with a payment in progress.
             */
            paying: number;
            /** @description Refunds that are pending or failed. */
            refunds: components["schemas"]["OpenRefunds"];
            /** @description Captured and refunded amounts for each currency. */
            takings: components["schemas"]["Takings"][];
        };
        /** @description The reason that a payment failed. */
        PaymentProblem: {
            code: string;
            decline_code?: string | null;
        };
        /** @description The photos of an article. */
        Photos: {
            photos: components["schemas"]["Image"][];
            /** @description One of the article's products. */
            product_id: string;
        };
        /**
         * @description An article's photos, in the order in which the sale page shows them.
         * @example {
         *       "photos": [
         *         "9f2c41d07be8a35c6e1d04b7a9c83f52.jpg"
         *       ]
         *     }
         */
        PhotosRequest: {
            /** @description The ids of uploaded images. A repeated one counts once. */
            photos: string[];
        };
        /** @description Where buyers can collect an order. */
        Pickup: {
            country: string;
            instructions: string;
        };
        /** @description Where buyers can collect an order. */
        PickupDescription: {
            /** @description The country of the place, which selects the tax rate. */
            country: string;
            /** @description The address and opening hours. */
            instructions: string;
        };
        /**
         * @description A buyer's place in a queue.
         * @example {
         *       "ahead": 411,
         *       "estimated_wait_seconds": 180,
         *       "expires_at": null,
         *       "group": "sample",
         *       "message": null,
         *       "opens_at": null,
         *       "poll_after_seconds": 30,
         *       "position": 412,
         *       "state": "admitting",
         *       "status": "waiting",
         *       "stock_unlikely_to_last": false
         *     }
         */
        Place: {
            /**
             * Format: int64
             * @description The number of waiting buyers in front. Null unless the buyer is waiting and the shuffle is complete.
             */
            ahead: number | null;
            /**
             * Format: int64
             * @description Null unless `ahead` is known and `state` is `admitting`.
             */
            estimated_wait_seconds: number | null;
            /** Format: date-time */
            expires_at: string | null;
            /** @example sample */
            group: string;
            /** @description The operator's message to buyers, as plain text. */
            message: string | null;
            /** Format: date-time */
            opens_at: string | null;
            /**
             * Format: int64
             * @description The time to wait before retrieving the place again. Null if the place will not change.
             */
            poll_after_seconds: number | null;
            /**
             * Format: int64
             * @description Set if the buyer's turn is far off. The place then need not be retrieved while the `departed` of the queue's
             *     status is lower.
             */
            poll_at_departed?: number | null;
            /**
             * Format: int64
             * @description `ahead` plus one.
             */
            position: number | null;
            /** @enum {string} */
            state:
                | "scheduled"
                | "shuffling"
                | "admitting"
                | "waiting_for_stock"
                | "paused"
                | "sold_out"
                | "ended";
            /** @enum {string} */
            status: "waiting" | "admitted" | "expired" | "done";
            /** @description Whether the buyers ahead will probably take every unit. False unless `ahead` is known. */
            stock_unlikely_to_last: boolean;
        };
        /** @description The gross price of one unit. */
        Price: {
            /**
             * Format: int64
             * @description The amount in the smallest currency unit, such as cents.
             */
            amount: number;
            /** @example usd */
            currency: string;
        };
        /**
         * @description One price for several products of a sale.
         * @example {
         *       "price": {
         *         "amount": 4900,
         *         "currency": "eur"
         *       }
         *     }
         */
        PriceChange: {
            price: components["schemas"]["PriceDescription"];
            /** @description The products to change. The default is all that are not archived. */
            products?: string[];
        };
        /** @description The gross price of one unit. */
        PriceDescription: {
            /**
             * Format: int64
             * @description Must be an integer from 0 to 5000000000, in the smallest currency unit.
             */
            amount: number;
            /**
             * @description Must be a three-letter ISO 4217 code, like "usd" or "EUR".
             * @example usd
             */
            currency: string;
        };
        /** @description An error response in RFC 9457 format. */
        Problem: {
            /**
             * Format: int64
             * @description The total to pay, which differs from `expected_amount`.
             */
            amount?: number;
            /**
             * Format: int64
             * @description The number of units currently available.
             */
            available?: number;
            /** @description The challenge to solve before retrying the request: an ALTCHA proof of work, or the `site_key` of a CAPTCHA service. */
            challenge?: {
                [key: string]: unknown;
            };
            /** @enum {string} */
            code:
                | "rate_limited"
                | "overloaded"
                | "invalid_request"
                | "idempotency_key_missing"
                | "unauthenticated"
                | "forbidden"
                | "not_found"
                | "idempotency_key_reused"
                | "precondition_failed"
                | "challenge_required"
                | "not_admitted"
                | "access_code_refused"
                | "sale_not_started"
                | "sale_paused"
                | "sale_ended"
                | "limit_reached"
                | "sold_out"
                | "conflict"
                | "stock_committed"
                | "queue_full"
                | "buyers_waiting"
                | "reservation_expired"
                | "events_missed"
                | "unavailable"
                | "outcome_unknown"
                | "internal_error"
                | "payment_declined"
                | "payment_timed_out"
                | "payment_cancelled"
                | "capture_failed"
                | "payment_request_failed";
            /** @description The columns of a file that needs the `map` or `ignore` option. */
            columns?: {
                /** @description The product's field, or null if the column is not imported. */
                field: string | null;
                header: string;
                /** @description Whether the file is refused until this column is mapped or ignored. */
                undecided: boolean;
            }[];
            /** @description The object's current status, which does not allow this operation. */
            current_status?: string;
            /** @description A human-readable explanation of the error and how to resolve it. */
            detail: string;
            /**
             * Format: int64
             * @description The number of units held by reservations.
             */
            held?: number;
            in_article?: boolean;
            in_group?: boolean;
            /**
             * Format: int64
             * @description The maximum number of units per buyer, or of entries in a queue, waitlist or draw.
             */
            limit?: number;
            /**
             * Format: int64
             * @description The position of the cart's line that was refused, from 0.
             */
            line?: number;
            may_return?: boolean;
            /** @description The group's access mode, which does not allow this operation. */
            mode?: string;
            /** Format: date-time */
            opens_at?: string;
            /** @description The name of the limit that rejected the request. */
            policy?: string;
            /** @description The product of that line. */
            product_id?: string;
            /** @description A name for the cause of some errors, such as `no_payment_provider` or `used_up`. */
            reason?: string;
            /** @description IDs of the buyer's active reservations. */
            reservations?: string[];
            /**
             * Format: int64
             * @description The product's current revision.
             */
            revision?: number;
            /**
             * Format: int64
             * @description The number of units sold.
             */
            sold?: number;
            status: number;
            title: string;
            /** @description Path of a page that documents the error code. */
            type: string;
            /**
             * Format: int64
             * @description The number of places and entries that the change would discard.
             */
            waiting?: number;
        };
        /**
         * @description An item for sale.
         * @example {
         *       "article": null,
         *       "buyer_can_edit": false,
         *       "closes_at": null,
         *       "created_at": "2026-11-20T09:30:00.000Z",
         *       "current_stock": {
         *         "available": 100,
         *         "held": 0,
         *         "payments_protected": false,
         *         "shortfall": 0,
         *         "sold": 0,
         *         "total": 100,
         *         "version": 1
         *       },
         *       "description": null,
         *       "draft": false,
         *       "hold_seconds": 600,
         *       "id": "sample",
         *       "image_url": null,
         *       "lanes": 1,
         *       "max_per_buyer": 2,
         *       "max_per_buyer_in_group": null,
         *       "metadata": {},
         *       "name": "A sample",
         *       "offer_seconds": null,
         *       "opens_at": null,
         *       "payment": "provider",
         *       "position": null,
         *       "price": {
         *         "amount": 1999,
         *         "currency": "usd"
         *       },
         *       "require_charges": false,
         *       "requires_code": false,
         *       "revision": 1,
         *       "sku": "SMP-1",
         *       "status": "open",
         *       "stock": 100,
         *       "stream_url": "/v1/products/sample/stock/stream?ticket=AAAAAaKyR9ib4CUloSxKGNaOSnFTYT70Ow",
         *       "waitlist": true
         *     }
         */
        Product: {
            /** @description The title under which the sale page shows the product with its other variants. */
            article?: string | null;
            /** @description Whether buyers can change the quantity and metadata of their own reservations. */
            buyer_can_edit: boolean;
            /** Format: date-time */
            closes_at?: string | null;
            /** Format: date-time */
            created_at: string;
            current_stock: components["schemas"]["Stock"];
            /** @description The product's description, as plain text. */
            description?: string | null;
            /** @description Whether the product is neither on sale nor shown to any buyer. */
            draft: boolean;
            /** Format: int64 */
            hold_seconds: number;
            id: string;
            image_url?: string | null;
            /**
             * Format: int64
             * @description The number of shards that share the stock.
             */
            lanes: number;
            /**
             * Format: int64
             * @description The product's own limit, or else its sale's, or else 1.
             */
            max_per_buyer: number;
            /** Format: int64 */
            max_per_buyer_in_group?: number | null;
            metadata: {
                [key: string]: string;
            };
            name: string;
            /**
             * Format: int64
             * @description The duration of the hold that a waitlisted buyer gets when units become free. Null means
             *     `hold_seconds`.
             */
            offer_seconds?: number | null;
            /** Format: date-time */
            opens_at?: string | null;
            /** @enum {string} */
            payment: "provider" | "external" | "none";
            /**
             * Format: int64
             * @description The sale page shows lower numbers first, and null last.
             */
            position: number | null;
            price: components["schemas"]["Price"];
            /** @description Whether you must set a reservation's `charges` before it can be paid. */
            require_charges: boolean;
            /** @description Whether the product is hidden from buyers without an access code. */
            requires_code: boolean;
            /**
             * Format: int64
             * @description A counter that increases with each edit of the product's fields. Also returned as the `ETag`.
             */
            revision: number;
            sku?: string | null;
            /** @enum {string} */
            status: "scheduled" | "open" | "sold_out" | "paused" | "frozen" | "closed" | "archived" | "draft";
            /**
             * Format: int64
             * @description The initial stock.
             */
            stock: number;
            /** @description URL of a server-sent event stream of changes to this object, for use with `new EventSource(stream_url)`. Open it within one minute. Null in events, or if the node cannot sign the URL yet. */
            stream_url?: string | null;
            /** @description Whether buyers can join the product's waitlist. */
            waitlist: boolean;
        };
        /** @description A product's stock counters on one replica, and the result of recounting its reservations and orders. */
        ProductAudit: {
            /**
             * Format: int64
             * @description The stored number of available units.
             */
            available: number;
            /**
             * Format: int64
             * @description The number of held units, recounted from reservations.
             */
            counted_held: number;
            /**
             * Format: int64
             * @description The number of sold units, recounted from orders.
             */
            counted_sold: number;
            /** @description Whether the product was taken off sale because of an inconsistency. */
            frozen: boolean;
            /**
             * Format: int64
             * @description The stored number of held units.
             */
            held: number;
            /**
             * Format: int64
             * @description The log index at which the counts were taken.
             */
            index: number;
            /**
             * Format: int64
             * @description The ID of the replica's node.
             */
            node: number;
            /**
             * Format: int64
             * @description The number of orders.
             */
            orders: number;
            /** @description Totals of the product's payments made through the payment provider. */
            payments: components["schemas"]["PaymentCounts"];
            /** @description The ID of the product. */
            product_id: string;
            /**
             * Format: int64
             * @description The stored number of sold units.
             */
            sold: number;
            /**
             * Format: int64
             * @description The stored total number of units.
             */
            total: number;
        };
        /**
         * @description Parameters for creating or replacing a product.
         * @example {
         *       "hold_seconds": 600,
         *       "max_per_buyer": 2,
         *       "name": "A sample",
         *       "price": {
         *         "amount": 1999,
         *         "currency": "usd"
         *       },
         *       "sku": "SMP-1",
         *       "stock": 100,
         *       "waitlist": true
         *     }
         */
        ProductDescription: {
            /** @description Must be 1 to 200 characters of text without control characters, or null. */
            article?: string | null;
            /** @description Must be true to let buyers change their own reservations, or false. */
            buyer_can_edit?: boolean | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", after `opens_at`, or null to close with the sale.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /** @description Must be 1 to 20000 characters of text without control characters other than line breaks and tabs, or null. */
            description?: string | null;
            /** @description Must be true to keep the product off sale and from all buyers, or false to publish it. */
            draft?: boolean | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external").
             */
            hold_seconds?: number | null;
            /** @description Must be an http or https URL of at most 2048 characters, or null. */
            image_url?: string | null;
            /**
             * Format: int32
             * @description The number of shards that share the stock, at most the cluster's number of shards. It cannot be changed.
             */
            lanes?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for the sale's limit, or else 1.
             */
            max_per_buyer?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            max_per_buyer_in_group?: number | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /** @description Must be 1 to 200 characters of text without control characters. */
            name: string;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external"), or null to use `hold_seconds`.
             */
            offer_seconds?: number | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open as soon as the sale does.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be true to pause the product or false to resume it. */
            paused?: boolean | null;
            /** @description Must be one of "provider", "external", "none", or null for the default of "provider". */
            payment?: ("provider" | "external" | "none") | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 4294967295 by which the sale page sorts.
             */
            position?: number | null;
            price: components["schemas"]["PriceDescription"];
            /** @description Must be true to refuse payment until a reservation's `charges` are set, or false. */
            require_charges?: boolean | null;
            /** @description Must be true to hide the product from buyers without an access code, or false. */
            requires_code?: boolean | null;
            /** @description Must be 1 to 255 characters of text without control characters, or null. */
            sku?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000.
             */
            stock: number;
            /** @description Must be true to let buyers join a waitlist, or false. */
            waitlist?: boolean | null;
        };
        /** ProductEvent */
        ProductEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Product"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "product";
        };
        /**
         * @description A page of `Product` objects.
         * @example {
         *       "data": [
         *         {
         *           "article": null,
         *           "buyer_can_edit": false,
         *           "closes_at": null,
         *           "created_at": "2026-11-20T09:30:00.000Z",
         *           "current_stock": {
         *             "available": 100,
         *             "held": 0,
         *             "payments_protected": false,
         *             "shortfall": 0,
         *             "sold": 0,
         *             "total": 100,
         *             "version": 1
         *           },
         *           "description": null,
         *           "draft": false,
         *           "hold_seconds": 600,
         *           "id": "sample",
         *           "image_url": null,
         *           "lanes": 1,
         *           "max_per_buyer": 2,
         *           "max_per_buyer_in_group": null,
         *           "metadata": {},
         *           "name": "A sample",
         *           "offer_seconds": null,
         *           "opens_at": null,
         *           "payment": "provider",
         *           "position": null,
         *           "price": {
         *             "amount": 1999,
         *             "currency": "usd"
         *           },
         *           "require_charges": false,
         *           "requires_code": false,
         *           "revision": 1,
         *           "sku": "SMP-1",
         *           "status": "open",
         *           "stock": 100,
         *           "stream_url": "/v1/products/sample/stock/stream?ticket=AAAAAaKyR9ib4CUloSxKGNaOSnFTYT70Ow",
         *           "waitlist": true
         *         }
         *       ],
         *       "has_more": false,
         *       "next_cursor": null
         *     }
         */
        ProductList: {
            data: components["schemas"]["Product"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /**
         * @description The fields to change. `price` and `metadata` are merged by key.
         * @example {
         *       "max_per_buyer": 1
         *     }
         */
        ProductPatch: {
            /** @description Must be 1 to 200 characters of text without control characters, or null. */
            article?: string | null;
            /** @description Must be true to let buyers change their own reservations, or false. */
            buyer_can_edit?: boolean | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", after `opens_at`, or null to close with the sale.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /** @description Must be 1 to 20000 characters of text without control characters other than line breaks and tabs, or null. */
            description?: string | null;
            /** @description Must be true to keep the product off sale and from all buyers, or false to publish it. */
            draft?: boolean | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external").
             */
            hold_seconds?: number | null;
            /** @description Must be an http or https URL of at most 2048 characters, or null. */
            image_url?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for the sale's limit, or else 1.
             */
            max_per_buyer?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            max_per_buyer_in_group?: number | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /** @description Must be 1 to 200 characters of text without control characters. */
            name?: string;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external"), or null to use `hold_seconds`.
             */
            offer_seconds?: number | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open as soon as the sale does.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be true to pause the product or false to resume it. */
            paused?: boolean | null;
            /** @description Must be one of "provider", "external", "none", or null for the default of "provider". */
            payment?: ("provider" | "external" | "none") | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 4294967295 by which the sale page sorts.
             */
            position?: number | null;
            /** @description The gross price of one unit. */
            price?: {
                /**
                 * Format: int64
                 * @description Must be an integer from 0 to 5000000000, in the smallest currency unit.
                 */
                amount?: number;
                /**
                 * @description Must be a three-letter ISO 4217 code, like "usd" or "EUR".
                 * @example usd
                 */
                currency?: string;
            };
            /** @description Must be true to refuse payment until a reservation's `charges` are set, or false. */
            require_charges?: boolean | null;
            /** @description Must be true to hide the product from buyers without an access code, or false. */
            requires_code?: boolean | null;
            /** @description Must be 1 to 255 characters of text without control characters, or null. */
            sku?: string | null;
            /** @description Must be true to let buyers join a waitlist, or false. */
            waitlist?: boolean | null;
        };
        /**
         * @description Parameters for reserving and paying in one request.
         * @example {
         *       "payment_method": "pm_card_visa",
         *       "quantity": 1,
         *       "reference": "cart-77"
         *     }
         */
        Purchase: {
            /**
             * @description Must be a code of 1 to 64 characters, not counting spaces and hyphens, or null.
             * @example K7QM-2XWD-9HTB
             */
            access_code?: string | null;
            /** @description Must be the name of the configured provider account that owns `customer`, or null for the buyer's. */
            account?: string | null;
            /** @description Must be the ID of a confirmation token from Stripe.js, or null with `payment_method`. */
            confirmation_token?: string | null;
            /** @description Must be the payment provider's ID of the customer that owns a saved card. */
            customer?: string | null;
            /**
             * Format: int64
             * @description Must be the total that the buyer agreed to, as an integer in the smallest currency unit.
             */
            expected_amount?: number | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /**
             * @description Must be the payment provider's ID of the card (1 to 255 visible ASCII characters), or null with `confirmation_token`.
             * @example pm_card_visa
             */
            payment_method?: string | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
            /**
             * @description Must be an email address of at most 254 characters, or null.
             * @example alice@shop.example
             */
            receipt_email?: string | null;
            /**
             * @description Must be 1 to 255 characters of text without control characters, or null.
             * @example cart-77
             */
            reference?: string | null;
            /**
             * @description Must be an http or https URL with a host, or an app's URL like "myshop://paid", of at most 2048 visible ASCII characters, or null.
             * @example https://shop.example/back
             */
            return_url?: string | null;
        };
        /** @description A queue's settings and state. */
        Queue: {
            /**
             * Format: int64
             * @description The number of admitted buyers who count against `max_active`.
             */
            active: number;
            /** Format: int64 */
            admission_seconds: number;
            /** Format: int64 */
            admit_per_minute: number | null;
            /**
             * Format: int64
             * @description The number of admissions so far, not counting those by an operator.
             */
            admitted_total: number;
            /** Format: int64 */
            max_active: number;
            /** Format: int64 */
            max_waiting: number;
            message: string | null;
            /**
             * Format: int64
             * @description The number of admitted buyers whose turn ended without a reservation or an order, although units were
             *     available.
             */
            no_show_total: number;
            /** Format: date-time */
            opens_at: string | null;
            paused: boolean;
            /** @description The seed that shuffled the buyers who joined before `opens_at`, in hexadecimal. */
            seed: string | null;
            /** @enum {string} */
            state:
                | "scheduled"
                | "shuffling"
                | "admitting"
                | "waiting_for_stock"
                | "paused"
                | "sold_out"
                | "ended";
            /**
             * Format: int64
             * @description The number of waiting buyers.
             */
            waiting: number;
        };
        /**
         * @description The queue settings to change. An omitted field keeps its value, and null restores the default.
         * @example {
         *       "max_active": 400
         *     }
         */
        QueuePatch: {
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400, or null for the default of 300.
             */
            admission_seconds?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            admit_per_minute?: number | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000.
             */
            max_active?: number;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000, or null for the default of 2000000.
             */
            max_waiting?: number | null;
            /** @description Must be 1 to 1000 characters of text without control characters other than line breaks and tabs, or null. */
            message?: string | null;
            /** @description Must be true to stop admissions, or false. */
            paused?: boolean | null;
        };
        /**
         * @description The state of a product group's queue. Unless `mode` is `queue`, every field after `mode` is null.
         * @example {
         *       "admitted_total": 360,
         *       "estimated_wait_seconds": 810,
         *       "group": "sample",
         *       "message": null,
         *       "mode": "queue",
         *       "opens_at": null,
         *       "state": "admitting",
         *       "stock_unlikely_to_last": true,
         *       "waiting": 1840
         *     }
         */
        QueueStatus: {
            /**
             * Format: int64
             * @description The number of buyers admitted from the queue so far.
             */
            admitted_total: number | null;
            /**
             * Format: int64
             * @description The number of buyers who have stopped waiting for any reason. Compare it with a place's `poll_at_departed`.
             *     While it is null, poll the place.
             */
            departed?: number | null;
            /**
             * Format: int64
             * @description The estimated wait of a buyer who joins now. Null unless `state` is `admitting`.
             */
            estimated_wait_seconds: number | null;
            /** @example sample */
            group: string;
            /** @description The operator's message to buyers. */
            message: string | null;
            /** @enum {string} */
            mode: "open" | "queue" | "draw";
            /** Format: date-time */
            opens_at: string | null;
            state:
                | (
                      | "scheduled"
                      | "shuffling"
                      | "admitting"
                      | "waiting_for_stock"
                      | "paused"
                      | "sold_out"
                      | "ended"
                  )
                | null;
            /** @description Whether the buyers who wait will probably take every unit before a buyer who joins now is admitted. */
            stock_unlikely_to_last: boolean | null;
            /**
             * Format: int64
             * @description The number of buyers who wait for admission.
             */
            waiting: number | null;
        };
        /** @description The counts of one waiting-room queue, or their sums over several queues. */
        QueueTotals: {
            /**
             * Format: int64
             * @description The number of admitted buyers who currently count against the queue's `max_active` limit.
             */
            active: number;
            /**
             * Format: int64
             * @description The number of admissions so far, not counting those made manually by an operator.
             */
            admitted_total: number;
            /**
             * Format: int64
             * @description The number of admitted buyers who neither reserved nor bought anything although units were available.
             */
            no_show_total: number;
            /**
             * Format: int64
             * @description The number of waiting buyers.
             */
            waiting: number;
        };
        /** @description Capacity that several products of a group share. */
        Quota: {
            /** Format: int64 */
            capacity: number;
            name: string;
            products: string[];
            usage: components["schemas"]["QuotaUsage"];
        };
        /**
         * @description Parameters for creating or replacing a quota.
         * @example {
         *       "capacity": 80,
         *       "products": [
         *         "sample"
         *       ]
         *     }
         */
        QuotaDescription: {
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000.
             */
            capacity: number;
            /** @description Must be a list of 1 to 1000 ids of the group's products. */
            products: string[];
        };
        /** @description The units of all products of a quota. They add up to its `capacity`. */
        QuotaUsage: {
            /** Format: int64 */
            available: number;
            /** Format: int64 */
            held: number;
            /** Format: int64 */
            sold: number;
        };
        /** @description All quotas of a group. */
        Quotas: {
            data: components["schemas"]["Quota"][];
        };
        /**
         * @description A full or partial refund of an order.
         * @example {
         *       "amount": 500,
         *       "created_at": "2026-12-04T10:12:44.766Z",
         *       "currency": "usd",
         *       "failure_reason": null,
         *       "id": "01a2b246-f65e-7001-85ba-8db68b4f09af",
         *       "lines": [],
         *       "order_id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *       "outcome_unknown": false,
         *       "restock": false,
         *       "source": "api",
         *       "status": "pending"
         *     }
         */
        Refund: {
            /** Format: int64 */
            amount: number;
            /** Format: date-time */
            created_at: string;
            /** @example usd */
            currency: string;
            failure_reason?: string | null;
            /** Format: uuid */
            id: string;
            /** @description The refunded units. Empty for a refund of only an amount. */
            lines: components["schemas"]["RefundLine"][];
            /** Format: uuid */
            order_id: string;
            /**
             * @description Whether the refund is `pending` after a request that the provider has neither completed nor refused. It is not
             *     sent again, and waits until the provider lists it or an operator abandons it.
             */
            outcome_unknown: boolean;
            /** @description Whether the refund returns units to stock: those of `lines`, or else all of the order. */
            restock: boolean;
            /**
             * @description `provider` if the refund was made at the payment provider, such as in its dashboard.
             * @enum {string}
             */
            source: "api" | "provider";
            /** @enum {string} */
            status: "pending" | "succeeded" | "failed";
        };
        /** RefundEvent */
        RefundEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Refund"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "refund";
        };
        /** @description The units of one product in a refund. */
        RefundLine: {
            product_id: string;
            /** Format: int64 */
            quantity: number;
            /**
             * Format: int64
             * @description Present if the request said how many of these units go back on sale.
             */
            restock_quantity?: number;
        };
        /** @description A product of an order, and the units to refund. */
        RefundLineRequest: {
            /**
             * @description Must be 1 to 64 characters of A-Z a-z 0-9 _ . -.
             * @example sample
             */
            product_id: string;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
            /**
             * Format: int32
             * @description Exactly how many of these units go back on sale, beside any that were returned earlier. Set it in every line or in none. It replaces `restock`.
             */
            restock_quantity?: number | null;
        };
        /**
         * @description A page of `Refund` objects.
         * @example {
         *       "data": [
         *         {
         *           "amount": 500,
         *           "created_at": "2026-12-04T10:12:44.766Z",
         *           "currency": "usd",
         *           "failure_reason": null,
         *           "id": "01a2b246-f65e-7001-85ba-8db68b4f09af",
         *           "lines": [],
         *           "order_id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *           "outcome_unknown": false,
         *           "restock": false,
         *           "source": "api",
         *           "status": "pending"
         *         }
         *       ],
         *       "has_more": false,
         *       "next_cursor": null
         *     }
         */
        RefundList: {
            data: components["schemas"]["Refund"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description What a refund would do. */
        RefundPreview: {
            /** Format: int64 */
            amount: number;
            /** @example usd */
            currency: string;
            /** @description The refunded lines, in the order's sequence. */
            lines: components["schemas"]["RefundPreviewLine"][];
            /**
             * Format: int64
             * @description What is left to refund before this refund.
             */
            refundable_amount: number;
            /**
             * Format: int64
             * @description The units that would go back on sale.
             */
            restocked_quantity: number;
        };
        /** @description What a refund would do to the stock of one product. */
        RefundPreviewLine: {
            product_id: string;
            /**
             * Format: int64
             * @description The highest `restock_quantity` for this line.
             */
            restockable_quantity: number;
            /**
             * Format: int64
             * @description The units that would go back on sale.
             */
            restocked_quantity: number;
        };
        /**
         * @description Parameters for creating a refund.
         * @example {
         *       "amount": 500,
         *       "restock": false
         *     }
         */
        RefundRequest: {
            /**
             * Format: int64
             * @description The default is the share of `lines`, or else all that is left.
             */
            amount?: number | null;
            /**
             * Format: int64
             * @description Instead of `amount`, the default that you have shown. The refund fails with 412 if the order has changed it.
             */
            expected_amount?: number | null;
            /** @description The units to refund. They are no longer to be shipped. */
            lines?: components["schemas"]["RefundLineRequest"][] | null;
            /** @description Whether the units go back on sale. Units that were returned earlier can count as some of them. */
            restock?: boolean;
        };
        /** @description Parameters for replacing a node. */
        Replacement: {
            /**
             * Format: int64
             * @description Must be the ID of the new node, an integer from 1 to 4294967295.
             */
            new: number;
            /**
             * @description Must be the node's own peer address as host:port, with a port from 1 to 65535.
             * @example 10.0.0.4:9080
             */
            peer: string;
        };
        /** @description The progress of a node replacement on one shard. */
        ReplacementShard:
            | components["schemas"]["DoneReplacementShard"]
            | components["schemas"]["AddingReplacementShard"]
            | components["schemas"]["CatchingUpReplacementShard"]
            | components["schemas"]["HandingOverReplacementShard"]
            | components["schemas"]["SwappingReplacementShard"]
            | components["schemas"]["WaitingReplacementShard"];
        /** @description The stage of a node replacement on one shard. */
        ReplacementStage:
            | components["schemas"]["DoneReplacementShard"]
            | components["schemas"]["AddingReplacementShard"]
            | components["schemas"]["CatchingUpReplacementShard"]
            | components["schemas"]["HandingOverReplacementShard"]
            | components["schemas"]["SwappingReplacementShard"]
            | components["schemas"]["WaitingReplacementShard"];
        /** @description The progress of a node replacement. */
        ReplacementStatus: {
            /** @description Whether the replacement is complete. */
            done: boolean;
            /**
             * Format: int64
             * @description The ID of the node being added.
             */
            new: number;
            /**
             * Format: int64
             * @description The ID of the node being removed.
             */
            old: number;
            /** @description The progress of each shard. */
            shards: components["schemas"]["ReplacementShard"][];
            /** @description The condition that the replacement is still waiting for after all shards are done, if any. */
            waiting?: string | null;
            /** @description The warnings of the cluster change that this replacement continues. Omitted if there are none. */
            warnings?: string[];
        };
        /** @description A replay that has started. */
        Replay: {
            /**
             * Format: int64
             * @description The number of events after the new position, including those of types that are not delivered.
             */
            events: number;
            /** @description The name of the webhook or sink. */
            name: string;
        };
        /** @description Parameters for replaying events. */
        ReplayRequest: {
            /**
             * @description Must be `oldest`, `now`, or an RFC 3339 time in the past, like 2026-11-27T18:00:00Z.
             * @example oldest
             */
            from: string;
        };
        /** @description The state hash of one replica. */
        ReplicaHash: {
            /** @description The state hash, in hexadecimal. */
            hash: string;
            /**
             * Format: int64
             * @description The ID of the replica's node.
             */
            node: number;
        };
        /** @description The status of a shard replica. */
        ReplicaStatus: {
            /**
             * Format: int64
             * @description The index of the last applied log entry.
             */
            applied_index: number;
            /**
             * @description Whether the replica dropped a damaged last write after a crash, and has not yet made sure that it lacks
             *     nothing that it acknowledged.
             */
            in_doubt: boolean;
            /**
             * Format: int64
             * @description The number of entries by which this replica trails the most advanced one.
             */
            lag: number;
            /**
             * Format: int64
             * @description The index of the replica's last log entry.
             */
            last_log_index: number;
            /**
             * Format: int64
             * @description The ID of the replica's node.
             */
            node: number;
            /**
             * Format: int64
             * @description The last log index included in the replica's snapshot.
             */
            snapshot_index: number;
        };
        /** @description The results of a group's sale. */
        Report: {
            funnel: components["schemas"]["ReportFunnel"];
            /** @example sample */
            group: string;
            /** @description False if the group has orders from a release without reports. The funnel, the timeline and the tax lack them. */
            is_complete: boolean;
            /** Format: date-time */
            opened_at: string | null;
            products: components["schemas"]["ReportProduct"][];
            revenue: components["schemas"]["ReportRevenue"][];
            sale_cancelled: boolean;
            /** Format: double */
            seconds_to_sell_out: number | null;
            /** Format: date-time */
            since: string | null;
            /** Format: date-time */
            sold_out_at: string | null;
            /** @description `revenue` by the country and the rate of its tax. */
            taxes: components["schemas"]["ReportTax"][];
            /** @description Totals over time, oldest first and unevenly spaced. */
            timeline: components["schemas"]["ReportPoint"][];
            /** Format: int64 */
            units_sold: number;
        };
        /** @description The attempts and reservations since the report's `since`. */
        ReportFunnel: {
            /** Format: int64 */
            cancelled: number;
            /**
             * Format: int64
             * @description Payment attempts.
             */
            checkouts: number;
            /** Format: int64 */
            expired: number;
            /**
             * Format: int64
             * @description Reservations. Each is one of `ordered`, `expired`, `cancelled` and `open`.
             */
            held: number;
            /** Format: int64 */
            open: number;
            /** Format: int64 */
            ordered: number;
            /**
             * Format: int64
             * @description Attempts that were refused as sold out. A buyer who retries counts each time.
             */
            refused: number;
            /**
             * Format: int64
             * @description Reservations with at least one payment attempt.
             */
            started_paying: number;
        };
        /** @description The funnel's totals at one time. */
        ReportPoint: {
            /** Format: date-time */
            at: string;
            /** Format: int64 */
            cancelled: number;
            /** Format: int64 */
            expired: number;
            /** Format: int64 */
            held: number;
            /** Format: int64 */
            ordered: number;
            /** Format: int64 */
            refused: number;
        };
        /** @description The results of one product. */
        ReportProduct: {
            name: string;
            product_id: string;
            /** Format: int64 */
            refused: number;
            revenue: components["schemas"]["ReportProductRevenue"][];
            /**
             * Format: int64
             * @description The held and sold units that a count has not found.
             */
            shortfall: number;
            /** Format: date-time */
            sold_out_at: string | null;
            /**
             * Format: int64
             * @description The units that are not sold, including held ones.
             */
            units_available: number;
            /**
             * Format: int64
             * @description `units_sold` without the units that were refunded or exchanged, but not restocked.
             */
            units_kept: number;
            /** Format: int64 */
            units_sold: number;
            /**
             * Format: int64
             * @description The buyers on the waitlist now.
             */
            waitlisted: number;
        };
        /** @description A product's share of the orders' totals in one currency, including shipping and tax. */
        ReportProductRevenue: {
            /** Format: int64 */
            amount: number;
            /** @example usd */
            currency: string;
            /** Format: int64 */
            refunded_amount: number;
        };
        /** @description A sale's money in one currency, in its smallest unit. */
        ReportRevenue: {
            /**
             * Format: int64
             * @description What buyers paid, including shipping and tax.
             */
            amount: number;
            /** @example usd */
            currency: string;
            /** Format: int64 */
            refunded_amount: number;
            /**
             * Format: int64
             * @description Each refund counts in proportion to its order's tax.
             */
            refunded_tax_amount: number;
            /** Format: int64 */
            tax_amount: number;
        };
        /** @description The orders that were taxed in one country at one rate. */
        ReportTax: components["schemas"]["ReportRevenue"] & {
            /** @description Null for orders without `tax_country`. */
            country: string | null;
            /**
             * Format: double
             * @description In percent. Null for the orders whose tax the group's rates did not determine, and for those of earlier releases.
             */
            rate: number | null;
        };
        /**
         * @description A temporary hold on units for one buyer.
         * @example {
         *       "amount": 1999,
         *       "buyer_id": "alice",
         *       "charges": null,
         *       "created_at": "2026-11-27T18:00:02.711Z",
         *       "currency": "usd",
         *       "expires_at": "2026-11-27T18:10:02.711Z",
         *       "id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *       "lines": [
         *         {
         *           "product_id": "sample",
         *           "quantity": 1,
         *           "unit_amount": 1999
         *         }
         *       ],
         *       "metadata": {},
         *       "order_id": null,
         *       "payment": null,
         *       "product_id": "sample",
         *       "quantity": 1,
         *       "reference": "cart-77",
         *       "status": "held",
         *       "stream_url": "/v1/reservations/01a2b246-ee57-7001-b742-9993a652a0b3/stream?ticket=AQAAAaKyR9i3tOudyFmVHHut6zdVDB9kSA"
         *     }
         */
        Reservation: {
            /**
             * Format: int64
             * @description The total to pay: the price of all units plus `charges`, in the smallest currency unit.
             */
            amount: number;
            buyer_id: string;
            /** @description Amounts added to the price of the units. Null until you or the group's rates set them. */
            charges?: components["schemas"]["Charge"][] | null;
            /** Format: date-time */
            created_at: string;
            /** @example usd */
            currency: string;
            /** Format: date-time */
            expires_at: string;
            /** Format: uuid */
            id: string;
            /**
             * Format: int64
             * @description The tax within `amount`. Present if the group's prices include tax, or if the shop stated it.
             */
            included_tax_amount?: number;
            /** @description The reserved products. Only a cart has several. */
            lines: components["schemas"]["ReservationLine"][];
            metadata: {
                [key: string]: string;
            };
            /** Format: uuid */
            order_id?: string | null;
            payment?: components["schemas"]["Payment"] | null;
            /** @description The product of the first line. */
            product_id: string;
            /**
             * Format: int64
             * @description The units of the first line.
             */
            quantity: number;
            /** @description Your own identifier for the reservation, such as a cart ID. */
            reference?: string | null;
            /** @enum {string} */
            status: "held" | "paying" | "paid" | "expired" | "cancelled";
            /** @description URL of a server-sent event stream of changes to this object, for use with `new EventSource(stream_url)`. Open it within one minute. Null in events, or if the node cannot sign the URL yet. */
            stream_url?: string | null;
            /**
             * Format: double
             * @description The percentage from the group's `tax_rates`. Present if it was applied.
             */
            tax_rate?: number;
        };
        /** @description The number of reservations in each status. A finished reservation stays in the count for one day. */
        ReservationCounts: {
            /** Format: int64 */
            cancelled: number;
            /** Format: int64 */
            expired: number;
            /** Format: int64 */
            held: number;
            /** Format: int64 */
            paid: number;
            /** Format: int64 */
            paying: number;
        };
        /** ReservationEvent */
        ReservationEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Reservation"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "reservation";
        };
        /** @description The units of one product in a reservation. */
        ReservationLine: {
            product_id: string;
            /** Format: int64 */
            quantity: number;
            /**
             * Format: int64
             * @description The price of one unit when it was reserved, in the smallest currency unit.
             */
            unit_amount: number;
        };
        /**
         * @description A page of `Reservation` objects.
         * @example {
         *       "data": [
         *         {
         *           "amount": 1999,
         *           "buyer_id": "alice",
         *           "charges": null,
         *           "created_at": "2026-11-27T18:00:02.711Z",
         *           "currency": "usd",
         *           "expires_at": "2026-11-27T18:10:02.711Z",
         *           "id": "01a2b246-ee57-7001-b742-9993a652a0b3",
         *           "lines": [
         *             {
         *               "product_id": "sample",
         *               "quantity": 1,
         *               "unit_amount": 1999
         *             }
         *           ],
         *           "metadata": {},
         *           "order_id": null,
         *           "payment": null,
         *           "product_id": "sample",
         *           "quantity": 1,
         *           "reference": "cart-77",
         *           "status": "held",
         *           "stream_url": "/v1/reservations/01a2b246-ee57-7001-b742-9993a652a0b3/stream?ticket=AQAAAaKyR9i3tOudyFmVHHut6zdVDB9kSA"
         *         }
         *       ],
         *       "has_more": false,
         *       "next_cursor": null
         *     }
         */
        ReservationList: {
            data: components["schemas"]["Reservation"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /**
         * @description The fields of a reservation to change. `metadata` is merged by key, and `lines` and `charges` replace the whole list.
         * @example {
         *       "charges": [
         *         {
         *           "amount": 500,
         *           "type": "shipping"
         *         }
         *       ]
         *     }
         */
        ReservationPatch: {
            /** @description Amounts to add to the price of the units, or null to unset them. */
            charges?: components["schemas"]["ChargeRequest"][] | null;
            /**
             * Format: date-time
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00".
             */
            expires_at?: string;
            /**
             * Format: int64
             * @description With `charges`: the tax within the total. The default follows from the group's `tax_rates`.
             */
            included_tax_amount?: number | null;
            /** @description The lines to keep, each with at most its present quantity. A line that is left out is removed. */
            lines?: components["schemas"]["KeptLine"][] | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers), or null. */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null.
             */
            quantity?: number | null;
        };
        /**
         * @description Units of an order that were put back on sale.
         * @example {
         *       "already_restocked_quantity": 0,
         *       "created_at": "2026-12-04T10:15:09.796Z",
         *       "id": "01a2b246-f67c-7001-bc50-929cfa9fada1",
         *       "order_id": "01a2b246-ee72-7001-9893-dd1f1ec90792",
         *       "product_id": "sample",
         *       "quantity": 1,
         *       "returned_quantity": 1
         *     }
         */
        Return: {
            /**
             * Format: int64
             * @description The further returned units, which are taken to be those that a refund restocks. If they are others, return
             *     them again with `restock_all`.
             */
            already_restocked_quantity: number;
            /** Format: date-time */
            created_at: string;
            /** Format: uuid */
            id: string;
            /** Format: uuid */
            order_id: string;
            product_id: string;
            /**
             * Format: int64
             * @description The units that this return put back on sale.
             */
            quantity: number;
            /**
             * Format: int64
             * @description The order's units of the product that are back on sale after this return, including exchanged ones.
             */
            returned_quantity: number;
        };
        /** ReturnEvent */
        ReturnEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Return"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "return";
        };
        /**
         * @description Parameters for returning units of an order.
         * @example {
         *       "quantity": 1
         *     }
         */
        ReturnRequest: {
            /**
             * @description Must be the product of one of the order's `lines`, or null if it has only one.
             * @example sample
             */
            product_id?: string | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
            /** @description Otherwise, units that a refund has restocked are taken to be among the returned ones. */
            restock_all?: boolean | null;
        };
        /** @description The revenue in one currency. Amounts are in the currency's smallest unit. */
        Revenue: {
            /**
             * Format: int64
             * @description The total of all orders that were not cancelled.
             */
            amount: number;
            /** @example usd */
            currency: string;
            /**
             * Format: int64
             * @description The refunded part of `amount`.
             */
            refunded: number;
        };
        /** @description The round trip from one node to another. */
        RoundTrip: {
            /**
             * Format: int64
             * @description The time in microseconds.
             */
            micros: number;
            /**
             * Format: int64
             * @description The ID of the other node.
             */
            node: number;
        };
        /** @description The rules version of the cluster, and the nodes that are behind. */
        RulesStatus: {
            /**
             * Format: int64
             * @description The lowest version that a shard runs.
             */
            active: number;
            /** @description The IDs of the nodes that keep `newest` from being activated, because they run an older release or are unreachable. */
            held_back_by: number[];
            /**
             * Format: int64
             * @description The highest version that a reachable node supports.
             */
            newest: number;
            /** @description The IDs of the reachable nodes that do not support a version that a shard already runs. */
            outdated_nodes: number[];
        };
        /** SaleCancellationEvent */
        SaleCancellationEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Order"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "sale_cancellation";
        };
        /** @description The settings and products of a group's sale page. */
        SalePage: {
            /** @description Whether the seller has cancelled the sale. Only its settings can then be retrieved. */
            cancelled: boolean;
            captcha: components["schemas"]["CaptchaWidget"] | null;
            /** @description Whether buyers can sign in by email. */
            email_sign_in: boolean;
            /** @example sample */
            group: string;
            /**
             * @description The way that a buyer is identified: by a JWT, or by an unverified `Buyer-Id` header.
             * @enum {string}
             */
            identity: "jwt" | "test";
            language: string;
            /** @description The kinds of mail that the shop sends, such as `offer`. */
            mails: string[];
            /** @description The page's texts that differ from the built-in English ones. */
            messages: {
                [key: string]: string;
            };
            openid: components["schemas"]["OpenIdClient"] | null;
            payment_form: ("stripe" | "test_cards") | null;
            products: components["schemas"]["SalePageProduct"][];
            sale: components["schemas"]["Group"];
            shop: components["schemas"]["ShopProfile"];
            /** @description Whether the payment provider has test keys, so that only test cards are accepted. */
            test_mode: boolean;
        };
        /** @description The public fields of a product. */
        SalePageProduct: {
            article: string | null;
            /** Format: date-time */
            closes_at: string | null;
            description: string | null;
            /** Format: int64 */
            hold_seconds: number;
            id: string;
            image_url: string | null;
            /** Format: int64 */
            max_per_buyer: number;
            /** Format: int64 */
            max_per_buyer_in_group: number | null;
            name: string;
            /**
             * Format: int64
             * @description The time to pay for a waitlist's offer or a draw's win. Omitted if `hold_seconds` applies.
             */
            offer_seconds?: number;
            /** Format: date-time */
            opens_at: string | null;
            /** @enum {string} */
            payment: "provider" | "external" | "none";
            /** @description The paths of the article's uploaded photos. Omitted if it has none. */
            photos?: string[];
            /**
             * Format: int64
             * @description The sale page shows lower numbers first, and null last.
             */
            position: number | null;
            price: components["schemas"]["Price"];
            require_charges: boolean;
            /** Format: int64 */
            revision: number;
            waitlist: boolean;
        };
        /** @description A product's status and stock. */
        SalePageProductStock: {
            /**
             * Format: int64
             * @description The units for which both the stock and all quotas have room.
             */
            available: number;
            /**
             * Format: int64
             * @description The further units that become available if every hold ends unpaid.
             */
            held: number;
            id: string;
            /** @description Whether one of the product's quotas has no room. Omitted if false. */
            quota_full?: boolean;
            /** Format: int64 */
            revision: number;
            /** @enum {string} */
            status: "scheduled" | "open" | "sold_out" | "paused" | "frozen" | "closed" | "archived" | "draft";
        };
        /** @description The parts of a sale page that change during the sale. */
        SalePageStock: {
            /** @description The draw, if `mode` is `draw`. */
            draw?: components["schemas"]["Draw"];
            /** @description Present if the group has access codes. */
            has_codes?: boolean;
            /** @enum {string} */
            mode: "open" | "queue" | "draw";
            /** Format: date-time */
            now: string;
            /**
             * Format: int64
             * @description The longest time to wait before the next request. It depends on the state of the sale and on the load.
             */
            poll_after_seconds?: number;
            products: components["schemas"]["SalePageProductStock"][];
            /** @description The queue's status, if `mode` is `queue`. */
            queue?: components["schemas"]["QueueStatus"];
            /**
             * Format: int64
             * @description The `revision` of the group's settings.
             */
            sale_revision: number;
            /** @enum {string} */
            state?:
                | "on_sale"
                | "entries_open"
                | "drawing"
                | "drawn"
                | "scheduled"
                | "paused"
                | "sold_out"
                | "ended";
        };
        /** @description A shard that holds stock of a sale. */
        SaleShard: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * Format: int64
             * @description The ID of the leader's node. Null if no leader is confirmed.
             */
            leader?: number | null;
        };
        /** @description The totals of one product group, or of all products, according to the node that answered. */
        SaleStats: {
            draw: components["schemas"]["DrawTotals"] | null;
            orders: components["schemas"]["OrderCounts"];
            /**
             * Format: int64
             * @description The number of products, including archived ones.
             */
            products: number;
            queue: components["schemas"]["QueueTotals"] | null;
            /** Format: date-time */
            read_at: string;
            reservations: components["schemas"]["ReservationCounts"];
            /** @description The revenue in each currency that has orders. */
            revenue: components["schemas"]["Revenue"][];
            stock: components["schemas"]["StockTotals"];
            /**
             * Format: int64
             * @description The number of entries that wait on waitlists.
             */
            waitlisted: number;
        };
        /** @description Where a product group is sold. */
        SaleStatus: {
            /** @example sample */
            group: string;
            /** @description The name of the group's first product. */
            name: string;
            /** @description The group's own shard, followed by those of further lanes. A product is on as many of them as it has lanes. */
            shards: components["schemas"]["SaleShard"][];
            /** @enum {string} */
            status: "scheduled" | "open" | "sold_out" | "paused" | "frozen" | "closed" | "archived" | "draft";
            /** @description The title of the sale page. Null if it has none, or the responding node has no replica of the group's shard. */
            title?: string | null;
        };
        /**
         * @description The times at which a sale opens and closes. An omitted field keeps its value.
         * @example {
         *       "closes_at": "2026-11-29T18:00:00Z",
         *       "opens_at": "2026-11-27T18:00:00Z"
         *     }
         */
        Schedule: {
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", after `opens_at`, or null to never close.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /**
             * @description Moves the group's draw too. Its entries close at this time, and open at `opens_at` unless it already has some. A draw with entries can only close later.
             * @example 2026-11-29T18:00:00Z
             */
            draw_closes_at?: string | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
        };
        /** @description A browser's session. */
        Session: {
            /** @description The name of the cluster. */
            cluster: string;
            /** Format: date-time */
            expires_at: string;
            /** @description The name of that token. */
            name: string;
            /**
             * @description The role of the token.
             * @enum {string}
             */
            role: "stock" | "viewer" | "support" | "service" | "admin";
        };
        /** @description Parameters for signing in. */
        SessionInput: {
            /** @description Must be a `viewer`, `support`, `service` or `admin` token of this cluster. */
            token: string;
        };
        /** @description The state hashes of a shard's replicas at one log index. */
        ShardAudit: {
            /** @description Each replica's state hash at that index. */
            hashes: components["schemas"]["ReplicaHash"][];
            /**
             * Format: int64
             * @description The latest log index at which the replicas could be compared.
             */
            index?: number | null;
            /**
             * Format: int64
             * @description The shard number.
             */
            shard: number;
        };
        /** @description A shard that was waiting for a voter. */
        ShardLoss: {
            /** @description The IDs of the nodes that it was waiting for. */
            absent_voters: number[];
            /** @description Whether the shard goes on without them. If not, too few of its voters are reachable. */
            accepted: boolean;
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
        };
        /** @description The move of one shard's replicas. */
        ShardMove: {
            /**
             * Format: int64
             * @description The number of log entries that a new replica is missing, if the stage is `catching_up` and it is known.
             */
            behind?: number | null;
            /** @description The IDs of the voters before the move. */
            from: number[];
            /** @description The condition that the move is waiting for, if the stage is `waiting`. */
            reason?: string | null;
            /**
             * Format: int64
             * @description The shard number.
             */
            shard: number;
            /** @description The current stage. */
            stage: components["schemas"]["MoveStage"];
            /** @description The IDs of the voters after the move. */
            to: number[];
        };
        /** @description The status of a shard. */
        ShardStatus: {
            /**
             * @description The absent nodes that the shard must wait for, because they may have the only copy of a write that a
             *     replica in doubt has dropped. Empty while the shard has a leader.
             */
            awaited_voters: number[];
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * Format: int64
             * @description The ID of the leader's node. Null if the leader or a quorum of replicas is unreachable, because the
             *     leader cannot be confirmed then.
             */
            leader?: number | null;
            /**
             * Format: int64
             * @description By how many milliseconds the shard's log time is ahead of most nodes' clocks, or behind them if negative. Null
             *     if the leader did not report it.
             */
            log_time_offset_millis?: number | null;
            /** @description The members of the shard's Raft group, according to its log. */
            members: components["schemas"]["MemberStatus"][];
            /** @description The reachable replicas. */
            replicas: components["schemas"]["ReplicaStatus"][];
            /**
             * Format: int64
             * @description The leader's Raft term.
             */
            term: number;
        };
        /** @description How one shard's log time compares with the nodes' clocks. */
        ShardTime: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * Format: int64
             * @description By how many milliseconds log time is ahead of most nodes' clocks, or behind them if negative.
             */
            offset_millis: number;
            step?: components["schemas"]["TimeStep"] | null;
        };
        /** @description The ids that tell the shop's payments from those of others on the same provider account. */
        ShopIds: {
            /** @description The id of each shard, in the order of their numbers. */
            data: string[];
        };
        /** @description The shop's branding and links. */
        ShopProfile: {
            /**
             * @description The page that collects an `external` payment. It gets the query parameters `reservation_id` and
             *     `return_to`.
             */
            checkout_url: string | null;
            /** @description The accent color, as `#rrggbb`. */
            color: string | null;
            /**
             * @description The contact details that a buyer enters.
             * @enum {string}
             */
            contact: "shipping" | "email" | "none";
            /** @description The page that signs a buyer in. It gets the query parameter `return_to`. */
            login_url: string | null;
            logo_url: string | null;
            name: string | null;
            privacy_url: string | null;
            /** @description The seller's legal name, address and contact details, as plain text. */
            seller: string | null;
            /** @description Whether the page asks Stripe to send the buyer a receipt. */
            stripe_receipts: boolean;
            /** @description The terms that a buyer must accept before paying. */
            terms_url: string | null;
            /** @description The withdrawal policy. If it is set, a buyer can ask to withdraw from an order. */
            withdrawal_url: string | null;
        };
        /** @description A sign-in that waits for its code. */
        SignIn: {
            /** Format: date-time */
            expires_at: string;
            /** Format: uuid */
            sign_in_id: string;
        };
        /**
         * @description Parameters for starting a sign-in by email.
         * @example {
         *       "email": "alice@shop.example",
         *       "group": "sample"
         *     }
         */
        SignInRequest: {
            /** @description Must be one email address, like ann@example.org, with only ASCII before the @. */
            email: string;
            /**
             * @description Must be the group whose sale page the mail links to.
             * @example sample
             */
            group?: string | null;
            /** @description Must be eight lowercase hex digits with which the id in the link will end, or null. */
            state?: string | null;
        };
        /** @description The time until which sign-ins are invalid. */
        SignInRevocation: {
            /** Format: date-time */
            revoked_at: string;
        };
        /**
         * @description Parameters for completing a sign-in by email.
         * @example {
         *       "code": "48151623",
         *       "sign_in_id": "5f0c2a91-77d3-7000-8e41-0b6c3d92a1f7"
         *     }
         */
        SignInVerification: {
            /** @description Must be a string with the code in the mail, or with the secret in its link. */
            code: string;
            /**
             * Format: uuid
             * @description Must be the `sign_in_id` that started the sign-in.
             */
            sign_in_id: string;
        };
        /** @description The configured webhooks and sinks. */
        SinkList: {
            /** @description The status of each webhook and sink. */
            sinks: components["schemas"]["SinkStatus"][];
        };
        /** @description The delivery status of a webhook or sink on one shard. */
        SinkShardStatus: {
            /**
             * Format: int64
             * @description The sequence number of the last acknowledged event.
             */
            cursor: number;
            /** @description A human-readable description of why delivery is failing, if it is. */
            error?: string | null;
            /**
             * Format: int64
             * @description The number of consecutive failed delivery attempts.
             */
            failures: number;
            /**
             * Format: int64
             * @description The number of events that are not acknowledged yet.
             */
            lag_events: number;
            /**
             * Format: double
             * @description The age of the oldest event that is not acknowledged yet, or 0 if there is none.
             */
            lag_seconds: number;
            /**
             * Format: int64
             * @description The ID of the node that delivers the shard's events, if the shard has a leader.
             */
            leader?: number | null;
            /**
             * Format: int64
             * @description The shard number.
             */
            shard: number;
        };
        /** @description The delivery status of a webhook or sink. */
        SinkStatus: {
            /**
             * Format: int64
             * @description The number of events that are not acknowledged yet, on all shards.
             */
            lag_events: number;
            /**
             * Format: double
             * @description The age of the oldest event that is not acknowledged yet, or 0 if there is none.
             */
            lag_seconds: number;
            /**
             * Format: int64
             * @description The number of events that were dropped before delivery, as counted by the current shard leaders.
             */
            missed_events: number;
            /** @description The name in the configuration. */
            name: string;
            /** @description The status on each shard. */
            shards: components["schemas"]["SinkShardStatus"][];
            /** @description The kind of destination. */
            type: components["schemas"]["SinkType"];
        };
        /**
         * @description The kind of destination that receives events.
         * @enum {string}
         */
        SinkType: "webhook" | "postgres" | "kafka" | "mail";
        /**
         * @description The cluster's request counters and the figures of a sale. Compute rates from the difference between two
         *     responses.
         */
        Stats: {
            alarms: components["schemas"]["Alarms"];
            /**
             * Format: int64
             * @description The ID of the node that answered.
             */
            answered_by: number;
            /**
             * @description Up to 100 product groups, regardless of the `group` query parameter. Groups on sale come first, then
             *     scheduled groups. Each part is sorted by the number of stock changes.
             */
            groups: components["schemas"]["GroupStats"][];
            /** @description The inclusive upper bound of each latency bucket except the last, in milliseconds. */
            latency_bounds_ms: number[];
            /** @description The counters of each node, for all products. */
            nodes: components["schemas"]["NodeStats"][];
            /** @description The IDs of the nodes that are missing from `nodes` because they are down, slow or on an older release. */
            not_reached: number[];
            /** Format: date-time */
            now: string;
            sale: components["schemas"]["SaleStats"];
        };
        /**
         * @description A product's stock levels. `available + held + sold` always equals `total`.
         * @example {
         *       "available": 37,
         *       "held": 11,
         *       "payments_protected": false,
         *       "shortfall": 0,
         *       "sold": 52,
         *       "total": 100,
         *       "version": 132
         *     }
         */
        Stock: {
            /** Format: int64 */
            available: number;
            /**
             * Format: int64
             * @description Present if the product is in a quota: the available units for which all its quotas have room. The result of
             *     a stock adjustment omits it.
             */
            buyable?: number;
            /** Format: int64 */
            held: number;
            /** @description Whether a payment starts only while a real unit is left for it. It ends when the shortfall is paid off. */
            payments_protected: boolean;
            /**
             * Format: int64
             * @description The held and sold units that a count has not found. Units that come back pay it off first.
             */
            shortfall: number;
            /** Format: int64 */
            sold: number;
            /** Format: int64 */
            total: number;
            /**
             * Format: int64
             * @description A counter that increases with every change to the product.
             */
            version: number;
        };
        /**
         * @description A stock change. Provide exactly one of `delta`, `total` and `on_hand`.
         * @example {
         *       "delta": 100,
         *       "reason": "Second delivery"
         *     }
         */
        StockAdjustment: {
            /** @description The default is true, except with `delta`. */
            allow_shortfall?: boolean | null;
            /** @description The default is true with `on_hand`. If it is false, `sold` must equal `expected_sold`. */
            deduct_sales?: boolean | null;
            /** @description Must be an integer other than 0, from -1000000000 to 1000000000, or null. */
            delta?: number | null;
            /**
             * Format: int64
             * @description Must be a non-negative integer (the sold units that `on_hand` leaves out, or else the required `sold`).
             */
            expected_sold?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000 (available + held).
             */
            on_hand?: number | null;
            /** @description The default is true if a shortfall is allowed. */
            protect_payments?: boolean | null;
            /** @description Must be 1 to 200 characters of text without control characters. */
            reason: string;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000 (available + held + sold).
             */
            total?: number | null;
        };
        /** @description The units of several products. `available + held + sold` equals `total`. */
        StockTotals: {
            /** Format: int64 */
            available: number;
            /**
             * Format: int64
             * @description Present if a product is in a quota: the available units for which the quotas have room.
             */
            buyable?: number;
            /** Format: int64 */
            held: number;
            /**
             * Format: int64
             * @description Present if a count has not found some of the held and sold units: their number.
             */
            shortfall?: number;
            /** Format: int64 */
            sold: number;
            /** Format: int64 */
            total: number;
        };
        /**
         * SwappingReplacementShard
         * @description The new node is replacing the old one as a voter.
         */
        SwappingReplacementShard: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            stage: "swapping";
        };
        /** @description Payment totals in one currency. Amounts are in the smallest currency unit. */
        Takings: {
            /**
             * Format: int64
             * @description The amount captured.
             */
            captured: number;
            /** @description Three-letter ISO currency code. */
            currency: string;
            /**
             * Format: int64
             * @description The amount authorized and awaiting capture.
             */
            pending: number;
            /**
             * Format: int64
             * @description The part of the captured amount that was refunded.
             */
            refunded: number;
            /**
             * Format: int64
             * @description The amount of refunds in progress.
             */
            refunding: number;
        };
        /** @description The effects of moving a shard's log time forward. */
        TimeStep: {
            /** @description Up to 100 groups whose sale or draw closes. */
            closing: string[];
            /**
             * Format: int64
             * @description The number of turns in queues, and of passes at gates, that end.
             */
            ending_admissions: number;
            /**
             * Format: int64
             * @description The number of holds that expire, and of payments that time out.
             */
            ending_reservations: number;
            /** @description Up to 100 groups whose sale, queue or draw opens, and gates that open. */
            opening: string[];
        };
        /** @description An API token. */
        Token: {
            /** @description Omitted for a token from the configuration. */
            created_at?: string;
            /** @description The name of the token that created this one. */
            created_by?: string;
            name: string;
            /** Format: date-time */
            revoked_at: string | null;
            /**
             * @description The role of the token.
             * @enum {string}
             */
            role: "stock" | "viewer" | "support" | "service" | "admin";
            /** @description The secret. Only the response to its creation has it. */
            token?: string;
        };
        /** @description The API tokens of a node. */
        TokenList: {
            data: components["schemas"]["Token"][];
        };
        /**
         * @description Parameters for creating a staff token.
         * @example {
         *       "name": "Support desk",
         *       "role": "support"
         *     }
         */
        TokenRequest: {
            /** @description Must be a person's name of 1 to 100 characters of text without control characters, with a letter or digit. */
            name: string;
            /**
             * @description Must be one of "viewer", "support", "admin", "stock"; a service token belongs in `auth.tokens`.
             * @enum {string}
             */
            role: "viewer" | "support" | "admin" | "stock";
        };
        /** @description An order of a cancelled sale that the cluster cannot refund. */
        UnrefundedOrder: {
            order: components["schemas"]["Order"];
            /** @enum {string} */
            reason: "disputed" | "paid_externally" | "refund_failed";
        };
        /** @description A page of `UnrefundedOrder` objects. */
        UnrefundedOrderList: {
            data: components["schemas"]["UnrefundedOrder"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /**
         * WaitingReplacementShard
         * @description The replacement is blocked until a condition is met.
         */
        WaitingReplacementShard: {
            /**
             * Format: int64
             * @description The shard number.
             */
            id: number;
            /** @description A human-readable description of the condition. */
            reason: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            stage: "waiting";
        };
        /**
         * @description A buyer's entry in a product's waitlist.
         * @example {
         *       "ahead": 2,
         *       "expires_at": null,
         *       "position": 3,
         *       "product_id": "sample",
         *       "quantity": 1,
         *       "reservation_id": null,
         *       "status": "waiting"
         *     }
         */
        WaitlistEntry: {
            /**
             * Format: int64
             * @description The number of waiting entries in front. Null unless `status` is `waiting`.
             */
            ahead: number | null;
            /** Format: date-time */
            expires_at: string | null;
            /**
             * Format: int64
             * @description `ahead` plus one.
             */
            position: number | null;
            product_id: string;
            /** Format: int64 */
            quantity: number;
            /** Format: uuid */
            reservation_id: string | null;
            /** @enum {string} */
            status:
                "waiting" | "offered" | "purchased" | "declined" | "expired" | "limit_reached" | "sale_ended";
        };
        /**
         * @description Parameters for joining a waitlist.
         * @example {
         *       "quantity": 1
         *     }
         */
        WaitlistRequest: {
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for the default of 1.
             */
            quantity?: number | null;
        };
        /** WithdrawalEvent */
        WithdrawalEvent: {
            /** Format: date-time */
            created_at: string;
            data: components["schemas"]["Order"];
            /** Format: uuid */
            id: string;
            /**
             * @description discriminator enum property added by openapi-typescript
             * @enum {string}
             */
            type: "withdrawal";
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type $defs = Record<string, never>;
export interface operations {
    get_asset: {
        parameters: {
            query?: {
                /** @description The file's version. If it is current, caches keep the file. */
                v?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_readiness: {
        parameters: {
            query?: {
                /** @description Also fail while the node rejoins or replaces another, until it votes in all of its shards. */
                voting?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_activity: {
        parameters: {
            query?: {
                /** @description Only changes made with the token of this name. */
                operator?: string;
                /** @description Only changes to this order, product, group, sink, node or token. */
                object?: string;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    audit: {
        parameters: {
            query?: {
                /** @description Only audit this product. */
                product_id?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    erase_buyer: {
        parameters: {
            query?: {
                /** @description Also erases a buyer whose orders count against a limit, who can then buy again. */
                force?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_cluster: {
        parameters: {
            query?: {
                /** @description Limit `sales` to this group. */
                group?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_archive_file: {
        parameters: {
            query: {
                /** @description The file's name. */
                file: string;
                /** @description The log index of the snapshot that lists the file. */
                log_index: number;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_capture: {
        parameters: {
            query: {
                /** @description The capture's name. */
                name: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_journal_page: {
        parameters: {
            query: {
                /** @description The sequence number of the event before the page. */
                after: number;
                /** @description The sequence number of the snapshot's last event. Must be above `after`. */
                through: number;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_events: {
        parameters: {
            query?: {
                /** @description The event types to return, separated by commas. The default is all but `withdrawal`, `admission`, `offer`, `draw_win` and `draw_loss`. */
                types?: string;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_gate_asset: {
        parameters: {
            query?: {
                /** @description The file's version. If it is current, caches keep the file. */
                v?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    enter_gate: {
        parameters: {
            query?: {
                /** @description The path to return to, or a URL on one of the origins. */
                to?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    enter_gate_with_form: {
        parameters: {
            query?: {
                /** @description The path to return to, or a URL on one of the origins. */
                to?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    check_gate: {
        parameters: {
            query?: {
                /** @description With `forwarded`, a request without `Accept` is from a script. */
                headers?: string;
                /** @description With `418`, a CORS preflight is answered with that status instead of refused. */
                preflight?: string;
                /** @description With `401`, every refusal has that status, as nginx requires. */
                status?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_groups: {
        parameters: {
            query?: {
                /** @description Only return groups whose title, ID or first product's name contains this text. Letter case and accents are ignored. Requires the `viewer` role. */
                search?: string;
                /** @description The default, `state`, has running sales first, and then the newest. A sale whose state changes between two pages can be missed, so use `newest` to read all. */
                sort?: "state" | "newest" | "title";
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    cancel_sale: {
        parameters: {
            query?: {
                /** @description Try each failed refund once more. */
                retry_failed?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_cancellation_orders: {
        parameters: {
            query?: {
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_draw_entries: {
        parameters: {
            query?: {
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    export_draw_entries: {
        parameters: {
            query?: {
                /** @description The file format. The default is `csv`. */
                format?: "csv" | "xlsx" | "jsonl";
                /** @description The time zone of the file's times. The default is UTC. */
                timezone?: string;
                /** @description The field separator. Only for `csv`. */
                delimiter?: "," | ";" | "|" | "tab";
                /** @description Start with a byte order mark, for Excel. Only for `csv`. */
                bom?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_queue_entries: {
        parameters: {
            query?: {
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    export_queue_entries: {
        parameters: {
            query?: {
                /** @description The file format. The default is `csv`. */
                format?: "csv" | "xlsx" | "jsonl";
                /** @description The time zone of the file's times. The default is UTC. */
                timezone?: string;
                /** @description The field separator. Only for `csv`. */
                delimiter?: "," | ";" | "|" | "tab";
                /** @description Start with a byte order mark, for Excel. Only for `csv`. */
                bom?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_orders: {
        parameters: {
            query?: {
                /** @description Only return orders with this email address, name, payment ID, order ID or order number. Letter case and accents are ignored. Requires the `viewer` role. */
                search?: string;
                /** @description Only return orders with this status. */
                status?: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Include every change acknowledged before this request. Requires an API token. */
                consistent?: boolean;
                /** @description Leave out these shards, such as `0,2`, so that the list works while they have no quorum. */
                skip_shards?: string;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    export_orders: {
        parameters: {
            query?: {
                /** @description Only return orders with this email address, name, payment ID, order ID or order number. Letter case and accents are ignored. Requires the `viewer` role. */
                search?: string;
                /** @description Only return orders with this status. */
                status?: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Leave out these shards, such as `0,2`, so that the list works while they have no quorum. */
                skip_shards?: string;
                /** @description Only export orders created, or for a packing list the units that became due, at or after this time. */
                since?: string;
                /** @description Only export orders created, or for a packing list the units that became due, before this time. */
                before?: string;
                /** @description Only export this product's orders. */
                product_id?: string;
                /** @description Only export this buyer's orders. */
                buyer_id?: string;
                /** @description The columns to write, separated by commas. */
                columns?: string;
                /** @description The metadata keys that get a column, instead of `columns`. */
                metadata_keys?: string;
                /** @description A ready-made choice of rows and columns. */
                preset?: "packing-list";
                /** @description Write a row for each line of a cart. */
                per_line?: boolean;
                /** @description The file format. The default is `csv`. */
                format?: "csv" | "xlsx" | "jsonl";
                /** @description The time zone of the file's times. The default is UTC. */
                timezone?: string;
                /** @description The field separator. Only for `csv`. */
                delimiter?: "," | ";" | "|" | "tab";
                /** @description Start with a byte order mark, for Excel. Only for `csv`. */
                bom?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_refunds: {
        parameters: {
            query?: {
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    preview_product_import: {
        parameters: {
            query?: {
                /** @description The currency of prices, if the file has none. */
                currency?: string;
                /** @description The payment mode of new products, if the file has none. */
                payment?: "provider" | "external" | "none";
                /** @description The stock of new products, if the file has none. */
                stock?: number;
                /** @description When new products go on sale, if the file has no time. The default is now. */
                opens_at?: string;
                /** @description The time zone of times without a UTC offset, such as `Europe/Berlin`. */
                timezone?: string;
                /** @description Sets the stock of existing products. `total` includes all sold units, and `on_hand` none. */
                stock_is?: "total" | "on_hand";
                /** @description Needed only for ambiguous numbers such as 1.299. */
                decimal_separator?: "point" | "comma";
                /** @description The encoding, such as `windows-1252`, unless it is UTF-8 or has a byte order mark. */
                encoding?: string;
                /** @description The worksheet to read, if several have products. */
                sheet?: string;
                /** @description Columns to read as fields, such as `Unit cost=price`, one per line. */
                map?: string;
                /** @description The headers of columns not to read, one per line. */
                ignore?: string;
                /** @description The group for all products of the file. Each keeps its `article`. */
                group?: string;
                /** @description Gives variants the id `SKU` instead of `ARTICLE.SKU`, unless the file has a group for them. */
                sku_ids?: boolean;
                /** @description The locations whose stock is sold, one per line, if the file has several. */
                location?: string;
                /** @description Has no effect, because the units sold beyond a row's `expected_sold` are always deducted from its count. */
                deduct_sales?: boolean;
                /** @description Changes only the stock of existing products, and skips other rows. */
                only_stock?: boolean;
                /** @description Uses the file's stock only for new products. If that of an existing product differs, one of `keep_stock`, `only_stock` and `stock_is` is required. */
                keep_stock?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_products: {
        parameters: {
            query?: {
                /** @description Only return products with this exact SKU. */
                sku?: string;
                /** @description Only return products whose name, ID or SKU contains this text. Letter case and accents are ignored. Requires the `viewer` role. */
                search?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Include every change acknowledged before this request. Requires an API token. */
                consistent?: boolean;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_orders_of_product: {
        parameters: {
            query?: {
                /** @description Only return orders with this email address, name, payment ID, order ID or order number. Letter case and accents are ignored. Requires the `viewer` role. */
                search?: string;
                /** @description Only return orders with this status. */
                status?: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
                /** @description Only return this buyer's objects. */
                buyer_id?: string;
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Include every change acknowledged before this request. Requires an API token. */
                consistent?: boolean;
                /** @description Leave out these shards, such as `0,2`, so that the list works while they have no quorum. */
                skip_shards?: string;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_reservations_of_product: {
        parameters: {
            query?: {
                /** @description Only return reservations with this status. */
                status?: "held" | "paying" | "paid" | "expired" | "cancelled";
                /** @description Only return this buyer's objects. */
                buyer_id?: string;
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Include every change acknowledged before this request. Requires an API token. */
                consistent?: boolean;
                /** @description Leave out these shards, such as `0,2`, so that the list works while they have no quorum. */
                skip_shards?: string;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    watch_stock: {
        parameters: {
            query?: {
                /** @description The ticket from a `stream_url`. Use it instead of other credentials. */
                ticket?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_waitlist_entries: {
        parameters: {
            query?: {
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    export_waitlist_entries: {
        parameters: {
            query?: {
                /** @description The file format. The default is `csv`. */
                format?: "csv" | "xlsx" | "jsonl";
                /** @description The time zone of the file's times. The default is UTC. */
                timezone?: string;
                /** @description The field separator. Only for `csv`. */
                delimiter?: "," | ";" | "|" | "tab";
                /** @description Start with a byte order mark, for Excel. Only for `csv`. */
                bom?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    export_refunds: {
        parameters: {
            query?: {
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Only export refunds created at or after this time. */
                since?: string;
                /** @description Only export refunds created before this time. */
                before?: string;
                /** @description The file format. The default is `csv`. */
                format?: "csv" | "xlsx" | "jsonl";
                /** @description The time zone of the file's times. The default is UTC. */
                timezone?: string;
                /** @description The field separator. Only for `csv`. */
                delimiter?: "," | ";" | "|" | "tab";
                /** @description Start with a byte order mark, for Excel. Only for `csv`. */
                bom?: boolean;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_reservations: {
        parameters: {
            query?: {
                /** @description Only return reservations with this status. */
                status?: "held" | "paying" | "paid" | "expired" | "cancelled";
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Include every change acknowledged before this request. Requires an API token. */
                consistent?: boolean;
                /** @description Leave out these shards, such as `0,2`, so that the list works while they have no quorum. */
                skip_shards?: string;
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    reserve_batch: {
        parameters: {
            query?: {
                /** @description With `full`, each failed result also has `type`, `title` and `detail`. */
                problems?: "compact" | "full";
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    watch_reservation: {
        parameters: {
            query?: {
                /** @description The ticket from a `stream_url`. Use it instead of other credentials. */
                ticket?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    get_stats: {
        parameters: {
            query?: {
                /** @description Limit `sale` to this group's products. */
                group?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
    list_withdrawals: {
        parameters: {
            query?: {
                /** @description The maximum number of objects to return. */
                limit?: number;
                /** @description A pagination cursor. Pass the `next_cursor` value from the previous page. */
                after?: string;
            };
            header?: never;
            path?: never;
            cookie?: never;
        };
        requestBody?: never;
        responses: never;
    };
}
