// Choosing on the sale page: what fits on a laptop's screen, who picks the size, and what the page says about limits and charges.

import type { Page } from "@playwright/test";
import { Cluster, expect, inspect, test } from "./fixtures";
import {
    button,
    chosenOption,
    createArticles,
    inSeconds,
    listAll,
    radio,
    reach,
    step,
    switchBuyer,
    WHOLE,
} from "./shop";

test.use({ viewport: { width: 1366, height: 850 } });

const notes = (page: Page) => page.locator(".notes").first();

async function createSizes(cluster: Cluster, group: string, fields = {}) {
    for (const size of ["S", "M", "L"])
        await cluster.product(`${group}.${size}`, { name: `Tee – ${size}`, ...fields });
}

async function startDraw(cluster: Cluster, group: string) {
    await cluster.call("PUT", `/v1/groups/${group}/access`, { mode: "draw", closes_at: inSeconds(200_000) });
}

async function expectOnFirstScreen(page: Page, action: string) {
    await expect(button(page, action)).toBeInViewport(WHOLE);
    await expect(page.locator(".variants").last()).toBeInViewport(WHOLE);
    await expect(page.locator(".shortcut")).toBeHidden();
    expect(await page.evaluate("scrollY")).toBe(0);
}

async function expectReminder(page: Page, action: string) {
    await button(page, action).click();
    await expect(page.getByRole("alert")).toHaveText("Choose an option");
    await expect(page.locator(".variants").last().locator(":focus")).toBeInViewport();
}

test("with ten articles, the sizes and the button are on the first screen in every mode", async ({
    page,
    cluster,
}) => {
    await createArticles(page, cluster, "ten", 10, { opens_at: inSeconds(7200), max_per_buyer: 2 });
    await page.goto(`${cluster.url}/shop/ten`);
    await expect(step(page, "The sale starts soon")).toBeVisible();
    await inspect(page, "ten-before");
    await cluster.call("POST", "/v1/groups/ten/schedule", { opens_at: null });
    await reach(page, "On sale now");
    await expectOnFirstScreen(page, "Buy now");
    await expect(radio(page, "Hoodie 9")).toBeInViewport(WHOLE);
    await inspect(page, "ten-open");

    await cluster.call("PUT", "/v1/groups/ten/access", { mode: "queue", max_active: 1 });
    await button(page, "Join the queue").click();
    await reach(page, "It’s your turn");
    await expectOnFirstScreen(page, "Buy now");
    await inspect(page, "ten-turn");

    await cluster.call("PUT", "/v1/groups/ten/access", {
        mode: "draw",
        closes_at: inSeconds(200_000),
        force: true,
    });
    await reach(page, "Enter the draw");
    await expectOnFirstScreen(page, "Enter the draw");
    await inspect(page, "ten-draw");

    // Where nothing can make them fit, a bar leads to the button.
    await page.setViewportSize({ width: 1366, height: 600 });
    await page.locator(".shortcut").getByRole("link", { name: "Enter the draw" }).click();
    await expect(button(page, "Enter the draw")).toBeInViewport(WHOLE);
});

test("more articles, long names and many sizes fit too", async ({ page, cluster }) => {
    await createArticles(page, cluster, "many", 16);
    await page.goto(`${cluster.url}/shop/many?product=many.15L`);
    await expectOnFirstScreen(page, "Buy now");
    await expect(radio(page, "Hoodie 15")).toBeInViewport(WHOLE);
    await inspect(page, "many-articles");

    for (let index = 0; index < 10; index++) {
        const article = `Runner – Midnight navy ${index}`;
        for (let size = 36; size < (index ? 38 : 50); size++)
            await cluster.product(`long.${index}-${size}`, { name: `${article} – ${size}`, article });
    }
    await page.goto(`${cluster.url}/shop/long`);
    await expect(radio(page, "49")).toBeVisible();
    await expectOnFirstScreen(page, "Buy now");
    await inspect(page, "long-names");
    await page.getByLabel("Item").selectOption("Midnight navy 7");
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("Runner – Midnight navy 7");
});

