// The public state of the sale, which is the same for every buyer.

import {
    type Draw,
    Flashsale,
    type FrontPage,
    type Product,
    type QueueStatus,
    type Shop,
    type ShopProduct,
    type ShopStock,
} from "@flashsale/client";
import { AccessCode } from "./access-code";
import { observe, until } from "./clock";
import { hasCode } from "./errors";
import { setMessages } from "./messages";
import { setProfile } from "./theme";
import { Backoff, jitter, onResume, Poller, SLOW_POLL_MS } from "./updates";
import { articles } from "./variants";

/** A product with its stock. `status` follows the server's clock between polls. */
export type Item = ShopProduct & {
    /** The title of the article, and the label of this variant within it. */
    title: string;
    label: string;
    /** The same for all variants of an article. */
    articleKey: string;
    /** Whether only the buyer's access code shows it. */
    isHidden: boolean;
    status: "scheduled" | "open" | "sold_out" | "paused" | "closed";
    /** The opening time, while it is ahead. A full quota can sell the item out before it. */
    startsAt: string | null;
    available: number;
    held: number;
};

/** A poll is not retried by the client, because its `Poller` repeats it. */
export const POLL = { maxRetries: 0, timeout: 8000 };

const LIVE_POLL_MS = 2000;
const CACHE_AGE_MS_MAX = 1400;

function applySettings(page: Shop | FrontPage): void {
    setProfile(page.shop);
    setMessages(page);
}

class Sale {
    /** Empty on the front page. */
    readonly group = location.pathname.split("/")[2] ?? "";
    frontPage: FrontPage | null = null;
    page: Shop | null = null;
    isMissing = false;
    isCancelled = false;
    private publicMode: ShopStock["mode"] = "open";
    queue: QueueStatus | null = null;
    draw: Draw | null = null;
    hasCodes = false;
    /** Set while the buyer is in a queue, draw or waitlist. Most of a crowd is, and needs no live stock. */
    isWaiting = false;
    /** Set while the queue has admitted the buyer, who then needs live stock. */
    hasTurn = false;
    private pollMs = LIVE_POLL_MS;
    private changedAt = -Infinity;
    readonly poller = new Poller(() => this.poll());
    private readonly client = new Flashsale(POLL);
    readonly code = new AccessCode(this.group, this.client);
    /** The products are rate limited, unlike the other reads. */
    private readonly refetch = new Backoff();
    /** Archived products that the buyer has reserved. They are no longer public. */
    readonly archived = new Map<string, Product | null>();
    private products: ReturnType<typeof articles<ShopProduct & { isHidden: boolean }>> = [];
    private shownCheck: AccessCode["check"] = null;
    private stock = new Map<string, ShopStock["products"][number]>();

    start(): void {
        this.code.takeFromLink();
        addEventListener("hashchange", () => this.code.takeFromLink() && this.expectChange());
        this.poller.wake();
        onResume(() => this.expectChange());
    }

    /** Polls now and once more, because the first response can come from a cache. */
    expectChange(): void {
        this.changedAt = performance.now();
        this.poller.wake();
    }

    get shop(): Shop["shop"] | undefined {
        return (this.page ?? this.frontPage)?.shop;
    }

    get settings(): Shop["sale"] | undefined {
        return this.page?.sale;
    }

    /** Whether a trial code lets this buyer in before the sale has opened. */
    get isTrial(): boolean {
        if (!this.code.check?.trial || this.code.problem) return false;
        const isAhead = (time: string | null | undefined): boolean => !!time && until(time) > 0;
        if (this.draw) return isAhead(this.draw.opens_at);
        return isAhead(this.queue?.opens_at) || !!this.page?.products.every((it) => isAhead(it.opens_at));
    }

    get mode(): ShopStock["mode"] {
        return this.isTrial ? "open" : this.publicMode;
    }

    get allowsCarts(): boolean {
        return !!this.settings?.carts && this.items.length > 1;
    }

    /** The group's settings, if they have shipping, pickup or tax. */
    get rates(): Shop["sale"] | undefined {
        return this.settings?.currency ? this.settings : undefined;
    }

    get items(): Item[] {
        const { isTrial } = this;
        return this.products.flatMap((product) => {
            const stock = this.stock.get(product.id);
            if (!stock || (product.isHidden && !this.code.check)) return [];
            const { available, held } = stock;
            const startsAt =
                !isTrial && product.opens_at && until(product.opens_at) > 0 ? product.opens_at : null;
            let status: Item["status"] = startsAt ? "scheduled" : "open";
            // A product that has not opened may still get its stock.
            if (available === 0 && (!startsAt || stock.quota_full)) status = "sold_out";
            if (stock.status === "paused" || stock.status === "frozen") status = "paused";
            if (stock.status === "closed" || (product.closes_at && until(product.closes_at) <= 0))
                status = "closed";
            return { ...product, status, startsAt, available, held };
        });
    }

    item(id: string | null | undefined): Item | undefined {
        return this.items.find((item) => item.id === id);
    }

    variantsOf(key: string): Item[] {
        return this.items.filter(({ articleKey }) => articleKey === key);
    }

    /** Returns the product of a reservation. */
    reserved(id: string): Item | Product | undefined {
        return this.item(id) ?? this.archived.get(id) ?? undefined;
    }

