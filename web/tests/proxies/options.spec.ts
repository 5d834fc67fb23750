// `OPTIONS` and CORS preflights behind each proxy, with today's configuration and with those of the releases.

import { existsSync, mkdirSync } from "node:fs";
// The fixtures intercept a page's requests, and Playwright then answers its preflights itself.
import { expect, test } from "@playwright/test";
import { Cluster, freeAddresses } from "../cluster";
import { type Gate, PROXIES } from "./proxies";
import { type Release, RELEASES } from "./releases";
import { Servers } from "./servers";
import { Visitor } from "./visitor";

const CHECKOUT = "/?rest_route=/shop/v1/checkout&_method=POST";
const CHECKOUT_PLUGIN = `<?php
    add_action('rest_api_init', fn() => register_rest_route('shop/v1', '/checkout', [
        'methods' => 'POST',
        'permission_callback' => '__return_true',
        'callback' => fn() => touch(ABSPATH . 'ordered'),
    ]));`;

let servers: Servers;
let shop: Gate;
let blog: Gate;

async function start(release?: Release): Promise<void> {
    const limits = `[limits]\ntrusted_proxies = ["127.0.0.1"]\nunlimited = ["127.0.0.1"]`;
    servers = new Servers(await Cluster.single(limits));
    const site = await servers.echo();
    const addresses = await freeAddresses(4);
    const url = () => `http://${addresses.pop()}`;
    const nodes = servers.cluster.urls;
    shop = { name: "shop", origins: [url(), url()], site, nodes, failsOpen: true };
    blog = { name: "blog", origins: [url()], site: url(), nodes };
    for (const gate of [shop, blog]) createGate(gate);

    await PROXIES[test.info().project.name]!(servers, [shop, blog], release);
    for (const gate of [shop, blog])
        for (const origin of gate.origins)
            await expect.poll(() => new Visitor(gate, origin).status("/").catch(String)).toBe(302);
}

function createGate({ name, origins, failsOpen = false }: Gate, ...args: string[]): void {
    const settings = ["--max-active=1", "--bypass=/free", "--link-origins=false", `--fail-open=${failsOpen}`];
    servers.flashsale("gate", "set", name, `--origins=${origins}`, ...settings, ...args);
}

function resetGate(gate: Gate, ...args: string[]): void {
    servers.flashsale("gate", "delete", gate.name);
    createGate(gate, ...args);
    servers.siteRequests.length = 0;
}

function pauseShop(): void {
    servers.flashsale("gate", "pause", "shop");
}

/** Sends what a browser sends before a script's `PUT`, and a body, which no browser would. */
function sendPreflight(gate: Gate, path: string, headers: Record<string, string> = {}) {
    const script = new Visitor(gate, gate.origins[0], { Accept: "*/*", "Sec-Fetch-Mode": "cors" });
    return script.send(path, {
        method: "OPTIONS",
        headers: {
            Origin: gate.origins.at(-1),
            "Access-Control-Request-Method": "PUT",
            "Access-Control-Request-Headers": "content-type,x-cart",
            "Content-Length": 7,
            ...headers,
        },
        body: "size=42",
    });
}

