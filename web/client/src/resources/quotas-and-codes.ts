import type { IdempotentOptions, RequestOptions } from "../options.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

export const quotas = (transport: Transport) => ({
    /** Returns all quotas of the group, by name. */
    list: (group: string, options?: RequestOptions): Promise<api.Quotas> =>
        transport.get(v1`/groups/${group}/quotas`, options),

    retrieve: (group: string, name: string, options?: RequestOptions): Promise<api.Quota> =>
        transport.get(v1`/groups/${group}/quotas/${name}`, options),

    /** Creates or replaces a quota. Existing holds and orders count. */
    put: (
        group: string,
        name: string,
        body: api.QuotaDescription,
        options?: IdempotentOptions,
    ): Promise<api.Quota> =>
        transport.send(
            { method: "PUT", path: v1`/groups/${group}/quotas/${name}`, body, keyed: true },
            options,
        ),

    delete: (group: string, name: string, options?: IdempotentOptions): Promise<api.Quota> =>
        transport.send({ method: "DELETE", path: v1`/groups/${group}/quotas/${name}`, keyed: true }, options),
});

export const codes = (transport: Transport) => ({
    /** Returns all sets of the group, by name. The codes themselves cannot be listed. */
    listSets: (group: string, options?: RequestOptions): Promise<api.CodeSets> =>
        transport.get(v1`/groups/${group}/code-sets`, options),

    /** Creates a set, or replaces the terms of all its codes. */
    putSet: (
        group: string,
        name: string,
        body: api.CodeSetDescription,
        options?: IdempotentOptions,
    ): Promise<api.CodeSet> =>
        transport.send(
            { method: "PUT", path: v1`/groups/${group}/code-sets/${name}`, body, keyed: true },
            options,
        ),

    /** Deletes a set with its codes. Holds and orders stay. */
    deleteSet: (group: string, name: string, options?: IdempotentOptions): Promise<api.CodeSet> =>
        transport.send(
            { method: "DELETE", path: v1`/groups/${group}/code-sets/${name}`, keyed: true },
            options,
        ),

    /** Adds up to 1,000 codes to a set. */
    add: (
        group: string,
        name: string,
        body: api.CodeList,
        options?: IdempotentOptions,
    ): Promise<api.CodeChange> => transport.post(v1`/groups/${group}/code-sets/${name}/codes`, body, options),

    /** Revokes up to 1,000 codes, or none if one is unknown. */
    revoke: (group: string, body: api.CodeList, options?: IdempotentOptions): Promise<api.CodeChange> =>
        transport.post(v1`/groups/${group}/codes/revoke`, body, options),

    /** Returns what a code allows. It takes no use. */
    check: (group: string, body: api.CodeCheckRequest, options?: RequestOptions): Promise<api.CodeCheck> =>
        transport.send(
            { method: "POST", path: v1`/groups/${group}/codes/check`, body, readOnly: true },
            options,
        ),
});
