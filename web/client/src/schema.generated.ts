// @generated from /openapi.json by web/client/generate.mjs. Do not edit.

export interface paths {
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
}
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        /** @description The way in which buyers get a group's units. */
        Access: {
            draw: components["schemas"]["Draw"] | null;
            /** @example sneaker */
            group: string;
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
         * @description A group's mode and its settings. A queue requires `max_active`, and a draw requires `closes_at`. A field of
         *     another mode is an error.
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
             * @description Must be an RFC 3339 time with `Z` or an offset, in the future and after `opens_at`.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 60 (1 if the beacon is not drand quicknet) to 604800, or null for the default of 300.
             */
            draw_delay_seconds?: number | null;
            /** @description Must be true to discard waiting buyers if the change requires it, or false. */
            force?: boolean | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000.
             */
            max_active?: number | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 2000000, or null for the default of 2000000.
             */
            max_waiting?: number | null;
            /** @description Must be up to 1000 characters of text without control characters other than line breaks and tabs, or null. */
            message?: string | null;
            /**
             * @description Must be one of "open", "queue", "draw".
             * @enum {string}
             */
            mode: "open" | "queue" | "draw";
            /**
             * Format: int64
             * @description Must be an integer from 1 to 1209600, or null to use each product's `offer_seconds`.
             */
            offer_seconds?: number | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be true to stop admissions, or false. */
            paused?: boolean | null;
        };
        /** @description A buyer's admission, waitlist offer, or win or loss in a draw. Fields that do not apply are null. */
        AccessResult: {
            /** @example alice */
            buyer_id: string;
            /** Format: date-time */
            expires_at: string | null;
            /** @example sneaker */
            group: string;
            /** @description The product of a waitlist or draw entry. */
            product_id: string | null;
            /**
             * Format: int32
             * @description The quantity of a waitlist or draw entry.
             */
            quantity: number | null;
            /** Format: uuid */
            reservation_id: string | null;
            /** @description The ticket of a draw entry, in hexadecimal. */
            ticket: string | null;
        };
        /** @description A stock adjustment and the resulting stock. */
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
        };
        /** @description The buyers to admit without waiting. */
        AdmissionRequest: {
            buyer_ids: string[];
            /**
             * @description Must be an RFC 3339 time in the future, or null for `admission_seconds` after now or after the queue's `opens_at`, whichever is later.
             * @example 2026-11-29T18:00:00Z
             */
            expires_at?: string | null;
        };
        /**
         * @description The kind of a payment alarm. Each kind is described by the field of the same name in `Alarms`.
         * @enum {string}
         */
        AlarmKind: "unsettled" | "compensating" | "capture_failed" | "refund_returned" | "disputed";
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
             * @description Orders that were restocked by a refund that the bank later returned.
             */
            refund_returned: number;
            /**
             * Format: int64
             * @description Payments whose units were released but whose cancellation the provider has not confirmed.
             */
            unsettled: number;
        };
        /** @description Parameters for creating a reservation. */
        Attempt: {
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers). */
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
            /** @description IDs of the nodes with at least one replica that could not be audited. */
            not_reached: number[];
            /** @description Whether a quorum of replicas was reached and all reached replicas are consistent. */
            ok: boolean;
            /** @description Provider payment totals for all audited products. */
            payments: components["schemas"]["PaymentAudit"];
            /** @description The counts for each product on each replica. */
            products: components["schemas"]["ProductAudit"][];
            /** @description IDs of the nodes whose replicas were all audited. The report covers these nodes. */
            reached: number[];
            /** @description The comparison of each shard's replicas. */
            shards: components["schemas"]["ShardAudit"][];
            /** @description A human-readable description of each inconsistency. */
            violations: string[];
        };
        /** @description A beacon round's signature. The answer of a drand relay is a valid body. */
        BeaconRequest: {
            /** @description Must be a string, which is ignored. */
            previous_signature?: string | null;
            /** @description Must be a string, which is ignored. */
            randomness?: string | null;
            /**
             * Format: int64
             * @description Must be the draw's round, or null.
             */
            round?: number | null;
            /** @description Must be the beacon's signature of the draw's round, as 96 hexadecimal digits. */
            signature: string;
        };
        /**
         * @description Parameters for paying for a reservation. Exactly one of `payment_method` and `confirmation_token` is
         *     required. `customer` and `account` require a `service` token.
         */
        Card: {
            /** @description Must be the name of the configured provider account that owns `customer`, or null for the buyer's. */
            account?: string | null;
            /** @description Must be the ID of a confirmation token from Stripe.js, or null with `payment_method`. */
            confirmation_token?: string | null;
            /** @description Must be the payment provider's ID of the customer that owns a saved card, or null. */
            customer?: string | null;
            /**
             * Format: int64
             * @description Must be the total that the buyer agreed to, as an integer in the smallest currency unit, or null.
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
        /** @description An amount added to the price of the units, such as shipping. */
        Charge: {
            /**
             * Format: int64
             * @description The amount in the smallest currency unit. Negative for a discount.
             */
            amount: number;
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
            /** @enum {string} */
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
        /** @description The status of the cluster as seen by the responding node. */
        ClusterStatus: {
            /**
             * Format: int64
             * @description The ID of the responding node.
             */
            answered_by: number;
            /** @description The name of the cluster. */
            name: string;
            /** @description The nodes of the cluster. */
            nodes: components["schemas"]["NodeStatus"][];
            /** @description The shards of the cluster. */
            shards: components["schemas"]["ShardStatus"][];
        };
        /** @description Parameters for confirming a payment that the shop collected itself. */
        Confirmation: {
            /**
             * Format: int64
             * @description Must be an integer in the smallest currency unit, equal to the reservation's `amount`.
             */
            amount: number;
            /**
             * @description Must be a three-letter ISO 4217 code, like "usd" or "EUR".
             * @example usd
             */
            currency: string;
            /** @description Must be 1 to 255 visible ASCII characters. */
            payment_reference: string;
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
        /** @description A draw for the units of a group. */
        Draw: {
            /** @description The hash that identifies the drand beacon, in hexadecimal. */
            chain: string;
            /** Format: date-time */
            closes_at: string;
            /** @description The hash of the entries and the stock, in hexadecimal. Save it before `round_due_at` to check the proof. */
            commitment: string | null;
            /** Format: date-time */
            committed_at: string | null;
            /**
             * Format: int64
             * @description The time from `closes_at` to `round_due_at`. Setting the mode again with this value keeps the round.
             */
            draw_delay_seconds: number;
            /**
             * Format: int32
             * @description The number of entries.
             */
            entries: number;
            /** @example sneaker */
            group: string;
            /** @description Whether the round was already due at the commitment. The result of such a draw is unproven. */
            late: boolean;
            /** @description The operator's message to buyers. */
            message: string | null;
            /**
             * Format: int64
             * @description The duration of a winner's hold. If null, the product's `offer_seconds` applies.
             */
            offer_seconds: number | null;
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
             * Format: int32
             * @description The number of entries that have won so far.
             */
            winners: number;
        };
        /** @description A buyer's entry in a draw. */
        DrawEntry: {
            /** Format: date-time */
            expires_at: string | null;
            /** @example sneaker */
            group: string;
            product_id: string;
            /** Format: int32 */
            quantity: number;
            /** Format: uuid */
            reservation_id: string | null;
            /** @enum {string} */
            status: "entered" | "won" | "lost";
            /** @description The entry's identifier in the draw's proof: 32 random bytes in hexadecimal. */
            ticket: string;
        };
        /** @description Parameters for entering a draw. */
        DrawEntryRequest: {
            /**
             * @description Must be the id of a product of the group in the path.
             * @example sneaker.42
             */
            product_id: string;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for the default of 1.
             */
            quantity?: number | null;
        };
        /** @description A completed erasure. */
        Erasure: {
            /** @description The ID that was erased. */
            buyer_id: string;
            /** @description Always `true`. */
            erased: boolean;
        };
        /** @description Parameters for erasing a buyer. */
        ErasureRequest: {
            /**
             * @description Must be 1 to 255 visible ASCII characters.
             * @example alice
             */
            buyer_id: string;
        };
        /**
         * @description A change to a product, its stock, a reservation, an order, a refund or a dispute, a return of units, or a
         *     buyer's result in a queue, a waitlist or a draw.
         */
        Event: components["schemas"]["Fact"] & {
            /** Format: date-time */
            created_at: string;
            /** Format: uuid */
            id: string;
        };
        EventList: {
            data: components["schemas"]["Event"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description The affected object, as it was immediately after the event. */
        Fact:
            | {
                  data: components["schemas"]["Product"];
                  /** @enum {string} */
                  type: "product";
              }
            | {
                  data: components["schemas"]["Adjustment"];
                  /** @enum {string} */
                  type: "adjustment";
              }
            | {
                  data: components["schemas"]["Reservation"];
                  /** @enum {string} */
                  type: "reservation";
              }
            | {
                  data: components["schemas"]["Order"];
                  /** @enum {string} */
                  type: "order";
              }
            | {
                  data: components["schemas"]["Refund"];
                  /** @enum {string} */
                  type: "refund";
              }
            | {
                  data: components["schemas"]["Dispute"];
                  /** @enum {string} */
                  type: "dispute";
              }
            | {
                  data: components["schemas"]["Return"];
                  /** @enum {string} */
                  type: "return";
              }
            | {
                  data: components["schemas"]["AccessResult"];
                  /** @enum {string} */
                  type: "admission";
              }
            | {
                  data: components["schemas"]["AccessResult"];
                  /** @enum {string} */
                  type: "offer";
              }
            | {
                  data: components["schemas"]["AccessResult"];
                  /** @enum {string} */
                  type: "draw_win";
              }
            | {
                  data: components["schemas"]["AccessResult"];
                  /** @enum {string} */
                  type: "draw_loss";
              };
        /** @description The result of a change to a group. */
        GroupChange: {
            /**
             * Format: int32
             * @description The number of products that changed.
             */
            changed: number;
            group: string;
            /**
             * Format: int32
             * @description The number of products in the group.
             */
            products: number;
            /**
             * Format: int32
             * @description The number of products skipped because they are archived or frozen.
             */
            skipped: number;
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
        /** @description The status of a node. */
        NodeStatus: {
            /** @description The address of the node's HTTP API. */
            http: string;
            /**
             * Format: int64
             * @description The ID of the node.
             */
            id: number;
            /** @description The address that other nodes connect to. */
            peer: string;
            /**
             * Format: int32
             * @description The node's process ID, if known.
             */
            pid?: number | null;
            /** @description Whether the responding node could reach this node. */
            reachable: boolean;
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
             * Format: int32
             * @description The number of the payment attempt, starting at 1.
             */
            try: number;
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
        /** @description A completed purchase. */
        Order: {
            /**
             * Format: int64
             * @description The total including `charges`, in the smallest currency unit.
             */
            amount: number;
            buyer_id: string;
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
            created_at: string;
            /** @example usd */
            currency: string;
            dispute?: components["schemas"]["Dispute"] | null;
            /** Format: uuid */
            id: string;
            metadata: {
                [key: string]: string;
            };
            /** @description The ID of the payment at the payment provider, or your reference for an external payment. */
            payment_id?: string | null;
            product_id: string;
            /** Format: int32 */
            quantity: number;
            reference?: string | null;
            /** Format: int64 */
            refunded_amount: number;
            /** Format: uuid */
            reservation_id: string;
            /**
             * Format: int32
             * @description The units that are back on sale after returns, a refund with `restock` or a failed capture.
             */
            returned_quantity: number;
            /** @description The SKU that the product was sold under. */
            sku?: string | null;
            /** @enum {string} */
            status: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
        };
        OrderList: {
            data: components["schemas"]["Order"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description The most recent attempt to pay for a reservation. */
        Payment: {
            /**
             * Format: int64
             * @description The total of this attempt. It differs from the reservation's `amount` if that was changed afterwards.
             */
            amount: number;
            error?: components["schemas"]["PaymentProblem"] | null;
            /**
             * @description The action that the buyer must take to continue, in the payment provider's format. Callers that are
             *     not acting for the buyer see only its `type`.
             */
            next_action?: Record<string, unknown> | null;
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
             * Format: int32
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
        /** @description A buyer's place in a queue. */
        Place: {
            /**
             * Format: int32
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
            /** @example sneaker */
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
             * Format: int32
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
        PriceDescription: {
            /** Format: int64 */
            amount: number;
            /** @example usd */
            currency: string;
        };
        /** @description An error response in RFC 9457 format. */
        Problem: {
            /** @description The total to pay, which differs from `expected_amount`. */
            amount?: number;
            /** @description The number of units currently available. */
            available?: number;
            /** @description The challenge to solve before retrying the request. */
            challenge?: Record<string, unknown>;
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
            /** @description The object's current status, which does not allow this operation. */
            current_status?: string;
            /** @description A human-readable explanation of the error and how to resolve it. */
            detail: string;
            /** @description The number of units held by reservations. */
            held?: number;
            in_group?: boolean;
            /** @description The maximum number of units per buyer, or of entries in a queue, waitlist or draw. */
            limit?: number;
            may_return?: boolean;
            /** @description The group's access mode, which does not allow this operation. */
            mode?: string;
            /** Format: date-time */
            opens_at?: string;
            /** @description The name of the limit that rejected the request. */
            policy?: string;
            /** @description IDs of the buyer's active reservations. */
            reservations?: string[];
            /** @description The product's current revision. */
            revision?: number;
            /** @description The number of units sold. */
            sold?: number;
            status: number;
            title: string;
            /** @description Path of a page that documents the error code. */
            type: string;
            /** @description The number of places and entries that the change would discard. */
            waiting?: number;
        };
        /** @description An item for sale. */
        Product: {
            /** @description Whether buyers can change the quantity and metadata of their own reservations. */
            buyer_can_edit: boolean;
            /** Format: date-time */
            closes_at?: string | null;
            /** Format: date-time */
            created_at: string;
            current_stock: components["schemas"]["Stock"];
            /** @description The product's description, as plain text. */
            description?: string | null;
            /** Format: int64 */
            hold_seconds: number;
            id: string;
            image_url?: string | null;
            /** Format: int32 */
            lanes: number;
            /** Format: int32 */
            max_per_buyer: number;
            /** Format: int32 */
            max_per_buyer_in_group?: number | null;
            metadata: {
                [key: string]: string;
            };
            name: string;
            /**
             * Format: int64
             * @description The duration of a hold that the waitlist offers. Null means `hold_seconds`.
             */
            offer_seconds?: number | null;
            /** Format: date-time */
            opens_at?: string | null;
            /** @enum {string} */
            payment: "provider" | "external" | "none";
            price: components["schemas"]["Price"];
            /** @description Whether you must set a reservation's `charges` before it can be paid. */
            require_charges: boolean;
            /**
             * Format: int64
             * @description A counter that increases with each edit of the product's fields. Also returned as the `ETag`.
             */
            revision: number;
            sku?: string | null;
            /** @enum {string} */
            status: "scheduled" | "open" | "sold_out" | "paused" | "frozen" | "closed" | "archived";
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
        /**
         * @description A product's stored stock counters on one replica, and the result of recounting its reservations and
         *     orders.
         */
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
            /** @description Whether the product is frozen because of an inconsistency. */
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
            /** @description The product's provider payment totals. */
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
        /** @description Parameters for creating or replacing a product. */
        ProductDescription: {
            /** @description Must be true to let buyers change their own reservations, or false. */
            buyer_can_edit?: boolean | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, after `opens_at`, or null to never close.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /** @description Must be 1 to 20000 characters of text without control characters other than line breaks and tabs. */
            description?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external"), or null for the default of 600.
             */
            hold_seconds?: number | null;
            /** @description Must be an http or https URL of at most 2048 characters. */
            image_url?: string | null;
            /**
             * Format: int64
             * @description Must be 1 in this version, which does not support multiple lanes.
             */
            lanes?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for the default of 1.
             */
            max_per_buyer?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            max_per_buyer_in_group?: number | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers). */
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
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be true to pause the sale or false to resume it. */
            paused?: boolean | null;
            /**
             * @description Must be one of "provider", "external", "none", or null for the default of "provider".
             * @enum {string|null}
             */
            payment?: "provider" | "external" | "none" | null;
            price: components["schemas"]["PriceDescription"];
            /** @description Must be true to refuse payment until a reservation's `charges` are set, or false. */
            require_charges?: boolean | null;
            /** @description Must be 1 to 255 characters of text without control characters. */
            sku?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000.
             */
            stock: number;
            /** @description Must be true to let buyers join a waitlist, or false. */
            waitlist?: boolean | null;
        };
        ProductList: {
            data: components["schemas"]["Product"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description The fields to change. `price` and `metadata` are merged by key. */
        ProductPatch: {
            /** @description Must be true to let buyers change their own reservations, or false. */
            buyer_can_edit?: boolean | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, after `opens_at`, or null to never close.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /** @description Must be 1 to 20000 characters of text without control characters other than line breaks and tabs. */
            description?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 86400 (1209600 if `payment` is "external"), or null for the default of 600.
             */
            hold_seconds?: number | null;
            /** @description Must be an http or https URL of at most 2048 characters. */
            image_url?: string | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for the default of 1.
             */
            max_per_buyer?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 1 to 4294967295, or null for no limit.
             */
            max_per_buyer_in_group?: number | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers). */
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
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
            /** @description Must be true to pause the sale or false to resume it. */
            paused?: boolean | null;
            /**
             * @description Must be one of "provider", "external", "none", or null for the default of "provider".
             * @enum {string|null}
             */
            payment?: "provider" | "external" | "none" | null;
            /** @description Must be an object with `amount` and `currency`. */
            price?: {
                /** Format: int64 */
                amount?: number;
                /** @example usd */
                currency?: string;
            };
            /** @description Must be true to refuse payment until a reservation's `charges` are set, or false. */
            require_charges?: boolean | null;
            /** @description Must be 1 to 255 characters of text without control characters. */
            sku?: string | null;
            /** @description Must be true to let buyers join a waitlist, or false. */
            waitlist?: boolean | null;
        };
        /** @description Parameters for reserving and paying in one request. */
        Purchase: {
            /** @description Must be the name of the configured provider account that owns `customer`, or null for the buyer's. */
            account?: string | null;
            /** @description Must be the ID of a confirmation token from Stripe.js, or null with `payment_method`. */
            confirmation_token?: string | null;
            /** @description Must be the payment provider's ID of the customer that owns a saved card, or null. */
            customer?: string | null;
            /**
             * Format: int64
             * @description Must be the total that the buyer agreed to, as an integer in the smallest currency unit, or null.
             */
            expected_amount?: number | null;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers). */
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
             * Format: int32
             * @description The number of slots in use.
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
            /** Format: int32 */
            max_active: number;
            /** Format: int32 */
            max_waiting: number;
            message: string | null;
            /**
             * Format: int64
             * @description The number of those that ended without a hold or an order although units were free.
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
             * Format: int32
             * @description The number of waiting buyers.
             */
            waiting: number;
        };
        /** @description The queue settings to change. An omitted field keeps its value, and null restores the default. */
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
            /** @description Must be up to 1000 characters of text without control characters other than line breaks and tabs, or null. */
            message?: string | null;
            /** @description Must be true to stop admissions, or false. */
            paused?: boolean | null;
        };
        /** @description The state of a group's queue. In the other modes, every field after `mode` is null. */
        QueueStatus: {
            /**
             * Format: int64
             * @description The number of buyers admitted from the queue so far.
             */
            admitted_total: number | null;
            /**
             * Format: int64
             * @description The estimated wait of a buyer who joins now. Null unless `state` is `admitting`.
             */
            estimated_wait_seconds: number | null;
            /** @example sneaker */
            group: string;
            /** @description The operator's message to buyers. */
            message: string | null;
            /** @enum {string} */
            mode: "open" | "queue" | "draw";
            /** Format: date-time */
            opens_at: string | null;
            /** @enum {string|null} */
            state:
                | "scheduled"
                | "shuffling"
                | "admitting"
                | "waiting_for_stock"
                | "paused"
                | "sold_out"
                | "ended"
                | null;
            /**
             * Format: int32
             * @description The number of buyers who wait for admission.
             */
            waiting: number | null;
        };
        /** @description A full or partial refund of an order. */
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
            /** Format: uuid */
            order_id: string;
            /** @description Whether the refund returns the order's units to stock. */
            restock: boolean;
            /**
             * @description `provider` if the refund was made at the payment provider, such as in its dashboard.
             * @enum {string}
             */
            source: "api" | "provider";
            /** @enum {string} */
            status: "pending" | "succeeded" | "failed";
        };
        RefundList: {
            data: components["schemas"]["Refund"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description Parameters for creating a refund. */
        RefundRequest: {
            /**
             * Format: int64
             * @description Must be an integer of at least 1 in the smallest currency unit, or null to refund the remaining amount.
             */
            amount?: number | null;
            /** @description Must be true or false. */
            restock?: boolean;
        };
        /** @description Parameters for replacing a node. */
        Replacement: {
            /**
             * Format: int64
             * @description Must be the ID of the new node, from 1 to 4294967295.
             */
            new: number;
            /**
             * @description Must be the new node's peer address as host:port, with a port from 1 to 65535.
             * @example 10.0.0.4:9080
             */
            peer: string;
        };
        /** @description The progress of a node replacement on one shard. */
        ReplacementShard: components["schemas"]["ReplacementStage"] & {
            /**
             * Format: int32
             * @description The shard number.
             */
            id: number;
        };
        /** @description The stage of a node replacement on one shard. */
        ReplacementStage:
            | {
                  /** @enum {string} */
                  stage: "done";
              }
            | {
                  /** @enum {string} */
                  stage: "adding";
              }
            | {
                  /**
                   * Format: int64
                   * @description The number of entries that the new node is missing. Null until it has received any.
                   */
                  behind?: number | null;
                  /** @enum {string} */
                  stage: "catching_up";
              }
            | {
                  /** @enum {string} */
                  stage: "handing_over";
              }
            | {
                  /** @enum {string} */
                  stage: "swapping";
              }
            | {
                  /** @description A human-readable description of the condition. */
                  reason: string;
                  /** @enum {string} */
                  stage: "waiting";
              };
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
        /** @description A temporary hold on units of a product for one buyer. */
        Reservation: {
            /**
             * Format: int64
             * @description The total to pay: the price of all units plus `charges`, in the smallest currency unit.
             */
            amount: number;
            buyer_id: string;
            /** @description Amounts added to the price of the units. Null until you set them. */
            charges?: components["schemas"]["Charge"][] | null;
            /** Format: date-time */
            created_at: string;
            /** @example usd */
            currency: string;
            /** Format: date-time */
            expires_at: string;
            /** Format: uuid */
            id: string;
            metadata: {
                [key: string]: string;
            };
            /** Format: uuid */
            order_id?: string | null;
            payment?: components["schemas"]["Payment"] | null;
            product_id: string;
            /** Format: int32 */
            quantity: number;
            /** @description Your own identifier for the reservation, such as a cart ID. */
            reference?: string | null;
            /** @enum {string} */
            status: "held" | "paying" | "paid" | "expired" | "cancelled";
            /** @description URL of a server-sent event stream of changes to this object, for use with `new EventSource(stream_url)`. Open it within one minute. Null in events, or if the node cannot sign the URL yet. */
            stream_url?: string | null;
        };
        ReservationList: {
            data: components["schemas"]["Reservation"][];
            has_more: boolean;
            /** @description Pass this value as `after` to retrieve the next page. */
            next_cursor: string | null;
        };
        /** @description The fields of a reservation to change. `metadata` is merged by key, and `charges` replaces the whole list. */
        ReservationPatch: {
            /** @description Amounts to add to the price of the units, or null to unset them. */
            charges?: components["schemas"]["ChargeRequest"][] | null;
            /**
             * Format: date-time
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00".
             */
            expires_at?: string;
            /** @description Must be an object with up to 50 keys and string values of up to 500 characters (quote numbers). */
            metadata?: {
                [key: string]: string | null;
            } | null;
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity?: number | null;
        };
        /** @description Units of an order that were put back on sale. */
        Return: {
            /** Format: date-time */
            created_at: string;
            /** Format: uuid */
            id: string;
            /** Format: uuid */
            order_id: string;
            product_id: string;
            /**
             * Format: int32
             * @description The units in this return.
             */
            quantity: number;
            /**
             * Format: int32
             * @description The order's `returned_quantity` after this return.
             */
            returned_quantity: number;
        };
        /** @description Parameters for returning units of an order. */
        ReturnRequest: {
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000.
             */
            quantity: number;
        };
        /** @description A sale window. An omitted field keeps each product's value. */
        Schedule: {
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, after `opens_at`, or null to never close.
             * @example 2026-11-29T18:00:00Z
             */
            closes_at?: string | null;
            /**
             * @description Must be an RFC 3339 time with `Z` or an offset, like "2026-11-27T18:00:00+01:00", or null to open immediately.
             * @example 2026-11-27T18:00:00Z
             */
            opens_at?: string | null;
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
             * Format: int32
             * @description The shard number.
             */
            shard: number;
        };
        /** @description The status of a shard. */
        ShardStatus: {
            /**
             * Format: int32
             * @description The shard number.
             */
            id: number;
            /**
             * Format: int64
             * @description The ID of the leader's node. Null if the leader or a quorum of replicas is unreachable, because the
             *     leader cannot be confirmed then.
             */
            leader?: number | null;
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
             * @description The number of consecutive failed attempts.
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
             * Format: int32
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
             * @description The number of events that were dropped before delivery, as counted by the current leaders.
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
        SinkType: "webhook" | "postgres" | "kafka";
        /** @description A product's stock levels. `available + held + sold` always equals `total`. */
        Stock: {
            /** Format: int64 */
            available: number;
            /** Format: int64 */
            held: number;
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
        /** @description A stock change. Provide exactly one of `delta`, `total` and `on_hand`. */
        StockAdjustment: {
            delta?: number | null;
            /**
             * Format: int64
             * @description Must be a non-negative integer (the `sold` value that the new quantity is based on).
             */
            expected_sold?: number | null;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000 (available + held).
             */
            on_hand?: number | null;
            /** @description Must be 1 to 200 characters of text without control characters. */
            reason: string;
            /**
             * Format: int64
             * @description Must be an integer from 0 to 1000000000 (available + held + sold).
             */
            total?: number | null;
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
        /** @description A buyer's entry in a product's waitlist. */
        WaitlistEntry: {
            /**
             * Format: int32
             * @description The number of waiting entries in front. Null unless `status` is `waiting`.
             */
            ahead: number | null;
            /** Format: date-time */
            expires_at: string | null;
            /**
             * Format: int32
             * @description `ahead` plus one.
             */
            position: number | null;
            product_id: string;
            /** Format: int32 */
            quantity: number;
            /** Format: uuid */
            reservation_id: string | null;
            /** @enum {string} */
            status:
                "waiting" | "offered" | "purchased" | "declined" | "expired" | "limit_reached" | "sale_ended";
        };
        /** @description Parameters for joining a waitlist. */
        WaitlistRequest: {
            /**
             * Format: int32
             * @description Must be an integer from 1 to 1000000, or null for the default of 1.
             */
            quantity?: number | null;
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
                /** @description The event types to return, separated by commas. The default is `product`, `adjustment`, `reservation`, `order` and `refund`; the other types must be requested. */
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
    list_orders: {
        parameters: {
            query?: {
                /** @description Only return orders with this status. */
                status?: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Include every change acknowledged before this request. Requires the `viewer` role. */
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
    list_products: {
        parameters: {
            query?: {
                /** @description Only return products with this exact SKU. */
                sku?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Include every change acknowledged before this request. Requires the `viewer` role. */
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
                /** @description Only return orders with this status. */
                status?: "confirmed" | "partially_refunded" | "refunded" | "cancelled";
                /** @description Only return this buyer's objects. */
                buyer_id?: string;
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Include every change acknowledged before this request. Requires the `viewer` role. */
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
    list_reservations_of_product: {
        parameters: {
            query?: {
                /** @description Only return reservations with this status. */
                status?: "held" | "paying" | "paid" | "expired" | "cancelled";
                /** @description Only return this buyer's objects. */
                buyer_id?: string;
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Include every change acknowledged before this request. Requires the `viewer` role. */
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
    list_reservations: {
        parameters: {
            query?: {
                /** @description Only return reservations with this status. */
                status?: "held" | "paying" | "paid" | "expired" | "cancelled";
                /** @description Only return objects with this exact reference. */
                reference?: string;
                /** @description Only return results for products in this group. */
                group?: string;
                /** @description Include every change acknowledged before this request. Requires the `viewer` role. */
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
}
