// Gives the products that an import creates a limit per customer, and warns about what it leaves open.

import type { JSX } from "preact";
import type { ImportProduct } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, plural } from "../../shared/format";
import { client, useLoad } from "../kit";
import { LIMIT_LABEL } from "../sales/limit";
import { groupOf } from "./model";

const CHECKED_SALES_MAX = 10;

/** A limit in the file takes precedence. A sale with lanes cannot have one. */
export function withLimit(rows: ImportProduct[], limit: number | null): ImportProduct[] {
    if (limit === null) return rows;

    const withLanes = new Set(
        rows.filter((row) => (row.product?.lanes ?? 1) > 1).map(({ id }) => groupOf(id)),
    );
    return rows.map((row) => {
        const { id, product } = row;
        if (!product || product.max_per_buyer_in_group || withLanes.has(groupOf(id))) return row;
        return { ...row, product: { ...product, max_per_buyer_in_group: limit } };
    });
}

/** Moves the limit to the sale if all its products have it. They then follow the sale's. */
export async function adoptLimit(group: string, limit: number): Promise<void> {
    for await (const product of client.products.list({ group, limit: 100, consistent: true })) {
        if (product.status !== "archived" && product.max_per_buyer_in_group !== limit) return;
    }

    const { max_per_buyer } = await client.groups.retrieve(group);
    if (max_per_buyer === null) await client.groups.update(group, { max_per_buyer: limit });
}

/** Returns the groups that have a limit of their own. One that cannot be read counts as having none. */
async function findLimited(groups: string[], signal: AbortSignal): Promise<string[]> {
    const reads = groups
        .slice(0, CHECKED_SALES_MAX)
        .map((group) => client.groups.retrieve(group, { signal }));
    const results = await Promise.allSettled(reads);
    return results.flatMap((it) =>
        it.status === "fulfilled" && it.value.max_per_buyer ? it.value.group : [],
    );
}

export function LimitNotices({ rows }: { rows: ImportProduct[] }): JSX.Element {
    const uncapped = rows.filter(({ product }) => product && !product.max_per_buyer_in_group);
    const groups = [...new Set(uncapped.map(({ id }) => groupOf(id)))];
    const { data: covered = [] } = useLoad(groups.join(), (signal) => findLimited(groups, signal));
    const unlimited = uncapped.flatMap(({ id, product }) =>
        product && !covered.includes(groupOf(id)) ? product : [],
    );
    const units = unlimited.reduce((sum, it) => sum + Math.min(it.max_per_buyer ?? 1, it.stock), 0);

    const limited = rows.filter(({ product }) => product?.max_per_buyer_in_group);
    const sales = new Set(limited.map(({ id }) => groupOf(id)));
    const kept = rows.filter(({ id, product }) => !product && sales.has(groupOf(id))).length;
    return (
        <>
            {unlimited.length > 0 && rows.length > 1 && (
                <Notice tone="warning">
                    <strong>One customer can buy {plural(units, "unit")} of the new products.</strong> To
                    prevent that, go back and set “{LIMIT_LABEL}”. A sale with lanes cannot have that limit.
                </Notice>
            )}
            {sales.size > 1 && (
                <Notice tone="warning">
                    The file has {count(sales.size)} sales, and a customer can buy up to the limit in each.
                    For one limit over all of them, go back and set “One group” under “More options”.
                </Notice>
            )}
            {kept > 0 && (
                <Notice tone="warning">
                    The new products join {plural(kept, "existing product")}, to which “{LIMIT_LABEL}” does
                    not apply. Change the limit on the sale's page to cover them.
                </Notice>
            )}
        </>
    );
}
