// The left column: the shop, the product and the order.

import type { Reservation } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Badge } from "../shared/controls";
import { count, dateTime, money } from "../shared/format";
import { linesOf } from "./basket";
import { language, t } from "./messages";
import { Icon } from "./parts";
import { type Item, sale } from "./sale";

const LOW_STOCK = 10;
const SHORT_DESCRIPTION = 240;

/** An image that is replaced if it is missing or does not load. */
export function Picture(props: { url?: string | null; class: string; fallback: JSX.Element }): JSX.Element {
    const [failedUrl, setFailedUrl] = useState<string | null>();
    if (!props.url || props.url === failedUrl) return props.fallback;
    return <img class={props.class} src={props.url} alt="" onError={() => setFailedUrl(props.url)} />;
}

export function Bag(props: { class: string }): JSX.Element {
    return (
        <span class={props.class}>
            <Icon name="bag" />
        </span>
    );
}

export function Brand(): JSX.Element {
    const { name, logo_url } = sale.shop ?? {};
    return (
        <p class="brand">
            <Picture class="logo" url={logo_url} fallback={<Bag class="mark" />} />
            <span>{name ?? (logo_url ? "" : "Sale")}</span>
            {sale.page?.payment_form === "test_cards" && <Badge tone="warning">{t("page.test_mode")}</Badge>}
        </p>
    );
}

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
    const paragraph = <p class="description">{text}</p>;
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

export function Product({ item }: { item: Item }): JSX.Element {
    const limit = Math.min(item.max_per_buyer, item.max_per_buyer_in_group ?? Infinity);
    const notes = [
        limit <= LOW_STOCK && t("product.limit", { count: limit }),
        item.closes_at && item.status !== "closed" && t("product.ends", { time: dateTime(item.closes_at) }),
    ];
    const { title, description, image_url } = sale.settings ?? {};
    const text = [...new Set([description, item.description])].filter(Boolean).join("\n\n");
    const terms = item.payment === "none" ? "" : priceTerms(item.price.currency);
    return (
        <div class="product stack">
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
            <Picture class="photo" url={item.image_url ?? image_url} fallback={<Bag class="placeholder" />} />
            {text && <Description text={text} />}
        </div>
    );
}

/** A reservation or an order. */
type Purchase = Pick<Reservation, "amount" | "currency" | "quantity" | "product_id" | "charges" | "lines">;
type PurchaseProps = { purchase: Purchase; isPaid?: boolean };

export function Totals({ purchase, isPaid }: PurchaseProps): JSX.Element {
    const { amount, currency, charges } = purchase;
    const item = sale.reserved(purchase.product_id);
    const row = (name: string, value: string, key: string | number = name) => (
        <div key={key}>
            <dt>{name}</dt>
            <dd>{value}</dd>
        </div>
    );
    const isPending = !charges && !isPaid && (item?.require_charges || sale.rates);
    return (
        <dl class="totals number">
            {charges?.map(({ type, amount, rate, included_amount }, index) => {
                const tax = included_amount ? "charge.tax_included" : "charge.tax_added";
                const name =
                    rate === undefined
                        ? t(`charge.${type}`)
                        : t(tax, { rate: rate.toLocaleString(language, { maximumFractionDigits: 4 }) });
                return row(name, money(included_amount || amount, currency), index);
            })}
            {isPending && row(t("charge.pending"), t("charge.to_be_added"))}
            {row(
                t(isPaid && item?.payment !== "none" ? "order.total_paid" : "order.total"),
                money(amount, currency),
            )}
        </dl>
    );
}

export function Order({ purchase, isPaid }: PurchaseProps): JSX.Element {
    const { amount, currency } = purchase;
    return (
        <div class="order stack">
            <div>
                <h1>{t("order.title")}</h1>
                <p class="amount number">{money(amount, currency)}</p>
            </div>
            {linesOf(purchase).map(({ product_id, quantity, unit_amount }) => {
                const item = sale.reserved(product_id);
                return (
                    <div class="line" key={product_id}>
                        <Picture
                            class="thumbnail"
                            url={item?.image_url ?? sale.settings?.image_url}
                            fallback={<Bag class="thumbnail" />}
                        />
                        <p>
                            <b>{item?.name ?? product_id}</b>
                            <span class="muted">
                                {t("order.quantity", { count: count(quantity) })}
                                {quantity > 1 &&
                                    ` · ${t("order.each", { price: money(unit_amount, currency) })}`}
                            </span>
                        </p>
                        <span class="number">{money(unit_amount * quantity, currency)}</span>
                    </div>
                );
            })}
            <Totals purchase={purchase} isPaid={isPaid} />
        </div>
    );
}
