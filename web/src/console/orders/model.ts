// What is left of an order to refund.

import type { Order, OrderLine, Refund } from "@flashsale/client";

/** Some units of one line. */
export type Units = { line: OrderLine; quantity: number };

export function isFinal({ status }: Order): boolean {
    return status === "refunded" || status === "cancelled";
}

export function refundableAmount(order: Order, refunds: Refund[]): number {
    const pending = refunds.reduce((sum, { status, amount }) => sum + (status === "pending" ? amount : 0), 0);
    return (order.captured_amount ?? order.amount) - order.refunded_amount - pending;
}

export function refundableUnits({ lines }: Order): Units[] {
    return lines
        .map((line) => ({ line, quantity: line.quantity - line.refunded_quantity }))
        .filter(({ quantity }) => quantity > 0);
}

export function canRefund(order: Order, refunds: Refund[]): boolean {
    if (isFinal(order)) return false;
    if (order.amount === 0 || refundableAmount(order, refunds) > 0) return true;
    // Refunds of lines can use up the money and leave units, such as a free ticket.
    return order.lines.some((line) => line.refunded_quantity > 0) && refundableUnits(order).length > 0;
}

export function totalQuantity(units: Units[]): number {
    return units.reduce((sum, { quantity }) => sum + quantity, 0);
}
