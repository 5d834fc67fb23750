// The titles of sales, for the API's objects that have only a group's id.

import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import type { SaleStatus } from "@flashsale/client";
import { isolate } from "../../shared/format";
import { useHealth } from "../health/poll";
import { client, href, Store, useStore } from "../kit";

/** After this time, the next page that shows a title reads it again. */
const FRESH_MS = 30_000;
/** Without a quorum, these reads must not occupy the browser's few connections. */
const READ = { maxRetries: 0, timeout: 5000 };
const COMPARED_NAMES_MAX = 100;
const SEPARATORS = /\s+[-–—/|·]\s+|[,:]\s+/g;

const titles = new Store(new Map<string, string>());
const requestedAt = new Map<string, number>();

function remember(group: string, title: string): void {
    if (titles.value.get(group) !== title) titles.set(new Map(titles.value).set(group, title));
}

/** Shows a title that the operator has just saved or removed. */
export function titleChanged(group: string): void {
    requestedAt.delete(group);
    void request(group);
}

/** Returns what all names have before their variants, as in "Hoodie – M". */
export function sharedStart([first = "", ...others]: string[]):
    { title: string; separator: string } | undefined {
    const cut = [...first.matchAll(SEPARATORS)].findLast(({ index, 0: separator }) =>
        others.every((name) => name.startsWith(first.slice(0, index + separator.length))),
    );
    return cut && { title: first.slice(0, cut.index), separator: cut[0] };
}

function sharedName(names: string[]): string | undefined {
    return new Set(names).size > 1 ? sharedStart(names)?.title : names[0];
}

async function readTitle(group: string, listed?: SaleStatus): Promise<string> {
    const { title } = listed ?? (await client.groups.retrieve(group, READ));
    if (title) return title;

    const { data } = await client.products.list({ group, limit: COMPARED_NAMES_MAX }, READ);
    return sharedName(data.map(({ name }) => name)) ?? group;
}

async function request(group: string, listed?: SaleStatus): Promise<void> {
    if (Date.now() - (requestedAt.get(group) ?? 0) < FRESH_MS) return;
    requestedAt.set(group, Date.now());
    try {
        remember(group, await readTitle(group, listed));
    } catch {
        // The id also identifies the sale, and the page reports an outage itself.
        requestedAt.delete(group);
    }
}

/**
 * Reads the titles of `groups`, and returns a function that names any sale: by its id if no title is known.
 * Those that share a title also get their id.
 */
export function useSaleTitles(groups: string[]): (group: string) => string {
    const known = useStore(titles);
    // The cluster's status has the titles of the most active sales, also without a quorum.
    const sales = useHealth().load.data?.sales;
    const listed = (group: string) => sales?.find((sale) => sale.group === group);

    const key = [...new Set(groups)].sort().join();
    useEffect(() => {
        for (const group of key.split(",").filter(Boolean)) void request(group, listed(group));
        // eslint-disable-next-line react-hooks/exhaustive-deps -- Each poll of the status would repeat failed reads.
    }, [key]);

    const titleOf = (group: string) => isolate(known.get(group) ?? listed(group)?.title ?? group);
    return (group) => {
        const title = titleOf(group);
        const isShared = groups.some((other) => other !== group && titleOf(other) === title);
        return isShared && title !== group ? `${title} (${group})` : title;
    };
}

export function useSaleTitle(group: string): string {
    return useSaleTitles([group])(group);
}

/** Returns the link from a page about a sale back to the sale. */
export function useBackToSale(group: string): { href: string; label: string } {
    return { href: href(["products", "groups", group]), label: useSaleTitle(group) };
}

export function SaleTitle({ group }: { group: string }): JSX.Element {
    return <>{useSaleTitle(group)}</>;
}
