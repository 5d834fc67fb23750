// The waiting room of a group in queue mode.

import type { Place, QueueStatus } from "@flashsale/client";
import type { JSX } from "preact";
import { Button } from "../../shared/controls";
import { count } from "../../shared/format";
import type { Buyer } from "../buyer";
import { Countdown, Figure, GiveUp, Message, SignInLink, Step, Timer } from "../parts";
import { sale } from "../sale";
import { type ChoiceProps, Choose, WaitlistPlace } from "./choose";

function estimate(queue: Place | QueueStatus | null): string | undefined {
    if (queue?.stock_unlikely_to_last) return "Stock is unlikely to last until your turn.";
    const seconds = queue?.estimated_wait_seconds;
    if (seconds === null || seconds === undefined) return undefined;
    const minutes = Math.round(seconds / 60);
    if (seconds < 60) return "Estimated wait: less than a minute";
    if (minutes < 90) return `Estimated wait: about ${minutes} ${minutes === 1 ? "minute" : "minutes"}`;
    return `Estimated wait: about ${Math.round(minutes / 60)} hours`;
}

function Leave({ buyer }: { buyer: Buyer }): JSX.Element {
    return (
        <GiveUp
            buyer={buyer}
            label="Leave the queue"
            warning="You will lose your place in the queue."
            action={() => buyer.leaveQueue()}
        />
    );
}

/** A waitlist entry stays valid whatever the state of the queue. */
function Waitlisted({ buyer, item }: ChoiceProps): JSX.Element | null {
    const entry = buyer?.waitlists.get(item.id);
    return buyer && entry?.status === "waiting" ? <WaitlistPlace buyer={buyer} entry={entry} /> : null;
}

export function Queue({ buyer, item }: ChoiceProps): JSX.Element {
    const place = buyer?.place;
    const { state, message } = place ?? sale.queue ?? {};
    if (state === "ended")
        return <Step icon="info" title="The sale has ended" lead="Thank you for your interest." />;
    if (!buyer || !place) return <Join buyer={buyer} item={item} />;
    if (place.status === "admitted" && place.expires_at) {
        return (
            <Choose
                buyer={buyer}
                item={item}
                heading={{
                    icon: "check",
                    tone: "success",
                    title: "It’s your turn",
                    lead: "Make your choice before the time runs out.",
                }}
                above={
                    <>
                        <Timer label="Time left to choose" to={place.expires_at} />
                        <Message text={message} />
                    </>
                }
            >
                <Leave buyer={buyer} />
            </Choose>
        );
    }
    // Waitlists get restocked units before the queue does, so the page must offer them here.
    if (state === "sold_out") {
        const isWaiting = place.status === "waiting";
        const lead = isWaiting
            ? "You keep your place in the queue in case more become available."
            : "All items have been sold.";
        return (
            <Choose
                buyer={buyer}
                item={item}
                canBuy={false}
                heading={{ icon: "info", title: "Sold out", lead }}
                above={<Message text={message} />}
            >
                {isWaiting && <Leave buyer={buyer} />}
            </Choose>
        );
    }
    return place.status === "waiting" ? (
        <Waiting buyer={buyer} item={item} place={place} />
    ) : (
        <Join buyer={buyer} item={item} />
    );
}

function Join({ buyer, item }: ChoiceProps): JSX.Element {
    const { state, opens_at, waiting, message } = sale.queue ?? {};
    const startsAt = state === "scheduled" ? opens_at : sale.opensAt;
    const status = buyer?.place?.status;
    if (buyer && sale.items.every((item) => buyer.allowance(item) < 1)) {
        return (
            <Step
                icon="check"
                tone="success"
                title="You have your order"
                lead="You have reached the limit per customer."
            />
        );
    }
    let [title, lead] = ["Join the queue", "To keep this sale fair, we let people in one after another."];
    if (state === "scheduled")
        lead = "Everyone who joins before the start gets a random place, so there is no need to hurry.";
    if (state === "sold_out")
        [title, lead] = ["Sold out", "Join the queue to get a turn if more become available."];
    if (status === "expired")
        [title, lead] = [
            "Your turn has ended",
            "The time to choose ran out. You can join again at the back.",
        ];
    if (status === "done") [title, lead] = ["You have had your turn", "To buy more, join again at the back."];
    return (
        <Step icon={status ? "clock" : "people"} title={title} lead={lead} buyer={buyer}>
            <Message text={message} />
            {startsAt ? (
                <Countdown label="Starts" to={startsAt} />
            ) : (
                !!waiting && (
                    <Figure label="People waiting" value={count(waiting)} note={estimate(sale.queue)} />
                )
            )}
            {buyer ? (
                <Button variant="primary" busy={buyer.busy === "continue"} onClick={() => buyer.joinQueue()}>
                    Join the queue
                </Button>
            ) : (
                <SignInLink>Sign in to join</SignInLink>
            )}
            <Waitlisted buyer={buyer} item={item} />
        </Step>
    );
}

function Waiting({ buyer, item, place }: ChoiceProps & { buyer: Buyer; place: Place }): JSX.Element {
    const { state, position, opens_at } = place;
    const isEarly = state === "scheduled";
    const startsAt = isEarly ? opens_at : sale.opensAt;
    const notes: Partial<Record<Place["state"], string>> = {
        shuffling: "Places are being drawn.",
        paused: "The queue is paused. You keep your place.",
        waiting_for_stock: "No items are free right now. The queue moves when some are.",
    };
    return (
        <Step
            icon="people"
            title={isEarly ? "You are in the waiting room" : "You are in the queue"}
            lead={
                isEarly
                    ? "When the sale starts, everyone here gets a random place in the queue."
                    : "Keep this page open to see when it is your turn. Reloading does not change your place."
            }
            buyer={buyer}
        >
            {startsAt && <Countdown label="Starts" to={startsAt} />}
            {!isEarly && (
                <Figure
                    label="Your place"
                    value={position ? count(position) : "…"}
                    note={
                        place.stock_unlikely_to_last || startsAt
                            ? estimate(place)
                            : (notes[state] ?? estimate(place))
                    }
                />
            )}
            <Message text={place.message} />
            <Leave buyer={buyer} />
            <Waitlisted buyer={buyer} item={item} />
        </Step>
    );
}
