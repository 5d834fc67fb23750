// The buyer's actions. Each is safe to repeat, from any tab.

import {
    type Attempt,
    type Card,
    type CartLine,
    type Contact,
    FlashsaleError,
    type Order,
    type Reservation,
} from "@flashsale/client";
import { isolate } from "../shared/format";
import { basket } from "./basket";
import { BuyerState, isActive, REPLICA_LAG_MS, SAVED_IDS_MAX } from "./buyer-state";
import { now } from "./clock";
import { explain, hasCode, optional } from "./errors";
import { followIntent } from "./intent";
import { sale } from "./sale";
import { type Details, loadDraft, storeDraft } from "./storage";
import { notify } from "./updates";

/** A cart cannot be edited, so a buyer who wants to change it starts from its lines. */
function refillBasket(reservation: Reservation): void {
    const { lines } = reservation;
    if (lines.length > 1) basket.replace(lines);
}

export class Buyer extends BuyerState {
    /** The kind of action in progress. Only one runs at a time. */
    busy: "continue" | "give-up" | "resend" | null = null;
    /** The contact details as typed. They stay in this tab, also after a reload. */
    readonly contact: Details = loadDraft(this.identity.id);
    private failure: { text: string | null; progress: string } | null = null;

    /** Why the last action failed, until the reservation or the basket changes. */
    get error(): string | null {
        if (this.failure?.progress !== this.progress) this.failure = null;
        return this.failure?.text ?? null;
    }

    private async act(kind: NonNullable<Buyer["busy"]>, action: () => Promise<unknown>): Promise<boolean> {
        if (this.busy) return false;
        this.busy = kind;
        this.failure = null;
        notify();
        try {
            await action();
            this.expectChange(this.reservation?.status === "paying" ? 300 : REPLICA_LAG_MS);
            sale.expectChange();
            return true;
        } catch (error) {
            const line = error instanceof FlashsaleError && sale.item(error.problem.product_id);
            const text = explain(error);
            this.failure = {
                text: line && text ? `${isolate(line.name)}: ${text}` : text,
                progress: this.progress,
            };
            // A refusal usually means that the page is out of date. These two, which a whole crowd gets, concern only the stock.
            if (hasCode(error, "sold_out", "sale_not_started")) {
                sale.poller.wake();
            } else {
                this.refresh();
                sale.expectChange();
            }
            return false;
        } finally {
            this.version++;
            this.busy = null;
            this.save({ actedAt: now() });
            notify();
        }
    }

    /** Whether the page may promise this buyer such a mail. */
    getsMail(kind: string): boolean {
        return !!this.identity.isEmailVerified && !!sale.page?.mails.includes(kind);
    }

    wasOutOfStock({ id }: Reservation): boolean {
        return this.saved.outOfStock === id;
    }

    private get progress(): string {
        const lines = basket.lines.map(({ product_id, quantity }) => `${quantity} ${product_id}`);
        return [this.reservation?.id, this.reservation?.status, ...lines].join();
    }

    protected override polled(): void {
        // Either request can need a CAPTCHA, so the tab that the buyer sees sends it.
        if (document.hidden) return;
        if (this.pending) void this.act("resend", () => this.sendPending());
        followIntent(this);
    }

    reserve([first, ...more]: CartLine[], metadata: Attempt["metadata"]): Promise<boolean> {
        return this.act("continue", async () => {
            // A turn is shown before the lists have loaded, but the key depends on the buyer's reservations.
            if (!this.isListed) {
                this.learn(...(await this.client.reservations.list({ group: sale.group })).data);
                this.isListed = true;
                if (this.current && (this.current.status === "paid" || isActive(this.current))) return;
            }
            // Keys apply per product, so they do not cover another tab's purchase of a different variant.
            const unseen =
                this.unseenId && (await optional(this.client.reservations.retrieve(this.unseenId)));
            if (unseen) {
                this.learn(unseen);
                if (unseen.status === "paid" || isActive(unseen)) return;
            }
            if (first && !this.pending) {
                const lines = [first, ...more].map(({ product_id, quantity }) => ({ product_id, quantity }));
                const needsCode =
                    sale.isTrial ||
                    lines.some(({ product_id }) => sale.item(product_id)?.isHidden) ||
                    (sale.mode === "queue" && sale.code.skipsQueue);
                const units = more.length > 0 ? { lines } : { quantity: first.quantity };
                const body = { ...units, metadata, ...(needsCode && { access_code: sale.code.text }) };
                this.save({
                    pending: { key: this.nextKey, productId: first.product_id, body, sentAt: now() },
                });
            }
            await this.sendPending();
        });
    }

    private async sendPending(): Promise<void> {
        if (!this.pending) return;
        const { key, productId, body } = this.pending;
        let id;
        try {
            const [{ reservations }, options] = [this.client, { idempotencyKey: key }];
            ({ id } = await ("lines" in body
                ? reservations.createCart(sale.group, body, options)
                : reservations.create(productId, body, options)));
        } catch (error) {
            if (!(error instanceof FlashsaleError && error.outcomeUnknown)) this.save({ pending: undefined });
            throw error;
        }
        this.save({ reservation: id });
        basket.replace("lines" in body ? [] : basket.without(productId));
        // The response can be a replay, which shows the reservation as it was then.
        this.learn(await this.client.reservations.retrieve(id));
    }