test("nothing is bought, collected, entered or waited for without a chosen size", async ({
    page,
    cluster,
}) => {
    await createSizes(cluster, "buy");
    await cluster.call("PATCH", "/v1/groups/buy", { carts: true });
    await createSizes(cluster, "enter");
    await startDraw(cluster, "enter");
    await createSizes(cluster, "wait", { stock: 0, waitlist: true });
    const writes: string[] = [];
    page.on(
        "request",
        (request) => request.method() === "POST" && writes.push(request.postData() + request.url()),
    );

    for (const [group, action, next] of [
        ["buy", "Buy now", "Shipping details"],
        ["enter", "Enter the draw", "You are in the draw"],
        ["wait", "Join the waitlist", "You are on the waitlist"],
    ] as const) {
        await page.goto(`${cluster.url}/shop/${group}`);
        if (group === "buy") await expectReminder(page, "Add to basket");
        await expectReminder(page, action);
        await expect(chosenOption(page)).toHaveCount(0);
        await expect(page.locator(".basket")).toBeHidden();
        await inspect(page, `reminder-${group}`);

        await radio(page, /^M/).check();
        await expect(page.getByRole("alert")).toBeHidden();
        await button(page, action).click();
        await reach(page, next);
        expect(writes.splice(0)).toEqual([expect.stringContaining(`${group}.M`)]);
    }
});

test("a long list of options starts without a choice", async ({ page, cluster }) => {
    for (let day = 1; day <= 6; day++)
        await cluster.product(`days.${day}`, { name: `Pass: Day ${day} with a guided tour` });
    await page.goto(`${cluster.url}/shop/days`);
    await expectReminder(page, "Buy now");
    await page.getByLabel("Option").selectOption("days.1");
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    expect(await listAll(cluster, "reservations", "days")).toMatchObject([{ product_id: "days.1" }]);
});

test("a link or the buyer chooses a size, and another article does not inherit it", async ({
    page,
    cluster,
}) => {
    await createArticles(page, cluster, "link", 2);
    await page.goto(`${cluster.url}/shop/link?product=link.0L`);
    await expect(chosenOption(page)).toHaveText(["L"]);

    await radio(page, "Hoodie 1").check();
    await expect(chosenOption(page)).toHaveCount(0);
    await page.reload();
    await expect(radio(page, "Hoodie 1")).toBeChecked();
    await expect(chosenOption(page)).toHaveCount(0);

    await radio(page, "Hoodie 0").check();
    await page.reload();
    await expect(chosenOption(page)).toHaveText(["L"]);
});

test("a code that unlocks several sizes chooses none", async ({ page, cluster }) => {
    await cluster.product("fans.cap", { name: "Cap" });
    await createSizes(cluster, "fans", { article: "Tee", requires_code: true });
    await cluster.call("PUT", "/v1/groups/fans/code-sets/club", { unlocks: ["fans.S", "fans.M", "fans.L"] });
    await cluster.call("POST", "/v1/groups/fans/code-sets/club/codes", { codes: ["FAN CLUB"] });
    await page.goto(`${cluster.url}/shop/fans#code=fan-club`);
    await expect(radio(page, "Tee")).toBeChecked();
    await expectReminder(page, "Buy now");
});

