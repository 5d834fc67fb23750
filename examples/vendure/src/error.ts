import { I18nError, LogLevel } from "@vendure/core";

export const MESSAGES = {
    FLASHSALE_UNAVAILABLE: "This limited item cannot be sold right now. Try again in a moment.",
    FLASHSALE_RESERVATION_REQUIRED: "This limited item needs a reservation. Reserve it or remove it.",
    FLASHSALE_RESERVATION_NOT_FOUND: "You have no such reservation. Sign in with the account that made it.",
    FLASHSALE_RESERVATION_ENDED: "The reservation has ended. Reserve the item again or remove it.",
    FLASHSALE_RESERVATION_USED: "The reservation belongs to another order.",
    FLASHSALE_ORDER_HAS_RESERVATION:
        "The order has another reservation. Pay for it or remove its items first.",
    FLASHSALE_NOT_FOR_SALE: "The shop cannot sell the reserved item. Contact the shop.",
};

/** An error for the buyer. The API reports `code` as `extensions.code`. */
export class Refusal extends I18nError {
    constructor(code: keyof typeof MESSAGES) {
        super(MESSAGES[code], {}, code, LogLevel.Verbose);
    }
}
