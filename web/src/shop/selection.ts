// The variant and the quantity that the buyer has selected.

import type { Buyer } from "./buyer";
import { type Item, sale } from "./sale";
import { load, store } from "./storage";
import { notify } from "./updates";

const storageKey = `${sale.group}:`;
let productId = new URLSearchParams(location.search).get("product") ?? load<string>(storageKey);

/** Returns what can be bought now, or else soonest. */
export function bestOf(items: Item[]): Item | undefined {
    const rank = ({ status }: Item) => ["open", "scheduled", "paused", "sold_out", "closed"].indexOf(status);
    const opening = ({ status, opens_at }: Item) => (status === "scheduled" && opens_at) || "";
    return [...items].sort((a, b) => rank(a) - rank(b) || opening(a).localeCompare(opening(b)))[0];
}

export const selection = {
    quantity: 1,
    /** The order that the page shows instead of the sale. */
    orderId: new URLSearchParams(location.search).get("order"),

    showOrder(id: string | null): void {
        selection.orderId = id;
        history.replaceState(history.state, "", id ? `?order=${id}` : location.pathname);
        notify();
    },

    select(id: string): void {
        productId = id;
        store(storageKey, id);
        // Otherwise the link's variant would replace this choice after a reload or a sign-in.
        const url = new URL(location.href);
        if (url.searchParams.has("product")) {
            url.searchParams.set("product", id);
            history.replaceState(history.state, "", url);
        }
        notify();
    },

    setQuantity(quantity: number): void {
        selection.quantity = quantity;
        notify();
    },

    /** Returns the selected item. A draw entry fixes the choice until the draw is decided. */
    item(buyer: Buyer | null): Item | undefined {
        const { items } = sale;
        const entry = buyer?.entry;
        const isFixed =
            entry?.status === "entered" ||
            buyer?.waitlists.get(entry?.product_id ?? "")?.status === "waiting";
        // The default is kept, so that the selection does not move under the buyer's finger when it sells out.
        if ((sale.item(productId)?.status ?? "closed") === "closed") productId = bestOf(items)?.id ?? null;
        return (isFixed ? sale.item(entry?.product_id) : undefined) ?? sale.item(productId);
    },
};
