// Every test runs behind each proxy. One proxy serves all the gates.

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import type { Gate as GateJson } from "@flashsale/client";
import { freeAddresses } from "../cluster";
import { Cluster, expect, test } from "../fixtures";
import { type Gate, PROXIES } from "./proxies";
import { digest, type Relay, Servers } from "./servers";
import { type Options, Visitor } from "./visitor";

/** By default, the last pass on a silent site lasts a minute longer than its idle time. */
const NO_GRACE = "--silence-grace-seconds=off";
const GUIDE = new URL("../../../docs/integrate/gate.md", import.meta.url);
const FORM: Options = { method: "POST", body: "size=42" };

let servers: Servers;
let relays: Relay[];
let gates: Record<
    "shop" | "blog" | "open" | "closed" | "untrustedNodes" | "untrustedSite" | "drop" | "hosts" | "patient",
    Gate
>;

function setGate({ name }: Gate, ...args: string[]): void {
    servers.flashsale("gate", "set", name, ...args);
}

/** This also brings the node's copy of the gate up to date. */
function statusOf({ name }: Gate): GateJson["status"] {
    return JSON.parse(servers.flashsale("gate", "show", name, "--json")).status;
}

/** Runs in a page. */
function greet(): Promise<string> {
    return new Promise((resolve) => {
        const socket = new WebSocket(`ws://${location.host}/live`);
        socket.onopen = () => socket.send("hi");
        socket.onmessage = ({ data }) => resolve(data);
        socket.onerror = () => resolve("refused");
    });
}

/** Creates the gate `drop` again, with default options. */
function resetDrop(...args: string[]): Gate {
    servers.flashsale("gate", "delete", "drop");
    setGate(gates.drop, `--origins=${gates.drop.origins}`, "--fail-open", ...args);
    return gates.drop;
}

/** Waits until the proxy sends checks and pages to every node of a gate. */
async function untilHealthy(gate: Gate): Promise<void> {
    for (const path of ["/", "/_flashsale/wait"]) {
        const counts = relays.map((relay) => relay.requests.length);
        await expect(async () => {
            for (const origin of gate.origins) expect(await new Visitor(gate, origin).status(path)).toBe(302);
            const idle = relays.filter((relay, index) => relay.requests.length === counts[index]);
            expect(idle.some((relay) => gate.nodes.includes(relay.url))).toBe(false);
        }).toPass({ intervals: [50], timeout: 30_000 });
    }
}

test.beforeAll(async () => {
    const limits = `[limits]\ntrusted_proxies = ["127.0.0.1"]\nunlimited = ["127.0.0.1"]`;
    servers = new Servers(await Cluster.single(limits));
    relays = [await servers.relay(), await servers.relay(), await servers.relay()];
    const direct = { site: await servers.echo(), nodes: servers.cluster.urls };
    const relayed = {
        site: await servers.echo("public"),
        nodes: relays.map((it) => it.url),
        ca: "cluster/ca.crt",
    };
    const untrusted = await servers.echo("cluster");
    const addresses = await freeAddresses(14);
    const url = () => `http://${addresses.pop()}`;
    const secure = url().replace("http://127.0.0.1", "https://localhost");
    gates = {
        shop: { ...direct, name: "My-shop_1", origins: [url(), secure], failsOpen: true },
        drop: {
            ...direct,
            name: "drop",
            origins: [url(), url().replace("127.0.0.1", "localhost")],
            failsOpen: true,
        },
        hosts: {
            ...direct,
            name: "hosts",
            // Chromium resolves every name below localhost to the loopback address.
            origins: ["", "www.", "api."].map((it) => url().replace("127.0.0.1", `${it}shop.localhost`)),
        },
        patient: { ...direct, name: "patient", origins: [url()] },
        blog: { ...direct, name: "blog", origins: [url()], site: url() },
        open: { ...relayed, name: "open", origins: [url()], failsOpen: true },
        closed: { ...relayed, name: "closed", origins: [url()] },
        untrustedNodes: { ...direct, name: "nodes", origins: [url()], nodes: [relays[0]!.url] },
        untrustedSite: { ...direct, name: "site", origins: [url()], site: untrusted },
    };
    for (const gate of Object.values(gates))
        setGate(
            gate,
            `--origins=${gate.origins}`,
            "--max-active=100",
            "--bypass=/free",
            "--link-origins=false",
            `--fail-open=${!!gate.failsOpen}`,
        );
    await PROXIES[test.info().project.name]!(servers, Object.values(gates));
});

