import { FlashsaleError } from "../error.js";
import { list, type List } from "../list.js";
import type { IdempotentOptions, RequestOptions, WaitOptions } from "../options.js";
import { persistent, poll } from "../poll.js";
import { stream, type Stream } from "../stream.js";
import { type Transport, v1 } from "../transport.js";
import type * as api from "../types.js";

const POLL_SECONDS = 2;
const MAX_POLL_SECONDS = 30;

export const queue = (transport: Transport) => ({
    /** Joins the group's queue. Joining again returns the same place. */
    join: (group: string, options?: RequestOptions): Promise<api.Place> =>
        transport.send({ method: "POST", path: v1`/groups/${group}/queue` }, options),

    /** Returns the buyer's place. */
    retrieve: (group: string, options?: RequestOptions): Promise<api.Place> =>
        transport.get(v1`/groups/${group}/queue`, options),

    /** Gives up the buyer's place. The buyer's holds stay. */
    leave: (group: string, options?: RequestOptions): Promise<void> =>
        transport.remove(v1`/groups/${group}/queue`, options),

    /**
     * Polls the buyer's place, as often as the node asks, until it is no longer `waiting`. Returns null if the
     * group has no queue any more and is open to every buyer.
     */
    async waitForAdmission(group: string, options?: WaitOptions<api.Place>): Promise<api.Place | null> {
        try {
            return await poll(
                (each) => transport.get<api.Place>(v1`/groups/${group}/queue`, each),
                (place) => (place.status === "waiting" ? (place.poll_after_seconds ?? POLL_SECONDS) : null),
                options,
            );
        } catch (error) {
            if (error instanceof FlashsaleError && error.problem.mode === "open") return null;
            throw error;
        }
    },

    /** Returns the public state of the queue. */
    status: (group: string, options?: RequestOptions): Promise<api.QueueStatus> =>
        transport.send({ method: "GET", path: v1`/groups/${group}/queue/status`, anonymous: true }, options),

    streamStatus: (group: string, options?: RequestOptions): Stream<api.QueueStatus> =>
        stream(transport, { path: v1`/groups/${group}/queue/status/stream`, anonymous: true }, options),

    /** Changes the given settings of the queue, such as `paused` or `max_active`. */
    update: (group: string, body: api.QueuePatch, options?: RequestOptions): Promise<api.Access> =>
        transport.send({ method: "PATCH", path: v1`/groups/${group}/access`, body }, options),

    /** Admits buyers now. It is not retried after an unknown outcome, because that could admit a buyer again. */
    admit: (group: string, body: api.AdmissionRequest, options?: RequestOptions): Promise<api.Access> =>
        transport.send(
            { method: "POST", path: v1`/groups/${group}/queue/admissions`, body, once: true },
            options,
        ),

    /** Lists every buyer's entry, for an operator. */
    listEntries: (group: string, query?: api.EntryQuery, options?: RequestOptions): List<api.ListedEntry> =>
        list(transport, v1`/groups/${group}/queue/entries`, query, options),

    /** Returns the same entries as a file. */
    exportEntries: (group: string, query?: api.EntryExportQuery, options?: RequestOptions): Promise<Blob> =>
        transport.download(v1`/groups/${group}/queue/entries/export`, query, options),

    /** Removes a buyer's place or admission. */
    remove: (group: string, buyerId: string, options?: RequestOptions): Promise<void> =>
        transport.remove(v1`/groups/${group}/queue/buyers/${buyerId}`, options),
});

