// Sends the requests of an import preview. Each is conditional or has an idempotency key, so a retry cannot
// apply twice.

import type { ImportPreview, ImportProduct } from "@flashsale/client";
import { checkSession, client, errorMessage, statusOf, Store } from "../kit";
import { adoptLimit } from "./import-limit";
import { confirmWrite, groupOf, isStale } from "./model";

/** Browsers open six connections per host, and the rest of the console needs one. */
const CONCURRENCY = 5;
/** These statuses concern one row. Any other error, such as a lost quorum, would repeat for every row. */
const ROW_STATUSES = [400, 409, 412, 413, 422];

/** `limit` is the form's limit per customer, which the new products have. */
export type ImportPlan = ImportPreview & { limit: number | null };

export type Failure = { row: number; id: string; message: string };

export type ImportRun = {
    state: "running" | "stopping" | "ended";
    /** Whether only stock is imported. */
    isCount: boolean;
    /** The number of products to write. */
    total: number;
    created: number;
    updated: number;
    skipped: number;
    failed: Failure[];
    /** The products whose count left a shortfall. */
    shortfalls: string[];
    /** Why a sale has not got its products' limit. */
    limitError?: string;
    /** The groups of the file's products. */
    groups: string[];
};

/** The current or latest import. It continues while the operator looks at other pages of the console. */
export const importRun = new Store<ImportRun | null>(null);

function update(change: (run: ImportRun) => Partial<ImportRun>): void {
    if (importRun.value) importRun.set({ ...importRun.value, ...change(importRun.value) });
}

/** Starts no further writes. Those in flight finish, so that their outcome is known. */
export function stopImport(): void {
    update(() => ({ state: "stopping" }));
}

export function isCount(preview: ImportPreview): boolean {
    return typeof preview.unknown_rows === "number";
}

/** Writes the products that change. `skipped` is the number of invalid rows. */
export async function runImport(preview: ImportPlan, skipped: number): Promise<void> {
    if (importRun.value) return;
    const { products } = preview;
    const steps = products.filter(({ action }) => action !== "unchanged");
    const failed: Failure[] = [];
    const groups = [...new Set(products.map(({ id }) => groupOf(id)))];
    importRun.set({
        state: "running",
        isCount: isCount(preview),
        total: steps.length,
        created: 0,
        updated: 0,
        skipped,
        failed,
        shortfalls: [],
        groups,
    });
    const remaining = steps.values();

    async function work(): Promise<void> {
        for (const step of remaining) {
            if (importRun.value?.state !== "running") return;
            try {
                await write(step);
                update(({ created, updated }) =>
                    step.product ? { created: created + 1 } : { updated: updated + 1 },
                );
            } catch (error) {
                const message = isStale(error)
                    ? "The product or its sales changed after the preview."
                    : errorMessage(error);
                failed.push({ row: step.row, id: step.id, message });
                update(({ state }) => ({
                    state: ROW_STATUSES.includes(statusOf(error)) ? state : "stopping",
                }));
                checkSession(error);
            }
        }
    }

    const confirmLeaving = (event: Event): void => event.preventDefault();
    addEventListener("beforeunload", confirmLeaving);
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    if (failed.length === 0) await limitSales(preview);
    removeEventListener("beforeunload", confirmLeaving);
    update(() => ({ state: "ended", failed: failed.toSorted((a, b) => a.row - b.row) }));
}

async function limitSales({ products, limit }: ImportPlan): Promise<void> {
    if (limit === null) return;

    const limited = products.filter(({ product }) => product?.max_per_buyer_in_group === limit);
    try {
        for (const group of new Set(limited.map(({ id }) => groupOf(id)))) {
            if (importRun.value?.state === "running") await adoptLimit(group, limit);
        }
    } catch (error) {
        update(() => ({ limitError: errorMessage(error) }));
        checkSession(error);
    }
}

async function write({ id, product, revision, patch, adjustment }: ImportProduct): Promise<void> {
    if (product) await confirmWrite(id, product, client.products.put(id, product, { ifNoneMatch: "*" }));
    if (patch)
        await confirmWrite(id, patch, client.products.update(id, patch, { ifMatch: revision ?? undefined }));
    if (!adjustment) return;

    const { stock } = await client.products.adjustStock(id, adjustment);
    if (stock.shortfall > 0) update(({ shortfalls }) => ({ shortfalls: [...shortfalls, id] }));
}