test.beforeEach(async () => {
    for (const relay of relays) await relay.set("up");
    for (const gate of [gates.shop, gates.open, gates.closed]) await untilHealthy(gate);
    for (const relay of relays) relay.requests.length = 0;
    servers.siteRequests.length = 0;
});

test.afterEach(() => test.info().attach("servers", { path: servers.write("servers.log", servers.log) }));

test.afterAll(() => servers.stop());

test("a browser waits, returns to its URL, and uses WordPress", async ({ page }) => {
    const first = new Visitor(gates.blog);
    const post = `${first.origin}/?p=1&from=a%26b`;
    await servers.wordpress(first.origin, gates.blog.site);
    setGate(gates.blog, "--max-active=1", "--idle-seconds=30", "--exit=/readme.html");
    await first.send("/_flashsale/wait");
    await first.send("/_flashsale/wait");
    expect(await first.status("/")).toBe(200);

    await page.goto(post);
    await expect(page.getByRole("heading", { name: "You are in line" })).toBeVisible();
    await first.send("/readme.html");
    await expect(page.getByRole("heading", { name: "Hello world!", exact: true })).toBeVisible();
    await expect(page).toHaveURL(post);
    await expect.poll(() => first.status("/")).toBe(302);

    await page.goto(`${first.origin}/wp-login.php?redirect_to=${encodeURIComponent(post)}`);
    await expect(page.locator("#user_login")).toBeFocused();
    await page.locator("#user_login").fill("ada");
    await page.locator("#user_pass").fill("secret");
    await page.getByRole("button", { name: "Log In" }).click();
    await page.locator("#comment").fill("Worth the wait");
    await page.getByRole("button", { name: "Post Comment" }).click();
    await expect(page.locator(".comment-author-ada")).toContainText("Worth the wait");
});

test("a visitor returns to their origin and URL, with a pass for that gate only", async () => {
    const url = "/caf%C3%A9/a%20b?status=401&next=%2F%26+{host}";
    for (const origin of gates.shop.origins) {
        const visitor = new Visitor(gates.shop, origin);
        const { host, protocol } = new URL(origin);
        expect(await visitor.enter(url)).toMatchObject({
            url,
            headers: { host, "x-forwarded-proto": protocol.slice(0, -1) },
        });
        const cookie = visitor.cookie.replace(gates.shop.name, "closed");
        expect(await new Visitor(gates.closed).status("/", { headers: { cookie } })).toBe(302);
    }
});

test("a client's forwarding headers reach neither the nodes nor the site", async () => {
    const headers = {
        "X-Forwarded-For": "192.0.2.1",
        "X-Forwarded-Host": "other.example",
        "X-Forwarded-Method": "POST",
        "X-Forwarded-Proto": "https",
        "X-Forwarded-Uri": "/free",
    };
    const visitor = new Visitor(gates.closed);
    expect(await visitor.status("/", { headers })).toBe(302);
    const echo = await visitor.enter("/", { headers });
    expect(echo.headers.host).toBe(new URL(visitor.origin).host);
    for (const request of [echo, ...relays.flatMap((relay) => relay.requests)])
        expect(request.headers).toMatchObject({
            "x-forwarded-for": expect.stringMatching(/^127\.0\.0\.1/),
            "x-forwarded-host": new URL(visitor.origin).host,
            "x-forwarded-proto": "http",
        });
});

