// Entering a draw, waiting for it, and its result. A winner continues to the checkout.

import type { Draw as DrawState, DrawEntry } from "@flashsale/client";
import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { drawOfferSeconds } from "../../shared/draws";
import { count, dateTime, isolate } from "../../shared/format";
import type { Buyer } from "../buyer";
import { until } from "../clock";
import { t } from "../messages";
import { Countdown, Facts, GiveUp, Message, Step } from "../parts";
import { type Item, sale } from "../sale";
import { SignIn } from "../sign-in";
import { type ChoiceProps, Choose, OrderForm, WaitlistPlace } from "./choose";
import { Variants } from "./options";

export function ProofLink(): JSX.Element | null {
    return sale.draw?.status === "done" ? (
        <p class="footnote">
            {t("draw.fair")}{" "}
            <a href={`/v1/groups/${sale.group}/draw/proof`} download={`${sale.group}-draw-proof.json`}>
                {t("draw.proof")}
            </a>
        </p>
    ) : null;
}

function Postponed({ draw }: { draw: DrawState }): JSX.Element | null {
    const times = draw.earlier_closing_times.map((time) => dateTime(time));
    return times.length ? (
        <p class="footnote">{t("draw.extended", { times: times.join(t("draw.then")) })}</p>
    ) : null;
}

function TimeToPay({ item, draw }: { item: Item; draw: DrawState }): JSX.Element | null {
    const wanted = draw.offer_seconds ?? drawOfferSeconds(item);
    const minutes = Math.floor((item.payment === "external" ? wanted : Math.min(wanted, 86_400)) / 60);
    if (item.payment === "none" || minutes < 2) return null;

    return (
        <p class="footnote">
            {minutes < 120
                ? t("draw.pay_minutes", { minutes })
                : t("draw.pay_hours", { hours: Math.floor(minutes / 60) })}
        </p>
    );
}

function Ticket({ entry, draw }: { entry: DrawEntry; draw: DrawState }): JSX.Element {
    const item = sale.item(entry.product_id);
    return (
        <Facts
            rows={{
                [t("product.option")]: sale.items.length > 1 && (item?.articleKey ? item.name : item?.label),
                [t("product.quantity")]: entry.quantity > 1 && count(entry.quantity),
                [t("draw.ticket")]: <code>{entry.ticket}</code>,
                [t("draw.commitment")]: draw.commitment && <code>{draw.commitment}</code>,
            }}
        />
    );
}

export function Draw({ buyer, item, draw }: ChoiceProps & { draw: DrawState }): JSX.Element {
    const entry = buyer?.entry;
    const isOpen = ["scheduled", "open"].includes(draw.status) && until(draw.closes_at) > 0;
    if (buyer && entry?.status === "entered")
        return <Entered buyer={buyer} item={item} entry={entry} draw={draw} isOpen={isOpen} />;

    const waitlisted = entry && buyer?.waitlists.get(entry.product_id);
    if (buyer && entry?.status === "lost" && waitlisted?.status === "waiting") {
        return (
            <Step icon="ticket" title={t("draw.lost.title")} lead={t("draw.lost.lead")} buyer={buyer}>
                <WaitlistPlace buyer={buyer} entry={waitlisted} />
                <Ticket entry={entry} draw={draw} />
                <ProofLink />
            </Step>
        );
    }
    if (entry || draw.status === "done" || draw.status === "purged") {
        const title = entry?.status === "lost" ? t("draw.lost.title") : t("draw.over.title");
        const lead = entry?.status === "won" ? t("draw.over.won") : t("draw.over.lead");
        return (
            <Choose buyer={buyer} item={item} canBuy={false} heading={{ icon: "ticket", title, lead }}>
                {entry && <Ticket entry={entry} draw={draw} />}
                {!buyer && !item.waitlist && <SignIn label="sign_in.to_see_result" />}
                <ProofLink />
            </Choose>
        );
    }
    if (!isOpen)
        return (
            <Step icon="ticket" title={t("draw.closed.title")} lead={t("draw.closed.lead")} buyer={buyer}>
                <Variants item={item} />
            </Step>
        );
    if (draw.opens_at && until(draw.opens_at) > 0) {
        return (
            <Step icon="ticket" title={t("draw.soon.title")} lead={t("draw.soon.lead")}>
                <Message text={draw.message} />
                <Countdown label="draw.opens" to={draw.opens_at} />
                <Variants item={item} />
                <OrderForm buyer={buyer} item={item} />
                {!buyer && <SignIn label="sign_in.to_be_ready" />}
            </Step>
        );
    }
    return (
        <Step icon="ticket" title={t("draw.enter")} lead={t("draw.enter_lead")} buyer={buyer}>
            <Message text={draw.message} />
            <Countdown label="draw.closes" to={draw.closes_at} />
            <Postponed draw={draw} />
            <TimeToPay item={item} draw={draw} />
            <Variants item={item} />
            <OrderForm
                buyer={buyer}
                item={item}
                label={t("draw.enter")}
                onSubmit={(buyer, quantity) => buyer.enterDraw(item.id, quantity)}
            />
            {!buyer && <SignIn label="sign_in.to_enter" joins="draw" />}
        </Step>
    );
}

type EnteredProps = ChoiceProps & { buyer: Buyer; entry: DrawEntry; draw: DrawState; isOpen: boolean };

function Entered({ buyer, item, entry, draw, isOpen }: EnteredProps): JSX.Element {
    const entered = sale.item(entry.product_id);
    return (
        <Step
            icon={until(draw.round_due_at) > 0 ? "ticket" : "spinner"}
            title={isOpen ? t("draw.entered.title") : t("draw.entered.waiting")}
            lead={t(
                buyer.getsMail("draw_win") && buyer.getsMail("draw_loss")
                    ? "draw.entered.lead_mail"
                    : "draw.entered.lead",
            )}
            buyer={buyer}
        >
            <Message text={draw.message} />
            {until(draw.round_due_at) > 0 && <Countdown label="draw.due" to={draw.round_due_at} />}
            <Postponed draw={draw} />
            <TimeToPay item={entered ?? item} draw={draw} />
            <Ticket entry={entry} draw={draw} />
            {draw.commitment && <p class="footnote">{t("draw.commitment_note")}</p>}
            <Variants item={item} />
            {entered && (entered.id !== item.id || item.needsChoice) && (
                <Notice>{t("draw.entered.other", { product: isolate(entered.name) })}</Notice>
            )}
            {isOpen && (
                <GiveUp
                    buyer={buyer}
                    label={t("draw.withdraw")}
                    warning={t("draw.withdraw_warning")}
                    action={() => buyer.withdraw()}
                />
            )}
        </Step>
    );
}
