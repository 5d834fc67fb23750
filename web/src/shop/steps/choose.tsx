// Choosing a variant and a quantity, and the states in which a product cannot be bought.

import type { CartLine, WaitlistEntry } from "@flashsale/client";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Button, Field, Notice } from "../../shared/controls";
import { count, dateTime, isolate, money } from "../../shared/format";
import { allowance, basket, payingItem } from "../basket";
import type { Buyer } from "../buyer";
import { t } from "../messages";
import { Countdown, Figure, Form, GiveUp, Step, type Heading } from "../parts";
import { type Item, sale } from "../sale";
import { type Selected, selection } from "../selection";
import { SignIn } from "../sign-in";
import { Basket, reserve } from "./basket";
import { ContactFields } from "./contact";
import { Variants } from "./options";

const QUANTITY_MAX = 100;

export type ChoiceProps = { buyer: Buyer | null; item: Selected };

type OrderFormProps = ChoiceProps & {
    /** The most that can be had, apart from the buyer's limit. */
    available?: number;
    /** Without these, or without a buyer, the form only records the choice. */
    label?: string;
    onSubmit?: (buyer: Buyer, quantity: number) => unknown;
    /** Offers to add the units to the basket. */
    hasBasket?: boolean;
    children?: ComponentChildren;
};

/** Before a variant is chosen, this is the highest limit of any. */
function limitOf(buyer: Buyer | null, item: Selected, others: CartLine[] = []): number {
    const candidates = item.needsChoice ? sale.variantsOf(item.articleKey) : [item];
    return Math.max(...candidates.map((it) => (buyer ? buyer.allowance(it, others) : allowance(it, others))));
}

/** Asks for a quantity within the buyer's limit. */
export function OrderForm({
    buyer,
    item,
    available = Infinity,
    label,
    onSubmit,
    hasBasket,
    children,
}: OrderFormProps): JSX.Element {
    const others = !hasBasket ? [] : item.needsChoice ? basket.lines : basket.without(item.id);
    const max = Math.min(limitOf(buyer, item, others), available, QUANTITY_MAX);
    if (max < 1)
        return (
            <Notice>
                {t(
                    limitOf(buyer, item) > 0 && others.length > 0
                        ? "basket.limit_reached"
                        : "choose.limit_reached",
                )}
            </Notice>
        );
    const quantity = Math.min(selection.quantityOf(item), max);
    const onceChosen = (action: () => unknown) => (item.needsChoice ? selection.remind() : action());
    const add = () => onceChosen(() => basket.replace([...others, { product_id: item.id, quantity }]));
    // Once the basket has a line, it has the only button that buys. A waitlist keeps its own.
    const canSubmit =
        buyer && onSubmit && (!hasBasket || basket.lines.length === 0 || item.status !== "open");
    return (
        <Form onSubmit={() => (canSubmit ? onceChosen(() => onSubmit(buyer, quantity)) : hasBasket && add())}>
            {max > 1 && (
                <Field label={t("product.quantity")}>
                    {(attributes) => (
                        <select
                            {...attributes}
                            value={quantity}
                            onInput={(event) =>
                                selection.setQuantity(item, Number(event.currentTarget.value))
                            }
                        >
                            {Array.from({ length: max }, (_, index) => (
                                <option key={index} value={index + 1}>
                                    {index + 1}
                                </option>
                            ))}
                        </select>
                    )}
                </Field>
            )}
            {canSubmit && children}
            {canSubmit && (
                <Button type="submit" variant="primary" busy={buyer.busy === "continue"}>
                    {label}
                </Button>
            )}
            {hasBasket && (
                <Button onClick={add}>
                    {t(others.length < basket.lines.length ? "basket.update" : "basket.add")}
                </Button>
            )}
        </Form>
    );
}

function Buy({ buyer, item }: ChoiceProps): JSX.Element {
    const isOrder = item.payment === "none";
    return (
        <OrderForm
            buyer={buyer}
            item={item}
            available={item.available}
            label={isOrder ? t("choose.place_order") : t("choose.buy")}
            hasBasket={basket.accepts(item)}
            onSubmit={(buyer, quantity) => reserve(buyer, item, [{ product_id: item.id, quantity }])}
        >
            {isOrder && buyer && <ContactFields buyer={buyer} />}
        </OrderForm>
    );
}

/** The quantity of an item that cannot be bought yet. */
function Prepare({ buyer, item }: ChoiceProps): JSX.Element | null {
    return item.available > 0 && item.status !== "closed" ? (
        <OrderForm buyer={buyer} item={item} available={item.available} hasBasket={basket.accepts(item)} />
    ) : null;
}

/** Lets a buyer in or before a queue make the choice for their turn. */
export function ChooseAhead({ buyer, item }: ChoiceProps): JSX.Element | null {
    if (sale.items.length < 2 && Math.min(limitOf(buyer, item), item.available) < 2) return null;
    return (
        <section class="part stack">
            <header>
                <h3>{t("choose.early.title")}</h3>
                <p class="muted">{t("choose.early.lead")}</p>
            </header>
            <Variants item={item} />
            <Prepare buyer={buyer} item={item} />
            <Basket buyer={buyer} />
        </section>
    );
}

/** Explains the waitlist of `listed`, which the page offers for an item that has not opened. */
function WaitlistNote({ item, listed }: { item: Item; listed: Item }): JSX.Element | null {
    if (!item.startsAt) return null;
    const time = dateTime(item.startsAt);
    if (listed.id === item.id) {
        // Before the whole sale, the countdown says it all.
        return item.status === "scheduled" && sale.opensAt ? null : (
            <Notice>{t("waitlist.begins", { time })}</Notice>
        );
    }
    const price = money(listed.price.amount, listed.price.currency);
    return (
        <Notice tone="info">
            {t("waitlist.instead", { product: isolate(item.name), time, other: isolate(listed.name), price })}
        </Notice>
    );
}

