// The waiting room of a group in queue mode.

import type { Place, QueueStatus } from "@flashsale/client";
import type { JSX } from "preact";
import { Button } from "../../shared/controls";
import { count } from "../../shared/format";
import type { Buyer } from "../buyer";
import { t } from "../messages";
import { Countdown, Figure, GiveUp, Message, Step, Timer, waitText } from "../parts";
import { follow } from "../queue-place";
import { sale } from "../sale";
import { SignIn } from "../sign-in";
import { type ChoiceProps, Choose, ChooseAhead, WaitlistPlace } from "./choose";

function estimate(queue: Place | QueueStatus | null): string | undefined {
    if (queue?.stock_unlikely_to_last) return t("queue.unlikely");
    return waitText(queue?.estimated_wait_seconds);
}

/** A queue waits for a scheduled product even if its quota is full. Freed room then goes to the queue. */
function isSoldOut(state: QueueStatus["state"] | undefined): boolean {
    const isGone = sale.items.every(
        ({ status, held, isHidden }) =>
            isHidden || status === "closed" || (status === "sold_out" && held === 0),
    );
    return state === "sold_out" || (state === "waiting_for_stock" && isGone);
}

function Leave({ buyer }: { buyer: Buyer }): JSX.Element {
    return (
        <GiveUp
            buyer={buyer}
            label={t("queue.leave")}
            warning={t("queue.leave_warning")}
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
    const place = buyer && (follow(buyer.place) ?? buyer.place);
    const { state, message } = place ?? sale.queue ?? {};
    if (state === "ended")
        return <Step icon="info" title={t("choose.ended.title")} lead={t("choose.ended.lead")} />;
    if (!buyer || !place) return <Join buyer={buyer} item={item} />;
    if (place.status === "admitted" && place.expires_at) {
        return (
            <Choose
                buyer={buyer}
                item={item}
                heading={{
                    icon: "check",
                    tone: "success",
                    title: t("queue.turn.title"),
                    lead: t("queue.turn.lead"),
                    isUrgent: true,
                }}
                above={
                    <>
                        <Timer label={t("queue.turn.timer")} to={place.expires_at} />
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
        const lead = isWaiting ? t("queue.sold_out.waiting") : t("queue.sold_out.lead");
        return (
            <Choose
                buyer={buyer}
                item={item}
                canBuy={false}
                heading={{ icon: "info", title: t("product.sold_out"), lead }}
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
            <Step icon="check" tone="success" title={t("queue.ordered")} lead={t("choose.limit_reached")} />
        );
    }
    let [title, lead] = [t("queue.join"), t("queue.join_lead")];
    if (state === "scheduled") lead = t("queue.join_early");
    if (isSoldOut(state)) [title, lead] = [t("product.sold_out"), t("queue.sold_out.join")];
    if (status === "expired") [title, lead] = [t("queue.expired.title"), t("queue.expired.lead")];
    if (status === "done") [title, lead] = [t("queue.done.title"), t("queue.done.lead")];
    return (
        <Step icon={status ? "clock" : "people"} title={title} lead={lead} buyer={buyer}>
            <Message text={message} />
            {startsAt ? (
                <Countdown label="time.starts" to={startsAt} />
            ) : (
                !!waiting && (
                    <Figure
                        label={t("queue.waiting_count")}
                        value={count(waiting)}
                        note={estimate(sale.queue)}
                    />
                )
            )}
            {buyer ? (
                <Button variant="primary" busy={buyer.busy === "continue"} onClick={() => buyer.joinQueue()}>
                    {t("queue.join")}
                </Button>
            ) : (
                <SignIn label="sign_in.to_join" joins="queue" />
            )}
            <Waitlisted buyer={buyer} item={item} />
            <ChooseAhead buyer={buyer} item={item} />
        </Step>
    );
}

function Waiting({ buyer, item, place }: ChoiceProps & { buyer: Buyer; place: Place }): JSX.Element {
    const { state, position, opens_at } = place;
    const isEarly = state === "scheduled";
    const startsAt = isEarly ? opens_at : sale.opensAt;
    const notes: Partial<Record<Place["state"], string>> = {
        shuffling: t("queue.shuffling"),
        paused: t("queue.paused"),
        waiting_for_stock: t("queue.no_stock"),
    };
    const phase = isEarly ? "early" : "waiting";
    const heading = isSoldOut(state)
        ? { title: t("product.sold_out"), lead: t("queue.sold_out.waiting") }
        : { title: t(`queue.${phase}.title`), lead: t(`queue.${phase}.lead`) };
    return (
        <Step icon="people" {...heading} buyer={buyer}>
            {startsAt && <Countdown label="time.starts" to={startsAt} />}
            {!isEarly && (
                <Figure
                    label={t("queue.place")}
                    value={position ? count(position) : "…"}
                    note={
                        place.stock_unlikely_to_last || startsAt
                            ? estimate(place)
                            : (notes[state] ?? estimate(place))
                    }
                />
            )}
            <Message text={place.message} />
            <Waitlisted buyer={buyer} item={item} />
            <ChooseAhead buyer={buyer} item={item} />
            <Leave buyer={buyer} />
        </Step>
    );
}