test("no spelling of a path reaches the site or another route of a node", async () => {
    const steps = ["../", "%2e%2e/", "..%2f", "%252e%252e/", "..\\", "..;/", "/../"];
    const paths = steps.flatMap((up) => [
        `/free/${up}cart`,
        `/_flashsale/${up}check`,
        `/_flashsale/assets/${up.repeat(5)}metrics`,
        `/_flashsale/${up.repeat(2)}closed/_flashsale/wait`,
        `/${up}closed/${up}_flashsale/wait`,
    ]);
    for (const path of [
        ...paths,
        "/v1/gates/open/check",
        "/_flashsale/check",
        "/_flashsale/preflight",
        "/_flashsale/place%0a",
    ])
        await new Visitor(gates.open).send(path);
    // A Worker gets `/free//../cart` as `/free/cart`, and so does the site.
    expect(servers.siteRequests.filter((url) => url !== "/free/cart")).toEqual([]);
    for (const { url } of relays.flatMap((relay) => relay.requests))
        expect(url).toMatch(
            /^\/v1\/gates\/open\/(check(\?(status=401&?)?(headers=forwarded&preflight=418)?)?|_flashsale\/(wait|place))$/,
        );
});

test("a newcomer's form and upload arrive intact", async () => {
    for (const body of ["size=42", randomBytes(20 << 20)]) {
        const echo = await new Visitor(gates.shop).enter("/cart", { method: "POST", body });
        expect(echo).toMatchObject({ method: "POST", digest: digest(body) });
    }
    const refusal = await new Visitor(gates.shop).send("/cart", { ...FORM, method: "PUT" });
    expect(refusal).toMatchObject({ status: 429, headers: { "retry-after": "5" } });
});

test("a long URL and large cookies pass", async () => {
    const url = `/?q=${"a".repeat(7_500)}`;
    // Traefik cannot leave out the site's cookies.
    const cookie = `big=${"b".repeat(test.info().project.name === "traefik" ? 7_500 : 20_000)}; `;
    const echo = await new Visitor(gates.shop).enter(url, { headers: { cookie, referer: url } });
    expect(echo).toMatchObject({ url, headers: { cookie: expect.stringContaining(cookie) } });
});

test("a request that is too large for a node does not open the gate", async () => {
    for (const size of [17_000, 30_000, 500_000]) {
        const filler = "a".repeat(size);
        const requests: [string, Options][] = [
            [`/${filler}`, {}],
            ...["filler", "Origin", "Flashsale-Bypass", "Access-Control-Request-Headers"].map(
                (name): [string, Options] => ["/", { headers: { [name]: filler } }],
            ),
            ["/", { headers: { cookie: `flashsale_gate_${gates.shop.name}=${filler}` } }],
        ];
        for (const [path, options] of requests) {
            // The proxy may close the connection.
            await new Visitor(gates.shop).send(path, options).catch(String);
            await expect.poll(() => new Visitor(gates.shop).status("/").catch(String)).toBe(302);
        }
    }
    expect(servers.siteRequests).toHaveLength(0);
});

test("robots reach a site that has room, and otherwise get 429", async () => {
    const gate = resetDrop("--max-active=1", "--bypass-secret=0123456789abcdef");
    const origin = gate.origins[0]!;
    const script = new Visitor(gate, origin, {});
    expect(await script.status("/")).toBe(200);
    expect(await new Visitor(gate, origin, { Accept: "text/html" }).status("/")).toBe(200);

    servers.flashsale("gate", "pause", gate.name);
    for (const method of ["GET", "POST", "PUT", "OPTIONS"]) {
        const { status, headers, body } = await script.send("/a.png", { method });
        expect([status, headers["retry-after"], headers["content-type"]]).toEqual([
            429,
            "5",
            "application/problem+json",
        ]);
        expect(JSON.parse(body).waiting_url).toBe(`${origin}/_flashsale/wait`);
    }
    expect(await script.status("/robots.txt")).toBe(200);
    expect(await script.status("/", { headers: { "Flashsale-Bypass": "0123456789abcdef" } })).toBe(200);

    servers.flashsale("gate", "evict", gate.name, "127.0.0.1", "--block");
    expect(await script.status("/")).toBe(403);
    setGate(gate, "--block-networks=", "--bypass-networks=127.0.0.0/8");
    expect(await script.status("/")).toBe(200);
});

