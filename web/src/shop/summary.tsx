// The left column: the shop, the product and the order.

import type { Order as PlacedOrder, Reservation } from "@flashsale/client";
import type { JSX } from "preact";
import { Badge } from "../shared/controls";
import { count, dateTime, money } from "../shared/format";
import { isUnpaid, refundedUnits, unlistedTax } from "../shared/order";
import { pendingCharges } from "./charges";
import { Gallery } from "./gallery";
import { LinkedText } from "./linked-text";
import { language, t } from "./messages";
import { type Item, sale } from "./sale";
import type { Selected } from "./selection";
import { ArticleRow } from "./steps/options";
import { Thumbnail } from "./thumbnail";

const LOW_STOCK = 10;
const SHORT_DESCRIPTION = 240;

function Stock({ item }: { item: Selected }): JSX.Element {
    const { status, available } = item;
    if (status === "closed") return <Badge>{t("product.ended")}</Badge>;
    if (sale.mode === "draw") return <Badge tone="info">{t("product.by_draw")}</Badge>;
    if (status === "sold_out") return <Badge>{t("product.sold_out")}</Badge>;
    if (status === "paused") return <Badge>{t("product.paused")}</Badge>;
    if (status === "scheduled") return <Badge tone="info">{t("product.soon")}</Badge>;
    // Variants can share a quota, so their sum would be wrong too.
    if (item.needsChoice) return <Badge tone="info">{t("product.choose")}</Badge>;
    return (
        <Badge tone={available > LOW_STOCK ? "success" : "warning"}>
            {t("product.left", { count: count(available) })}
        </Badge>
    );
}

function Description({ text }: { text: string }): JSX.Element {
    const paragraph = <LinkedText text={text} />;
    if (text.length <= SHORT_DESCRIPTION) return paragraph;
    return (
        <details>
            <summary>{t("product.description")}</summary>
            {paragraph}
        </details>
    );
}

/** Says what the price includes, and what shipping costs. */
function priceTerms(currency: string): string {
    if (!sale.rates) return "";
    const { tax_included, shipping, free_shipping_from, pickup } = sale.rates;
    const amounts = Object.values(shipping);
    const [lowest, highest] = [Math.min(...amounts), Math.max(...amounts)];
    const terms = [
        tax_included !== null && t(tax_included ? "product.tax_included" : "product.tax_added"),
        highest === 0 && t("product.free_shipping"),
        highest > 0 &&
            t(lowest === highest ? "product.shipping" : "product.shipping_from", {
                price: money(lowest, currency),
            }),
        highest > 0 &&
            free_shipping_from !== null &&
            t("product.free_shipping_from", { price: money(free_shipping_from, currency) }),
        pickup && t(amounts.length > 0 ? "product.pickup" : "product.pickup_only"),
    ];
    return terms.filter(Boolean).join(" · ");
}

/** An entry is for one variant, so a draw has a single limit. */
function entryNotes(limit: number): string[] {
    // An older translation has no such text.
    const oneEntry = t("draw.one_entry");
    const isImplied = limit === 1 && oneEntry;
    return isImplied || limit > LOW_STOCK ? [oneEntry] : [oneEntry, t("product.limit", { count: limit })];
}

/** States the limits that a buyer is likely to reach, and what each one counts. */
function limitNotes(item: Item, hasVariants: boolean): string[] {
    const groupLimit = sale.groupLimit(item);
    if (sale.mode === "draw") return entryNotes(Math.min(item.max_per_buyer, groupLimit));

    const notes = [];
    if (item.max_per_buyer < groupLimit && item.max_per_buyer <= LOW_STOCK) {
        const scoped = sale.settings?.limit_per_article ? "product.limit_article" : "product.limit_variant";
        notes.push(t(hasVariants ? scoped : "product.limit", { count: item.max_per_buyer }));
    }
    if (groupLimit <= LOW_STOCK) notes.push(t("product.limit_group", { count: groupLimit }));
    return notes;
}

function notesOf(item: Item, hasVariants: boolean): string[] {
    const end =
        item.closes_at && item.status !== "closed"
            ? t("product.ends", { time: dateTime(item.closes_at) })
            : "";
    return [...limitNotes(item, hasVariants), end].filter(Boolean);
}

/** Returns the items' price, or the lowest if they differ. */
function priceText(items: Item[]): string {
    const prices = items.map(({ price }) => price).sort((a, b) => a.amount - b.amount);
    const [lowest, ...others] = new Set(prices.map(({ amount, currency }) => money(amount, currency)));
    if (!lowest || !prices.at(-1)?.amount) return t("product.free");
    return others.length > 0 ? t("front.from", { price: lowest }) : lowest;
}

