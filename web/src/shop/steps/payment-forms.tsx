// The two ways to collect a payment method: Stripe's Payment Element, and the simulator's test cards.

import type { Card, Reservation } from "@flashsale/client";
import type {
    ConfirmationTokenCreateParams,
    Stripe,
    StripeElementLocale,
    StripeElements,
} from "@stripe/stripe-js";
import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Button, Notice } from "../../shared/controls";
import type { Buyer } from "../buyer";
import { BuyerError } from "../errors";
import { PAGE_URL } from "../identity";
import { language, t } from "../messages";
import { sale } from "../sale";
import { loadScript } from "../scripts";

/** The release that the types of `@stripe/stripe-js` describe. */
const STRIPE_JS = "https://js.stripe.com/endive/stripe.js";

export type PaymentMethod = {
    /** Returns the fields for the payment request, or null if the form shows what is missing. */
    collect(reservation: Reservation): Promise<Card | null>;
    /** Shows the bank's dialog, and returns whether the buyer completed it. */
    authenticate?(clientSecret: string): Promise<boolean>;
};

type FormProps = {
    buyer: Buyer;
    reservation: Reservation;
    /** Receives the form once it can be used. */
    onReady: (method: PaymentMethod) => void;
};

const TEST_CARDS = [
    ["pm_card_visa", "pay.test.succeeds", "4242"],
    ["pm_card_chargeDeclined", "pay.test.declined", "0002"],
    ["pm_card_chargeDeclinedInsufficientFunds", "pay.test.insufficient", "9995"],
    ["pm_card_authenticationRequired", "pay.test.authentication", "3184"],
] as const;

export function TestCards({ onReady }: FormProps): JSX.Element {
    const [card, setCard] = useState<string>(TEST_CARDS[0][0]);
    useLayoutEffect(() => {
        onReady({ collect: () => Promise.resolve({ payment_method: card, return_url: PAGE_URL }) });
    }, [card, onReady]);
    return (
        <fieldset>
            <legend>{t("pay.test.card")}</legend>
            <div class="options">
                {TEST_CARDS.map(([id, label, digits]) => (
                    <label key={id}>
                        <input type="radio" name="card" checked={card === id} onChange={() => setCard(id)} />
                        <span>{t(label)}</span> <small class="number">•••• {digits}</small>
                    </label>
                ))}
            </div>
        </fieldset>
    );
}

async function loadStripe(buyer: Buyer): Promise<Stripe> {
    const [config] = await Promise.all([buyer.client.paymentConfig.retrieve(), loadScript(STRIPE_JS)]);
    if (!window.Stripe) throw new Error("Stripe.js did not start");
    return window.Stripe(config.publishable_key);
}

/** Stripe copies the address to the payment, for fraud checks, disputes and methods such as Afterpay. */
function tokenParams({ metadata }: Reservation): ConfirmationTokenCreateParams {
    const { name, phone, line1, line2, city, state, postal_code, country } = metadata;
    if (!name || !line1 || sale.settings?.no_delivery) return {};
    const address = {
        line1,
        line2: line2 ?? null,
        city: city ?? null,
        state: state ?? null,
        postal_code: postal_code ?? null,
        country: country ?? null,
    };
    return { shipping: { name, phone, address } };
}

async function collect(
    stripe: Stripe,
    elements: StripeElements,
    reservation: Reservation,
): Promise<Card | null> {
    const submitted = await elements.submit();
    const { error, confirmationToken } = submitted.error
        ? { error: submitted.error }
        : await stripe.createConfirmationToken({ elements, params: tokenParams(reservation) });
    // The Payment Element shows these beside its fields.
    if (error?.type === "validation_error") return null;
    if (!confirmationToken) throw new BuyerError(error?.message ?? t("pay.check_details"));
    // With a `return_url`, 3-D Secure leaves the page. Only methods other than cards need that.
    const isCard = confirmationToken.payment_method_preview.type === "card";
    return { confirmation_token: confirmationToken.id, return_url: isCard ? null : PAGE_URL };
}

export function PaymentElement({ buyer, reservation, onReady }: FormProps): JSX.Element {
    const container = useRef<HTMLDivElement>(null);
    const [attempt, setAttempt] = useState(0);
    const [status, setStatus] = useState<"loading" | "ready" | "failed">("loading");
    const [elements, setElements] = useState<StripeElements>();
    const { amount, currency } = reservation;
    const initialAmount = useRef(amount);

    useEffect(() => {
        const unmounted = new AbortController();
        const mount = (stripe: Stripe) => {
            if (!container.current || unmounted.signal.aborted) return;
            const colorPrimary = getComputedStyle(container.current).getPropertyValue("--link");
            const elements = stripe.elements({
                mode: "payment",
                amount: initialAmount.current,
                currency,
                captureMethod: "manual",
                ...(language !== "en" && { locale: language.split("-")[0] as StripeElementLocale }),
                appearance: { variables: { colorPrimary, borderRadius: "8px" } },
            });
            // A payment with Link has no card fingerprint, so it would evade a limit per card.
            const link = sale.page?.sale.max_orders_per_card ? "never" : "auto";
            const element = elements.create("payment", { wallets: { link } });
            element.on("ready", () => setStatus("ready"));
            element.on("loaderror", () => setStatus("failed"));
            element.mount(container.current);
            unmounted.signal.onabort = () => element.destroy();
            setElements(elements);
            onReady({
                collect: (reservation) => collect(stripe, elements, reservation),
                authenticate: async (clientSecret) =>
                    !(await stripe.handleNextAction({ clientSecret })).error,
            });
        };
        setStatus("loading");
        loadStripe(buyer)
            .then(mount)
            .catch(() => setStatus("failed"));
        return () => unmounted.abort();
    }, [buyer, currency, onReady, attempt]);
    // Wallets show this amount.
    useEffect(() => void elements?.update({ amount }), [elements, amount]);

    return (
        <div class="stack">
            {status === "loading" && (
                <div class="skeleton tall" role="img" aria-label={t("pay.form.loading")} />
            )}
            {status === "failed" && (
                <>
                    <Notice tone="danger">{t("pay.form.failed")}</Notice>
                    <Button onClick={() => setAttempt(attempt + 1)}>{t("pay.form.retry")}</Button>
                </>
            )}
            <div ref={container} />
        </div>
    );
}
