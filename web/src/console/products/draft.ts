// Converts between a product and the values of its form.

import type { Product, ProductPatch } from "@flashsale/client";
import { isolate, money } from "../../shared/format";
import { metadataPatch, type MetadataRow, parseMetadata } from "../kit/metadata";
import {
    formatDuration,
    InputError,
    majorUnits,
    optional,
    parseAmount,
    parseCount,
    parseCurrency,
    parseDuration,
    parseText,
    tryParse,
} from "../kit/parse";

export const LABELS = {
    name: "Name",
    price: "Price",
    sku: "SKU",
    description: "Description",
    article: "Article",
    position: "Position",
    image_url: "Image URL",
    payment: "Payment",
    max_per_buyer: "Limit per customer",
    max_per_buyer_in_group: "Limit per customer in all sizes",
    hold_seconds: "Hold time",
    offer_seconds: "Waitlist offer time",
    waitlist: "Offer a waitlist",
    buyer_can_edit: "Let buyers edit their holds",
    require_charges: "Require charges before payment",
    requires_code: "Require an access code",
    draft: "Keep as a draft",
    metadata: "Metadata",
};

const POSITION_MAX = 2 ** 32 - 1;

const FIELDS = Object.keys(LABELS) as (keyof typeof LABELS)[];

/** The fields that both the create and the edit form have. */
export type Settings = Pick<Product, keyof typeof LABELS>;

export type Draft = Record<Exclude<keyof Settings, "payment" | "metadata" | Flag> | "currency", string> &
    Pick<Settings, "payment" | Flag> & { metadata: MetadataRow[] };

type Flag = "waitlist" | "buyer_can_edit" | "require_charges" | "requires_code" | "draft";

/** Returns the form's values for a product, or the defaults of a new one. */
export function toDraft(product: Partial<Settings>): Draft {
    const { price, offer_seconds } = product;
    return {
        name: product.name ?? "",
        price: price ? majorUnits(price.amount, price.currency) : "",
        currency: price?.currency.toUpperCase() ?? "",
        sku: product.sku ?? "",
        description: product.description ?? "",
        article: product.article ?? "",
        position: String(product.position ?? ""),
        image_url: product.image_url ?? "",
        payment: product.payment ?? "provider",
        max_per_buyer: String(product.max_per_buyer ?? ""),
        max_per_buyer_in_group: String(product.max_per_buyer_in_group ?? ""),
        hold_seconds: formatDuration(product.hold_seconds ?? 600),
        offer_seconds: offer_seconds ? formatDuration(offer_seconds) : "",
        waitlist: product.waitlist ?? false,
        buyer_can_edit: product.buyer_can_edit ?? false,
        require_charges: product.require_charges ?? false,
        requires_code: product.requires_code ?? false,
        draft: product.draft ?? false,
        metadata: Object.entries(product.metadata ?? {}),
    };
}

/** Returns the parsers of a draft. `storedCurrency` stays valid even if the browser does not know it. */
export function draftParsers(draft: Draft, storedCurrency?: string) {
    const currency = (text: string): string =>
        text.toLowerCase() === storedCurrency ? storedCurrency : parseCurrency(text);
    const code = tryParse(() => currency(draft.currency));
    return {
        name: parseText,
        currency,
        price: (text: string) => {
            if (!code) throw new InputError("Enter the price and its currency.");
            return parseAmount(text, code);
        },
        sku: optional(parseText),
        description: optional(parseText),
        article: optional(parseText),
        position: optional((text) => parseCount(text, 0, POSITION_MAX)),
        image_url: optional(parseUrl),
        payment: (mode: Draft["payment"]) => mode,
        max_per_buyer: optional(parseCount),
        max_per_buyer_in_group: optional(parseCount),
        hold_seconds: parseDuration,
        offer_seconds: optional(parseDuration),
        waitlist: Boolean,
        buyer_can_edit: Boolean,
        require_charges: Boolean,
        requires_code: Boolean,
        draft: Boolean,
        metadata: parseMetadata,
    };
}

function parseUrl(text: string): string {
    if (/^https?:\/\/\S/i.test(text.trim())) return text.trim();
    throw new InputError("Enter a URL that starts with https:// or http://.");
}

/** Returns the fields whose form values differ. */
export function changedFields(before: Draft, after: Draft): (keyof Settings)[] {
    const text = (draft: Draft, name: keyof Settings): string =>
        JSON.stringify([draft[name], name === "price" && draft.currency]);
    return FIELDS.filter((name) => text(before, name) !== text(after, name));
}

/** Returns a patch with the named fields of `wanted`. Of the metadata, it has only the keys that changed. */
export function toPatch(
    base: Settings,
    wanted: ProductPatch & Pick<Settings, "metadata">,
    fields: (keyof Settings)[],
): ProductPatch {
    const patch: ProductPatch = Object.fromEntries(fields.map((name) => [name, wanted[name]]));
    return patch.metadata ? { ...patch, metadata: metadataPatch(base.metadata, wanted.metadata) } : patch;
}

/** Returns the form's values after `patch` is applied to a newer version of the product. */
export function rebase(latest: Settings, patch: ProductPatch): Draft {
    const entries = Object.entries({ ...latest.metadata, ...patch.metadata });
    const metadata = entries.filter((entry): entry is MetadataRow => entry[1] !== null);
    return { ...toDraft({ ...latest, ...(patch as Partial<Settings>) }), metadata };
}

/** Describes how `after` differs from `before`, one line per field. */
export function describeChanges(before: Settings, after: Settings): string[] {
    const draft = toDraft(after);
    return changedFields(toDraft(before), draft).map((name) => {
        const value = name === "price" ? money(after.price.amount, after.price.currency) : draft[name];
        if (typeof value === "boolean") return `${LABELS[name]}: now ${value ? "on" : "off"}`;
        if (typeof value !== "string" || value.length > 200) return `${LABELS[name]}: changed`;
        return `${LABELS[name]}: now ${isolate(value) || "empty"}`;
    });
}