test("before a choice, the page does not pass one size off as the article", async ({ page, cluster }) => {
    await cluster.product("mix.S", { name: "Tee – S", stock: 1, max_per_buyer: 2 });
    await cluster.product("mix.M", {
        name: "Tee – M",
        price: { amount: 9900, currency: "eur" },
        payment: "none",
    });
    await cluster.product("mix.L", { name: "Tee – L" });
    await cluster.call("POST", "/v1/products/mix.M/reservations", { quantity: 1 }, { buyer: "ann" });
    await page.goto(`${cluster.url}/shop/mix`);
    await expect(page.locator(".amount")).toHaveText("From €99.00");
    await expect(notes(page)).toHaveText("Choose an option");

    // S sells out, and Ann has reached her limit of M.
    await cluster.call("POST", "/v1/products/mix.S/reservations", { quantity: 1 }, { buyer: "ben" });
    await expect(radio(page, "S Sold out")).toBeVisible();
    await expect(step(page, "On sale now")).toBeVisible();
    await switchBuyer(page, "ann");
    await button(page, "Back to the sale").click();
    await expect(page.locator(".step .primary")).toBeVisible();

    await radio(page, /^L/).check();
    await expect(page.locator(".amount")).toHaveText("€129.00");
    await expect(notes(page)).toHaveText("10 leftLimit 1 of each option per customer");
});

test("a draw states its one entry, and how many units that can have", async ({ page, cluster }) => {
    for (const [group, limits, text] of [
        ["one", {}, ""],
        ["capped", { max_per_buyer: 3, max_per_buyer_in_group: 1 }, ""],
        ["pair", { max_per_buyer: 2, max_per_buyer_in_group: 5 }, " · Limit 2 per customer"],
    ] as const) {
        await createSizes(cluster, group, limits);
        await startDraw(cluster, group);
        await page.goto(`${cluster.url}/shop/${group}`);
        await expect(notes(page)).toHaveText(`Sold by drawOne entry per customer${text}`);
    }

    await cluster.call("PATCH", "/v1/groups/one", { language: "de" });
    await page.goto(`${cluster.url}/shop/one`);
    await expect(notes(page)).toContainText("Eine Teilnahme pro Person");
});

test("the sale's own limit is stated, and bounds the quantity", async ({ page, cluster }) => {
    await createSizes(cluster, "whole", { max_per_buyer: 5 });
    await cluster.call("PATCH", "/v1/groups/whole", { max_per_buyer: 2 });
    await page.goto(`${cluster.url}/shop/whole?product=whole.M`);
    await expect(notes(page)).toContainText("Limit 2 per customer in the whole sale");
    await expect(page.getByLabel("Quantity").locator("option")).toHaveText(["1", "2"]);
});

const shipping = { DE: 490 };
const included = { tax_rates: { DE: 19 }, tax_included: true };
const added = { tax_rates: { DE: 19 }, tax_included: false };
const pickup = { country: "DE", instructions: "At the door" };
const PENDING_CHARGES: Record<string, [settings: object, pending: string[], product?: object]> = {
    "tax-included": [{ shipping, ...included }, ["Shipping"]],
    "tax-added": [{ shipping, ...added }, ["Shipping and taxes"]],
    "no-tax": [{ shipping }, ["Shipping"]],
    "free-shipping": [{ shipping: { DE: 0 }, ...included }, []],
    "above-threshold": [{ shipping, free_shipping_from: 12900, ...added }, ["Tax"]],
    "pickup-only": [{ pickup, ...included }, []],
    "own-charges": [{}, ["Shipping and taxes"], { require_charges: true }],
    "own-charges-tax-included": [{ shipping, ...included }, ["Shipping"], { require_charges: true }],
};

for (const [group, [settings, pending, product]] of Object.entries(PENDING_CHARGES)) {
    test(`the basket and the checkout name only what can be added: ${group}`, async ({ page, cluster }) => {
        await createSizes(cluster, group, product);
        await cluster.call("PATCH", `/v1/groups/${group}`, { carts: true, ...settings });
        const rows = page.locator(".totals > div", { hasText: "To be added" }).locator("dt");
        await page.goto(`${cluster.url}/shop/${group}?product=${group}.M`);
        await button(page, "Add to basket").click();
        await expect(button(page, "Check out")).toBeVisible();
        await expect(rows).toHaveText(pending);

        await button(page, "Check out").click();
        await expect(button(page, "Continue to payment")).toBeVisible();
        await expect(rows).toHaveText(pending);
        if (group === "tax-included") await inspect(page, "checkout-tax-included");
    });
}
