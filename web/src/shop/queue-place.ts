// A buyer whose turn is far off follows the queue's shared status, which a CDN can cache, instead of their place.

import type { Place, QueueStatus } from "@flashsale/client";
import { sale } from "./sale";

/** The status does not show a buyer's removal, so the place is still read this often. */
const FOLLOW_MS_MAX = 600_000;

type Start = { at: number; earlierStatus: QueueStatus; admitted?: number };
const starts = new WeakMap<Place, Start>();

/** Returns the place as the status has since changed it, or null if the place must be read again. */
export function follow(place: Place | null): Place | null {
    const { queue } = sale;
    if (!place?.poll_at_departed || !queue || sale.poller.backoff.failures > 0) return null;
    const start = starts.get(place) ?? { at: performance.now(), earlierStatus: queue };
    starts.set(place, start);
    if (queue === start.earlierStatus) return place;

    const { departed, waiting, admitted_total, estimated_wait_seconds, state, message, opens_at } = queue;
    const untilNear = place.poll_at_departed - (departed ?? Infinity);
    if (!state || !waiting || untilNear <= 0 || performance.now() - start.at > FOLLOW_MS_MAX) return null;
    // Fewer buyers than should be ahead mean another queue.
    if (untilNear > waiting) return null;
    if (place.ahead === null) return state === "scheduled" ? { ...place, message, opens_at } : null;

    // Departures include buyers further back, so they would show too much progress.
    start.admitted ??= admitted_total ?? 0;
    const ahead = Math.max(place.ahead - ((admitted_total ?? 0) - start.admitted), 0);
    const wait = estimated_wait_seconds && (estimated_wait_seconds * ahead) / waiting;
    return { ...place, state, message, ahead, position: ahead + 1, estimated_wait_seconds: wait };
}
