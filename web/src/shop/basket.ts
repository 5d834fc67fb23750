// The lines that the buyer has collected for a cart. They hold nothing.

import type { CartLine } from "@flashsale/client";
import { type Item, sale } from "./sale";
import { load, store, watch } from "./storage";
import { notify } from "./updates";

const LINES_MAX = 20;
const storageKey = `${sale.group} basket`;
watch(storageKey, notify);

function canShareCart(a: Item, b: Item): boolean {
    const isOneFree = a.price.amount === 0 || b.price.amount === 0;
    return a.price.currency === b.price.currency && (isOneFree || a.payment === b.payment);
}

/** Returns the item whose `payment` applies to a cart, as the server chooses it. */
export function payingItem(items: Item[]): Item | undefined {
    return (
        items.find(({ price }) => price.amount > 0) ??
        items.find(({ payment }) => payment !== "none") ??
        items[0]
    );
}

type CountedLine = CartLine & { returned_quantity?: number };

/** Returns how many more units of the item the limits per buyer allow beside these lines. */
export function allowance(item: Item, lines: CountedLine[]): number {
    const owned = (isCounted: (productId: string) => boolean) =>
        lines
            .filter(({ product_id }) => isCounted(product_id))
            .reduce((sum, line) => sum + line.quantity - (line.returned_quantity ?? 0), 0);
    return Math.min(
        item.max_per_buyer - owned((id) => sale.sharesLimit(item, id)),
        sale.groupLimit(item) - owned(() => true),
    );
}

export const basket = {
    /** Omits the products that have left the page. */
    get lines(): (CartLine & { item: Item })[] {
        const stored = sale.allowsCarts ? (load<CartLine[]>(storageKey) ?? []) : [];
        return stored.flatMap((line) => {
            const item = sale.item(line.product_id);
            return item ? { ...line, item } : [];
        });
    },

    get items(): Item[] {
        return basket.lines.map(({ item }) => item);
    },

    replace(lines: CartLine[]): void {
        store(
            storageKey,
            lines.length > 0 ? lines.map(({ product_id, quantity }) => ({ product_id, quantity })) : null,
        );
        notify();
    },

    without(id: string): CartLine[] {
        return basket.lines.filter(({ product_id }) => product_id !== id);
    },

    /** Returns whether one cart can have the item and the other lines. */
    accepts(item: Item): boolean {
        const others = basket.lines.filter(({ product_id }) => product_id !== item.id);
        const matches = others.every((other) => canShareCart(item, other.item));
        return sale.allowsCarts && others.length < LINES_MAX && matches;
    },
};