    type(name: keyof Details, value: string): void {
        this.contact[name] = value;
        storeDraft({ buyerId: this.identity.id, contact: this.contact });
        notify();
    }

    setContact({ id }: Reservation, contact: Contact): Promise<boolean> {
        return this.act("continue", async () =>
            this.learn(await this.client.reservations.setContact(id, contact)),
        );
    }

    cancel(reservation: Reservation): Promise<boolean> {
        const { id } = reservation;
        return this.act("give-up", async () => {
            this.save({ cancelled: id });
            this.learn(await this.client.reservations.cancel(id));
            refillBasket(reservation);
            this.refresh();
        });
    }

    /** Moves on from an ended reservation. */
    dismiss(reservation: Reservation): void {
        const { id, status } = reservation;
        if (status !== "paid") refillBasket(reservation);
        this.save({ dismissed: [...(this.saved.dismissed ?? []), id].slice(-SAVED_IDS_MAX) });
        this.learn();
        this.refresh();
        sale.expectChange();
        notify();
    }

    /** Pays the total that the buyer sees. `collect` returns the payment method. */
    pay(
        { id, amount, payment, metadata }: Reservation,
        collect: () => Promise<Card | null>,
    ): Promise<boolean> {
        return this.act("continue", async () => {
            const card = await collect();
            if (!card) return;
            // Tabs that show the same attempt use the same key, so only one of them starts the next.
            const idempotencyKey = `shop-pay-${(payment?.try ?? 0) + 1}`;
            const receipt = sale.page?.shop.stripe_receipts && { receipt_email: metadata.email };
            const body = { ...card, ...receipt, expected_amount: amount };
            try {
                this.learn(await this.client.reservations.pay(id, body, { idempotencyKey }));
            } catch (error) {
                // The cancelled reservation does not say why, and its step outlasts this error.
                if (error instanceof FlashsaleError && error.problem.reason === "out_of_stock")
                    this.save({ outOfStock: id });
                throw error;
            }
        });
    }

    abandonPayment({ id, payment }: Reservation): Promise<boolean> {
        const idempotencyKey = `shop-abandon-${payment?.try}`;
        return this.act("give-up", async () => {
            // A conflict means that the bank has answered in the meantime.
            const reservation = await optional(
                this.client.reservations.abandonPayment(id, { idempotencyKey }),
            );
            if (reservation) this.learn(reservation);
        });
    }

    requestWithdrawal({ id }: Order): Promise<boolean> {
        return this.changeOrder(() => this.client.orders.requestWithdrawal(id));
    }

    cancelOrder(id: string): Promise<boolean> {
        return this.changeOrder(() => this.client.orders.cancel(id));
    }

    private changeOrder(change: () => Promise<Order>): Promise<boolean> {
        return this.act("give-up", async () => {
            const order = await change();
            const known = this.orders.map((other) => (other.id === order.id ? order : other));
            this.orders = known.includes(order) ? known : [order, ...known];
        });
    }

    joinQueue(): Promise<boolean> {
        return this.act("continue", async () => {
            const { queue } = this.client;
            // A used place must be left first. Joining shows whether another tab has already replaced it.
            const wasDone = this.place?.status === "done";
            let place = await queue.join(sale.group);
            if (wasDone && place.status === "done") {
                await optional(queue.leave(sale.group));
                place = await queue.join(sale.group);
            }
            this.place = place;
        });
    }

    leaveQueue(): Promise<boolean> {
        return this.act("give-up", async () => {
            await optional(this.client.queue.leave(sale.group));
            this.place = null;
        });
    }

    /** `keepsEntry` first looks for an entry from another device, whose quantity joining could lower. */
    joinWaitlist(productId: string, quantity: number, { keepsEntry = false } = {}): Promise<boolean> {
        return this.act("continue", async () => {
            // Saved first, so that a reload finds the entry even if the response is lost.
            const others = this.saved.waitlists?.filter((id) => id !== productId) ?? [];
            this.save({ waitlists: [...others, productId].slice(-SAVED_IDS_MAX) });
            this.checkedWaitlists.add(productId);
            let entry = keepsEntry ? await this.readWaitlist(productId) : null;
            if (entry?.status !== "waiting") entry = await this.client.waitlist.join(productId, { quantity });
            this.waitlists.set(productId, entry);
        });
    }

    leaveWaitlist(productId: string): Promise<boolean> {
        return this.act("give-up", async () => {
            await optional(this.client.waitlist.leave(productId));
            this.waitlists.delete(productId);
        });
    }

    enterDraw(productId: string, quantity: number): Promise<boolean> {
        return this.act("continue", async () => {
            this.entry = await this.client.draws.enter(sale.group, { product_id: productId, quantity });
        });
    }

    withdraw(): Promise<boolean> {
        return this.act("give-up", async () => {
            await this.client.draws.withdraw(sale.group).catch((error: unknown) => {
                if (!hasCode(error, "not_found")) throw error;
            });
            this.entry = null;
        });
    }
}
