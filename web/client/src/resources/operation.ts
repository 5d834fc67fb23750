import { list, type List } from "../list.js";
import type { EraseOptions, IdempotentOptions, RequestOptions } from "../options.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

export const events = (transport: Transport) => ({
    /** Lists events, oldest first. To continue later, store a page's `next_cursor` and pass it as `after`. */
    list: (query?: api.EventQuery, options?: RequestOptions): List<api.Event> =>
        list(transport, v1`/events`, query, options),
});

export const sinks = (transport: Transport) => ({
    /** Returns the delivery status of every webhook and sink. */
    list: (options?: RequestOptions): Promise<api.SinkList> => transport.get(v1`/sinks`, options),

    /** Moves the delivery position of a webhook or sink. `from: "now"` skips undelivered events. */
    replay: (name: string, body: api.ReplayRequest, options?: RequestOptions): Promise<api.Replay> =>
        transport.send({ method: "POST", path: v1`/sinks/${name}/replay`, body, spansShards: true }, options),
});

export const buyers = (transport: Transport) => ({
    /** Permanently erases the buyer's id and metadata. The id is sent in the body, so proxies do not log it. */
    erase: (buyerId: string, options?: EraseOptions): Promise<api.Erasure> =>
        transport.send(
            {
                method: "POST",
                path: v1`/buyers/erase`,
                body: { buyer_id: buyerId, force: options?.force },
                spansShards: true,
            },
            options,
        ),
});

export const activity = (transport: Transport) => ({
    /** Lists the changes that operators made, newest first. */
    list: (query?: api.ActivityQuery, options?: RequestOptions): List<api.Activity> =>
        list(transport, v1`/activity`, query, options),
});

export const tokens = (transport: Transport) => ({
    /** Returns the names and roles of the operators' tokens: those in the node's configuration, and created ones. */
    list: (options?: RequestOptions): Promise<api.TokenList> => transport.get(v1`/tokens`, options),

    /** Only this result has the secret. After an error with `outcomeUnknown`, revoke the name and create it again. */
    create: (body: api.TokenRequest, options?: RequestOptions): Promise<api.Token> =>
        transport.send({ method: "POST", path: v1`/tokens`, body, once: true }, options),

    /** Permanently invalidates the token and its sessions on every node. */
    revoke: (name: string, options?: RequestOptions): Promise<api.Token> =>
        transport.send({ method: "POST", path: v1`/tokens/${name}/revoke` }, options),
});

/** Sign-in by email, which `[auth.email]` enables. */
export const signIn = (transport: Transport) => ({
    /** Mails a code and a link. */
    start: (body: api.SignInRequest, options?: IdempotentOptions): Promise<api.SignIn> =>
        transport.send({ method: "POST", path: v1`/sign-in`, body, keyed: true, anonymous: true }, options),

    /** Exchanges the code, or the secret in the link, for the buyer's token. */
    verify: (body: api.SignInVerification, options?: IdempotentOptions): Promise<api.BuyerToken> =>
        transport.send(
            { method: "POST", path: v1`/sign-in/verify`, body, keyed: true, anonymous: true },
            options,
        ),

    /** Invalidates every buyer's token. */
    revokeAll: (options?: RequestOptions): Promise<api.SignInRevocation> =>
        transport.send({ method: "POST", path: v1`/sign-in/revoke` }, options),
});

export const cluster = (transport: Transport) => ({
    /** Returns the nodes, and the leader and replicas of each shard. */
    retrieve: (options?: RequestOptions): Promise<api.ClusterStatus> => transport.get(v1`/cluster`, options),

    /** Like `retrieve`, but `sales` has only this group, even if it is not among the most active. */
    retrieveForGroup: (group: string, options?: RequestOptions): Promise<api.ClusterStatus> =>
        transport.get(v1`/cluster`, options, { group }),

    /** Returns the address that this request counts as in the rate limits, and why. */
    clientAddress: (options?: RequestOptions): Promise<api.ClientAddress> =>
        transport.get(v1`/client-address`, options),

    /** Removes erased buyers from every node's log, which can take five minutes. Check `done` in the result. */
    compact: (options?: RequestOptions): Promise<api.Compaction> =>
        transport.send({ method: "POST", path: v1`/cluster/compactions`, timeout: 310_000 }, options),

    /** Resumes sales and payments after `flashsale restore`. */
    resume: (options?: RequestOptions): Promise<api.ClusterStatus> =>
        transport.send({ method: "POST", path: v1`/cluster/resume` }, options),

    /** Makes the shards with `awaited_voters` go on without them, which can lose acknowledged writes. */
    acceptLoss: (options?: RequestOptions): Promise<api.AcceptedLoss> =>
        transport.send({ method: "POST", path: v1`/cluster/accept-loss` }, options),

    /** Compares each shard's log time with the nodes' clocks, and previews `advanceTime`. */
    logTime: (options?: RequestOptions): Promise<api.LogTime> =>
        transport.get(v1`/cluster/log-time`, options),

    /** Moves log time forward to the nodes' clocks, which can end holds and open or close sales. */
    advanceTime: (options?: RequestOptions): Promise<api.LogTime> =>
        transport.send({ method: "POST", path: v1`/cluster/advance-time` }, options),

    /** Recounts every replica, which can take a minute. */
    audit: (query?: api.AuditQuery, options?: RequestOptions): Promise<api.AuditReport> =>
        transport.send({ method: "GET", path: v1`/audit`, query, timeout: 120_000 }, options),

    /** Starts adding nodes, removing a node or rebalancing. Repeating the call returns the progress. */
    change: (body: api.ClusterChange, options?: RequestOptions): Promise<api.ClusterChangeStatus> =>
        transport.send({ method: "PUT", path: v1`/cluster/change`, body }, options),

    /** Advances the replacement of node `id`. Repeat the call until `done` is true. */
    replaceNode: (
        id: number,
        body: api.Replacement,
        options?: RequestOptions,
    ): Promise<api.ReplacementStatus> =>
        transport.send({ method: "PUT", path: v1`/cluster/nodes/${id}/replacement`, body }, options),
});

export const stats = (transport: Transport) => ({
    /** Returns the counters of every node and the figures of the sale. */
    retrieve: (query?: api.StatsQuery, options?: RequestOptions): Promise<api.Stats> =>
        transport.get(v1`/stats`, options, query),
});

/** The cookie of a page that a node serves. Other calls use it if the client has `session: true`. */
export function session(transport: Transport) {
    const call = { path: v1`/session`, anonymous: true, session: true };
    return {
        /** Signs in: exchanges an operator's token for the cookie. */
        create: (token: string, options?: RequestOptions): Promise<api.Session> =>
            transport.send({ ...call, method: "POST", body: { token: token.trim() } }, options),

        /** Returns the current session, or fails with `unauthenticated`. */
        retrieve: (options?: RequestOptions): Promise<api.Session> =>
            transport.send({ ...call, method: "GET" }, options),

        /** Ends the session on every node. After an error, it may still be valid. */
        delete: (options?: RequestOptions): Promise<void> =>
            transport.send({ ...call, method: "DELETE" }, options),
    };
}
