// What the sale's page knows of a sale, and what its parts derive from that.

import type { Access, Draw, Group, Product, ProductPatch } from "@flashsale/client";
import { client } from "../kit";

export type Sale = {
    /** It lacks the state and the totals if the node lags behind. */
    settings: Group;
    access: Access;
    /** The products that are not archived, by position. */
    products: Product[];
    archived: Product[];
};

export type SaleProps = { sale: Sale; onChange: () => void };
export type SaleDialogProps = SaleProps & { onClose: () => void };

/** Returns the draw whose entries have not closed. Only that one can be moved or called off. */
export function drawBeforeClosing({ mode, draw }: Access): Draw | undefined {
    return mode === "draw" && (draw?.status === "scheduled" || draw?.status === "open") ? draw : undefined;
}

/** Returns the products that decide a sale's times. A presale's do so only if there are no others, and drafts last. */
export function leadingProducts(products: Product[]): Product[] {
    const published = products.filter(({ draft }) => !draft);
    const open = published.filter(({ requires_code }) => !requires_code);
    return [open, published].find(({ length }) => length > 0) ?? products;
}

/** Returns the earliest opening and the latest closing. Null means that a product has none. */
export function timesOf(all: Product[]): Record<"opens_at" | "closes_at", string | null> {
    const products = leadingProducts(all);
    const openings = products.map(({ opens_at }) => opens_at ?? "").sort();
    const closings = products.map(({ closes_at }) => closes_at ?? "").sort();
    return { opens_at: openings[0] || null, closes_at: closings[0] ? (closings.at(-1) ?? null) : null };
}

/** Patches the products one by one. `patchOf` returns null for one that is done, so that a repeat continues. */
export async function updateProducts(
    group: string,
    patchOf: (product: Product) => ProductPatch | null,
): Promise<void> {
    for await (const product of client.products.list({ group, limit: 100, consistent: true })) {
        const patch = product.status !== "archived" && patchOf(product);
        if (patch) await client.products.update(product.id, patch);
    }
}

/** Returns why a new product cannot have one of `skus`, if a running sale has it. A count could not tell them apart. */
export async function findSoldSku(
    skus: (string | null | undefined)[],
    ownId?: string,
): Promise<string | undefined> {
    for (const sku of skus.filter((sku) => typeof sku === "string")) {
        for await (const { id, status } of client.products.list({ sku, limit: 100, consistent: true })) {
            if (id !== ownId && status !== "archived" && status !== "closed")
                return `The product ${id} has the SKU "${sku}". Archive it first, or use another SKU.`;
        }
    }
    return undefined;
}
