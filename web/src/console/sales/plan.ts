// Converts the values of the "New sale" form to the API's requests.

import type { Access, AccessDescription, GroupPatch, ProductDescription } from "@flashsale/client";
import type { Form } from "../kit/form";
import {
    closingParser,
    formatDuration,
    InputError,
    parseCount,
    parseDuration,
    parseText,
    timeParser,
} from "../kit/parse";
import { NEW_DRAW_OFFER_SECONDS, QUEUE_PARSERS } from "../products/access";
import { draftParsers, toDraft } from "../products/draft";
import { defaultPayment } from "../products/model";

const NAME_CHARACTERS_MAX = 200;
/** The longest hold, unless the shop collects the payment. */
const HOLD_SECONDS_MAX = 86_400;
const EXTERNAL_HOLD_SECONDS_MAX = 14 * 86_400;

export type SizeRow = { label: string; stock: string; sku: string };

export const EMPTY_SIZE: SizeRow = { label: "", stock: "", sku: "" };

export function initialValues() {
    return {
        title: "",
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
        offer_seconds: formatDuration(NEW_DRAW_OFFER_SECONDS),
        one_entry_per_mailbox: true,
        limits_cards: true,
        listed: true,
        paused: false,
    };
}

export type Values = ReturnType<typeof initialValues>;

export type Plan = {
    title: string;
    /** `label` is empty for the only product of a sale without sizes. */
    products: { label: string; body: ProductDescription }[];
    photos: Blob[];
    settings: GroupPatch;
    access: AccessDescription;
    staysPaused: boolean;
};

/** A pause does not stop a raffle's entries, so the form does not offer it. */
export function staysPaused({ paused, mode }: Values): boolean {
    return paused && mode !== "draw";
}

const productName = (title: string, label: string): string => (label ? `${title} – ${label}` : title);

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
export function toPlan(form: Form<Values>): Plan {
    const { values } = form;
    const { mode, payment } = values;
    const { price, currency } = draftParsers({ ...toDraft({}), currency: values.currency });
    const parsed = form.parse({
        title: (text: string) => parseTitle(text, values.sizes),
        sizes: parseSizes,
        price,
        currency,
        limit: parseCount,
        opens_at: timeParser(),
        max_active: (text: string) => (mode === "queue" ? QUEUE_PARSERS.max_active(text) : undefined),
        closes_at: (text: string) => (mode === "draw" ? parseClosing(text, values.opens_at) : undefined),
        offer_seconds: (text: string) => (mode === "draw" ? parseTimeToPay(text, payment) : null),
    });
    const { title, limit, opens_at, max_active, closes_at } = parsed;

    const products = parsed.sizes.map(({ label, stock, sku }, index) => ({
        label,
        body: {
            name: productName(title, label),
            sku,
            stock,
            price: { amount: parsed.price, currency: parsed.currency },
            payment,
            // As in an import, the gaps leave room for a size that is added later.
            position: 100 * (index + 1),
            max_per_buyer: limit,
            max_per_buyer_in_group: limit,
            opens_at,
            // The products' time covers winners and runners-up, whereas the draw's would cover only winners.
            offer_seconds: parsed.offer_seconds,
        },
    }));
    const access: Record<typeof mode, AccessDescription> = {
        open: { mode },
        queue: { mode, opens_at, max_active },
        draw: { mode, opens_at, closes_at, one_entry_per_mailbox: values.one_entry_per_mailbox || undefined },
    };
    const max_orders_per_card = mode === "draw" && values.limits_cards ? 1 : null;

    return {
        title,
        products,
        photos: values.photos,
        settings: { title, listed: values.listed, max_orders_per_card },
        access: access[mode],
        staysPaused: staysPaused(values),
    };
}
