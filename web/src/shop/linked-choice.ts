// Carries the buyer's choice in a sign-in's `state`, because a mail app can open the link in another browser.
// Of its eight hex digits, six identify the product and two are the quantity.
// A quantity of 0 means that the buyer has chosen only the product's article.
// On an order's page, the digits are the order's number instead.

import type { Order } from "@flashsale/client";
import { sale } from "./sale";
import { selection } from "./selection";

const QUANTITY_MAX = 0xff;

const hex = (value: number, digits: number) => value.toString(16).padStart(digits, "0");

/** FNV-1a. Unlike a position in the list, a hash stays valid when the products change. */
function tagOf(productId: string): string {
    let hash = 0x811c9dc5;
    for (const character of productId) hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
    return hex(hash & 0xffffff, 6);
}

export function choiceState(): string | undefined {
    const orderNumber = /[0-9a-f]{8}$/.exec(selection.orderId ?? "")?.[0];
    if (orderNumber) return orderNumber;

    const item = selection.item(null);
    if (!item) return undefined;

    const quantity = item.needsChoice ? 0 : Math.min(selection.quantityOf(item), QUANTITY_MAX);
    return tagOf(item.id) + hex(quantity, 2);
}

export function restoreChoice(signInId: string): void {
    const item = sale.items.find(({ id }) => tagOf(id) === signInId.slice(-8, -2));
    if (!item) return;

    const quantity = parseInt(signInId.slice(-2), 16);
    if (quantity) {
        selection.select(item.id);
        selection.setQuantity(item, quantity);
    } else {
        selection.browse(item);
    }
}

let linkedNumber: string | undefined;

/** Remembers a sign-in's state until the buyer's orders are known. */
export function expectOrder(signInId: string): void {
    linkedNumber = signInId.slice(-8);
}

export function openLinkedOrder(orders: Order[]): void {
    const order = orders.find(({ id }) => id.slice(-8) === linkedNumber);
    if (!order) return;
    linkedNumber = undefined;
    selection.showOrder(order.id);
}

/** Returns whether the sign-in was for a product, and not for an order. */
export function isForProduct(signInId: string): boolean {
    return sale.items.some(({ id }) => tagOf(id) === signInId.slice(-8, -2));
}
