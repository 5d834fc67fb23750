// The console's sign-in, live, alarms and cluster pages.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "@playwright/test";
import { rowsOf, signIn } from "./console";
import { Cluster, expect, inspect, MARKUP, test } from "./fixtures";

const tile = (page: Page, name: string) => page.locator(`.tiles dt:text-is("${name}") + dd`);
const figure = (page: Page, name: string) => page.getByRole("figure", { name });
const navigation = (page: Page) => page.getByRole("navigation", { name: "Console" });
const open = (page: Page, name: string) => navigation(page).getByRole("link", { name }).click();

function purchase(cluster: Cluster, product: string, buyer: string, node: number, card = "pm_card_visa") {
    const body = { quantity: 1, payment_method: card };
    return cluster.call("POST", `/v1/products/${product}/purchases`, body, {
        buyer,
        base: cluster.urls[node - 1],
    });
}

test("a token becomes a cookie that every node accepts and scripts cannot read", async ({
    page,
    context,
    cluster,
}) => {
    await page.goto(`${cluster.url}/console#/cluster`);
    await page.getByLabel("Token").fill("wrong");
    await page.keyboard.press("Enter");
    await expect(page.getByRole("alert")).toContainText("does not know this token");
    await inspect(page, "sign-in");

    const token = cluster.token("admin");
    await page.goto(`${cluster.url}/console#token=${token}`);
    await expect(page.getByRole("heading", { name: "Live" })).toBeVisible();
    expect(page.url()).toBe(`${cluster.url}/console#/`);
    const cookies = await context.cookies();
    expect(cookies).toMatchObject([{ httpOnly: true, sameSite: "Strict" }]);
    const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage]));
    expect(stored + JSON.stringify(cookies)).not.toContain(token);

    await page.goto(`${cluster.urls[1]}/console#/alarms`);
    await expect(navigation(page)).toBeVisible();
    await expect(page.getByText("Read-only")).toHaveCount(0);

    // The browser drops an expired cookie.
    await context.clearCookies();
    await page.goto(`${cluster.urls[1]}/console#/cluster`);
    await expect(page.getByText("Your session has ended")).toBeVisible();
    await page.getByLabel("Token").fill(` ${cluster.token("viewer")} `);
    await page.keyboard.press("Enter");
    await expect(page.getByRole("heading", { name: "Cluster" })).toBeVisible();
    await expect(page.getByText("Read-only")).toBeVisible();

    await page.getByRole("button", { name: "Sign out" }).click();
    await expect(page.getByLabel("Token")).toBeVisible();
    expect(await context.cookies()).toEqual([]);
});

