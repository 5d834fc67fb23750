// The basket with its total. It can be filled before the buyer can check out.

import type { CartLine } from "@flashsale/client";
import type { JSX } from "preact";
import { Badge, Button } from "../../shared/controls";
import { count, isolate, money } from "../../shared/format";
import { basket, payingItem } from "../basket";
import type { Buyer } from "../buyer";
import { pendingCharges } from "../charges";
import { type Key, t } from "../messages";
import { Form } from "../parts";
import { type Item, sale } from "../sale";
import { consent, ContactFields, enteredContact } from "./contact";

const BADGES = {
    scheduled: "product.soon",
    sold_out: "product.sold_out",
    paused: "product.paused",
    closed: "product.unavailable",
} as const;

export function reserve(buyer: Buyer, { payment }: Item, lines: CartLine[]): Promise<boolean> {
    // Without a payment, the reservation is the order, so it must carry the contact details.
    return buyer.reserve(lines, payment === "none" ? { ...enteredContact(buyer), ...consent() } : {});
}

/** Says why the buyer cannot check out yet. */
function obstacle(buyer: Buyer | null, items: Item[]): Key | undefined {
    if (items.some(({ status }) => status === "sold_out" || status === "closed"))
        return "basket.needs_removal";
    if (sale.needsTurn(items) && buyer?.place?.status !== "admitted")
        return items.some(({ isHidden }) => isHidden) ? "basket.needs_turn_code" : "basket.needs_turn";
    return items.some(({ startsAt, status }) => startsAt ?? status === "paused")
        ? "basket.needs_opening"
        : undefined;
}

export function Basket({ buyer }: { buyer: Buyer | null }): JSX.Element | null {
    const { lines, items } = basket;
    const paying = payingItem(items);
    if (!paying) return null;
    const isOrder = paying.payment === "none";
    const total = lines.reduce((sum, { item, quantity }) => sum + item.price.amount * quantity, 0);
    const pending = pendingCharges(paying, total);
    const wait = obstacle(buyer, items);
    return (
        <section class="basket part">
            <Form onSubmit={() => buyer && !wait && reserve(buyer, paying, lines)}>
                <h3>{t("basket.title")}</h3>
                <ul>
                    {lines.map(({ quantity, item: { id, name, price, status } }) => (
                        <li key={id}>
                            <span>
                                {count(quantity)} × {isolate(name)}{" "}
                                {status !== "open" && !(status === "scheduled" && sale.opensAt) && (
                                    <Badge>{t(BADGES[status])}</Badge>
                                )}
                            </span>
                            <button
                                type="button"
                                class="link"
                                onClick={() => basket.replace(basket.without(id))}
                            >
                                {t("basket.remove")} <span class="visually-hidden">{name}</span>
                            </button>
                            <span class="number">{money(price.amount * quantity, price.currency)}</span>
                        </li>
                    ))}
                </ul>
                <dl class="totals number">
                    <div class="total">
                        <dt>{t("order.total")}</dt>
                        <dd>{money(total, paying.price.currency)}</dd>
                    </div>
                    {pending && (
                        <div>
                            <dt>{t(pending)}</dt>
                            <dd>{t("charge.to_be_added")}</dd>
                        </div>
                    )}
                </dl>
                <p class="muted">{t(wait ?? "basket.not_held")}</p>
                {buyer && !wait && (
                    <>
                        {isOrder && <ContactFields buyer={buyer} />}
                        <Button type="submit" variant="primary" busy={buyer.busy === "continue"}>
                            {isOrder ? t("choose.place_order") : t("basket.check_out")}
                        </Button>
                    </>
                )}
            </Form>
        </section>
    );
}