test("a page follows a refusal from another origin, and one turn covers both", async ({ page }) => {
    const [first, second] = resetDrop("--max-active=1", "--bypass=/free").origins;
    servers.flashsale("gate", "pause", "drop");
    await page.goto(`${first}/free`);
    const snippet = readFileSync(GUIDE, "utf8").match(/```js\n([^]*?)```/)![1];
    await page.evaluate(`void (${snippet})("${second}/api")`);
    await expect(page.getByRole("heading", { name: "You are in line" })).toBeVisible();

    servers.flashsale("gate", "resume", "drop");
    await expect(page).toHaveURL(`${first}/free`);
    for (const origin of [first, second])
        expect((await page.goto(`${origin}/cart`))?.url()).toBe(`${origin}/cart`);
});

/** Sends 8,000 newcomers at once, and counts how their visits end. */
async function sendBurst(gate: Gate): Promise<Record<string, number>> {
    const outcomes: Record<string, number> = {};
    const visit = async () => {
        const visitor = new Visitor(gate);
        visitor.agent = new http.Agent({ keepAlive: true });
        try {
            let answer = await visitor.send("/");
            while (answer.status === 302)
                answer = await visitor.send(answer.headers.location!.slice(visitor.origin.length));
            return answer.status;
        } finally {
            visitor.agent.destroy();
        }
    };

    for (const outcome of await Promise.all(Array.from({ length: 8000 }, () => visit().catch(String))))
        outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
    console.log(`${servers.siteRequests.length} reached the site`, outcomes);
    return outcomes;
}

test("a burst of 8,000 does not open a gate that fails open", async () => {
    const outcomes = await sendBurst(resetDrop("--max-active=100"));
    expect(servers.siteRequests.length).toBeLessThanOrEqual(100);
    expect(servers.siteRequests.length).toBeGreaterThan(0);
    if (test.info().project.name === "workerd") expect(outcomes[200]).toBeGreaterThan(7000);
});

test("a burst of 8,000 does not exceed the rate", async () => {
    test.skip(test.info().project.name !== "nginx", "the shard applies the rate, whatever the proxy");
    const startedAt = Date.now();
    await sendBurst(resetDrop("--max-active=5000", "--admit-per-minute=60", "--challenge-percent=off"));

    expect(servers.siteRequests.length).toBeLessThanOrEqual(10 + (Date.now() - startedAt) / 1000);
    expect(servers.siteRequests.length).toBeGreaterThan(0);
});

test("visitors who arrive together well below the rate do not wait", async () => {
    const gate = resetDrop("--max-active=100", "--admit-per-minute=250");
    await Promise.all(Array.from({ length: 5 }, () => new Visitor(gate).enter("/")));
    expect(statusOf(gate)).toMatchObject({ active: 5, waiting: 0 });
});

test("a buyer returns to their order after the last unit has sold", async () => {
    const product = ["last.shoe", "--name=Shoe", "--price=100", "--currency=eur", "--payment=external"];
    servers.flashsale("product", "put", ...product, "--stock=1");
    const gate = resetDrop("--max-active=5", "--idle-seconds=10", "--group=last", NO_GRACE);
    await expect.poll(() => statusOf(gate).slots).toBe(2);
    const buyer = new Visitor(gate);
    await buyer.enter("/");

    servers.flashsale("product", "adjust", "last.shoe", "--total=0", "--reason=Sold");
    await expect.poll(() => statusOf(gate)).toMatchObject({ state: "sold_out", active: 0 });
    await buyer.enter("/order");
    expect(servers.siteRequests).toContain("/order");
});