test("a page on another origin cannot use the session", async ({ page, cluster }) => {
    await cluster.product("origin");
    await signIn(page, cluster);
    const url = `${cluster.url}/v1/products/origin/pause`;
    const headers = { "Flashsale-Session": "1", "Idempotency-Key": "pause" };
    const pause = (from: Page) =>
        from.evaluate(
            ([url, headers]) =>
                fetch(url, { method: "POST", credentials: "include", headers }).then((r) => r.status, String),
            [url, headers] as const,
        );

    // Another port of the host is the same site, so the browser sends the cookie despite SameSite.
    const server = createServer((_, response) => response.end("Another page")).listen(0, "127.0.0.1");
    await once(server, "listening");
    try {
        const other = await page.context().newPage();
        await other.goto(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
        await pause(other);
        await other.setContent(`<form method="post" action="${cluster.url}/v1/buyers/nobody/erase"><button>`);
        const [response] = await Promise.all([
            other.waitForResponse(/erase/),
            other.getByRole("button").click(),
        ]);
        expect(await response.request().headerValue("cookie")).toContain("flashsale_session");
        expect(response.status()).toBe(401);
    } finally {
        server.close();
    }
    expect((await cluster.call("GET", "/v1/products/origin")).status).toBe("open");
    expect(await pause(page)).toBe(200);
});

test("the live page adds up the purchases of all nodes", async ({ page, context, cluster }) => {
    await cluster.product("live.42", { stock: 6 });
    await cluster.call("PUT", "/v1/groups/live/access", { mode: "queue", max_active: 8 });
    await signIn(page, cluster);
    await page.getByLabel("Sale", { exact: true }).selectOption("live");
    await expect(tile(page, "Available")).toHaveText("6");

    for (const buyer of "abcdefghij")
        await cluster.call("POST", "/v1/groups/live/queue", undefined, { buyer });
    await expect(figure(page, "Funnel")).toContainText(/Queued 2 waiting\s+10\s*Admitted.* 80% 8\s*Reserved/);
    const reserve = (buyer: string) =>
        cluster.call("POST", "/v1/products/live.42/reservations", { quantity: 1 }, { buyer });
    await cluster.call("DELETE", `/v1/reservations/${(await reserve("a")).id}`);
    await reserve("b");
    await reserve("c");
    for (const [index, buyer] of [..."defg"].entries())
        await purchase(cluster, "live.42", buyer, (index % 3) + 1);
    await expect(purchase(cluster, "live.42", "h", 2)).rejects.toThrow("sold_out");

    const figures = { Revenue: "€516.00", Sold: "4", Held: "2", Available: "0", Abandonment: "20%" };
    for (const [name, value] of Object.entries(figures)) await expect(tile(page, name)).toHaveText(value);
    await expect(figure(page, "Funnel")).toContainText(/1 cancelled [\d.]+% 7.*57\.1% 4\s*Ordered\s+100% 4/);
    await expect(figure(page, "Latency")).toContainText(/99% under about [\d.,]+ ms/);
    await expect(figure(page, "Attempts")).toContainText("7 granted, 1 sold out.");
    await inspect(page, "live-group");

    await open(page, "Cluster");
    await open(page, "Live");
    await page.reload();
    await expect(figure(page, "Stock")).toContainText(
        "available units went from 6 to 0 and sold units went from 0 to 4",
    );
    await expect(figure(page, "Attempts")).toContainText("7 granted, 1 sold out.");

    await expect(page.getByLabel("Sale page")).toHaveValue(`${cluster.url}/shop/live`);
    const requests: string[] = [];
    page.on("request", (request) => requests.push(new URL(request.url()).pathname));
    await context.setOffline(true);
    await expect(page.getByRole("alert")).toContainText("Reconnecting");
    await expect(tile(page, "Sold")).toHaveText("4");
    await context.setOffline(false);
    await expect(page.getByRole("alert")).toHaveCount(0);
    expect(requests.filter((path) => !/\/(stats|cluster|report)$/.test(path))).toEqual([]);

    await page.goto(`${cluster.url}/console#/live?group=missing`);
    await expect(page.getByRole("heading", { name: "Sale not found" })).toBeVisible();
});

test("the funnel counts a reservation once, however many cards it tries", async ({ page, cluster }) => {
    await cluster.product("declined");
    const { id } = await cluster.call(
        "POST",
        "/v1/products/declined/reservations",
        { quantity: 1 },
        { buyer: "alice" },
    );
    const cards = { pm_card_chargeDeclined: "held", pm_card_visa: "paid" };
    for (const [payment_method, status] of Object.entries(cards)) {
        await cluster.call("POST", `/v1/reservations/${id}/payment`, { payment_method }, { buyer: "alice" });
        await expect.poll(() => cluster.call("GET", `/v1/reservations/${id}`)).toMatchObject({ status });
    }

    await signIn(page, cluster, "#/live?group=declined");
    await expect(figure(page, "Funnel")).toContainText(
        /Started paying 2 attempts\s+100% 1\s*Ordered\s+100% 1/,
    );
});

test("a dispute is listed with its remedy and its order", async ({ page, cluster }) => {
    await cluster.product("disputed");
    const { id } = await purchase(cluster, "disputed", "alice", 1, "pm_card_createDispute");
    await signIn(page, cluster);
    await expect(navigation(page).getByRole("link", { name: /Alarms \d/ })).toBeVisible();
    await open(page, "Alarms");
    await expect(page.getByText("Do not refund a chargeback")).toBeVisible();
    const row = page.getByRole("row", { name: id });
    const { order_id } = await cluster.call("GET", `/v1/reservations/${id}`);
    await expect(row).toContainText((await cluster.call("GET", `/v1/orders/${order_id}`)).payment_id);
    await inspect(page, "alarms");

    await page.setViewportSize({ width: 375, height: 740 });
    await expect(page.getByText(id)).toBeVisible();
    await expect(page.getByText(/The audit (failed|could not)/)).toHaveCount(0);
    await page.route("**/v1/audit*", async (route) => {
        const report = await (await route.fetch()).json();
        await route.fulfill({ json: { ...report, ok: false, not_reached: [2, 3] } });
    });
    await page.getByRole("button", { name: "Refresh" }).click();
    await expect(page.getByRole("alert")).toContainText(/audit failed.*could not check nodes 2 and 3/);

    await row.getByRole("link", { name: "View order" }).click();
    await expect(page).toHaveURL(new RegExp(`#/orders/${order_id}$`));

    // A day later, the cluster has the order but not the reservation.
    await page.route(`**/v1/reservations/${id}`, (route) => route.fulfill({ status: 404 }));
    await page.goBack();
    await row.getByRole("link", { name: "View order" }).click();
    await expect(page).toHaveURL(new RegExp(`#/orders/${order_id}$`));
});

test("a killed node and a failing webhook are shown, and the audit runs", async ({ page }) => {
    const receiver = createServer((_, response) => response.writeHead(500).end()).listen(0, "127.0.0.1");
    await once(receiver, "listening");
    const cluster = await Cluster.up(
        "--webhook",
        `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`,
    );
    try {
        await cluster.product("free", { name: MARKUP, payment: "none" });
        await signIn(page, cluster);
        await expect(tile(page, "Sold")).toHaveText("0");
        await purchase(cluster, "free", "alice", 3);
        await purchase(cluster, "free", "bob", 3);
        await expect(figure(page, "Attempts")).toContainText("2 granted.");

        cluster.kill(3);
        await expect(page.getByText("Attempts and latency leave out node 3")).toBeVisible();
        await expect(page.getByRole("table")).toContainText(MARKUP);
        await inspect(page, "live-degraded");
        await page.getByRole("link", { name: "View the cluster" }).click();
        await expect(page.getByText("Degraded")).toBeVisible();
        await expect(page.getByRole("table", { name: "Nodes" })).toContainText(/Node 3\s*Unreachable/);
        await expect(page.getByRole("table", { name: "Webhooks and sinks" })).toContainText("Failing");
        await expect(page.getByText(/500.*Delivery resumes/).first()).toBeVisible();
        await page.getByRole("button", { name: "Run audit" }).click();
        await expect(page.getByText("The audit passed. It could not check node 3.")).toBeVisible();
        await inspect(page, "cluster-degraded");

        await cluster.start(3);
        await expect(page.getByText("Healthy")).toBeVisible();
        await expect(page.getByText("No scheduled backups are configured")).toBeVisible();
        await open(page, "Live");
        await purchase(cluster, "free", "carol", 3);
        await expect(figure(page, "Attempts")).toContainText(/3 granted.*Shaded: node 3 did not respond/);
        await expect(page.getByText("leave out node 3")).toHaveCount(0);

        cluster.kill(2);
        cluster.kill(3);
        await expect(page.getByRole("alert")).toContainText(/All sales are stopped.*Nodes 2 and 3/);
        await page.getByRole("link", { name: "View the cluster" }).click();
        const shards = page.getByRole("table", { name: "Shards" });
        await expect(shards).toContainText("Waiting for a leader");
        await expect(shards).not.toContainText("In sync");
    } finally {
        receiver.close();
        await cluster.stop();
    }
});

test("the cluster page counts the sales beyond the most active ones", async ({ page }) => {
    const cluster = await Cluster.single(`[auth]\nbuyers = "open"`, "shards = 1");
    try {
        for (let index = 0; index < 105; index++) await cluster.product(`sale${index}`, { payment: "none" });
        await signIn(page, cluster, "#/cluster");
        await expect(rowsOf(page, "Shards")).toContainText("and 100 more");
    } finally {
        await cluster.stop();
    }
});