export const waitlist = (transport: Transport) => ({
    /** Joins the product's waitlist. Joining again returns the same entry, until that entry has ended. */
    join: (
        productId: string,
        body: api.WaitlistRequest = {},
        options?: IdempotentOptions,
    ): Promise<api.WaitlistEntry> => transport.post(v1`/products/${productId}/waitlist`, body, options),

    /** Returns the buyer's entry. */
    retrieve: (productId: string, options?: RequestOptions): Promise<api.WaitlistEntry> =>
        transport.get(v1`/products/${productId}/waitlist`, options),

    /** Removes the buyer's entry and cancels an offered hold. */
    leave: (productId: string, options?: RequestOptions): Promise<void> =>
        transport.remove(v1`/products/${productId}/waitlist`, options),

    /** Waits until the buyer's entry is no longer `waiting`. An `offered` entry has the hold's `reservation_id`. */
    waitForOffer: (productId: string, options?: WaitOptions<api.WaitlistEntry>): Promise<api.WaitlistEntry> =>
        poll(
            (each) => transport.get<api.WaitlistEntry>(v1`/products/${productId}/waitlist`, each),
            (entry) => (entry.status === "waiting" ? POLL_SECONDS : null),
            options,
        ),

    /** Lists every buyer's entry, for an operator. */
    listEntries: (
        productId: string,
        query?: api.EntryQuery,
        options?: RequestOptions,
    ): List<api.ListedEntry> => list(transport, v1`/products/${productId}/waitlist/entries`, query, options),

    /** Returns the same entries as a file. */
    exportEntries: (
        productId: string,
        query?: api.EntryExportQuery,
        options?: RequestOptions,
    ): Promise<Blob> =>
        transport.download(v1`/products/${productId}/waitlist/entries/export`, query, options),

    /** Removes the entries of all buyers. Offered holds stay. */
    clear: (productId: string, options?: RequestOptions): Promise<void> =>
        transport.send(
            { method: "DELETE", path: v1`/products/${productId}/waitlist/entries`, once: true },
            options,
        ),
});

export function draws(transport: Transport) {
    const retrieve = (group: string, options?: RequestOptions): Promise<api.Draw> =>
        transport.send({ method: "GET", path: v1`/groups/${group}/draw`, anonymous: true }, options);
    return {
        /** Returns the group's latest draw. */
        retrieve,

        /** Enters the draw. Entering again returns the same entry. */
        enter: (
            group: string,
            body: api.DrawEntryRequest,
            options?: RequestOptions,
        ): Promise<api.DrawEntry> =>
            transport.send({ method: "POST", path: v1`/groups/${group}/draw/entries`, body }, options),

        /** Returns the buyer's entry. */
        retrieveEntry: (group: string, options?: RequestOptions): Promise<api.DrawEntry> =>
            transport.get(v1`/groups/${group}/draw/entries`, options),

        withdraw: (group: string, options?: RequestOptions): Promise<void> =>
            transport.remove(v1`/groups/${group}/draw/entries`, options),

        /** Waits until the buyer's entry has `won` or `lost`. It polls more often as the draw's round nears. */
        async waitForResult(group: string, options: WaitOptions<api.DrawEntry> = {}): Promise<api.DrawEntry> {
            const due = Date.parse((await retrieve(group, persistent(options))).round_due_at);
            const interval = () =>
                Math.min(Math.max((due - Date.now()) / 2000, POLL_SECONDS), MAX_POLL_SECONDS);
            return poll(
                (each) => transport.get<api.DrawEntry>(v1`/groups/${group}/draw/entries`, each),
                (entry) => (entry.status === "entered" ? interval() : null),
                options,
            );
        },

        /** Lists every buyer's entry, for an operator. */
        listEntries: (
            group: string,
            query?: api.EntryQuery,
            options?: RequestOptions,
        ): List<api.ListedEntry> => list(transport, v1`/groups/${group}/draw/entries/all`, query, options),

        /** Returns the same entries as a file. */
        exportEntries: (
            group: string,
            query?: api.EntryExportQuery,
            options?: RequestOptions,
        ): Promise<Blob> => transport.download(v1`/groups/${group}/draw/entries/export`, query, options),

        /** Returns the mailboxes and domains that have several entries, for an operator. */
        clusters: (group: string, options?: RequestOptions): Promise<api.DrawClusters> =>
            transport.get(v1`/groups/${group}/draw/clusters`, options),

        /** Excludes entrants, who cannot enter again. It works only until entries close. */
        exclude: (
            group: string,
            body: api.ExclusionRequest,
            options?: IdempotentOptions,
        ): Promise<api.Access> => transport.post(v1`/groups/${group}/draw/exclusions`, body, options),

        /** Returns the proof that `flashsale draw verify` checks. */
        proof: (group: string, options?: RequestOptions): Promise<api.DrawProof> =>
            transport.send(
                { method: "GET", path: v1`/groups/${group}/draw/proof`, anonymous: true, timeout: 120_000 },
                options,
            ),

        /** Submits the round's signature, for a cluster that cannot reach a beacon relay. */
        submitBeacon: (
            group: string,
            body: api.BeaconRequest,
            options?: RequestOptions,
        ): Promise<api.Access> =>
            transport.send({ method: "POST", path: v1`/groups/${group}/draw/beacon`, body }, options),
    };
}
