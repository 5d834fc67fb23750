// The variant and the quantity that the buyer has selected.

import type { Buyer } from "./buyer";
import { type Item, sale } from "./sale";
import { load, store } from "./storage";
import { notify } from "./updates";

const storageKey = `${sale.group}:`;
const quantitiesKey = `${sale.group} quantities`;
const variantsKey = `${sale.group} variants`;
let productId = new URLSearchParams(location.search).get("product") ?? load<string>(storageKey);
// The link in a mail names no product, and must lead back to this one.
store(storageKey, productId);
let hasBrowsed = false;
const quantities = new Map(load<[string, number][]>(quantitiesKey));

/** Returns what can be bought now, or else soonest. */
function bestOf(items: Item[]): Item | undefined {
    const rank = ({ status }: Item) => ["open", "scheduled", "paused", "sold_out", "closed"].indexOf(status);
    const lacksWaitlist = ({ status, waitlist }: Item) => Number(status === "sold_out" && !waitlist);
    const opening = ({ startsAt }: Item) => startsAt ?? "";
    return [...items].sort(
        (a, b) =>
            rank(a) - rank(b) || lacksWaitlist(a) - lacksWaitlist(b) || opening(a).localeCompare(opening(b)),
    )[0];
}

/** Returns the variant that the buyer last chose of an article, unless another is easier to get. */
export function preferredOf(variants: Item[]): Item | undefined {
    const chosen = load<Record<string, string>>(variantsKey);
    return bestOf([...variants.filter(({ id, articleKey }) => chosen?.[articleKey] === id), ...variants]);
}

export const selection = {
    /** The order that the page shows instead of the sale. */
    orderId: new URLSearchParams(location.search).get("order"),

    showOrder(id: string | null): void {
        selection.orderId = id;
        history.replaceState(history.state, "", id ? `?order=${id}` : location.pathname);
        notify();
    },

    select(id: string): void {
        const previous = sale.item(productId);
        if (previous)
            store(variantsKey, { ...load<object>(variantsKey), [previous.articleKey]: previous.id });
        productId = id;
        hasBrowsed = true;
        store(storageKey, id);
        // Otherwise the link's variant would replace this choice after a reload or a sign-in.
        const url = new URL(location.href);
        if (url.searchParams.has("product")) {
            url.searchParams.set("product", id);
            history.replaceState(history.state, "", url);
        }
        notify();
    },

    /** Each article has its own, so that two hoodies do not become two caps. */
    quantityOf({ articleKey }: Item): number {
        return quantities.get(articleKey) ?? 1;
    },

    setQuantity({ articleKey }: Item, quantity: number): void {
        quantities.set(articleKey, quantity);
        store(quantitiesKey, [...quantities]);
        notify();
    },

    /** Returns the selected item. An entrant of a draw starts at their entry's, and a loser stays at it. */
    item(buyer: Buyer | null): Item | undefined {
        const { items } = sale;
        const entry = buyer?.entry;
        const isFixed =
            (entry?.status === "entered" && !hasBrowsed) ||
            buyer?.waitlists.get(entry?.product_id ?? "")?.status === "waiting";
        // The default is kept, so that the selection does not move under the buyer's finger when it sells out.
        if ((sale.item(productId)?.status ?? "closed") === "closed") productId = bestOf(items)?.id ?? null;
        return (isFixed ? sale.item(entry?.product_id) : undefined) ?? sale.item(productId);
    },
};
