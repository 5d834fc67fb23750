// Entering a draw, waiting for it, and its result. A winner continues to the checkout.

import type { Draw as DrawState, DrawEntry } from "@flashsale/client";
import type { JSX } from "preact";
import { count, dateTime } from "../../shared/format";
import type { Buyer } from "../buyer";
import { until } from "../clock";
import { Countdown, Facts, GiveUp, Message, SignInLink, Step } from "../parts";
import { sale } from "../sale";
import { type ChoiceProps, Choose, OrderForm, Variants, WaitlistPlace } from "./choose";

export function ProofLink(): JSX.Element | null {
    return sale.draw?.status === "done" ? (
        <p class="footnote">
            Anyone can check that the draw was fair.{" "}
            <a href={`/v1/groups/${sale.group}/draw/proof`} download={`${sale.group}-draw-proof.json`}>
                Download the proof
            </a>
        </p>
    ) : null;
}

function Postponed({ draw }: { draw: DrawState }): JSX.Element | null {
    const times = draw.earlier_closing_times.map((time) => dateTime(time));
    return times.length ? (
        <p class="footnote">Entries were extended. They were to close at {times.join(", then ")}.</p>
    ) : null;
}

function Ticket({ entry, draw }: { entry: DrawEntry; draw: DrawState }): JSX.Element {
    return (
        <Facts
            rows={{
                Option: sale.items.length > 1 && sale.item(entry.product_id)?.label,
                Quantity: entry.quantity > 1 && count(entry.quantity),
                "Your ticket": <code>{entry.ticket}</code>,
                Commitment: draw.commitment && <code>{draw.commitment}</code>,
            }}
        />
    );
}

export function Draw({ buyer, item, draw }: ChoiceProps & { draw: DrawState }): JSX.Element {
    const entry = buyer?.entry;
    const isOpen = ["scheduled", "open"].includes(draw.status) && until(draw.closes_at) > 0;
    if (buyer && entry?.status === "entered")
        return <Entered buyer={buyer} entry={entry} draw={draw} isOpen={isOpen} />;

    const waitlisted = entry && buyer?.waitlists.get(entry.product_id);
    if (buyer && entry?.status === "lost" && waitlisted?.status === "waiting") {
        return (
            <Step
                icon="ticket"
                title="You were not drawn this time"
                lead="You are now on the waitlist. If a winner does not pay, we may hold their item for you and show it on this page."
                buyer={buyer}
            >
                <WaitlistPlace buyer={buyer} entry={waitlisted} />
                <Ticket entry={entry} draw={draw} />
                <ProofLink />
            </Step>
        );
    }
    if (entry || draw.status === "done" || draw.status === "purged") {
        const title = entry?.status === "lost" ? "You were not drawn this time" : "The draw is over";
        const lead =
            entry?.status === "won" ? "You were one of the winners." : "The winners have been drawn.";
        return (
            <Choose buyer={buyer} item={item} canBuy={false} heading={{ icon: "ticket", title, lead }}>
                {entry && <Ticket entry={entry} draw={draw} />}
                {!buyer && !item.waitlist && <SignInLink>Sign in to see your result</SignInLink>}
                <ProofLink />
            </Choose>
        );
    }
    if (!isOpen)
        return (
            <Step
                icon="ticket"
                title="Entries have closed"
                lead="The winners will be drawn shortly."
                buyer={buyer}
            />
        );
    if (draw.opens_at && until(draw.opens_at) > 0) {
        return (
            <Step
                icon="ticket"
                title="The draw opens soon"
                lead="Every entry has the same chance, whenever it is made."
            >
                <Message text={draw.message} />
                <Countdown label="Entries open" to={draw.opens_at} />
                {!buyer && <SignInLink>Sign in to be ready</SignInLink>}
            </Step>
        );
    }
    return (
        <Step
            icon="ticket"
            title="Enter the draw"
            lead="Every entry has the same chance. Entering is free."
            buyer={buyer}
        >
            <Message text={draw.message} />
            <Countdown label="Entries close" to={draw.closes_at} />
            <Postponed draw={draw} />
            <Variants item={item} />
            <OrderForm
                buyer={buyer}
                item={item}
                label="Enter the draw"
                onSubmit={(buyer, quantity) => buyer.enterDraw(item.id, quantity)}
            />
        </Step>
    );
}

type EnteredProps = { buyer: Buyer; entry: DrawEntry; draw: DrawState; isOpen: boolean };

function Entered({ buyer, entry, draw, isOpen }: EnteredProps): JSX.Element {
    return (
        <Step
            icon={until(draw.round_due_at) > 0 ? "ticket" : "spinner"}
            title={isOpen ? "You are in the draw" : "Waiting for the result"}
            lead="Come back to this page for your result. Winners have a limited time to pay."
            buyer={buyer}
        >
            <Message text={draw.message} />
            {until(draw.round_due_at) > 0 && <Countdown label="Winners are drawn" to={draw.round_due_at} />}
            <Postponed draw={draw} />
            <Ticket entry={entry} draw={draw} />
            {draw.commitment && (
                <p class="footnote">
                    The commitment is a fingerprint of all entries. Save it and your ticket now to check the
                    result later.
                </p>
            )}
            {isOpen && (
                <GiveUp
                    buyer={buyer}
                    label="Withdraw my entry"
                    warning="You will no longer be in the draw."
                    action={() => buyer.withdraw()}
                />
            )}
        </Step>
    );
}
