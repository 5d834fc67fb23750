// Rules of the API about products that several pages need.

import { FlashsaleError, type Product, type ProductPatch } from "@flashsale/client";
import { isolate } from "../../shared/format";
import { client } from "../kit";
import { readLatest } from "../kit/search";

export const PAYMENT_MODES: Record<Product["payment"], string> = {
    provider: "By card, through the provider",
    external: "Collected by the shop",
    none: "No payment",
};

export const NO_PROVIDER = `This cluster has no payment provider. Choose “${PAYMENT_MODES.external}” or “${PAYMENT_MODES.none}”.`;

export const NO_PROVIDER_CODE = "no_payment_provider";

export function lacksProvider(error: unknown): boolean {
    return error instanceof FlashsaleError && error.problem.reason === NO_PROVIDER_CODE;
}

const PAYMENT_KEY = "flashsale.console.payment";

/** Returns the last choice for new products. */
export function defaultPayment(): Product["payment"] {
    try {
        return localStorage.getItem(PAYMENT_KEY) === "external" ? "external" : "provider";
    } catch {
        return "provider";
    }
}

/** `none` never becomes the default, because an operator who overlooked it would give products away. */
export function rememberPayment(payment: Product["payment"]): void {
    try {
        if (payment !== "none") localStorage.setItem(PAYMENT_KEY, payment);
    } catch {
        // The default is optional, so storage that is disabled or full is not an error.
    }
}

export function groupOf(productId: string): string {
    return productId.replace(/\..*/, "");
}

/** The most that a group's quotas or sets can list. */
export const PRODUCTS_MAX = 1000;

export function listGroup(group: string, signal: AbortSignal): Promise<Product[]> {
    return readLatest(
        (consistent, options) =>
            client.products.list({ group, limit: 100, consistent }, options).toArray(PRODUCTS_MAX),
        signal,
    );
}

/** Sorts as the sale page does: products without a position come last. */
export function byPosition(products: Product[]): Product[] {
    const rank = ({ position }: Product): number => position ?? Number.MAX_SAFE_INTEGER;
    return products.toSorted((a, b) => rank(a) - rank(b));
}

type Named = Pick<Product, "id" | "name">;

/** Returns the product's name, with its id if another of `products` has the same name. */
export function distinctName({ id, name }: Named, products: Named[]): string {
    const isShared = products.some((other) => other.id !== id && other.name === name);
    return isShared ? `${isolate(name)} (${id})` : isolate(name);
}

type SaleTimes = { opens_at?: string | null; closes_at?: string | null };

/** Returns whether the times allow a sale now. */
export function isOpenNow({ opens_at, closes_at }: SaleTimes): boolean {
    const now = Date.now();
    return (!opens_at || Date.parse(opens_at) <= now) && (!closes_at || Date.parse(closes_at) > now);
}

/** The products to which this tab has sent a write with an unknown outcome. */
const unconfirmed = new Set<string>();

/**
 * Awaits a conditional write. If a response was lost, a retry or a second submission fails the condition, so
 * that failure counts as success if the product now has the wanted fields. Otherwise it has `outcomeUnknown`.
 */
export async function confirmWrite(id: string, wanted: ProductPatch, write: Promise<unknown>): Promise<void> {
    try {
        await write;
    } catch (error) {
        if (error instanceof FlashsaleError && error.outcomeUnknown) unconfirmed.add(id);
        if (!isStale(error) || !unconfirmed.has(id)) throw error;
        error.outcomeUnknown = true;
        const product = await client.products.retrieve(id);
        if (!contains({ ...product, paused: product.status === "paused" }, wanted)) throw error;
    }
    unconfirmed.delete(id);
}

/** Returns whether a write failed because the product exists or has another revision. */
export function isStale(error: unknown): error is FlashsaleError {
    return error instanceof FlashsaleError && error.code === "precondition_failed";
}

function contains(actual: unknown, wanted: unknown): boolean {
    if (typeof wanted !== "object" || wanted === null) return (actual ?? "") === (wanted ?? "");
    const fields = new Map(Object.entries(actual ?? {}));
    return Object.entries(wanted).every(([name, value]) => contains(fields.get(name), value));
}
