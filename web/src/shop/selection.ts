// The variant and the quantity that the buyer has selected. The page never chooses among variants for the buyer.

import type { Buyer } from "./buyer";
import { type Item, sale } from "./sale";
import { load, store } from "./storage";
import { notify } from "./updates";

/** With `needsChoice`, the item only stands for its article, and must not be ordered. */
export type Selected = Item & { needsChoice: boolean };

const storageKey = `${sale.group}:`;
const quantitiesKey = `${sale.group} quantities`;
const variantsKey = `${sale.group} variants`;
const undecidedKey = `${sale.group} undecided`;
const linkedId = new URLSearchParams(location.search).get("product");
let productId = linkedId ?? load<string>(storageKey);
let isChosen = !!linkedId || !load(undecidedKey);
// The link in a mail names no product, and must lead back to this one.
save();
let hasBrowsed = false;
const quantities = new Map(load<[string, number][]>(quantitiesKey));

function save(): void {
    store(storageKey, productId);
    store(undecidedKey, isChosen ? null : true);
}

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

function lastChoice({ articleKey }: Item): string | undefined {
    return load<Record<string, string>>(variantsKey)?.[articleKey];
}

/** Returns the variant that the buyer last chose of an article, unless another is easier to get. */
export function preferredOf(variants: Item[]): Item | undefined {
    const chosenId = variants[0] && lastChoice(variants[0]);
    return bestOf([...variants.filter(({ id }) => id === chosenId), ...variants]);
}

function show(id: string, isChoice: boolean): void {
    const previous = isChosen && sale.item(productId);
    if (previous) store(variantsKey, { ...load<object>(variantsKey), [previous.articleKey]: previous.id });

    productId = id;
    isChosen = isChoice;
    hasBrowsed = true;
    selection.reminders = 0;
    save();

    // Otherwise the link's variant would replace this one after a reload or a sign-in.
    const url = new URL(location.href);
    if (url.searchParams.has("product")) {
        if (isChoice) url.searchParams.set("product", id);
        else url.searchParams.delete("product");
        history.replaceState(history.state, "", url);
    }
    notify();
}

const orderInAddress = () => new URLSearchParams(location.search).get("order");
addEventListener("popstate", () => {
    selection.orderId = orderInAddress();
    notify();
});

export const selection = {
    /** The order that the page shows instead of the sale. */
    orderId: orderInAddress(),
    /** How often the buyer has tried to go on without choosing a variant. */
    reminders: 0,

    showOrder(id: string | null): void {
        selection.orderId = id;
        // A new entry, so that the browser's Back leads from the order to the sale.
        history[id ? "pushState" : "replaceState"](
            history.state,
            "",
            id ? `?order=${id}` : location.pathname,
        );
        notify();
    },

    select(id: string): void {
        show(id, true);
    },

    /** Shows the item's article. The item is chosen only if the buyer chose it earlier. */
    browse(item: Item): void {
        show(item.id, item.id === productId ? isChosen : item.id === lastChoice(item));
    },

    remind(): void {
        selection.reminders++;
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
    item(buyer: Buyer | null): Selected | undefined {
        const isWaitingFor = (id = "") => buyer?.waitlists.get(id)?.status === "waiting";
        const entry = buyer?.entry;
        const isFixed = (entry?.status === "entered" && !hasBrowsed) || isWaitingFor(entry?.product_id);
        const entered = isFixed && sale.item(entry?.product_id);
        if (entered) return { ...entered, needsChoice: false };

        // The article is kept, so that the page does not change under the buyer's finger when it sells out.
        if ((sale.item(productId)?.status ?? "closed") === "closed") {
            const best = bestOf(sale.items);
            if (!best) return undefined;
            isChosen &&= best.id === productId;
            productId = best.id;
        }
        const shown = sale.item(productId);
        if (!shown) return undefined;

        const variants = sale.variantsOf(shown.articleKey);
        if (isChosen || variants.length < 2) return { ...shown, needsChoice: false };
        const waitedFor = variants.find(({ id }) => isWaitingFor(id));
        if (waitedFor) return { ...waitedFor, needsChoice: false };

        // One sold-out variant must not make the article look sold out.
        const best = bestOf([shown, ...variants.filter(({ isHidden }) => isHidden === shown.isHidden)]);
        return { ...(best ?? shown), needsChoice: true };
    },
};
