import type { IdempotentOptions, RequestOptions } from "../options.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

export const gates = (transport: Transport) => ({
    /** Returns all gates, by name. */
    list: (options?: RequestOptions): Promise<api.Gates> => transport.get(v1`/gates`, options),

    retrieve: (name: string, options?: RequestOptions): Promise<api.Gate> =>
        transport.get(v1`/gates/${name}`, options),

    /** Creates a gate, or replaces its settings. The body can be a retrieved gate with changes. */
    put: (name: string, body: api.GateDescription, options?: IdempotentOptions): Promise<api.Gate> =>
        transport.send({ method: "PUT", path: v1`/gates/${name}`, body, keyed: true }, options),

    /** Returns up to an hour of a gate's figures. */
    history: (name: string, options?: RequestOptions): Promise<api.GateHistory> =>
        transport.get(v1`/gates/${name}/history`, options),

    /** Ends the places and passes of an address. */
    evict: (name: string, body: api.GateEviction, options?: IdempotentOptions): Promise<api.Gate> =>
        transport.send({ method: "POST", path: v1`/gates/${name}/evictions`, body, keyed: true }, options),

    /** Deletes a gate, which opens its site to everyone. */
    delete: (name: string, options?: IdempotentOptions): Promise<api.Gate> =>
        transport.send({ method: "DELETE", path: v1`/gates/${name}`, keyed: true }, options),
});
