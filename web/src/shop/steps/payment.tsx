// Payment through the provider, including declines and 3-D Secure.

import type { Reservation } from "@flashsale/client";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button, Notice } from "../../shared/controls";
import { money } from "../../shared/format";
import type { Buyer } from "../buyer";
import { now } from "../clock";
import { explainPayment } from "../errors";
import { t } from "../messages";
import { Form, Icon, Step, type Heading, Timer } from "../parts";
import { sale } from "../sale";
import { Totals } from "../summary";
import { PaymentElement, type PaymentMethod, TestCards } from "./payment-forms";

const ATTEMPTS_MAX = 3;
/** The limit that also includes the attempts that do not count. */
const ALL_ATTEMPTS_MAX = 10;
/** After the bank's check, the server needs a moment to learn its result from the provider. */
const BANK_RESULT_MS = 15_000;

// The provider appends the payment's client secret to the return URL. It must not stay in the address bar.
let isBackFromBank = new URLSearchParams(location.search).has("payment_intent");
if (isBackFromBank) history.replaceState(history.state, "", location.pathname + location.hash);

function attemptsLeft(buyer: Buyer, { id, payment }: Reservation): number {
    const uncounted = buyer.saved.uncounted?.filter((attempt) => attempt.startsWith(id)).length ?? 0;
    return Math.min(ATTEMPTS_MAX + uncounted, ALL_ATTEMPTS_MAX) - (payment?.try ?? 0);
}

type PaymentProps = {
    buyer: Buyer;
    reservation: Reservation;
    heading: Heading;
    /** Shown above and below the form while the buyer can still change or cancel the order. */
    above: ComponentChildren;
    children: ComponentChildren;
};

export function Payment({ buyer, reservation, heading, above, children }: PaymentProps): JSX.Element {
    const { payment } = reservation;
    const [method, setMethod] = useState<PaymentMethod>();
    /** The attempt that this tab started. Other tabs, and this one after a reload, wait for a click. */
    const ownAttempt = useRef<number | null>(null);
    const [bank, setBank] = useState({
        attempt: isBackFromBank ? payment?.try : undefined,
        until: now() + BANK_RESULT_MS,
    });
    isBackFromBank = false;

    const isPaying = reservation.status === "paying";
    const action = isPaying && payment?.status === "requires_action" ? payment.next_action : null;
    const authenticate = async () => {
        const url = action?.redirect_to_url?.url;
        if (url && /^https?:/.test(url)) return location.assign(url);
        if (!action?.client_secret || !method?.authenticate) return;
        setBank({ attempt: payment?.try, until: Infinity });
        // It throws if the payment no longer waits for the buyer. The next poll then has the result.
        const isCompleted = await method.authenticate(action.client_secret).catch(() => true);
        if (isCompleted) buyer.expectChange();
        else await buyer.abandonPayment(reservation);
        setBank({ attempt: payment?.try, until: now() + BANK_RESULT_MS });
    };
    useEffect(() => {
        if (!action || ownAttempt.current !== payment?.try) return;
        ownAttempt.current = null;
        void authenticate();
    });

    const pay = () =>
        buyer.pay(reservation, async () => {
            ownAttempt.current = (payment?.try ?? 0) + 1;
            return (await method?.collect(reservation)) ?? null;
        });

    const left = attemptsLeft(buyer, reservation);
    const isExhausted = !isPaying && left < 1;
    const isAtBank =
        ownAttempt.current === payment?.try || (bank.attempt === payment?.try && now() < bank.until);
    const needsBuyer = action && !isAtBank;
    let shown = heading;
    if (isPaying) {
        const lead = payment?.status === "queued" ? t("pay.queued") : t("pay.wait");
        shown = {
            icon: "spinner",
            title: payment?.status === "cancelling" ? t("pay.cancelling") : t("pay.processing"),
            lead,
        };
    }
    if (needsBuyer)
        shown = {
            icon: "lock",
            title: t("pay.bank.title"),
            lead: t("pay.bank.lead"),
        };
    if (isExhausted)
        shown = {
            icon: "info",
            title: t("pay.failed.title"),
            lead: t("pay.failed.lead"),
        };

    const Method = sale.page?.payment_form === "stripe" ? PaymentElement : TestCards;
    return (
        <Step {...shown} buyer={buyer}>
            {needsBuyer && payment && (
                <>
                    <Timer label={t("pay.bank.timer")} to={payment.pay_by} />
                    <Button
                        variant="primary"
                        busy={!method && !action.redirect_to_url}
                        onClick={authenticate}
                    >
                        {t("pay.bank.continue")}
                    </Button>
                    <Button busy={buyer.busy === "give-up"} onClick={() => buyer.abandonPayment(reservation)}>
                        {t("pay.other_card")}
                    </Button>
                </>
            )}
            {!isPaying && payment?.error && !buyer.error && (
                <Notice tone="danger">
                    {explainPayment(payment.error)} {t("pay.not_charged")}{" "}
                    {left > 0 &&
                        t(left === 1 ? "pay.one_attempt_left" : "pay.attempts_left", { count: left })}
                </Notice>
            )}
            {!isPaying && !isExhausted && above}
            {/* Hidden rather than removed, so that the details are still there after a decline. */}
            <div hidden={isPaying || isExhausted}>
                <Form onSubmit={pay}>
                    <Method buyer={buyer} reservation={reservation} onReady={setMethod} />
                    {sale.rates && <Totals purchase={reservation} />}
                    <Button
                        type="submit"
                        variant="primary"
                        disabled={!method}
                        busy={buyer.busy === "continue"}
                    >
                        {t("pay.button", { amount: money(reservation.amount, reservation.currency) })}
                    </Button>
                    <p class="footnote">
                        <Icon name="lock" />
                        {Method === TestCards ? t("pay.test_note") : t("pay.stripe_note")}
                    </p>
                </Form>
            </div>
            {!isPaying && children}
        </Step>
    );
}
