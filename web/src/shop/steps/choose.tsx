// Choosing a variant and a quantity, and the states in which a product cannot be bought.

import type { WaitlistEntry } from "@flashsale/client";
import type { ComponentChildren, JSX } from "preact";
import { useEffect } from "preact/hooks";
import { Button, Field, Notice } from "../../shared/controls";
import { count, money } from "../../shared/format";
import type { Buyer } from "../buyer";
import { Countdown, Figure, Form, GiveUp, SignInLink, Step, type Heading } from "../parts";
import { type Item, sale } from "../sale";
import { selection } from "../selection";
import { ContactFields, enteredContact } from "./contact";

const TILES_MAX = 24;
const QUANTITY_MAX = 100;

export type ChoiceProps = { buyer: Buyer | null; item: Item };

export function Variants({ item }: { item: Item }): JSX.Element | null {
    const { items } = sale;
    if (items.length < 2) return null;
    const price = ({ price }: Item) => money(price.amount, price.currency);
    const hasOnePrice = items.every((other) => price(other) === price(item));
    const note = (other: Item) =>
        ({ sold_out: "Sold out", closed: "Unavailable" })[other.status as string] ??
        (hasOnePrice ? "" : price(other));
    if (items.length > TILES_MAX) {
        return (
            <div class="variants">
                <Field label="Option">
                    {(attributes) => (
                        <select
                            {...attributes}
                            value={item.id}
                            onInput={(event) => selection.select(event.currentTarget.value)}
                        >
                            {items.map((other) => (
                                <option key={other.id} value={other.id} disabled={other.status === "closed"}>
                                    {[other.label, note(other)].filter(Boolean).join(" – ")}
                                </option>
                            ))}
                        </select>
                    )}
                </Field>
            </div>
        );
    }
    return (
        <fieldset class="variants">
            <legend>Option</legend>
            <div class={items.some(({ label }) => label.length > 12) ? "options" : "options tiles"}>
                {items.map((other) => (
                    <label key={other.id} data-status={other.status}>
                        <input
                            type="radio"
                            name="variant"
                            checked={other.id === item.id}
                            disabled={other.status === "closed"}
                            onChange={() => selection.select(other.id)}
                        />
                        <span>{other.label}</span> <small>{note(other)}</small>
                    </label>
                ))}
            </div>
        </fieldset>
    );
}

type OrderFormProps = ChoiceProps & {
    /** The most that can be had, apart from the buyer's limit. */
    available?: number;
    label: string;
    onSubmit: (buyer: Buyer, quantity: number) => unknown;
    children?: ComponentChildren;
};

