// The public state of the sale, which is the same for every buyer.

import {
    type Draw,
    Flashsale,
    type QueueStatus,
    type Shop,
    type ShopProduct,
    type ShopStock,
} from "@flashsale/client";
import { observe, until } from "./clock";
import { hasCode, optional } from "./errors";
import { applyColor } from "./theme";
import { onResume, Poller } from "./updates";
import { variants } from "./variants";

/** A product with its stock. `status` follows the server's clock between polls. */
export type Item = ShopProduct & {
    title: string;
    label: string;
    status: "scheduled" | "open" | "sold_out" | "paused" | "closed";
    available: number;
    held: number;
};

/** A poll is not retried by the client, because its `Poller` repeats it. */
export const POLL = { maxRetries: 0, timeout: 8000 };

/** Returns the time until the next poll of a draw, which is shorter near its next change. */
export function drawPollMs(draw: Draw | null): number {
    if (!draw || draw.status === "done" || draw.status === "purged") return 30_000;
    const next = { scheduled: draw.opens_at, open: draw.closes_at, committed: draw.round_due_at };
    const time = next[draw.status as keyof typeof next];
    return Math.min(Math.max(time ? until(time) / 2 : 0, 1500), 30_000);
}

class Sale {
    readonly group = location.pathname.split("/").findLast(Boolean) ?? "";
    page: Shop | null = null;
    isMissing = false;
    mode: ShopStock["mode"] = "open";
    queue: QueueStatus | null = null;
    draw: Draw | null = null;
    /** Set while the buyer waits in a queue or for a draw. Most of a crowd does, and needs no live stock. */
    isWaiting = false;
    readonly poller = new Poller(() => this.poll());
    private readonly client = new Flashsale(POLL);
    private products: ReturnType<typeof variants<ShopProduct>> = [];
    private stock = new Map<string, ShopStock["products"][number]>();

    start(): void {
        this.poller.wake();
        onResume(() => this.poller.wake());
    }

    get items(): Item[] {
        return this.products.flatMap((product) => {
            const stock = this.stock.get(product.id);
            if (!stock) return [];
            const { available, held } = stock;
            let status: Item["status"] = available > 0 ? "open" : "sold_out";
            if (product.opens_at && until(product.opens_at) > 0) status = "scheduled";
            if (stock.status === "paused" || stock.status === "frozen") status = "paused";
            if (stock.status === "closed" || (product.closes_at && until(product.closes_at) <= 0))
                status = "closed";
            return { ...product, status, available, held };
        });
    }

    item(id: string | null | undefined): Item | undefined {
        return this.items.find((item) => item.id === id);
    }

    private async poll(): Promise<number> {
        try {
            await this.read();
            this.isMissing = false;
        } catch (error) {
            if (!hasCode(error, "not_found", "invalid_request")) throw error;
            this.isMissing = true;
        }
        const interval = this.isMissing || this.isWaiting || document.hidden ? 15_000 : 2000;
        return Math.min(interval, drawPollMs(this.draw));
    }

    private async read(): Promise<void> {
        const { client, group } = this;
        const [stock, known] = await Promise.all([
            client.shop.stock(group).then((stock) => (observe(Date.parse(stock.now)), stock)),
            this.page ?? client.shop.retrieve(group),
        ]);
        const revisions = ({ products }: Shop | ShopStock) =>
            products
                .map(({ id, revision }) => `${id} ${revision}`)
                .sort()
                .join();
        const [page, queue, draw] = await Promise.all([
            revisions(known) === revisions(stock) ? known : client.shop.retrieve(group),
            stock.mode === "queue" ? client.queue.status(group) : null,
            stock.mode === "draw" ? optional(client.draws.retrieve(group)) : null,
        ]);
        if (page !== this.page) {
            this.products = variants(page.products);
            if (page.shop.color) applyColor(page.shop.color);
        }
        Object.assign(this, { page, queue, draw, mode: stock.mode });
        this.stock = new Map(stock.products.map((product) => [product.id, product]));
    }
}

export const sale = new Sale();
