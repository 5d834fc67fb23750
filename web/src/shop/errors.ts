// Puts the API's errors and the bank's declines into words for buyers.

import { FlashsaleError, type Payment } from "@flashsale/client";

/** An error whose message is written for the buyer. */
export class BuyerError extends Error {}

export function hasCode(error: unknown, ...codes: string[]): boolean {
    return error instanceof FlashsaleError && codes.includes(error.code);
}

/** Resolves to null if the object does not exist, or the group's mode has no such objects. */
export async function optional<T>(request: Promise<T>): Promise<T | null> {
    try {
        return await request;
    } catch (error) {
        if (hasCode(error, "not_found", "conflict")) return null;
        throw error;
    }
}

const BUSY = "The shop is very busy. Wait a moment and try again.";
const ERRORS: Record<string, string> = {
    rate_limited: BUSY,
    overloaded: BUSY,
    challenge_required: "We could not confirm that you are human. Try again.",
    not_admitted: "It is not your turn right now.",
    sale_not_started: "The sale has not started yet.",
    sale_paused: "The sale is paused. Try again when it continues.",
    sale_ended: "The sale has ended.",
    limit_reached: "That is more than the limit per customer.",
    queue_full: "No more people can join right now. Try again later.",
    precondition_failed:
        "The total has changed. You have not been charged. Check the new total and pay again.",
    idempotency_key_reused: "You have already done this in another tab. This page will update in a moment.",
    conflict: "Something changed in the meantime. Check this page and try again.",
    invalid_request: "The shop could not accept these details. Check them and try again.",
    forbidden: "Your account cannot do this. Contact the shop.",
};

/** Returns null if the next step explains what happened. */
export function explain(error: unknown): string | null {
    if (error instanceof BuyerError) return error.message;
    if (!(error instanceof FlashsaleError)) return "Something went wrong. Try again.";
    if (hasCode(error, "unauthenticated", "reservation_expired")) return null;
    if (error.code === "sold_out") {
        const { available } = error.problem;
        return available
            ? `Only ${available} left. Choose a smaller quantity.`
            : "The last one has just been taken.";
    }
    return ERRORS[error.code] ?? "We could not reach the shop. Check your connection and try again.";
}

// Other decline codes, such as `stolen_card`, must not be shown to the person who holds the card.
const DECLINES: Record<string, string> = {
    insufficient_funds: "Your card has insufficient funds.",
    expired_card: "Your card has expired.",
    incorrect_cvc: "Your card’s security code is incorrect.",
    incorrect_number: "Your card number is incorrect.",
    processing_error: "Your bank could not process the payment.",
    authentication_required: "Your bank could not confirm that it is you.",
    payment_intent_authentication_failure: "Your bank could not confirm that it is you.",
};

export function explainPayment({ code, decline_code }: NonNullable<Payment["error"]>): string {
    if (code === "payment_request_failed") return "The shop cannot take payments right now. Try again later.";
    if (code === "payment_timed_out") return "The payment was not confirmed in time.";
    if (code === "payment_cancelled") return "The payment was cancelled.";
    return DECLINES[decline_code ?? ""] ?? "Your card was declined.";
}
