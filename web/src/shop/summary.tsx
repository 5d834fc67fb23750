// The left column: the shop, the product and the order.

import type { Reservation } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Badge } from "../shared/controls";
import { count, dateTime, label, money } from "../shared/format";
import type { Buyer } from "./buyer";
import { Icon } from "./parts";
import { type Item, sale } from "./sale";

const LOW_STOCK = 10;
const SHORT_DESCRIPTION = 240;

/** An image that is replaced if it is missing or does not load. */
function Picture(props: { url?: string | null; class: string; fallback: JSX.Element }): JSX.Element {
    const [failedUrl, setFailedUrl] = useState<string | null>();
    if (!props.url || props.url === failedUrl) return props.fallback;
    return <img class={props.class} src={props.url} alt="" onError={() => setFailedUrl(props.url)} />;
}

function Bag(props: { class: string }): JSX.Element {
    return (
        <span class={props.class}>
            <Icon name="bag" />
        </span>
    );
}

export function Brand(): JSX.Element {
    const { name, logo_url } = sale.page?.shop ?? {};
    return (
        <p class="brand">
            <Picture class="logo" url={logo_url} fallback={<Bag class="mark" />} />
            <span>{name ?? (logo_url ? "" : "Sale")}</span>
            {sale.page?.payment_form === "test_cards" && <Badge tone="warning">Test mode</Badge>}
        </p>
    );
}

function Stock({ item }: { item: Item }): JSX.Element {
    const { status, available } = item;
    if (status === "closed") return <Badge>Sale ended</Badge>;
    if (sale.mode === "draw") return <Badge tone="info">Sold by draw</Badge>;
    if (status === "sold_out") return <Badge>Sold out</Badge>;
    if (status === "paused") return <Badge>Paused</Badge>;
    if (status === "scheduled") return <Badge tone="info">Coming soon</Badge>;
    return <Badge tone={available > LOW_STOCK ? "success" : "warning"}>{count(available)} left</Badge>;
}

function Description({ text }: { text: string }): JSX.Element {
    const paragraph = <p class="description">{text}</p>;
    if (text.length <= SHORT_DESCRIPTION) return paragraph;
    return (
        <details>
            <summary>Description</summary>
            {paragraph}
        </details>
    );
}

export function Product({ item }: { item: Item }): JSX.Element {
    const limit = Math.min(item.max_per_buyer, item.max_per_buyer_in_group ?? Infinity);
    const notes = [
        limit <= LOW_STOCK && `Limit ${limit} per customer`,
        item.closes_at && item.status !== "closed" && `Ends ${dateTime(item.closes_at)}`,
    ];
    return (
        <div class="product stack">
            <div>
                <h1>{item.title}</h1>
                <p class="amount number">
                    {item.price.amount ? money(item.price.amount, item.price.currency) : "Free"}
                </p>
                <p class="notes muted">
                    <Stock item={item} />
                    {notes.filter(Boolean).join(" · ")}
                </p>
            </div>
            <Picture class="photo" url={item.image_url} fallback={<Bag class="placeholder" />} />
            {item.description && <Description text={item.description} />}
        </div>
    );
}

export function Order({ buyer, reservation }: { buyer: Buyer; reservation: Reservation }): JSX.Element {
    const { amount, currency, quantity, status, product_id } = reservation;
    const item = sale.reserved(product_id);
    const charges = reservation.charges ?? [];
    const subtotal = charges.reduce((rest, charge) => rest - charge.amount, amount);
    const isCollected = !buyer.uncapturedId && buyer.order?.status !== "cancelled";
    const isPaid = status === "paid" && isCollected && item?.payment !== "none";
    const row = (name: string, value: string, key: string | number = name) => (
        <div key={key}>
            <dt>{name}</dt>
            <dd>{value}</dd>
        </div>
    );
    return (
        <div class="order stack">
            <div>
                <h1>Your order</h1>
                <p class="amount number">{money(amount, currency)}</p>
            </div>
            <div class="line">
                <Picture class="thumbnail" url={item?.image_url} fallback={<Bag class="thumbnail" />} />
                <p>
                    <b>{item?.name ?? product_id}</b>
                    <span class="muted">
                        Quantity {count(quantity)}
                        {quantity > 1 && ` · ${money(subtotal / quantity, currency)} each`}
                    </span>
                </p>
                <span class="number">{money(subtotal, currency)}</span>
            </div>
            <dl class="totals number">
                {charges.map((charge, index) =>
                    row(label(charge.type), money(charge.amount, currency), index),
                )}
                {item?.require_charges && !reservation.charges && row("Shipping and taxes", "To be added")}
                {row(isPaid ? "Total paid" : "Total", money(amount, currency))}
            </dl>
        </div>
    );
}
