// The steps of a reservation: contact details, the shop's charges, payment, and how it ended.

import type { Reservation } from "@flashsale/client";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Button, Notice } from "../../shared/controls";
import { money } from "../../shared/format";
import type { Buyer } from "../buyer";
import { handOverUrl } from "../identity";
import { Facts, Form, GiveUp, Step, type Heading, Timer } from "../parts";
import { sale } from "../sale";
import { load, store } from "../storage";
import { address, ContactFields, enteredContact, needsContact } from "./contact";
import { ProofLink } from "./draw";
import { Payment } from "./payment";

type Props = { buyer: Buyer; reservation: Reservation };

/** Returns the heading for a hold that the buyer got without asking for it just now. */
function offerHeading({ buyer, reservation }: Props): Heading | null {
    const heading = {
        icon: "check",
        tone: "success",
        lead: "Complete your order before the time runs out.",
    } as const;
    if (buyer.entry?.reservation_id === reservation.id) return { ...heading, title: "You won the draw" };
    const isOffer = buyer.waitlists.get(reservation.product_id)?.reservation_id === reservation.id;
    return isOffer ? { ...heading, title: "An item is available for you" } : null;
}

export function Checkout({ buyer, reservation }: Props): JSX.Element {
    const [isEditing, setEditing] = useState(false);
    const item = sale.reserved(reservation.product_id);
    const waitlistId = item?.waitlist && item.id;
    useEffect(() => {
        if (waitlistId) buyer.checkWaitlist(waitlistId);
    }, [buyer, waitlistId]);

    const offer = offerHeading({ buyer, reservation });
    const isHeld = reservation.status === "held";
    // The shop bases its charges on the address, so the server refuses changes after it has set them.
    const canEdit = isHeld && !reservation.charges && sale.page?.shop.contact !== "none";
    const timer = <Timer label="We are holding your order for" to={reservation.expires_at} />;
    const footer = isHeld && (
        <>
            <GiveUp
                buyer={buyer}
                label={offer ? "Decline the offer" : "Cancel the order"}
                warning="Your items will go to someone else."
                action={() => buyer.cancel(reservation)}
            />
            {offer && <ProofLink />}
        </>
    );

    if (canEdit && (isEditing || needsContact(reservation))) {
        const title = sale.page?.shop.contact === "email" ? "Contact details" : "Shipping details";
        const submit = async () =>
            (await buyer.setContact(reservation, enteredContact(buyer))) && setEditing(false);
        return (
            <Step {...(offer ?? { title })} buyer={buyer}>
                {timer}
                <Form onSubmit={submit}>
                    <ContactFields buyer={buyer} />
                    <Button type="submit" variant="primary" busy={buyer.busy === "continue"}>
                        Continue to payment
                    </Button>
                </Form>
                {footer}
            </Step>
        );
    }

    const heading = (sale.page?.shop.contact === "none" && offer) || { title: "Payment" };
    const details = (
        <>
            {isHeld && timer}
            {reservation.metadata.email && (
                <div class="review">
                    <Facts
                        rows={{
                            Email: reservation.metadata.email,
                            "Ship to": address(reservation).replaceAll("\n", ", "),
                        }}
                    />
                    {canEdit && (
                        <button
                            type="button"
                            class="link"
                            aria-label="Change contact details"
                            onClick={() => setEditing(true)}
                        >
                            Change
                        </button>
                    )}
                </div>
            )}
        </>
    );
    if (item?.payment === "external" || !sale.page?.payment_form) {
        const url = sale.page?.shop.checkout_url;
        // A released payment leaves no trace in the reservation, so the page records that the buyer left to pay.
        const recordLeaving = () =>
            addEventListener("pagehide", () => store("left-to-pay", reservation.id), { once: true });
        const paying = {
            title: "Waiting for your payment",
            lead: "This page updates by itself when the shop has received it.",
        };
        return (
            <Step
                {...(isHeld ? { lead: url && "You pay in the shop’s own checkout.", ...heading } : paying)}
                buyer={buyer}
            >
                {isHeld && load("left-to-pay") === reservation.id && (
                    <Notice tone="warning">
                        Your order is not paid yet. If your payment did not go through, try again.
                    </Notice>
                )}
                {details}
                {url ? (
                    <a
                        class="button primary"
                        href={handOverUrl(url, { reservation_id: reservation.id })}
                        onClick={recordLeaving}
                    >
                        {isHeld
                            ? `Pay ${money(reservation.amount, reservation.currency)} at the shop`
                            : "Return to the shop’s checkout"}
                    </a>
                ) : (
                    <Notice>
                        To pay, contact the shop and quote <code>{reservation.id}</code>.
                    </Notice>
                )}
                {footer}
            </Step>
        );
    }
    if (isHeld && item?.require_charges && !reservation.charges) {
        return (
            <Step
                icon="spinner"
                title="Calculating your total"
                lead="The shop is adding shipping and taxes. You see the total before you pay."
                buyer={buyer}
            >
                {details}
                {footer}
            </Step>
        );
    }
    return (
        <Payment buyer={buyer} reservation={reservation} heading={heading} above={details}>
            {footer}
        </Payment>
    );
}

export function Outcome({ buyer, reservation }: Props): JSX.Element {
    const back = (label: string, variant?: "primary") => (
        <Button variant={variant} onClick={() => buyer.dismiss(reservation)}>
            {label}
        </Button>
    );
    if (reservation.status !== "paid") {
        const isExpired = reservation.status === "expired";
        const lead = isExpired
            ? "The time to pay ran out, so we released your items."
            : "If you did not cancel it yourself, contact the shop to find out why.";
        return (
            <Step
                icon={isExpired ? "clock" : "info"}
                title={isExpired ? "Your reservation has expired" : "Your reservation was cancelled"}
                lead={
                    sale.reserved(reservation.product_id)?.payment === "provider"
                        ? `${lead} You have not been charged.`
                        : lead
                }
            >
                {back("Back to the sale", "primary")}
            </Step>
        );
    }
    const { order } = buyer;
    if (order?.status === "cancelled") {
        return (
            <Step
                icon="info"
                title="Your order was cancelled"
                lead="Your bank did not complete the payment. You have not been charged."
            >
                {back("Back to the sale", "primary")}
            </Step>
        );
    }
    const allowed = sale.items.filter((item) => item.status !== "closed" && buyer.allowance(item) > 0);
    const canBuyMore = sale.mode !== "draw" && allowed.some(({ id }) => id === reservation.product_id);
    const isRefunded = order?.status === "refunded";
    const state = buyer.uncapturedId ? "We are completing your payment." : "Your order is confirmed.";
    return (
        <Step
            icon={isRefunded ? "info" : "check"}
            tone={isRefunded ? undefined : "success"}
            title={isRefunded ? "Your order was refunded" : "Thank you for your order"}
            lead={`${isRefunded ? "" : state} Keep the order number in case you need to contact the shop.`}
        >
            <Facts
                rows={{
                    "Order number": <code>{reservation.order_id}</code>,
                    Email: reservation.metadata.email,
                    "Ship to": address(reservation),
                }}
            />
            {(sale.mode === "draw" || allowed.length > 0) &&
                back(canBuyMore ? "Buy more" : "Back to the sale")}
            <ProofLink />
        </Step>
    );
}
