import { type DrawEntry, Flashsale, type Place } from "../src/index";
import { Cluster, expect, failure, test } from "./fixtures";

const ONE = { quantity: 1 };

test("a buyer waits for admission, is declined and pays", async ({ cluster, admin, proxy }) => {
    await cluster.product("queued");
    await admin.groups.setAccess("queued", {
        mode: "queue",
        max_active: 1,
        admission_seconds: 3,
        paused: true,
    });
    const alice = new Flashsale({ baseUrl: proxy.url, buyerId: "alice", maxRetries: 0 });
    await alice.queue.join("queued");

    // The wait outlasts a failure although the client has no retries.
    proxy.inject("503");
    const places: Place[] = [];
    const admission = alice.queue.waitForAdmission("queued", { onUpdate: (place) => places.push(place) });
    await expect.poll(() => places[0]).toMatchObject({ status: "waiting", poll_after_seconds: 1 });
    await admin.queue.update("queued", { paused: false, admission_seconds: 300 });
    expect(await admission).toMatchObject({ status: "admitted" });
    expect(proxy.requests[2]!.at - proxy.requests[1]!.at).toBeGreaterThan(990);

    const { reservations } = admin.forBuyer("alice");
    const { id } = await reservations.purchase("queued", {
        ...ONE,
        payment_method: "pm_card_chargeDeclined",
    });
    const declined = await reservations.waitForPayment(id);
    expect(declined).toMatchObject({ status: "held", payment: { error: { code: "payment_declined" } } });

    await reservations.pay(id, { payment_method: "pm_card_threeDSecure2Required" });
    expect((await reservations.waitForPayment(id)).payment?.status).toBe("requires_action");
    const abandoned = reservations.waitForPayment(id, { afterAction: true });
    await reservations.abandonPayment(id);
    expect((await abandoned).status).toBe("held");

    const statuses: string[] = [];
    for await (const { status } of reservations.stream(id)) {
        if (statuses.push(status) === 1) await reservations.pay(id, { payment_method: "pm_card_visa" });
    }
    expect(statuses.at(-1)).toBe("paid");

    await admin.groups.setAccess("queued", { mode: "open", force: true });
    await expect.poll(() => alice.queue.waitForAdmission("queued")).toBeNull();
});

test("the loser of a draw waits for the result and then for an offer", async ({ cluster, admin }) => {
    await cluster.product("drawn", { stock: 1, waitlist: true });
    const closes_at = new Date(Date.now() + 3000).toISOString();
    await admin.groups.setAccess("drawn", { mode: "draw", closes_at, draw_delay_seconds: 1 });
    const buyers = ["alice", "bob"].map((id) => admin.forBuyer(id));
    await Promise.all(buyers.map(({ draws }) => draws.enter("drawn", { product_id: "drawn" })));
    const entries: DrawEntry[] = await Promise.all(buyers.map(({ draws }) => draws.waitForResult("drawn")));
    expect(entries.map(({ status }) => status).sort()).toEqual(["lost", "won"]);

    const winner = entries.findIndex(({ status }) => status === "won");
    const offer = buyers[1 - winner]!.waitlist.waitForOffer("drawn");
    await admin.reservations.cancel(entries[winner]!.reservation_id!);
    expect(await offer).toMatchObject({ status: "offered", reservation_id: expect.any(String) });
});

test("lists give a page or every item, and edits can be conditional", async ({ cluster, admin }) => {
    const ids = [1, 2, 3, 4, 5].map((size) => `paged.${size}`);
    await Promise.all(ids.map((id) => cluster.product(id)));
    const list = () => admin.products.list({ group: "paged", limit: 2, consistent: true, after: null });
    expect(await list()).toMatchObject({ data: [{ id: ids[0] }, { id: ids[1] }], has_more: true });
    const seen = [];
    for await (const { id } of list()) seen.push(id);
    expect(seen).toEqual(ids);
    expect(await list().toArray(3)).toHaveLength(3);

    const product = await admin.products.update("paged.1", { name: "Renamed" }, { ifMatch: 1 });
    const stale = await failure(admin.products.pause("paged.1", { ifMatch: 1 }));
    expect(stale).toMatchObject({ code: "precondition_failed", problem: { revision: 2 } });
    expect((await failure(admin.products.put("paged.1", product, { ifNoneMatch: "*" }))).status).toBe(412);
});

test("a sale is created once although its response is lost, and is then listed", async ({
    cluster,
    admin,
    proxy,
}) => {
    const product = { name: "Shirt", price: { amount: 2500, currency: "eur" }, stock: 5 };
    const describe = (group: string) => ({ group, products: [{ id: `${group}.s`, ...product }] });
    const { groups } = new Flashsale({ baseUrl: proxy.url, token: cluster.token("admin") });

    proxy.inject("drop");
    expect(await groups.create(describe("shirt-b"))).toMatchObject({ group: "shirt-b" });
    expect(proxy.requests).toHaveLength(2);
    expect((await failure(groups.create(describe("shirt-b")))).problem.reason).toBe("group_exists");

    await admin.groups.create(describe("shirt-a"));
    await expect
        .poll(() => admin.groups.list({ search: "shirt-", sort: "newest", limit: 1 }).toArray(5))
        .toMatchObject([
            { group: "shirt-a", state: "on_sale", totals: { stock: { available: 5 } } },
            { group: "shirt-b" },
        ]);
});

test("the sale page's stock has the server's time, also from a cache", async ({ cluster }) => {
    await cluster.product("cached");
    const { shop } = new Flashsale({
        baseUrl: cluster.url,
        fetch: async (url, init) => {
            const response = await fetch(url, init);
            return new Response(response.body, { status: response.status, headers: { Age: "3600" } });
        },
    });
    await expect(async () => {
        const { now } = await shop.stock("cached");
        expect(Math.round((Date.parse(now) - Date.now()) / 60_000)).toBe(60);
    }).toPass({ timeout: 30_000 });
});

test("a stream and a reservation continue after their node is killed", async () => {
    const cluster = await Cluster.up();
    try {
        await cluster.product("streamed");
        // Separate clients, so that each has to fail over.
        const connect = () => new Flashsale({ baseUrl: cluster.urls, buyerId: "alice" });
        const controller = new AbortController();
        const stream = connect().products.streamStock("streamed", { signal: controller.signal });
        expect((await stream.next()).value).toMatchObject({ held: 0 });

        cluster.kill(1);
        await connect().reservations.create("streamed", ONE);
        await expect.poll(async () => (await stream.next()).value).toMatchObject({ held: 1 });
        const pending = stream.next();
        controller.abort();
        expect(await pending).toMatchObject({ done: true });
    } finally {
        await cluster.stop();
    }
});
