// What the server knows about one buyer in this sale. The page derives its step from this state.

import {
    type Attempt,
    type Cart,
    type CartLine,
    type DrawEntry,
    Flashsale,
    FlashsaleError,
    type Order,
    type Place,
    type Reservation,
    type WaitlistEntry,
} from "@flashsale/client";
import { allowance } from "./basket";
import { solveCaptcha } from "./captcha";
import { now, until } from "./clock";
import { hasCode, optional } from "./errors";
import { claims, type Identity } from "./identity";
import { currentToken, replaceToken } from "./openid";
import { follow } from "./queue-place";
import { type Item, POLL, sale } from "./sale";
import { load, store, watch } from "./storage";
import { Backoff, jitter, onResume, Poller, pollMsNear } from "./updates";

/** Lists and polls come from a replica, which can be this far behind. */
export const REPLICA_LAG_MS = 1000;
/** A request without an answer is resent for this long. Later, the buyer would not expect it to take effect. */
const PENDING_MS = 120_000;
/** The number of ids that each saved list keeps. */
export const SAVED_IDS_MAX = 10;

/** What the buyer's tabs share. */
type Saved = {
    /** The reservation that the page shows. A list may not have it yet. */
    reservation?: string;
    /** A reservation request whose outcome is not known yet. */
    pending?: { key: string; productId: string; body: Attempt | Cart; sentAt: number };
    /** Ended reservations from which the buyer has moved on. */
    dismissed?: string[];
    /** The last reservation that the buyer cancelled, which needs no explanation. */
    cancelled?: string;
    /** The last reservation that ended at its payment, because its units did not exist. */
    outOfStock?: string;
    /** Products whose waitlist the buyer has joined. The API cannot list them. */
    waitlists?: string[];
    /** Payment attempts, as `RESERVATION TRY`, that failed through no fault of the card and do not count. */
    uncounted?: string[];
    /** The time of the last action. Changing it makes other tabs read the server's state. */
    actedAt?: number;
};

export function isActive({ status }: Reservation): boolean {
    return status === "held" || status === "paying";
}

function progress(reservation: Reservation | null | undefined): string {
    return `${reservation?.id} ${reservation?.status} ${reservation?.payment?.status}`;
}

export class BuyerState {
    isLoaded = false;
    reservation: Reservation | null = null;
    place: Place | null = null;
    entry: DrawEntry | null = null;
    waitlists = new Map<string, WaitlistEntry>();
    orders: Order[] = [];
    readonly poller: Poller;
    /** Lists, reservations and orders are rate limited. While they fail, only the place or entry is read. */
    readonly backoff = new Backoff();
    readonly client: Flashsale;
    /** False until the buyer's reservations have been listed. */
    protected isListed = false;
    /** Increases with each action, so that a poll from before the action cannot overwrite its result. */
    protected version = 0;
    /** Polls also read the lists until one that started after this time succeeds. */
    private listUntil: number | undefined = 0;
    /** The last time that the buyer acted or returned, or that the reservation changed. Polls slow down after it. */
    private activeAt = now();
    private reservations = new Map<string, Reservation | null>();
    protected checkedWaitlists = new Set<string>();
    private uncheckedWaitlist?: string;
    private sentToken?: string;
    private readonly lifetime = new AbortController();
    private readonly storageKey: string;

    constructor(public identity: Identity) {
        const { signal } = this.lifetime;
        this.storageKey = `${sale.group}:${identity.id}`;
        this.client = new Flashsale({
            ...(identity.token ? { token: () => this.token() } : { buyerId: identity.id }),
            solveCaptcha: ({ site_key }) => solveCaptcha(site_key),
        });
        this.poller = new Poller(() => this.poll(), signal);
        this.poller.wake();
        onResume(() => this.refresh(), signal);
        watch(this.storageKey, () => this.refresh(), signal);
    }