/** Asks for a quantity within the buyer's limit, or for signing in. */
export function OrderForm({
    buyer,
    item,
    available = Infinity,
    label,
    onSubmit,
    children,
}: OrderFormProps): JSX.Element {
    if (!buyer) return <SignInLink>Sign in to continue</SignInLink>;
    const max = Math.min(buyer.allowance(item), available, QUANTITY_MAX);
    if (max < 1) return <Notice>You have reached the limit per customer.</Notice>;
    const quantity = Math.min(selection.quantity, max);
    return (
        <Form onSubmit={() => onSubmit(buyer, quantity)}>
            {max > 1 && (
                <Field label="Quantity">
                    {(attributes) => (
                        <select
                            {...attributes}
                            value={quantity}
                            onInput={(event) => selection.setQuantity(Number(event.currentTarget.value))}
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
            {children}
            <Button type="submit" variant="primary" busy={buyer.busy === "continue"}>
                {label}
            </Button>
        </Form>
    );
}

function Buy({ buyer, item }: ChoiceProps): JSX.Element {
    // Without a payment, the reservation is the order, so it must carry the contact details.
    const isOrder = item.payment === "none";
    return (
        <OrderForm
            buyer={buyer}
            item={item}
            available={item.available}
            label={isOrder ? "Place order" : "Buy now"}
            onSubmit={(buyer, quantity) =>
                buyer.reserve(item.id, { quantity, metadata: isOrder ? enteredContact(buyer) : {} })
            }
        >
            {isOrder && buyer && <ContactFields buyer={buyer} />}
        </OrderForm>
    );
}

export function WaitlistPlace({ buyer, entry }: { buyer: Buyer; entry: WaitlistEntry }): JSX.Element {
    return (
        <>
            <Figure
                label="Your place on the waitlist"
                value={entry.position ? count(entry.position) : "…"}
                note={entry.quantity > 1 ? `For ${count(entry.quantity)} items` : undefined}
            />
            {entry.quantity > 1 && (
                <Button
                    busy={buyer.busy === "continue"}
                    onClick={() => buyer.joinWaitlist(entry.product_id, entry.quantity - 1)}
                >
                    Wait for {count(entry.quantity - 1)} instead
                </Button>
            )}
            <GiveUp
                buyer={buyer}
                label="Leave the waitlist"
                warning="You will lose your place on the waitlist."
                action={() => buyer.leaveWaitlist(entry.product_id)}
            />
        </>
    );
}

function describe({ status, held, payment, hold_seconds }: Item): Heading {
    const minutes = Math.floor(hold_seconds / 60);
    const hold = minutes > 1 && minutes < 120 ? `for ${minutes} minutes ` : "";
    const headings: Record<Item["status"], Heading> = {
        open: {
            icon: "bag",
            title: "On sale now",
            lead:
                payment === "none"
                    ? "No payment is needed on this page."
                    : `We hold your order ${hold}while you check out.`,
        },
        scheduled: {
            icon: "clock",
            title: "The sale starts soon",
            lead: "This page updates by itself when the sale starts.",
        },
        paused: {
            icon: "clock",
            title: "The sale is paused",
            lead: "This page updates by itself when the sale continues.",
        },
        closed: { icon: "info", title: "The sale has ended", lead: "Thank you for your interest." },
        sold_out: {
            icon: "info",
            title: "Sold out",
            lead: held
                ? "Other people are checking out the last items. If they do not pay, those items go back on sale."
                : "This page updates by itself if more become available.",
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
    const hasWaitlist =
        item.waitlist && (["sold_out", "scheduled"].includes(item.status) || (isOpen && !canBuy));
    useEffect(() => {
        if (hasWaitlist) buyer?.checkWaitlist(item.id);
    }, [buyer, hasWaitlist, item.id]);

    const entry = buyer?.waitlists.get(item.id);
    const isWaiting = buyer && entry?.status === "waiting" && item.status !== "closed";
    const waiting: Heading = {
        icon: "people",
        title: "You are on the waitlist",
        lead: "If an item becomes available for you, we hold it and show it on this page.",
    };
    let shown = isWaiting ? waiting : heading && (isOpen || !canBuy) ? heading : describe(item);
    // A sold-out variant must not hide that the buyer can buy another one.
    if (heading && canBuy && item.status === "sold_out" && sale.items.some(({ status }) => status === "open"))
        shown = { ...heading, lead: "This option is sold out, but you can choose another." };
    return (
        <Step {...shown} buyer={buyer}>
            {above}
            {item.status === "scheduled" && item.opens_at && <Countdown label="Starts" to={item.opens_at} />}
            <Variants item={item} />
            {isWaiting && <WaitlistPlace buyer={buyer} entry={entry} />}
            {!isWaiting && isOpen && canBuy && <Buy buyer={buyer} item={item} />}
            {!isWaiting && hasWaitlist && (
                <OrderForm
                    buyer={buyer}
                    item={item}
                    label="Join the waitlist"
                    onSubmit={(buyer, quantity) => buyer.joinWaitlist(item.id, quantity)}
                />
            )}
            {!buyer && !hasWaitlist && item.status === "scheduled" && (
                <SignInLink>Sign in to be ready</SignInLink>
            )}
            {children}
        </Step>
    );
}