    /** Returns a product's own image and its article's photos, or else the sale's image. */
    photos(product: { image_url?: string | null; photos?: string[] } | undefined): string[] {
        const urls = [product?.image_url ?? [], product?.photos ?? []].flat();
        const fallback = this.settings?.image_url;
        return urls.length === 0 && fallback ? [fallback] : [...new Set(urls)];
    }

    /** Returns whether buying these items together takes a turn in the queue. */
    needsTurn(items: Item[]): boolean {
        return this.mode === "queue" && !this.code.skipsQueue && items.some(({ isHidden }) => !isHidden);
    }

    /** Returns the item whose waitlist to offer for `item`. Room in a quota goes only to products that have opened. */
    waitlistFor(item: Item): Item {
        if (item.status !== "sold_out" || !item.startsAt) return item;
        const opened = this.items.filter(
            ({ status, startsAt, waitlist, isHidden }) =>
                status === "sold_out" && !startsAt && waitlist && !isHidden,
        );
        return opened.find(({ articleKey }) => articleKey === item.articleKey) ?? opened[0] ?? item;
    }

    /** Returns how many units of all products a buyer may have when buying the item. */
    groupLimit(item: Item): number {
        return Math.min(item.max_per_buyer_in_group ?? Infinity, this.settings?.max_per_buyer ?? Infinity);
    }

    /** Returns whether a product's units count against the item's `max_per_buyer`. */
    sharesLimit(item: Item, id: string): boolean {
        if (id === item.id) return true;
        if (!this.settings?.limit_per_article) return false;
        // A group that names no article is one.
        return item.article ? this.reserved(id)?.article === item.article : item.articleKey === "";
    }

    /** The earliest opening, if nothing is on sale before it. */
    get opensAt(): string | undefined {
        const items = this.items.filter(({ status }) => status !== "closed");
        const times = items.map(({ startsAt }) => startsAt ?? "");
        return times.sort()[0] || undefined;
    }

    private async poll(): Promise<number> {
        if (!this.group) {
            this.frontPage = await this.client.shop.frontPage();
            applySettings(this.frontPage);
            return jitter(SLOW_POLL_MS);
        }
        const mayBeOutdated = performance.now() - this.changedAt < CACHE_AGE_MS_MAX;
        try {
            await this.read(mayBeOutdated);
            this.isMissing = false;
            this.isCancelled = false;
        } catch (error) {
            if (!hasCode(error, "not_found", "invalid_request")) throw error;
            if (!this.isMissing || !this.page) await this.readSettings();
            this.stock.clear();
            this.isMissing = true;
        }
        if (this.isMissing) return jitter(SLOW_POLL_MS);
        // A buyer in a queue relies on this poll for their turn, also in a hidden tab.
        const isIdle = this.mode !== "queue" && (this.isWaiting || document.hidden);
        const ms =
            this.hasTurn || mayBeOutdated ? LIVE_POLL_MS : Math.max(this.pollMs, isIdle ? SLOW_POLL_MS : 0);
        return ms * (1 - Math.random() / 4);
    }

    /** Reads what remains of a sale without products. The buyer may still have a hold or an order. */
    private async readSettings(): Promise<void> {
        try {
            const page = await this.client.shop.settings(this.group);
            this.isCancelled = !!page.cancelled;
            this.page ??= page;
            applySettings(page);
        } catch (error) {
            if (!hasCode(error, "not_found", "invalid_request")) throw error;
        }
    }

    private async read(mayBeOutdated: boolean): Promise<void> {
        const { client, group, code } = this;
        const [stock, known] = await Promise.all([
            client.shop.stock(group).then((stock) => (observe(Date.parse(stock.now)), stock)),
            this.page ?? client.shop.retrieve(group),
            code.refresh(mayBeOutdated),
        ]);
        const revisions = ({ products }: Shop | ShopStock) =>
            products
                .map(({ id, revision }) => `${id} ${revision}`)
                .sort()
                .join();
        const isCurrent =
            revisions(known) === revisions(stock) && known.sale.revision === stock.sale_revision;
        const page = isCurrent
            ? known
            : ((await this.refetch.run(() => client.shop.retrieve(group))) ?? known);
        const { queue = null, draw = null } = stock;
        const { products: unlocked = [], stock: unlockedStock = [] } = code.check ?? {};
        if (page !== this.page || code.check !== this.shownCheck) {
            this.shownCheck = code.check;
            const all = [...page.products, ...unlocked].map((it) => ({
                ...it,
                isHidden: unlocked.includes(it),
            }));
            this.products = articles([...new Map(all.map((it) => [it.id, it])).values()]);
        }
        if (page !== this.page) applySettings(page);
        Object.assign(this, { page, queue, draw, publicMode: stock.mode, hasCodes: !!stock.has_codes });
        this.pollMs = stock.poll_after_seconds ? stock.poll_after_seconds * 1000 : LIVE_POLL_MS;
        // The node's pace covers neither hidden products, nor reads that failed.
        if (this.refetch.failures > 0 || unlocked.length > 0 || (code.text && !code.check))
            this.pollMs = Math.min(this.pollMs, SLOW_POLL_MS);
        this.stock = new Map([...stock.products, ...unlockedStock].map((product) => [product.id, product]));
    }
}

export const sale = new Sale();
