// Converts the values of the "New sale" form to the request that creates the sale.

import type { Access, AccessDescription, GroupDescription } from "@flashsale/client";
import { DRAW_OFFER_SECONDS } from "../../shared/draws";
import type { Form } from "../kit/form";
import {
    closingParser,
    formatDuration,
    InputError,
    optional,
    parseCount,
    parseDuration,
    parseText,
    timeParser,
} from "../kit/parse";
import { QUEUE_PARSERS } from "../products/access";
import { draftParsers, toDraft } from "../products/draft";
import { defaultPayment } from "../products/model";

const NAME_CHARACTERS_MAX = 200;
/** With the dot and a number, the two parts fit the 64 characters of an id. */
const LINK_CHARACTERS_MAX = 40;
const SIZE_CHARACTERS_MAX = 16;
/** The longest hold, unless the shop collects the payment. */
const HOLD_SECONDS_MAX = 86_400;
const EXTERNAL_HOLD_SECONDS_MAX = 14 * 86_400;

export type SizeRow = { label: string; stock: string; sku: string };

export const EMPTY_SIZE: SizeRow = { label: "", stock: "", sku: "" };

export function initialValues() {
    return {
        title: "",
        link: "",
        description: "",
        photos: [] as Blob[],
        sizes: [EMPTY_SIZE],
        price: "",
        currency: "",
        payment: defaultPayment(),
        limit: "1",
        mode: "open" as Access["mode"],
        opens_at: "",
        max_active: "50",
        closes_at: "",
        offer_seconds: formatDuration(DRAW_OFFER_SECONDS),
        one_entry_per_mailbox: true,
        limits_cards: true,
        listed: true,
        paused: false,
    };
}

export type Values = ReturnType<typeof initialValues>;

/** A pause does not stop a raffle's entries, so the form does not offer it. */
export function staysPaused({ paused, mode }: Values): boolean {
    return paused && mode !== "draw";
}

export const productName = (title: string, label: string): string => (label ? `${title} – ${label}` : title);

export function slug(text: string, charactersMax = LINK_CHARACTERS_MAX): string {
    const plain = text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase().replaceAll("ß", "ss");
    const words = plain.replace(/['’]/g, "").match(/[a-z\d]+/g) ?? [];
    return words.join("-").slice(0, charactersMax).replace(/-$/, "");
}

/** Returns an id that none of `others` has. Different sizes, such as "42" and "42+", can have the same slug. */
export function productId(group: string, size: string, others: { id: string }[]): string {
    const taken = new Set(others.map(({ id }) => id.toLowerCase()));
    const stem = `${group}.${slug(size, SIZE_CHARACTERS_MAX) || "item"}`;

    let id = stem;
    for (let number = 2; taken.has(id.toLowerCase()); number++) id = `${stem}_${number}`;
    return id;
}

function parseLink(text: string): string {
    const link = text.trim();
    if (/^[\w-]+$/.test(link) && link.length <= LINK_CHARACTERS_MAX) return link;
    throw new InputError(
        `Enter up to ${LINK_CHARACTERS_MAX} letters from a to z, digits or hyphens, such as winter-sale.`,
    );
}

function parseSizes(rows: SizeRow[]): { label: string; stock: number; sku: string | null }[] {
    const filled = rows.filter(({ label, stock, sku }) => label.trim() || stock.trim() || sku.trim());
    if (filled.length === 0) throw new InputError("Enter the stock.");

    const seen = new Set<string>();
    return filled.map((row) => {
        const label = row.label.trim();
        if (!label && filled.length > 1) throw new InputError("Name each size.");
        if (seen.has(label.toLowerCase())) throw new InputError(`"${label}" occurs twice. Remove one.`);
        seen.add(label.toLowerCase());

        // A count could not tell two sizes with one SKU apart.
        const sku = row.sku.trim() || null;
        if (sku && filled.some((other) => other !== row && other.sku.trim() === sku))
            throw new InputError(`The SKU "${sku}" occurs twice. Give each size its own.`);

        try {
            return { label, sku, stock: parseCount(row.stock, 0) };
        } catch (error) {
            if (!(error instanceof InputError)) throw error;
            throw new InputError(`Stock${label && ` of ${label}`}: ${error.message}`);
        }
    });
}

function parseTitle(text: string, sizes: SizeRow[]): string {
    const title = parseText(text);
    const lengths = sizes.map(({ label }) => [...productName(title, label.trim())].length);
    if (Math.max(...lengths) <= NAME_CHARACTERS_MAX) return title;
    throw new InputError(`Use at most ${NAME_CHARACTERS_MAX} characters for the title and a size together.`);
}

function parseClosing(text: string, opening: string): string | null {
    const time = closingParser(opening)(parseText(text));
    if (time && Date.parse(time) <= Date.now()) throw new InputError("Choose a time in the future.");
    return time;
}

function parseTimeToPay(text: string, payment: Values["payment"]): number {
    const seconds = parseDuration(text);
    const max = payment === "external" ? EXTERNAL_HOLD_SECONDS_MAX : HOLD_SECONDS_MAX;
    if (seconds > max) throw new InputError(`Enter at most ${formatDuration(max)}.`);
    return seconds;
}

/** Checks every field that the form shows. If any is invalid, it marks those and throws. */
export function toDescription(form: Form<Values>): GroupDescription {
    const { values } = form;
    const { mode, payment } = values;
    const { price, currency } = draftParsers({ ...toDraft({}), currency: values.currency });
    const parsed = form.parse({
        title: (text: string) => parseTitle(text, values.sizes),
        link: parseLink,
        description: optional(parseText),
        sizes: parseSizes,
        price,
        currency,
        limit: parseCount,
        opens_at: timeParser(),
        max_active: (text: string) => (mode === "queue" ? QUEUE_PARSERS.max_active(text) : undefined),
        closes_at: (text: string) => (mode === "draw" ? parseClosing(text, values.opens_at) : undefined),
        offer_seconds: (text: string) => (mode === "draw" ? parseTimeToPay(text, payment) : null),
    });
    const { title, link: group, description, limit, opens_at, max_active, closes_at } = parsed;

    const products: GroupDescription["products"] = [];
    for (const { label, stock, sku } of parsed.sizes) {
        products.push({
            id: productId(group, label, products),
            name: productName(title, label),
            sku,
            stock,
            price: { amount: parsed.price, currency: parsed.currency },
            payment,
            // As in an import, the gaps leave room for a size that is added later.
            position: 100 * (products.length + 1),
            // The products' time covers winners and runners-up, whereas the draw's would cover only winners.
            offer_seconds: parsed.offer_seconds,
        });
    }

    const access: Record<typeof mode, AccessDescription> = {
        open: { mode },
        queue: { mode, max_active },
        draw: { mode, closes_at, one_entry_per_mailbox: values.one_entry_per_mailbox },
    };
    const max_orders_per_card = mode === "draw" && values.limits_cards ? 1 : null;
    const settings = { title, description, listed: values.listed, max_per_buyer: limit, max_orders_per_card };
    return { group, products, settings, access: access[mode], opens_at, paused: staysPaused(values) };
}