    /** Keeps this buyer's token if another tab has signed in a different buyer. */
    private async token(): Promise<string> {
        const token = await currentToken();
        if (String(claims(token).sub) === this.identity.id) this.sentToken = token;
        return this.sentToken ?? "";
    }

    close(): void {
        this.lifetime.abort();
    }

    /** Reads everything again, and once more when the replica has caught up. */
    refresh(): void {
        this.listUntil = now() + REPLICA_LAG_MS;
        this.expectChange();
    }

    /** Polls after `delay` milliseconds, and then at the shortest intervals. */
    expectChange(delay = 0): void {
        this.activeAt = now();
        this.poller.wake(delay);
    }

    /** The reservation to show, unless the buyer has moved on from it. */
    get current(): Reservation | null {
        const { reservation, saved } = this;
        if (!reservation || saved.dismissed?.includes(reservation.id)) return null;
        return reservation.status === "cancelled" && reservation.id === saved.cancelled ? null : reservation;
    }

    /** The order of the current reservation. */
    get order(): Order | undefined {
        return this.orders.find(({ id }) => id === this.current?.order_id);
    }

    /** The id of the current reservation's order, for as long as its capture can still fail. */
    get uncapturedId(): string | undefined {
        const { current, order } = this;
        const isPending = order ? order.capture === "pending" : !!current?.payment;
        return (isPending && current?.order_id) || undefined;
    }

    get saved(): Saved {
        return load<Saved>(this.storageKey) ?? {};
    }

    protected save(changes: Saved): void {
        store(this.storageKey, { ...this.saved, ...changes });
    }

    /**
     * The idempotency key of the buyer's next reservation. It is derived from the latest one, so a tab or device
     * that has not seen a purchase yet sends that purchase's key, and gets it back instead of making another.
     */
    protected get nextKey(): string {
        return `shop-after-${this.newestFirst[0]?.id ?? "none"}`;
    }

    /** The reservation that another tab has saved, if this tab has not read it yet. */
    protected get unseenId(): string | undefined {
        const id = this.saved.reservation;
        return id && !this.reservations.has(id) ? id : undefined;
    }

    get pending(): Saved["pending"] {
        const { pending } = this.saved;
        return pending && now() - pending.sentAt < PENDING_MS ? pending : undefined;
    }

    /** Returns how many more units of the item the buyer's limits allow, beside the `other` lines of a cart. */
    allowance(item: Item, other: CartLine[] = []): number {
        const unlisted = this.newestFirst.filter(
            ({ order_id }) => order_id && !this.orders.some(({ id }) => id === order_id),
        );
        const bought = [...this.orders, ...unlisted].flatMap((it): Reservation["lines"] => it.lines);
        return allowance(item, [...other, ...bought]);
    }

    /** Looks once for an entry that the buyer made on another device. */
    checkWaitlist(productId: string): void {
        if (this.checkedWaitlists.has(productId)) return;
        this.checkedWaitlists.add(productId);
        this.uncheckedWaitlist = productId;
        this.poller.wake();
    }

    private get newestFirst(): Reservation[] {
        const known = [...this.reservations.values()].filter((reservation) => reservation !== null);
        return known.sort((a, b) => b.created_at.localeCompare(a.created_at));
    }

    /** Records current versions of reservations, and selects the one to show. */
    protected learn(...reservations: Reservation[]): void {
        for (const reservation of reservations) this.reservations.set(reservation.id, reservation);
        const { reservation: shownId, dismissed, pending, uncounted = [] } = this.saved;
        const all = this.newestFirst;
        const shown = all.find(({ id }) => id === shownId);
        let next = shown && isActive(shown) ? shown : (all.find(isActive) ?? all[0]);
        // A confirmation stays until the buyer moves on, or buys again elsewhere.
        if (shown?.status === "paid" && !dismissed?.includes(shown.id)) {
            next = all.find((other) => other.status === "paid" || isActive(other));
        }
        if (progress(next) !== progress(this.reservation)) this.activeAt = now();
        this.reservation = next ?? null;
        if (this.unseenId) return;

        const attempt =
            next?.payment?.error?.code === "payment_request_failed" && `${next.id} ${next.payment.try}`;
        if (attempt && !uncounted.includes(attempt)) {
            this.save({ uncounted: [...uncounted, attempt].slice(-SAVED_IDS_MAX) });
        }
        if (next) this.save({ reservation: next.id });
        if (pending && (!this.pending || pending.key !== this.nextKey)) this.save({ pending: undefined });
    }

