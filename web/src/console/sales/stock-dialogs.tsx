// Dialogs that add a size to a sale, and change its prices.

import type { Product, ProductDescription } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { isolate, money, plural } from "../../shared/format";
import { type Article, toArticles } from "../images/articles";
import { client, FormDialog, toast, useLoad } from "../kit";
import { SelectField, TextField, useForm } from "../kit/form";
import { InputError, optional, parseAmount, parseCount, parseText } from "../kit/parse";
import { draftParsers, toDraft } from "../products/draft";
import { PriceFields } from "../products/editor";
import { confirmWrite, isOpenNow, isStale } from "../products/model";
import { findSoldSku, type Sale, type SaleDialogProps, timesOf } from "./model";
import { productId, productName } from "./plan";
import { sharedStart } from "./titles";

/** The metadata is not among them, because it often identifies the variant in another system. */
const INHERITED = [
    "article",
    "description",
    "image_url",
    "payment",
    "closes_at",
    "hold_seconds",
    "offer_seconds",
    "waitlist",
    "buyer_can_edit",
    "require_charges",
    "requires_code",
    "draft",
] as const;

function articleOptions(articles: Article[]): Record<string, string> {
    return Object.fromEntries(articles.map(({ productId, title }) => [productId, title]));
}

/** Names a size like its siblings, because the sale page takes the labels from what the names do not share. */
function nameSize(siblings: Product[], title: string | null, size: string): string {
    const names = siblings.map(({ name }) => name);
    const [first = ""] = names;
    const start = first === title ? undefined : sharedStart(names);
    return start ? `${start.title}${start.separator}${size}` : productName(first, size);
}

/** Returns the terms that a new size takes over from `model`, one of its `siblings`. The sale provides the others. */
function inheritTerms(
    model: Product,
    siblings: Product[],
    { settings, products }: Sale,
): Partial<ProductDescription> {
    const position = Math.max(...siblings.map((sibling) => sibling.position ?? Infinity)) + 1;
    const opensApart = model.opens_at !== timesOf(products).opens_at;
    const isPausedApart =
        siblings.every(({ status }) => status === "paused") && (opensApart || !settings.paused);
    return {
        ...Object.fromEntries(INHERITED.map((name) => [name, model[name]])),
        ...(opensApart && { opens_at: model.opens_at }),
        ...(isPausedApart && { paused: true }),
        ...(!settings.max_per_buyer && { max_per_buyer: model.max_per_buyer }),
        // With a position, the size would precede a sibling that has none.
        position: Number.isFinite(position) ? position : null,
    };
}

export function AddSizeDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element | null {
    const { group, title } = sale.settings;
    // A second submission must choose the same id, even if the first one has added the size unnoticed.
    const [existing] = useState([...sale.products, ...sale.archived]);
    const [articles] = useState(() => toArticles(sale.products));
    const form = useForm({ article: articles[0]?.productId ?? "", size: "", stock: "", price: "", sku: "" });
    const { values, inputs } = form;
    const quotas = useLoad(group, (signal) => client.quotas.list(group, { signal }));

    const siblings = articles.find(({ productId }) => productId === values.article)?.products ?? [];
    const model = siblings.findLast(({ draft }) => !draft) ?? siblings.at(-1);
    if (!model) return null;
    const { amount, currency } = model.price;
    const terms = inheritTerms(model, siblings, sale);
    const name = nameSize(siblings, title, values.size.trim());

    const isPaused = terms.paused ?? sale.settings.paused;

    function parseSize(text: string): string {
        const size = parseText(text);
        if (siblings.some((other) => other.name.toLowerCase() === name.toLowerCase()))
            throw new InputError("The sale has this size. Adjust its stock instead.");
        return size;
    }

    function parseSku(text: string): string {
        if (existing.some(({ sku, status }) => sku === text.trim() && status !== "archived"))
            throw new InputError("Another size has this SKU. Give each size its own.");
        return text.trim();
    }

    async function submit(): Promise<void> {
        const { size, price, ...fields } = form.parse({
            size: parseSize,
            stock: (text: string) => parseCount(text, 0),
            price: optional((text) => parseAmount(text, currency)),
            sku: optional(parseSku),
        });
        const id = productId(group, size, existing);
        const taken = await findSoldSku([fields.sku], id);
        if (taken) form.reject({ sku: taken });
        const body = { ...terms, ...fields, name, price: { amount: price ?? amount, currency } };

        try {
            await confirmWrite(id, body, client.products.put(id, body, { ifNoneMatch: "*" }));
        } catch (cause) {
            if (!isStale(cause)) throw cause;
            throw new Error("This size has been added meanwhile. Close the dialog and check it.", { cause });
        }
        toast("Size added");
        onChange();
    }

    return (
        <FormDialog title="Add a size" submitLabel="Add size" onSubmit={submit} onClose={onClose}>
            {articles.length > 1 && (
                <SelectField label="Article" options={articleOptions(articles)} {...inputs.article} />
            )}
            <TextField
                label="Size"
                placeholder="Such as M or 42"
                hint={values.size.trim() && `Its name will be “${isolate(name)}”.`}
                {...inputs.size}
            />
            <div class="columns">
                <TextField label="Stock" inputMode="numeric" {...inputs.stock} />
                <TextField label="SKU" placeholder="Optional" {...inputs.sku} />
            </div>
            <TextField
                label="Price"
                inputMode="decimal"
                hint={`Leave empty for ${money(amount, currency)}.`}
                {...inputs.price}
            />
            <p class="muted">
                It gets the times and other terms of {isolate(model.name)}
                {isPaused && ", and is paused like it"}.
            </p>
            {!!quotas.data?.data.length && (
                <Notice tone="warning">No quota limits the new size until you add it to one.</Notice>
            )}
            {!isPaused && !terms.draft && isOpenNow(model) && sale.access.mode !== "draw" && (
                <Notice tone="warning">It is on sale as soon as you add it.</Notice>
            )}
        </FormDialog>
    );
}

export function PricesDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    const { settings, products } = sale;
    const [articles] = useState(() => toArticles(products));
    const storedCurrency = products[0]?.price.currency;
    const form = useForm({ article: "", price: "", currency: storedCurrency?.toUpperCase() ?? "" });
    const { values, inputs } = form;

    const article = articles.find(({ productId }) => productId === values.article);
    const chosen = article?.products ?? products;
    const byAmount = chosen.map(({ price }) => price).sort((a, b) => a.amount - b.amount);
    const prices = [...new Set(byAmount.map(({ amount, currency }) => money(amount, currency)))];

    async function submit(idempotencyKey: string): Promise<void> {
        const parsers = draftParsers({ ...toDraft({}), currency: values.currency }, storedCurrency);
        const { price: amount, currency } = form.parse({ price: parsers.price, currency: parsers.currency });

        const change = { price: { amount, currency }, products: article?.products.map(({ id }) => id) };
        await client.groups.changePrices(settings.group, change, { idempotencyKey });
        toast("Prices saved");
        onChange();
    }

    return (
        <FormDialog title="Change prices" submitLabel="Save" onSubmit={submit} onClose={onClose}>
            {articles.length > 1 && (
                <SelectField
                    label="Article"
                    options={{ "": "All", ...articleOptions(articles) }}
                    {...inputs.article}
                />
            )}
            <div class="columns">
                <PriceFields price={inputs.price} currency={inputs.currency} />
            </div>
            <p>
                This sets one price for {plural(chosen.length, "product")}, now at {prices[0]}
                {prices.length > 1 && ` to ${prices.at(-1)}`}. Existing holds and orders keep their prices.
            </p>
        </FormDialog>
    );
}
