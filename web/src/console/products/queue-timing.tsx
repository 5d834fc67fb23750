// Warns while a group's queue and its products open at different times.

import type { Product, Queue } from "@flashsale/client";
import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { dateTime } from "../../shared/format";
import { client, useLoad } from "../kit";
import { listGroup } from "./model";

const POLL_MS = 30_000;

function describeMismatch(queue: Queue, products: Product[]): string | null {
    const offered = products.filter(
        ({ status, requires_code }) => !requires_code && !["closed", "archived", "draft"].includes(status),
    );
    if (offered.length === 0) return null;
    // Times that have passed count as equal.
    const now = Date.now();
    const fromNow = (time?: string | null) => Math.max(time ? Date.parse(time) : 0, now);
    const sale = Math.min(...offered.map(({ opens_at }) => fromNow(opens_at)));
    const admission = fromNow(queue.opens_at);
    if (admission === sale) return null;
    const saleOpens = sale === now ? "is open" : `opens on ${dateTime(sale)}`;
    if (!queue.opens_at)
        return `The sale ${saleOpens}, but its queue has no opening time, so it does not shuffle those who come early.`;
    const times = `The sale ${saleOpens}, but its queue ${admission === now ? "opened" : "opens"} on ${dateTime(queue.opens_at)}.`;
    return admission < sale
        ? `${times} Buyers who come after that miss the shuffle.`
        : `${times} Until then, only the buyers of a presale can buy.`;
}

/** `times` are the opening times that the page shows. The check runs again as soon as they change. */
export function QueueTiming({ group, times }: { group: string; times: unknown[] }): JSX.Element | null {
    const { data: mismatch } = useLoad(
        JSON.stringify([group, times]),
        async (signal) => {
            const { queue } = await client.groups.retrieveAccess(group, { signal });
            return queue && describeMismatch(queue, await listGroup(group, signal));
        },
        { pollMs: POLL_MS },
    );
    if (!mismatch) return null;
    return (
        <Notice tone="warning">
            {mismatch} To change that, choose “Edit queue” on the sale's page, and set “Admission starts”.
        </Notice>
    );
}