    /** Called after each poll, with the state up to date. */
    protected polled(): void {}

    private async poll(): Promise<number> {
        const token = this.identity.token && (await this.token());
        const delay = await this.backoff.run(async () => {
            try {
                await this.read();
            } catch (error) {
                if (token && hasCode(error, "unauthenticated")) await replaceToken(token);
                throw error;
            }
            return this.pollMs();
        });
        return delay ?? this.pollTurn();
    }

    /** Reads the place and the draw entry, which no address limit applies to. `isFull` also looks for new ones. */
    private readTurn(isFull: boolean): Promise<[Place | null, DrawEntry | null]> {
        const { client } = this;
        const { group, mode } = sale;
        const needsPlace = isFull || (this.place && !follow(this.place));
        // An entry does not change while the draw is open.
        const needsEntry = isFull || (this.entry && !(sale.draw && until(sale.draw.closes_at) > 0));
        return Promise.all([
            mode !== "queue" ? null : needsPlace ? optional(client.queue.retrieve(group, POLL)) : this.place,
            mode !== "draw"
                ? null
                : needsEntry
                  ? optional(client.draws.retrieveEntry(group, POLL))
                  : this.entry,
        ]);
    }

    /** Keeps the place and the draw entry current while other reads fail, so that the buyer sees their turn. */
    private async pollTurn(): Promise<number> {
        const { version } = this;
        const [place, entry] = await this.readTurn(!this.isLoaded);
        if (version === this.version) {
            // The result of a draw comes with a hold or a waitlist entry.
            if (entry?.status !== this.entry?.status) this.listUntil ??= 0;
            Object.assign(this, { place, entry, isLoaded: this.isLoaded || !!(place ?? entry) });
        }
        return Math.min(this.backoff.remainingMs, ...this.turnIntervals());
    }

    protected async readWaitlist(productId: string): Promise<WaitlistEntry | null> {
        try {
            return await optional(this.client.waitlist.retrieve(productId, POLL));
        } catch (error) {
            // This limit applies only if the node has no such entry.
            const isMiss = error instanceof FlashsaleError && error.problem.policy === "poll_miss";
            if (isMiss && !this.waitlists.has(productId)) return null;
            throw error;
        }
    }

    /** Reads the products that have left the sale. Their payment mode decides how a hold is paid. */
    private async readArchived(productIds: string[]): Promise<void> {
        for (const id of new Set(productIds)) {
            if (!sale.item(id) && !sale.archived.has(id))
                sale.archived.set(id, await optional(this.client.products.retrieve(id, POLL)));
        }
    }

