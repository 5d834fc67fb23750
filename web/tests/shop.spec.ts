// The sale page on a local cluster: each way to get a unit, payment, and buying exactly once.

import { readFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import type { Page } from "@playwright/test";
import { bundle } from "../build.mjs";
import { expect, inspect, MARKUP, test } from "./fixtures";
import {
    button,
    doubleClickThrough,
    enterShortDraw,
    fillAddress,
    giveUp,
    inSeconds,
    listAll,
    rateLimit,
    reach,
    resume,
    step,
    switchBuyer,
} from "./shop";

test("the page is under 60 KB compressed", async ({ cluster }) => {
    const { files } = await bundle(["shop"]);
    expect([...files.keys()].sort()).toEqual(["shop.css", "shop.js"]);
    const html = await (await fetch(`${cluster.url}/shop/sample`)).text();
    const sizes = [html, ...files.values()].map((content) => gzipSync(content).length);
    expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(60_000);
});

test("only web addresses in a description become links", async ({ page, cluster }) => {
    const plain = `[x](javascript:alert(1)) **bold** https:// ${MARKUP}`;
    const description = `See https://a.example/?b=1&c. (Or http://b.example/Fit_(EU)), [sizes](https://c.example/ö)! ${plain}`;
    await cluster.product("links", { description });
    await page.goto(`${cluster.url}/shop/links`);
    const links = page.locator(".description *");
    await expect(links).toHaveText(["https://a.example/?b=1&c", "http://b.example/Fit_(EU)", "sizes"]);
    await expect(links.last()).toHaveAttribute("href", "https://c.example/ö");
    await expect(page.locator(".description")).toContainText(`(EU)), sizes! ${plain}`);
});

test("a buyer waits in the queue, is declined, and pays with 3-D Secure", async ({ page, cluster }) => {
    for (const size of [9, 10, 11]) {
        const stock = size === 9 ? 0 : 5;
        await cluster.product(`queue.${size}`, { name: `${MARKUP} – ${size}`, description: MARKUP, stock });
    }
    const access = "/v1/groups/queue/access";
    const settings = { mode: "queue", max_active: 1, paused: true, message: MARKUP };
    await cluster.call("PUT", access, { ...settings, opens_at: inSeconds(3600) });
    await page.goto(`${cluster.url}/shop/queue`);
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(MARKUP);
    await inspect(page, "queue-join");
    // The second click lands on the next step, and must do nothing there.
    await doubleClickThrough(button(page, "Join the queue"), button(page, "Leave the queue"));
    await reach(page, "You are in the waiting room");
    await inspect(page, "queue-early");
    await giveUp(page, "Leave the queue");
    await reach(page, "Join the queue");

    await cluster.call("PUT", access, { ...settings, force: true });
    await cluster.call("POST", "/v1/groups/queue/queue", undefined, { buyer: "first" });
    await button(page, "Join the queue").click();
    await expect(page.locator(".figure")).toHaveText("2");
    await page.reload();
    await expect(page.locator(".figure")).toHaveText("2");
    await expect(page.getByText("The queue is paused")).toBeVisible();
    await inspect(page, "queue-waiting");
    await cluster.call("PATCH", access, { paused: false, max_active: 2, message: null });
    await page.reload();
    await expect(step(page, "It’s your turn")).toBeVisible();
    await expect(page.locator(".variants label")).toHaveText(["9 Sold out", "10", "11"]);
    await page.getByRole("radio", { name: "9 Sold out" }).check();
    await expect(page.getByText("This option is sold out")).toBeVisible();
    await expect(step(page, "It’s your turn")).toBeVisible();
    await page.getByRole("radio", { name: "11" }).check();
    await inspect(page, "queue-admitted");

    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    await fillAddress(page);
    await inspect(page, "contact");
    // Otherwise this would pay with the default card, which succeeds.
    await doubleClickThrough(button(page, "Continue to payment"), button(page, "Pay €129.00"));
    await page.getByLabel("Insufficient funds").check();
    await button(page, "Pay €129.00").click();
    await expect(page.getByRole("alert")).toHaveText(/insufficient funds.*2 attempts left/);
    await inspect(page, "payment-declined");

    await rateLimit(page, "**/v1/reservations/*/payment", 360, "declines");
    await button(page, "Pay €129.00").click();
    await expect(page.getByText("Too many payments were declined")).toBeVisible();
    await page.unroute("**/v1/reservations/*/payment");

    await page.getByLabel("3-D Secure").check();
    await button(page, "Pay €129.00").click();
    await expect(button(page, "Complete authentication")).toBeVisible();
    await page.goto(`${cluster.url}/shop/queue`);
    await expect(step(page, "Confirm with your bank")).toBeVisible();
    await inspect(page, "payment-bank");
    await button(page, "Use another card").click();
    await expect(page.getByRole("alert")).toHaveText(/cancelled.*1 attempt left/);
    await page.getByLabel("3-D Secure").check();
    await button(page, "Pay €129.00").click();
    await button(page, "Complete authentication").click();
    await expect(step(page, "Thank you for your order")).toBeVisible();
    expect(page.url()).toBe(`${cluster.url}/shop/queue`);
    await inspect(page, "confirmation");

    const orders = await listAll(cluster, "orders", "queue");
    const metadata = { name: MARKUP, email: "buyer@example.com", line1: "Lindenstraße 12", country: "DE" };
    expect(orders).toMatchObject([{ product_id: "queue.11", amount: 12900, metadata }]);
    await expect(page.getByText(orders[0].number)).toBeVisible();

    // A used place is replaced by a new one.
    await button(page, "Back to the sale").click();
    await reach(page, "You have had your turn");
    await inspect(page, "queue-done");
    await cluster.call("PATCH", access, { admission_seconds: 1 });
    await button(page, "Join the queue").click();
    await reach(page, "Your turn has ended");
});

test("a buyer whose unit does not exist is told so, and is not charged", async ({ page, cluster }) => {
    await cluster.product("lost", { stock: 1 });
    await page.goto(`${cluster.url}/shop/lost`);
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    await fillAddress(page);
    await button(page, "Continue to payment").click();

    const count = { on_hand: 0, expected_sold: 0, allow_shortfall: true, protect_payments: true };
    await cluster.call("POST", "/v1/products/lost/stock-adjustments", { ...count, reason: "count" });
    await button(page, "Pay €129.00").click();

    await reach(page, "Your reservation was cancelled");
    await page.reload();
    await expect(page.getByText(/fewer in stock.*charged/)).toBeVisible();
    await inspect(page, "payment-out-of-stock");
    expect(await listAll(cluster, "reservations", "lost")).toMatchObject([{ status: "cancelled" }]);
    expect(await listAll(cluster, "orders", "lost")).toEqual([]);
});

test("a buyer keeps their place and gets their turn under rate limits", async ({ page, cluster }) => {
    for (const color of ["Blue", "Red"]) {
        await cluster.product(`scarf.${color}`, { name: `Scarf – ${color}`, stock: 0, waitlist: true });
    }
    const access = "/v1/groups/scarf/access";
    const restock = () =>
        cluster.call("POST", "/v1/products/scarf.Red/stock-adjustments", { delta: 2, reason: "Delivery" });
    const text = () => resume(page).then(() => page.getByRole("main").textContent());
    await cluster.call("PUT", access, { mode: "queue", max_active: 1 });
    await rateLimit(page, "**/v1/shop/scarf", 1);
    await page.goto(`${cluster.url}/shop/scarf`);
    await expect(step(page, "The sale is very busy")).toBeVisible();
    await inspect(page, "busy");
    await page.unrouteAll();

    await switchBuyer(page, "dora");
    await button(page, "Join the queue").click();
    await expect(button(page, "Join the waitlist")).toBeVisible();
    await page.getByRole("radio", { name: "Blue" }).check();
    await inspect(page, "queue-sold-out");
    await button(page, "Join the waitlist").click();
    await reach(page, "You are on the waitlist");
    await cluster.call("PATCH", access, { paused: true });
    await restock();
    await expect.poll(text).toContain("You are in the queue");
    await expect(page.getByText("Your place on the waitlist")).toBeVisible();
    await inspect(page, "queue-waitlisted");

    const lists = await rateLimit(page, "**/v1/orders?*", 60);
    await page.reload();
    await expect(step(page, "You are in the queue")).toBeVisible();
    await page.getByRole("radio", { name: "Red" }).check();
    const products = await rateLimit(page, "**/v1/shop/scarf", 60);
    await cluster.call("PATCH", "/v1/products/scarf.Red", { max_per_buyer: 3 });
    await restock();
    await cluster.call("PATCH", access, { paused: false });
    await expect.poll(text).toMatch(/4 left.*It’s your turn/);
    expect([lists.length, products.length]).toEqual([1, 1]);

    // The page has no lists yet, so it must look for this hold from another device before it reserves.
    const json = await cluster.call("GET", "/v1/groups/scarf/queue", undefined, { buyer: "dora" });
    await page.route("**/v1/groups/scarf/queue", (route) => route.fulfill({ json }));
    const hold = await cluster.call(
        "POST",
        "/v1/products/scarf.Red/reservations",
        { quantity: 1 },
        { buyer: "dora" },
    );
    await expect
        .poll(() => cluster.call("GET", "/v1/reservations?group=scarf"))
        .toMatchObject({ data: [{ id: hold.id }] });
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    expect(await listAll(cluster, "reservations", "scarf")).toHaveLength(1);

    await page.unrouteAll();
    const misses = await rateLimit(page, "**/scarf.Red/waitlist", 60, "poll_miss");
    await page.reload();
    await expect.poll(() => misses).toHaveLength(1);
    await cluster.call("DELETE", `/v1/reservations/${hold.id}`);
    await resume(page);
    await reach(page, "Your reservation was cancelled");
    await inspect(page, "cancelled");
});

test("a buyer checks out by keyboard, and pays only the total on the page", async ({ page, cluster }) => {
    for (const size of ["L", "M", "S"]) {
        await cluster.product(`keys.${size}`, {
            name: `Rain shell / ${size}`,
            max_per_buyer: 3,
            require_charges: true,
        });
    }
    const { keyboard } = page;
    await page.goto(`${cluster.url}/shop/keys`);
    await expect(step(page, "On sale now")).toBeVisible();
    await inspect(page, "on-sale");
    for (const key of ["Tab", "Space", "ArrowRight", "Tab", "2", "Tab", "Enter"]) await keyboard.press(key);
    await reach(page, "Shipping details");
    for (const text of ["buyer@example.com", "A Buyer", "", "1 Main St", "", "Portland", "97201", "OR"]) {
        await keyboard.press("Tab");
        await keyboard.type(text);
    }
    await keyboard.press("Enter");
    await reach(page, "Calculating your total");
    await inspect(page, "charges-waiting");

    const [{ id }] = await listAll(cluster, "reservations", "keys");
    const charge = (amount: number) =>
        cluster.call("PATCH", `/v1/reservations/${id}`, { charges: [{ type: "shipping", amount }] });
    await charge(495);
    await reach(page, "Payment");
    await expect(page.locator(".totals > div")).toHaveText(["Shipping€4.95", "Total€262.95"]);
    await inspect(page, "payment");
    await page.route("**/payment", (route) => charge(995).then(() => route.continue()), { times: 1 });
    for (const key of ["Tab", "Tab", "Enter"]) await keyboard.press(key);
    await expect(page.getByRole("alert")).toContainText("The total has changed");
    await expect(button(page, "Pay €267.95")).toBeFocused();
    // `up` has no fault script, so the test substitutes the result of the capture.
    let outcome: object = { capture: "pending" };
    await page.route("**/v1/orders?*", (route) => route.fulfill({ json: { data: [] } }));
    await page.route("**/v1/orders/*", async (route) =>
        route.fulfill({ json: { ...(await (await route.fetch()).json()), ...outcome } }),
    );
    const polled = page.waitForResponse("**/v1/orders/*");
    await keyboard.press("Enter");
    await reach(page, "Thank you for your order");
    const order = {
        product_id: "keys.M",
        quantity: 2,
        amount: 26795,
        metadata: { state: "OR", country: "US" },
    };
    expect(await listAll(cluster, "orders", "keys")).toMatchObject([order]);
    await polled;
    await expect(page.getByText("We are completing your payment")).toBeVisible();
    outcome = { capture: "failed", status: "cancelled" };
    await reach(page, "Your order was cancelled");
    await expect(page.getByText("Total paid")).toBeHidden();
    await inspect(page, "capture-failed");
    await page.unrouteAll({ behavior: "ignoreErrors" });

    // An earlier order does not keep the buyer from a new draw.
    await cluster.call("PUT", "/v1/groups/keys/access", { mode: "draw", closes_at: inSeconds(3600) });
    await page.reload();
    await expect(page.getByText("Total paid")).toBeVisible();
    await button(page, "Back to the sale").click();
    await reach(page, "Enter the draw");
});

test("the page follows the sale by the server's clock, up to a waitlist offer", async ({ page, cluster }) => {
    await page.goto(`${cluster.url}/shop/never-created`);
    await expect(step(page, "We can’t find this sale")).toBeVisible();
    await inspect(page, "not-found");

    const product = "/v1/products/lamp";
    await cluster.product("lamp", {
        name: "Desk lamp",
        description: "Brass. ".repeat(50),
        stock: 1,
        opens_at: inSeconds(7200),
    });
    // The device's clock is a day ahead.
    await page.addInitScript(`
        Object.defineProperty(performance, "timeOrigin", { value: performance.timeOrigin + 86400000 });
        Date.now = () => performance.timeOrigin + performance.now();`);
    let fail!: () => void;
    const failing = new Promise<void>((resolve) => (fail = resolve));
    await page.route("**/v1/shop/**", (route) => failing.then(() => route.abort()));
    await page.goto(`${cluster.url}/shop/lamp`);
    await expect(page.getByLabel("Loading")).toHaveCount(2);
    await inspect(page, "loading");
    fail();
    await expect(step(page, "We can’t load this sale")).toBeVisible();
    await inspect(page, "error");
    await page.unroute("**/v1/shop/**");
    await expect(page.locator(".countdown")).toHaveText(/^01hours5\dmin\d\dsec$/);
    await inspect(page, "countdown");

    await cluster.call("PATCH", product, { opens_at: null, paused: true, waitlist: true });
    await reach(page, "The sale is paused");
    await cluster.call("PATCH", product, { paused: false });
    const hold = await cluster.call("POST", `${product}/reservations`, { quantity: 1 }, { buyer: "other" });
    await reach(page, "Sold out");
    await expect(page.getByText("go back on sale")).toBeVisible();
    await inspect(page, "sold-out");
    await cluster.call("POST", `${product}/waitlist`, {}, { buyer: "first" });
    await button(page, "Join the waitlist").click();
    await reach(page, "You are on the waitlist");
    await page.reload();
    await expect(page.locator(".figure")).toHaveText("2");
    await inspect(page, "waitlist");

    await cluster.call("DELETE", `${product}/waitlist`, undefined, { buyer: "first" });
    await cluster.call("DELETE", `/v1/reservations/${hold.id}`);
    await reach(page, "An item is available for you");
    await expect(page.getByRole("timer")).toHaveText(/^9:\d\d$/);
    await inspect(page, "offer");
    await giveUp(page, "Decline the offer");
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    const [held, declined] = await listAll(cluster, "reservations", "lamp");
    expect(declined.status).toBe("cancelled");

    await cluster.call("PATCH", `/v1/reservations/${held.id}`, { expires_at: inSeconds(2) });
    await page.reload();
    await expect(step(page, "Your reservation has expired")).toBeVisible();
    await inspect(page, "expired");
    await cluster.call("PATCH", product, { closes_at: inSeconds(0) });
    await button(page, "Back to the sale").click();
    await reach(page, "The sale has ended");
    await inspect(page, "closed");
});

test("a draw has a winner and a loser, who gets the declined unit", async ({ page, cluster }) => {
    await cluster.product("print", { name: "Signed print", stock: 1 });
    const settings = { mode: "draw", message: MARKUP, closes_at: inSeconds(200_000) };
    await cluster.call("PUT", "/v1/groups/print/access", settings);
    await page.goto(`${cluster.url}/shop/print`);
    await expect(step(page, "Enter the draw")).toBeVisible();
    await inspect(page, "draw-open");
    await button(page, "Enter the draw").click();
    await reach(page, "You are in the draw");
    await inspect(page, "draw-entered");
    await giveUp(page, "Withdraw my entry");
    await reach(page, "Enter the draw");

    const [ann, ben] = await enterShortDraw(cluster, "print");
    const { ticket } = ann.entry;
    // The result follows the commitment within a second, so the test delays it.
    const entries = "/v1/groups/print/draw/entries";
    await page.route(`**${entries}`, (route) => route.fulfill({ json: ann.entry }));
    await switchBuyer(page, ann.buyer);
    await expect(page.getByText(ticket)).toBeVisible();
    const committed = async () => (await cluster.call("GET", "/v1/groups/print/draw")).commitment;
    await expect.poll(committed).toBeTruthy();
    await resume(page);
    await expect(page.getByText(await committed())).toBeVisible();
    await inspect(page, "draw-waiting");
    await page.unroute(`**${entries}`);

    const [won, lost] = [step(page, "You won the draw"), step(page, "You were not drawn this time")];
    await expect(won.or(lost)).toBeFocused();
    const [winner, loser] = (await won.isVisible()) ? [ann.buyer, ben.buyer] : [ben.buyer, ann.buyer];
    await switchBuyer(page, loser);
    await expect(lost).toBeVisible();
    await expect(page.locator(".figure")).toHaveText("1");
    await inspect(page, "draw-lost");
    const [download] = await Promise.all([
        page.waitForEvent("download"),
        page.getByText("Download the proof").click(),
    ]);
    expect(readFileSync(await download.path(), "utf8")).toContain(ticket);

    await switchBuyer(page, winner);
    await expect(won).toBeVisible();
    await inspect(page, "draw-won");
    await giveUp(page, "Decline the offer");
    await reach(page, "The draw is over");
    await switchBuyer(page, loser);
    await expect(step(page, "An item is available for you")).toBeVisible();
});

for (const hasStorage of [true, false]) {
    const name = "a lost response, a reload, a second tab and a double click make one order";
    test(`${name} ${hasStorage ? "with" : "without"} storage`, async ({ page, context, cluster }) => {
        const group = hasStorage ? "once" : "blocked";
        for (const day of ["Friday", "Saturday"]) {
            await cluster.product(`${group}.${day}`, {
                name: `Ticket: ${day}`,
                payment: "none",
                max_per_buyer: 5,
                max_per_buyer_in_group: 5,
            });
        }
        if (!hasStorage) {
            await context.addInitScript(
                `Object.defineProperty(window, "localStorage", { get() { throw new Error("blocked"); } })`,
            );
        }
        const open = async (tab: Page) => {
            await tab.goto(`${cluster.url}/shop/${group}`);
            await switchBuyer(tab, "carol");
            await tab.getByLabel("Friday").check();
            await fillAddress(tab);
        };
        const other = await context.newPage();
        // This tab misses every event and timer while it is suspended, so it does not see the order.
        await other.addInitScript(`{
            for (const type of ["storage", "visibilitychange"]) {
                addEventListener(type, (event) => window.suspended && event.stopImmediatePropagation(), true);
            }
            const schedule = setTimeout;
            window.setTimeout = (task, delay) => schedule(() => window.suspended || task(), delay);
        }`);
        await open(page);
        await open(other);
        // Only shared storage can connect the purchases of two variants.
        if (hasStorage) await other.getByLabel("Saturday").check();
        await other.evaluate("window.suspended = true");
        // Lists can be stale. These never show the order.
        await context.route(/\/v1\/(orders|reservations)\?/, (route) =>
            route.fulfill({ json: { data: [] } }),
        );

        const create = "**/v1/products/*/reservations";
        await page.route(create, (route) => route.fetch().then(() => route.abort()));
        const lost = page.waitForEvent("requestfailed", (request) => request.method() === "POST");
        await button(page, "Place order").dblclick();
        await lost;
        await page.reload();
        await expect(
            step(page, "Checking your order").or(step(page, "Thank you for your order")),
        ).toBeVisible();
        await page.unrouteAll({ behavior: "ignoreErrors" });
        await expect(step(page, "Thank you for your order")).toBeVisible();
        await page.reload();
        await expect(step(page, "Thank you for your order")).toBeVisible();

        await button(other, "Place order").click();
        await reach(other, "Thank you for your order");
        await other.evaluate("window.suspended = false");
        expect(await listAll(cluster, "orders", group)).toMatchObject([
            { quantity: 1, metadata: { city: "Berlin" } },
        ]);

        // A second order is still possible on purpose, within the limit.
        await button(other, "Buy more").click();
        await expect(other.getByLabel("Quantity").getByRole("option")).toHaveCount(4);
        if (hasStorage) await inspect(other, "buy-more");
        await button(other, "Place order").click();
        await reach(other, "Thank you for your order");
        const orders = await listAll(cluster, "orders", group);
        expect(orders).toHaveLength(2);
        if (hasStorage) await expect(page.getByText(orders[0].number)).toBeVisible();
    });
}