export function WaitlistPlace({ buyer, entry }: { buyer: Buyer; entry: WaitlistEntry }): JSX.Element {
    return (
        <>
            <Figure
                label={t("waitlist.place")}
                value={entry.position ? count(entry.position) : "…"}
                note={
                    entry.quantity > 1 ? t("waitlist.quantity", { count: count(entry.quantity) }) : undefined
                }
            />
            {entry.quantity > 1 && (
                <Button
                    busy={buyer.busy === "continue"}
                    onClick={() => buyer.joinWaitlist(entry.product_id, entry.quantity - 1)}
                >
                    {t("waitlist.fewer", { count: count(entry.quantity - 1) })}
                </Button>
            )}
            <GiveUp
                buyer={buyer}
                label={t("waitlist.leave")}
                warning={t("waitlist.leave_warning")}
                action={() => buyer.leaveWaitlist(entry.product_id)}
            />
        </>
    );
}

function describe(item: Item): Heading {
    const { status, held, hold_seconds } = item;
    // A free item must not promise that a basket with paid ones needs no payment.
    const others = basket.accepts(item) ? basket.items : [];
    const payment = payingItem([item, ...others])?.payment;
    const minutes = Math.floor(hold_seconds / 60);
    const hold = minutes > 1 && minutes < 120 ? "choose.hold_minutes" : "choose.hold";
    const headings: Record<Item["status"], Heading> = {
        open: {
            icon: "bag",
            title: t("choose.open"),
            lead: payment === "none" ? t("choose.no_payment") : t(hold, { minutes }),
        },
        scheduled: {
            icon: "clock",
            title: t("choose.scheduled.title"),
            lead: t("choose.scheduled.lead"),
        },
        paused: {
            icon: "clock",
            title: t("choose.paused.title"),
            lead: t("choose.paused.lead"),
        },
        closed: { icon: "info", title: t("choose.ended.title"), lead: t("choose.ended.lead") },
        sold_out: {
            icon: "info",
            title: t("product.sold_out"),
            lead: held ? t("choose.sold_out.held") : t("choose.sold_out.lead"),
        },
    };
    return headings[status];
}

type ChooseProps = ChoiceProps & {
    /** Replaces the heading of an item that is on sale. */
    heading?: Heading;
    /** False if the group's mode allows only the waitlist. */
    canBuy?: boolean;
    above?: ComponentChildren;
    children?: ComponentChildren;
};

export function Choose({ buyer, item, heading, canBuy = true, above, children }: ChooseProps): JSX.Element {
    const isOpen = item.status === "open";
    const isScheduled = item.status === "scheduled";
    const listed = buyer?.waitlists.get(item.id)?.status === "waiting" ? item : sale.waitlistFor(item);
    const hasWaitlist = listed.waitlist && (item.status === "sold_out" || isScheduled || (isOpen && !canBuy));
    useEffect(() => {
        if (hasWaitlist) buyer?.checkWaitlist(listed.id);
    }, [buyer, hasWaitlist, listed.id]);
    // A turn is short, so a basket that was filled before it comes first. It does not move while the buyer edits it.
    const [isBasketFirst] = useState(!!heading?.isUrgent && basket.lines.length > 0);
    const joinWaitlist = (buyer: Buyer, quantity: number) => {
        selection.select(listed.id);
        return buyer.joinWaitlist(listed.id, quantity);
    };

    const entry = buyer?.waitlists.get(listed.id);
    const isWaiting = buyer && entry?.status === "waiting" && item.status !== "closed";
    const lead = t(buyer?.getsMail("offer") ? "waitlist.lead_mail" : "waitlist.lead");
    const waiting: Heading = { icon: "people", title: t("waitlist.title"), lead };
    let shown = isWaiting ? waiting : heading && (isOpen || !canBuy) ? heading : describe(item);
    // A sold-out variant must not hide that the buyer can buy another one.
    if (heading && canBuy && item.status === "sold_out" && sale.items.some(({ status }) => status === "open"))
        shown = { ...heading, lead: t("choose.sold_out.option") + (isWaiting ? ` ${lead}` : "") };
    return (
        <Step {...shown} buyer={buyer}>
            {above}
            {isBasketFirst && <Basket buyer={buyer} />}
            {isScheduled && item.startsAt && <Countdown label="time.starts" to={item.startsAt} />}
            <Variants item={item} />
            {(hasWaitlist || isWaiting) && <WaitlistNote item={item} listed={listed} />}
            {isWaiting ? (
                <WaitlistPlace buyer={buyer} entry={entry} />
            ) : isOpen && canBuy ? (
                <Buy buyer={buyer} item={item} />
            ) : hasWaitlist ? (
                <OrderForm
                    buyer={buyer}
                    item={{ ...listed, needsChoice: item.needsChoice }}
                    label={t("waitlist.join")}
                    onSubmit={joinWaitlist}
                    hasBasket={isScheduled && basket.accepts(item)}
                />
            ) : (
                canBuy && <Prepare buyer={buyer} item={item} />
            )}
            {!isBasketFirst && <Basket buyer={buyer} />}
            {!buyer &&
                (isScheduled ? (
                    <SignIn label="sign_in.to_be_ready" />
                ) : hasWaitlist ? (
                    <SignIn label="sign_in.to_wait" joins="waitlist" />
                ) : (
                    canBuy && (isOpen || basket.lines.length > 0) && <SignIn label="sign_in.to_continue" />
                ))}
            {children}
        </Step>
    );
}