    private async read(): Promise<void> {
        const { client, version, saved, uncheckedWaitlist, uncapturedId } = this;
        const { group } = sale;
        const startedAt = now();
        const isFull = this.listUntil !== undefined || this.pending !== undefined;
        const waiting = [...this.waitlists.values()].filter(({ status }) => status === "waiting");
        const waitlistIds = new Set([...waiting.map((entry) => entry.product_id), uncheckedWaitlist]);
        if (isFull) saved.waitlists?.forEach((id) => waitlistIds.add(id));

        const [listed, orders, order, [place, entry]] = await Promise.all([
            isFull ? client.reservations.list({ group }, POLL) : null,
            isFull ? client.orders.list({ group, limit: 100 }, POLL) : null,
            uncapturedId ? optional(client.orders.retrieve(uncapturedId, POLL)) : null,
            this.readTurn(isFull),
        ]);
        if (entry?.status === "lost" && (isFull || this.entry?.status !== "lost"))
            waitlistIds.add(entry.product_id);
        const productIds = [...waitlistIds].filter((id) => id !== undefined);
        const entries = await Promise.all(productIds.map((id) => this.readWaitlist(id)));

        // An ended reservation does not change, so a list is current enough for those. The others are read by id.
        const ended = listed?.data.filter((reservation) => !isActive(reservation)) ?? [];
        const ids = new Set([
            saved.reservation,
            ...[entry, ...entries].map((result) => result?.reservation_id),
            ...[...this.newestFirst, ...(listed?.data ?? [])].map(({ id }) => id),
        ]);
        const unread = [...ids].flatMap((id) => {
            if (!id || ended.some((reservation) => reservation.id === id)) return [];
            const known = this.reservations.get(id);
            return known === undefined || (known && isActive(known)) ? id : [];
        });
        const current = await Promise.all(
            unread.map((id) => optional(client.reservations.retrieve(id, POLL))),
        );
        const shown = [this.reservation, ...ended, ...current, ...(orders?.data ?? [])];
        await this.readArchived(shown.flatMap((it) => (it ? it.lines.map((line) => line.product_id) : [])));
        if (version !== this.version) return;

        Object.assign(this, { place, entry, isLoaded: true, orders: orders?.data ?? this.orders });
        if (order) this.orders = [order, ...this.orders.filter(({ id }) => id !== order.id)];
        this.isListed ||= isFull;
        productIds.forEach((id, index) => {
            const found = entries[index];
            // An entry for a product without payment turns into an order, which only the lists show.
            if (found?.status === "purchased" && waiting.some((entry) => entry.product_id === id))
                this.refresh();
            if (found) this.waitlists.set(id, found);
            else this.waitlists.delete(id);
        });
        unread.forEach((id, index) => this.reservations.set(id, current[index] ?? null));
        this.learn(...ended);
        if (this.uncheckedWaitlist === uncheckedWaitlist) this.uncheckedWaitlist = undefined;
        if (this.listUntil !== undefined && this.listUntil <= startedAt) this.listUntil = undefined;
        this.polled();
    }

    private turnIntervals(): number[] {
        const { place, entry } = this;
        const intervals = [];
        if (place) intervals.push((place.poll_after_seconds ?? 10) * 1000);
        if (place?.status === "admitted" && place.expires_at)
            intervals.push(Math.max(until(place.expires_at), 1000));
        if (entry?.status === "entered" && sale.draw)
            intervals.push(pollMsNear(Date.parse(sale.draw.round_due_at), 2000));
        return intervals;
    }

    private pollMs(): number {
        const { reservation, activeAt } = this;
        const intervals = [jitter(30_000), ...this.turnIntervals()];
        if (this.listUntil !== undefined || this.pending) intervals.push(REPLICA_LAG_MS);
        if (this.uncapturedId) intervals.push(pollMsNear(activeAt, 1000));
        for (const { status, position } of this.waitlists.values()) {
            if (status === "waiting")
                intervals.push(pollMsNear(activeAt, (position ?? 0) > 20 ? 10_000 : 2000, 10_000));
        }
        if (reservation && isActive(reservation)) {
            const { status, payment, charges, expires_at } = reservation;
            const item = sale.reserved(reservation.product_id);
            // The shop's backend is expected to change such a reservation soon.
            if (item?.payment === "external" || (item?.require_charges && !charges)) {
                intervals.push(pollMsNear(activeAt, 2000));
            } else if (status === "paying") {
                const isAtProvider = payment?.status === "processing" || payment?.status === "cancelling";
                intervals.push(pollMsNear(activeAt, isAtProvider ? 700 : 2000, 10_000));
            } else {
                intervals.push(pollMsNear(activeAt, 10_000));
            }
            if (status === "held") intervals.push(Math.max(until(expires_at), 700));
        }
        return Math.min(...intervals);
    }
}