/** Declares the tests that every configuration must pass. */
function testConfiguration(release?: Release): void {
    test.beforeAll(() => start(release));
    test.afterEach(() => test.info().attach("servers", { path: servers.write("servers.log", servers.log) }));
    test.afterAll(() => servers.stop());

    test("no method passes a closed gate", async () => {
        for (const close of [pauseShop, () => resetGate(shop, "--opens-at=in 1h")]) {
            resetGate(shop);
            close();

            expect((await sendPreflight(shop, CHECKOUT)).status).toBe(204);
            const stranger = await sendPreflight(shop, CHECKOUT, { Origin: "https://other.example" });
            expect(stranger.status).toBe(429);
            expect(stranger.headers["access-control-allow-origin"]).toBeUndefined();

            const headers = { "X-HTTP-Method-Override": "POST", "X-Forwarded-Method": "OPTIONS" };
            const client = new Visitor(shop, shop.origins[0], headers);
            expect(await client.status(`${CHECKOUT}&preflight=418`, { method: "OPTIONS" })).toBe(429);
            for (const method of ["GET", "HEAD", "POST", "PUT", "TRACE", "PROPFIND"])
                expect(await client.status(CHECKOUT, { method }), method).toBeGreaterThan(300);

            expect(servers.siteRequests).toEqual([]);
        }
    });

    test("OPTIONS reaches the site with a pass, or on a bypassed path", async () => {
        resetGate(shop);
        const visitor = new Visitor(shop);
        await visitor.enter("/");
        pauseShop();

        expect(await visitor.enter("/cart", { method: "OPTIONS" })).toMatchObject({ method: "OPTIONS" });
        expect((await sendPreflight(shop, "/free")).status).toBe(200);
        expect(servers.siteRequests).toEqual(["/", "/cart", "/free"]);
    });

    test("a preflight reaches a site that has room, as a guest", async () => {
        resetGate(shop);
        expect((await sendPreflight(shop, "/api")).status).toBe(200);
        expect(servers.siteRequests).toEqual(["/api"]);
    });
}

for (const release of RELEASES)
    test.describe(`the configuration of ${release.version}`, () => testConfiguration(release));

test.describe("today's configuration", () => {
    testConfiguration();

    test("WordPress runs no checkout before the opening", async () => {
        await servers.wordpress(blog.origins[0]!, blog.site);
        mkdirSync(servers.cluster.path("share/wordpress/wp-content/mu-plugins"), { recursive: true });
        servers.write("share/wordpress/wp-content/mu-plugins/checkout.php", CHECKOUT_PLUGIN);
        const hasOrdered = () => existsSync(servers.cluster.path("share/wordpress/ordered"));
        resetGate(blog, "--opens-at=in 1h");

        await sendPreflight(blog, CHECKOUT);
        await sendPreflight(blog, "/?rest_route=/shop/v1/checkout", { "X-HTTP-Method-Override": "POST" });
        await sendPreflight(blog, `/.well-known/shop${CHECKOUT}`);
        expect(hasOrdered()).toBe(false);
        expect(await sendPreflight(blog, "/")).toMatchObject({ status: 204, body: "" });

        // With room, the same request is a guest's, and shows that the checkout was there to be run.
        resetGate(blog);
        await sendPreflight(blog, CHECKOUT);
        expect(hasOrdered()).toBe(true);
    });

    test("a pass holder's script works however many preflights strangers send", async ({ page }) => {
        resetGate(shop);
        const [api, app] = shop.origins;
        const put = (url: string) =>
            page.evaluate(async (url) => {
                const headers = { "Content-Type": "application/json", "X-Cart": "7" };
                const response = await fetch(url, {
                    method: "PUT",
                    credentials: "include",
                    headers,
                    body: "{}",
                });
                return response.json();
            }, url);
        await page.goto(`${app}/shop`);
        pauseShop();

        for (let round = 0; round < 10; round++) {
            const answers = await Promise.all(
                Array.from({ length: 30 }, () => sendPreflight(shop, "/flood")),
            );
            expect(new Set(answers.map((answer) => answer.status))).toEqual(new Set([204]));
        }
        expect(await put(`${api}/cart`)).toMatchObject({ method: "PUT", headers: { "x-cart": "7" } });

        // The answer grants nothing: a script without a pass learns where to wait.
        await page.context().clearCookies();
        expect(await put(`${api}/order`)).toMatchObject({ code: "not_admitted" });
        expect(servers.siteRequests.filter((url) => url !== "/favicon.ico")).toEqual(["/shop", "/cart"]);
    });

    test("a preflight that asks for too much does not open a gate that fails open", async () => {
        resetGate(shop);
        pauseShop();
        for (const name of ["Access-Control-Request-Headers", "Access-Control-Request-Method"])
            for (const size of [4_000, 8_000, 14_500, 17_000]) {
                // The proxy may close the connection.
                await sendPreflight(shop, "/", { [name]: "a".repeat(size) }).catch(String);
                await expect.poll(() => new Visitor(shop).status("/").catch(String)).toBe(302);
            }
        expect(servers.siteRequests).toEqual([]);
    });
});