test("a prefetch takes no slot and ends no pass", async () => {
    const gate = resetDrop("--max-active=5", "--exit=/thanks");
    const prefetch: Options = { headers: { "Sec-Purpose": "prefetch" } };
    const refusal = { status: 429, headers: { "cache-control": "no-store" } };
    const buyer = new Visitor(gate);
    await expect.poll(() => statusOf(gate).slots).toBe(5);

    expect(await buyer.send("/_flashsale/wait", prefetch)).toMatchObject(refusal);
    expect(buyer.cookie).toBe("");

    await buyer.enter("/");
    expect(await buyer.status("/shoes", prefetch)).toBe(200);
    expect(await buyer.send("/thanks", prefetch)).toMatchObject(refusal);
    expect(servers.siteRequests).not.toContain("/thanks");
    expect(await buyer.status("/thanks")).toBe(200);
});

test("a WebSocket needs a pass", async ({ page }) => {
    const origin = gates.shop.origins[0]!;
    setGate(gates.shop, "--guest-requests-per-minute=0");
    await page.goto(`${origin}/free`);
    expect(await page.evaluate(greet)).toBe("refused");
    await page.goto(origin);
    expect(await page.evaluate(greet)).toBe("hello");
});

test("an idle page reconnects its WebSocket to a site that has room", async ({ page }) => {
    const gate = resetDrop("--max-active=1", "--idle-seconds=10", NO_GRACE);
    await page.goto(gate.origins[0]!);
    expect(statusOf(gate).active).toBe(1);

    await expect.poll(() => statusOf(gate).active).toBe(0);
    expect(await page.evaluate(greet)).toBe("hello");
});

test("with a cookie domain, one turn covers scripts, images and forms on a full site", async ({ page }) => {
    const [shop, www, api] = gates.hosts.origins;
    const fetchStatus = () =>
        page.evaluate(async (url) => (await fetch(url, { credentials: "include" })).status, `${api}/stock`);
    const enterAgain = async (origin: string | undefined, ...settings: string[]) => {
        servers.flashsale("gate", "delete", gates.hosts.name);
        setGate(gates.hosts, `--origins=${gates.hosts.origins}`, "--max-active=1", ...settings);
        await page.goto(`${origin}/home`);
        await expect(page).toHaveURL(`${origin}/home`);
        expect(statusOf(gates.hosts).active).toBe(1);
    };

    // The fixture knows the loopback address only by its usual names.
    await page.route(
        (url) => gates.hosts.origins.includes(url.origin),
        (route) => route.continue(),
    );

    // This also leaves two hosts with cookies of their own.
    await enterAgain(www);
    expect(await fetchStatus()).toBe(429);

    await enterAgain(shop, "--cookie-domain=shop.localhost");
    expect(await fetchStatus()).toBe(200);
    await page.setContent(
        `<img src="${www}/shoe.png"><form method="post" action="${api}/cart"><button>Add</button></form>`,
    );
    await page.getByRole("button").click();
    await expect(page).toHaveURL(`${api}/cart`);
    expect(servers.siteRequests).toEqual(expect.arrayContaining(["/shoe.png", "/cart"]));

    await page.context().clearCookies();
    await enterAgain(www, "--cookie-domain=shop.localhost");
    expect(await fetchStatus()).toBe(200);

    await enterAgain(shop);
    expect(await fetchStatus()).toBe(429);
});

test("visitors keep their pass and their place while the proxy is down", async ({ page }) => {
    const { patient } = gates;
    const strict = resetDrop("--max-active=1", "--idle-seconds=20", "--link-origins=false", NO_GRACE);
    setGate(patient, "--max-active=1", "--idle-seconds=20", "--silence-grace-seconds=1m");
    const holder = new Visitor(patient);
    await holder.enter("/");
    await page.goto(patient.origins[0]!);
    await expect(page.getByRole("heading", { name: "You are in line" })).toBeVisible();
    expect(await holder.status("/")).toBe(200);
    await new Visitor(strict).enter("/");

    // The outage lasts until a gate without the grace has ended a younger pass.
    await servers.whileProxyIsDown(() =>
        expect.poll(() => statusOf(strict).active, { timeout: 45_000 }).toBe(0),
    );

    expect(statusOf(patient)).toMatchObject({ active: 1, waiting: 1, absent: 0, admitted_total: 1 });
    await expect.poll(() => holder.status("/").catch(String)).toBe(200);
    setGate(patient, "--max-active=2");
    await expect(page).toHaveURL(`${patient.origins[0]}/`);
    expect(statusOf(patient).arrived_total).toBe(2);
});

