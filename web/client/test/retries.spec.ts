import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { inspect } from "node:util";
import { Flashsale } from "../src/index";
import { iteratedSha256 } from "../src/sha256";
import { Cluster, expect, failure, test } from "./fixtures";
import { FaultyProxy } from "./proxy";

const ONE = { quantity: 1 };
const OPEN = `[auth]\nbuyers = "open"\n[limits]\nchallenge_always = ["guarded"]\n`;

test("retries after lost responses make exactly one hold", async ({ cluster, admin, proxy }) => {
    await cluster.product("retried", { max_per_buyer: 10 });
    const alice = new Flashsale({ baseUrl: proxy.url, buyerId: "alice" });
    const body = { quantity: 1 };
    proxy.inject("drop", "504", "503");
    const hold = await alice.reservations.create("retried", body, { onRetry: () => body.quantity++ });

    const [key, ...repeated] = proxy.sent("idempotency-key");
    expect(repeated).toEqual([key, key, key]);
    const holds = await admin.products.listReservations("retried", { consistent: true });
    expect(holds.data).toMatchObject([{ id: hold.id, quantity: 1 }]);

    proxy.retryAfter = "1";
    proxy.inject("429");
    await alice.reservations.create("retried", ONE);
    expect(proxy.sent("idempotency-key")).not.toContain(key);
    expect(proxy.requests[1]!.at - proxy.requests[0]!.at).toBeGreaterThan(990);

    proxy.retryAfter = "3600";
    proxy.inject("429");
    expect(await failure(alice.reservations.create("retried", ONE))).toMatchObject({ retryAfter: 3600 });
});

test("an error says whether the outcome is unknown, and its key gets the result", async ({
    cluster,
    proxy,
}) => {
    await cluster.product("unknown", { stock: 1 });
    const alice = new Flashsale({ baseUrl: proxy.url, buyerId: "alice", maxRetries: 1 });
    const reserve = (options = {}) => alice.reservations.create("unknown", ONE, options);

    proxy.inject("503", "503");
    expect(await failure(reserve())).toMatchObject({
        code: "unavailable",
        status: 503,
        outcomeUnknown: false,
    });
    proxy.inject("html503", "503");
    const { outcomeUnknown, idempotencyKey } = await failure(reserve());
    expect(outcomeUnknown).toBe(true);
    proxy.inject("503");
    expect(await failure(reserve({ idempotencyKey, maxRetries: 0 }))).toMatchObject({ outcomeUnknown: true });
    expect(await reserve({ idempotencyKey })).toMatchObject({ status: "held" });

    // The shard's rejection shows that the lost attempt did not succeed either.
    proxy.inject("drop");
    expect(await failure(alice.forBuyer("bob").reservations.create("unknown", ONE))).toMatchObject({
        code: "sold_out",
        status: 409,
        problem: { available: 0, may_return: true },
        requestId: expect.any(String),
        outcomeUnknown: false,
    });

    proxy.inject("hang");
    const timedOut = await failure(reserve({ timeout: 100, maxRetries: 0 }));
    expect(timedOut).toMatchObject({ code: "timeout", status: 0, outcomeUnknown: true });

    const controller = new AbortController();
    proxy.inject("hang");
    const aborted = failure(reserve({ signal: controller.signal }));
    await expect.poll(() => proxy.faults).toEqual([]);
    controller.abort();
    expect(await aborted).toMatchObject({ code: "aborted", outcomeUnknown: true });
    expect(await failure(reserve({ signal: controller.signal }))).toMatchObject({ outcomeUnknown: false });
});

test("a call without a key is repeated only if that is safe", async ({ cluster, admin, proxy }) => {
    await cluster.product("unkeyed");
    await admin.groups.setAccess("unkeyed", { mode: "queue", max_active: 1 });
    const operator = new Flashsale({ baseUrl: proxy.url, token: cluster.token("admin") });

    proxy.inject("503", "drop");
    const error = await failure(operator.queue.admit("unkeyed", { buyer_ids: ["a/b?c#%"] }));
    expect(error).toMatchObject({ code: "connection_failed", outcomeUnknown: true });
    expect(proxy.requests).toHaveLength(2);

    proxy.inject("drop");
    await operator.queue.remove("unkeyed", "a/b?c#%");
    expect((await failure(operator.forBuyer("a/b?c#%").queue.retrieve("unkeyed"))).code).toBe("not_found");
    expect((await failure(operator.queue.remove("unkeyed", "a/b?c#%"))).code).toBe("not_found");
});

test("invalid input fails before a request, and never shows the token", async ({ proxy }) => {
    expect(() => new Flashsale()).toThrow("baseUrl");
    expect(() => new Flashsale({ baseUrl: "localhost:8080" })).toThrow("baseUrl");
    const client = new Flashsale({ baseUrl: `${proxy.url}/`, token: "secret\nvalue" });
    expect(() => client.forBuyer("")).toThrow("buyer id");
    const error = await failure(client.products.retrieve("sample"));
    expect(error.message).toContain("Authorization");
    expect(inspect([client, error], { depth: null })).not.toContain("secret");
    for (const id of ["", ".", ".."])
        expect((await failure(client.orders.retrieve(id))).message).toContain("an id");
    expect(proxy.requests).toEqual([]);
});

test("a proof of work is solved once and sent with every retry", async () => {
    // These lengths are on both sides of each boundary of the padding.
    for (const length of [0, 36, 55, 56, 64, 120]) {
        const message = Buffer.alloc(length, 0xa7);
        const first = createHash("sha256").update(message).digest();
        expect(iteratedSha256([...message], 2)).toBe(createHash("sha256").update(first).digest("hex"));
    }

    const node = await Cluster.single(OPEN);
    const proxy = await FaultyProxy.start(node.url);
    try {
        await node.product("guarded", { payment: "external" });
        proxy.inject("pass", "drop");
        const alice = new Flashsale({ baseUrl: proxy.url, buyerId: "alice" });
        expect(await alice.reservations.create("guarded", ONE)).toMatchObject({ status: "held" });
        const [none, solution, ...repeated] = proxy.sent("challenge-solution");
        expect([none, solution, repeated]).toEqual([undefined, expect.any(String), [solution]]);
    } finally {
        await Promise.all([proxy.stop(), node.stop()]);
    }
});

test("a CAPTCHA is solved by the callback, a bounded number of times", async () => {
    const service = createServer(async (request, response) => {
        const success = (await text(request)).includes("valid-for-site");
        response.end(JSON.stringify({ success, "error-codes": success ? [] : ["invalid-input-response"] }));
    });
    await once(service.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
    const node = await Cluster.single(
        `${OPEN}[limits.verifier]\nurl = "${url}"\nsite_key = "site"\nsecret = "file:viewer.token"`,
    );
    try {
        await node.product("guarded", { payment: "external" });
        const { reservations } = new Flashsale({ baseUrl: node.url, buyerId: "alice" });
        expect(String((await failure(reservations.create("guarded", ONE))).cause)).toContain("solveCaptcha");

        let calls = 0;
        const refused = await failure(
            reservations.create("guarded", ONE, { solveCaptcha: () => `wrong-${calls++}` }),
        );
        expect([refused.code, calls]).toEqual(["challenge_required", 4]);

        const hold = await reservations.create("guarded", ONE, {
            solveCaptcha: ({ site_key }) => `valid-for-${site_key}`,
        });
        expect(hold.status).toBe("held");
    } finally {
        service.close();
        await node.stop();
    }
});