export function Product({ item }: { item: Selected }): JSX.Element {
    // Before the buyer has chosen, the page says only what holds for every variant.
    const variants = sale.variantsOf(item.articleKey);
    const candidates = [item, ...variants.filter(({ status }) => item.needsChoice && status !== "closed")];
    const notes = candidates
        .map((candidate) => notesOf(candidate, variants.length > 1))
        .reduce((common, own) => common.filter((note) => own.includes(note)));
    const name = candidates.every(({ title }) => title === item.title) ? item.title : undefined;

    const { title, description } = sale.settings ?? {};
    const photos = sale.photos(item);
    const text = [...new Set([description, item.description])].filter(Boolean).join("\n\n");
    const terms = item.payment === "none" ? "" : priceTerms(item.price.currency);
    return (
        <div class="product stack">
            <Gallery key={photos.join()} name={item.title} urls={photos} />
            <ArticleRow item={item} />
            <div>
                <h1>{title ?? name ?? t("page.sale")}</h1>
                {title && name && title !== name && <p class="muted">{name}</p>}
                <p class="amount number">{priceText(candidates)}</p>
                <p class="notes muted">
                    <Stock item={item} />
                    {notes.join(" · ")}
                </p>
                {terms && <p class="notes muted">{terms}</p>}
            </div>
            {text && <Description text={text} />}
        </div>
    );
}

/** A reservation or an order. */
type Purchase = Pick<
    Reservation,
    | "amount"
    | "currency"
    | "quantity"
    | "product_id"
    | "charges"
    | "lines"
    | "included_tax_amount"
    | "tax_rate"
>;
type PurchaseProps = {
    purchase: Purchase;
    /** The purchase's order, which has its refunds. */
    order?: PlacedOrder;
    isPaid?: boolean;
};

function taxName(key: "charge.tax_included" | "charge.tax_added", rate: number): string {
    return t(key, { rate: rate.toLocaleString(language, { maximumFractionDigits: 4 }) });
}

/** Says how many units of a line the buyer no longer gets. */
function refundNote(order: PlacedOrder, productId: string): string | undefined {
    const line = order.lines.find(({ product_id }) => product_id === productId);
    if (!line) return undefined;
    const units = refundedUnits(order, line);
    const isCancelled = isUnpaid(order) || line.unit_amount === 0 || order.status === "confirmed";
    return units
        ? t(isCancelled ? "order.units_cancelled" : "order.units_refunded", { count: count(units) })
        : undefined;
}

export function Totals({ purchase, order, isPaid }: PurchaseProps): JSX.Element {
    const { amount, currency, charges, tax_rate } = purchase;
    const item = sale.reserved(purchase.product_id);
    const row = (name: string, value: string, key: string | number = name) => (
        <div key={key}>
            <dt>{name}</dt>
            <dd>{value}</dd>
        </div>
    );
    const includedTax = unlistedTax(purchase);
    const hasPayment = order ? !isUnpaid(order) : item?.payment !== "none";
    const pending = !charges && !isPaid && !order && pendingCharges(item, amount);
    return (
        <dl class="totals number">
            {charges?.map(({ type, amount, rate, included_amount }, index) => {
                const tax = included_amount ? "charge.tax_included" : "charge.tax_added";
                const name = rate === undefined ? t(`charge.${type}`) : taxName(tax, rate);
                return row(name, money(included_amount || amount, currency), index);
            })}
            {includedTax !== undefined &&
                row(
                    tax_rate ? taxName("charge.tax_included", tax_rate) : t("charge.tax_stated"),
                    money(includedTax, currency),
                )}
            {pending && row(t(pending), t("charge.to_be_added"))}
            <div class="total">
                <dt>{t(isPaid && hasPayment ? "order.total_paid" : "order.total")}</dt>
                <dd>{money(amount, currency)}</dd>
            </div>
            {!!order?.refunded_amount &&
                row(
                    t(hasPayment ? "order.status.refunded" : "order.status.cancelled"),
                    money(-order.refunded_amount, currency),
                )}
        </dl>
    );
}

export function Order({ purchase, order, isPaid }: PurchaseProps): JSX.Element {
    const { amount, currency } = purchase;
    return (
        <div class="order stack">
            <div>
                <h1>{t("order.title")}</h1>
                <p class="amount number">{money(amount, currency)}</p>
            </div>
            {purchase.lines.map(({ product_id, quantity, unit_amount }) => {
                const item = sale.reserved(product_id);
                const note = order && refundNote(order, product_id);
                return (
                    <div class="line" key={product_id}>
                        <Thumbnail url={sale.photos(item)[0]} />
                        <p>
                            <b>
                                {order?.lines.find((line) => line.product_id === product_id)?.name ??
                                    item?.name ??
                                    product_id}
                            </b>
                            <span class="muted">
                                {t("order.quantity", { count: count(quantity) })}
                                {quantity > 1 &&
                                    ` · ${t("order.each", { price: money(unit_amount, currency) })}`}
                            </span>
                            {note && (
                                <span>
                                    <Badge>{note}</Badge>
                                </span>
                            )}
                        </p>
                        <span class="number">{money(unit_amount * quantity, currency)}</span>
                    </div>
                );
            })}
            <Totals purchase={purchase} order={order} isPaid={isPaid} />
        </div>
    );
}