test("the site keeps its own authentication and errors", async () => {
    const visitor = new Visitor(gates.shop);
    const headers = { authorization: `Basic ${btoa("ada:secret")}` };
    expect(await visitor.enter("/", { headers })).toMatchObject({ headers });
    for (const status of [307, 401, 500, 502, 503]) {
        const answer = await visitor.send(`/${status}`, { ...FORM, headers: { "Echo-Status": status } });
        expect(answer).toMatchObject({ status, headers: { "www-authenticate": "Basic" } });
    }
    expect([500, 502]).toContain(
        await visitor.status("/crash", { ...FORM, headers: { "Echo-Status": "crash" } }),
    );
    expect(await new Visitor(gates.shop).status("/")).toBe(302);
    expect(servers.siteRequests).toEqual(["/", "/307", "/401", "/500", "/502", "/503", "/crash"]);
});

test("the certificates of the nodes and the site are verified", async () => {
    await expect.poll(() => new Visitor(gates.untrustedNodes).status("/free")).toBe(503);
    expect([500, 502]).toContain(await new Visitor(gates.untrustedSite).status("/free"));
});

test("checks reuse their connections", async () => {
    for (let count = 0; count < 30; count++) await new Visitor(gates.closed).send(count % 2 ? "/" : "/free");
    const sockets = relays.flatMap((relay) => relay.requests.map((request) => request.socket));
    expect(new Set(sockets).size).toBeLessThan(15);
});

for (const state of ["dead", "crashing", "frozen"] as const)
    test(`the gate holds while one node is ${state}`, async () => {
        const admitted = new Visitor(gates.closed);
        await admitted.enter("/");
        await relays[0]!.set(state);
        const visit = async () => {
            const statuses = [
                admitted.status("/", FORM),
                new Visitor(gates.open).status("/"),
                // This one asks before any health check can have noticed the fault.
                new Visitor(gates.closed).status("/_flashsale/wait?to=/"),
            ];
            expect(await Promise.all(statuses)).toEqual([200, 302, 302]);
        };
        await Promise.all(Array.from({ length: 6 }, visit));
        await new Visitor(gates.closed).enter("/");
    });

test("one probe that fails at once does not open a Worker's gate", async () => {
    test.skip(test.info().project.name !== "workerd");
    for (const relay of relays) await relay.set("restarted");
    const visit = expect.poll(() => new Visitor(gates.open).status("/")).toBe(302);

    await expect.poll(() => relays.every(({ seen }) => seen.has("/v1/gates/open/check"))).toBe(true);
    for (const relay of relays) await relay.set("up");

    await visit;
    expect(servers.siteRequests).toEqual([]);
});

for (const state of ["dead", "frozen", "restarted"] as const)
    test(`fail_open decides while all nodes are ${state}`, async () => {
        for (const relay of relays) await relay.set(state);
        const eventually = (gate: Gate, path: string, options?: Options) =>
            expect.poll(async () => {
                const { status, headers, body } = await new Visitor(gate).send(path, options);
                return [status, status === 200 ? JSON.parse(body).digest : headers.refresh];
            });
        await Promise.all([
            eventually(gates.open, "/cart", FORM).toEqual([200, digest(FORM.body!)]),
            eventually(gates.open, "/_flashsale/wait?to=/cart").toEqual([503, "5; url=/"]),
            eventually(gates.closed, "/").toEqual([503, "5"]),
            eventually(gates.closed, "/", FORM).toEqual([503, undefined]),
            eventually(gates.closed, "/_flashsale/wait").toEqual([503, "5"]),
        ]);
        expect(servers.siteRequests).toEqual(["/cart"]);
    });
