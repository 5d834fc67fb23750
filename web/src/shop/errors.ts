// Puts the API's errors and the bank's declines into words for buyers.

import { FlashsaleError, type Payment } from "@flashsale/client";
import { type Key, t } from "./messages";
import { load } from "./storage";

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

const ERRORS: Record<string, Key> = {
    rate_limited: "error.busy",
    overloaded: "error.busy",
    unavailable: "error.unavailable",
    challenge_required: "error.challenge",
    not_admitted: "error.not_admitted",
    sale_not_started: "error.not_started",
    sale_paused: "error.paused",
    sale_ended: "error.ended",
    limit_reached: "error.limit",
    queue_full: "error.full",
    precondition_failed: "error.total_changed",
    idempotency_key_reused: "error.other_tab",
    conflict: "error.conflict",
    invalid_request: "error.invalid",
    forbidden: "error.forbidden",
};

/** Returns null if the next step explains what happened. */
export function explain(error: unknown): string | null {
    if (error instanceof BuyerError) return error.message;
    if (!(error instanceof FlashsaleError)) return t("error.unknown");
    // With a session, the buyer stays signed in while the provider cannot be reached.
    if (error.code === "unauthenticated") return load("session") ? t("error.offline") : null;
    if (error.code === "reservation_expired") return null;
    if (error.code === "sold_out") {
        const { available } = error.problem;
        return available ? t("error.only_left", { count: available }) : t("error.taken");
    }
    const { reason, policy, in_article } = error.problem;
    if (error.code === "access_code_refused")
        return t(reason === "used_up" ? "code.used_up" : "code.refused");
    if (policy === "declines") return t("error.too_many_declines");
    if (policy === "open_payments") return t("error.open_payments");
    if (policy === "wrong_codes") return t("code.too_many");
    if (reason === "mailbox_entered" || reason === "excluded") return t(`draw.${reason}`);
    if (reason === "out_of_stock" || reason === "email_unverified" || reason === "other_buyer_id")
        return t(`error.${reason}`);
    if (reason === "country_not_served") return t("error.country");
    if (reason === "total_too_small") return t("error.total_too_small");
    if (in_article) return t("error.limit_article");
    return t(ERRORS[error.code] ?? "error.offline");
}

// Other decline codes, such as `stolen_card`, must not be shown to the person who holds the card.
const DECLINES: Record<string, Key> = {
    insufficient_funds: "decline.insufficient_funds",
    expired_card: "decline.expired_card",
    incorrect_cvc: "decline.incorrect_cvc",
    incorrect_number: "decline.incorrect_number",
    processing_error: "decline.processing_error",
    authentication_required: "decline.authentication",
    payment_intent_authentication_failure: "decline.authentication",
    card_limit_reached: "decline.card_limit",
};

export function explainPayment({ code, decline_code }: NonNullable<Payment["error"]>): string {
    if (code === "payment_request_failed") return t("decline.unavailable");
    if (code === "payment_timed_out") return t("decline.timed_out");
    if (code === "payment_cancelled") return t("decline.cancelled");
    return t(DECLINES[decline_code ?? ""] ?? "decline.other");
}
