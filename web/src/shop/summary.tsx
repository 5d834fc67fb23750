// The left column: the shop, the product and the order.

import type { Order as PlacedOrder, Reservation } from "@flashsale/client";
import type { JSX } from "preact";
import { Badge } from "../shared/controls";
import { count, dateTime, money } from "../shared/format";
import { isUnpaid, refundedUnits, unlistedTax } from "../shared/order";
import { linesOf } from "./basket";
import { Gallery } from "./gallery";
import { LinkedText } from "./linked-text";
import { language, t } from "./messages";
import { type Item, sale } from "./sale";
import { ArticleRow } from "./steps/options";
import { Thumbnail } from "./thumbnail";

const LOW_STOCK = 10;
const SHORT_DESCRIPTION = 240;

function Stock({ item }: { item: Item }): JSX.Element {
    const { status, available } = item;
    if (status === "closed") return <Badge>{t("product.ended")}</Badge>;
    if (sale.mode === "draw") return <Badge tone="info">{t("product.by_draw")}</Badge>;
    if (status === "sold_out") return <Badge>{t("product.sold_out")}</Badge>;
    if (status === "paused") return <Badge>{t("product.paused")}</Badge>;
    if (status === "scheduled") return <Badge tone="info">{t("product.soon")}</Badge>;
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

/** States the limits that a buyer is likely to reach, and what each one counts. */
function limitNotes(item: Item): string[] {
    const { items } = sale;
    const groupLimit = item.max_per_buyer_in_group ?? Infinity;
    const notes = [];
    if (item.max_per_buyer < groupLimit && item.max_per_buyer <= LOW_STOCK) {
        const hasVariants = items.some(
            ({ id, articleKey }) => id !== item.id && articleKey === item.articleKey,
        );
        const scoped = sale.settings?.limit_per_article ? "product.limit_article" : "product.limit_variant";
        notes.push(t(hasVariants ? scoped : "product.limit", { count: item.max_per_buyer }));
    }
    if (groupLimit <= LOW_STOCK) notes.push(t("product.limit_group", { count: groupLimit }));
    return notes;
}

export function Product({ item }: { item: Item }): JSX.Element {
    const notes = [
        ...limitNotes(item),
        item.closes_at && item.status !== "closed" && t("product.ends", { time: dateTime(item.closes_at) }),
    ];
    const { title, description } = sale.settings ?? {};
    const photos = sale.photos(item);
    const text = [...new Set([description, item.description])].filter(Boolean).join("\n\n");
    const terms = item.payment === "none" ? "" : priceTerms(item.price.currency);
    return (
        <div class="product stack">
            <Gallery key={photos.join()} name={item.title} urls={photos} />
            <ArticleRow item={item} />
            <div>
                <h1>{title ?? item.title}</h1>
                {title && title !== item.title && <p class="muted">{item.title}</p>}
                <p class="amount number">
                    {item.price.amount ? money(item.price.amount, item.price.currency) : t("product.free")}
                </p>
                <p class="notes muted">
                    <Stock item={item} />
                    {notes.filter(Boolean).join(" · ")}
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
    const line = linesOf(order).find(({ product_id }) => product_id === productId);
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
    const isPending = !charges && !isPaid && (item?.require_charges || sale.rates);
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
            {isPending &&
                row(t(sale.settings?.no_delivery ? "charge.tax" : "charge.pending"), t("charge.to_be_added"))}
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
            {linesOf(purchase).map(({ product_id, quantity, unit_amount }) => {
                const item = sale.reserved(product_id);
                const note = order && refundNote(order, product_id);
                return (
                    <div class="line" key={product_id}>
                        <Thumbnail url={sale.photos(item)[0]} />
                        <p>
                            <b>{item?.name ?? product_id}</b>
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
