// Carts, quotas and access codes on the sale page and in the console.

import { readFileSync } from "node:fs";
import { figure, fill, open, rowsOf, signIn, submit, unitsOf } from "./console";
import { expect, inspect, MARKUP, test } from "./fixtures";
import { button, fillAddress, giveUp, listAll, radio, reach, resume, step, switchBuyer } from "./shop";

const price = (amount: number) => ({ amount, currency: "eur" });

test("a buyer pays once for two articles, and one line is returned", async ({ page, cluster }) => {
    for (const size of ["S", "M"])
        await cluster.product(`drop.tee-${size}`, {
            name: `Tee, ${size}`,
            article: "Tee",
            price: price(2000),
            max_per_buyer: 3,
        });
    await cluster.product("drop.cap", { name: MARKUP, price: price(900), stock: 1 });
    await cluster.call("PATCH", "/v1/groups/drop", { carts: true, shipping: { DE: 490 } });
    await page.goto(`${cluster.url}/shop/drop`);
    await page.getByRole("radio", { name: MARKUP }).check();
    await button(page, "Add to basket").click();
    await page.getByRole("radio", { name: "Tee" }).check();
    await page.getByRole("radio", { name: "M", exact: true }).check();
    await page.getByLabel("Quantity").selectOption("2");
    await button(page, "Add to basket").click();
    await page.reload();
    await expect(page.locator(".basket li")).toHaveText([/^1 × <img.*€9.00/, /^2 × Tee, M.*€40.00/]);
    await inspect(page, "basket");

    // The page removes its button once it learns that a line is sold out, so the rival strikes after the click.
    let rival = { id: "" };
    await page.route(
        "**/v1/groups/drop/reservations",
        async (route) => {
            const path = "/v1/products/drop.cap/reservations";
            rival = await cluster.call("POST", path, { quantity: 1 }, { buyer: "rival" });
            await route.continue();
        },
        { times: 1 },
    );
    await button(page, "Check out").click();
    await expect(page.getByRole("alert")).toHaveText(`${MARKUP}: The last one has just been taken.`);
    await expect(page.getByText("To check out, remove what is no longer available.")).toBeVisible();
    await cluster.call("DELETE", `/v1/reservations/${rival.id}`);
    await button(page, "Check out").click();
    await giveUp(page, "Cancel the order");
    await button(page, "Check out").click();
    await fillAddress(page);
    await button(page, "Continue to payment").click();
    await expect(page.locator(".order .line")).toHaveCount(2);
    await inspect(page, "cart-payment");
    await button(page, "Pay €53.90").click();
    await expect(step(page, "Thank you for your order")).toBeVisible();
    const lines = [
        { product_id: "drop.cap", quantity: 1 },
        { product_id: "drop.tee-M", quantity: 2 },
    ];
    await expect
        .poll(() => listAll(cluster, "orders", "drop"))
        .toMatchObject([{ lines, captured_amount: 5390 }]);

    await signIn(page, cluster, "#/orders");
    await page.getByRole("row", { name: "2 × Tee, M" }).getByRole("link").click();
    await (await open(page, "Return")).getByLabel("Product").selectOption("Tee, M");
    await submit(page, "Return 1 unit", { Units: "1" });
    await expect(unitsOf(page, "Tee, M")).toHaveText(["2", "0", "1", "0"]);
    await inspect(page, "order-cart");
    expect(await listAll(cluster, "orders", "drop")).toMatchObject([
        { lines: [{ returned_quantity: 0 }, { returned_quantity: 1 }] },
    ]);
});

test("a buyer fills the basket before and in a queue, and has it at their turn", async ({
    page,
    cluster,
}) => {
    for (const [position, name] of ["Hoodie, Kids", "Hoodie, Adults", "Cap"].entries()) {
        await cluster.product(`wait.${position}`, {
            name,
            article: name.split(",")[0],
            position,
            max_per_buyer: 3,
        });
    }
    await cluster.product("wait.pin", { name: "Pin", price: price(500), requires_code: true });
    const group = "/v1/groups/wait";
    await cluster.call("PATCH", group, { carts: true, shipping: { DE: 490 } });
    await cluster.call("PUT", `${group}/access`, { mode: "queue", max_active: 1, paused: true });
    await cluster.call("PUT", `${group}/code-sets/fans`, { unlocks: ["wait.pin"] });
    await cluster.call("POST", `${group}/code-sets/fans/codes`, { codes: ["FAN CLUB"] });
    await page.goto(`${cluster.url}/shop/wait#code=fan-club`);
    await expect(radio(page, "Pin")).toBeChecked();
    await button(page, "Add to basket").click();
    await radio(page, "Hoodie").check();
    await expect(page.locator(".variants span")).toHaveText(["Hoodie", "Cap", "Pin", "Kids", "Adults"]);
    // What the code unlocks needs no turn, whatever is selected.
    await expect(button(page, "Check out")).toBeVisible();
    await radio(page, "Adults").check();
    await page.getByLabel("Quantity").selectOption("2");
    await button(page, "Join the queue").click();
    await reach(page, "You are in the queue");
    await radio(page, "Cap").check();
    await radio(page, "Hoodie").check();
    await page.reload();
    await expect(radio(page, "Adults")).toBeChecked();
    await button(page, "Add to basket").click();
    await expect(page.locator(".totals > div")).toHaveText(["Total€263.00", "ShippingTo be added"]);
    await expect(button(page, "Check out")).toBeHidden();
    await inspect(page, "queue-basket");

    await cluster.call("PATCH", `${group}/access`, { paused: false });
    await resume(page);
    await reach(page, "It’s your turn");
    await expect(page.locator(".basket ~ .variants")).toHaveCount(2);
    await inspect(page, "turn-basket");
    await button(page, "Check out").click();
    await reach(page, "Shipping details");
    expect(await listAll(cluster, "reservations", "wait")).toMatchObject([{ amount: 26300 }]);
});

test("pasted headers and columns do not become codes", async ({ page, cluster }) => {
    await cluster.product("pasted.seat", { name: "Seat" });
    await cluster.call("PUT", "/v1/groups/pasted/code-sets/fans", { skips_queue: true });
    await signIn(page, cluster, "#/products/groups/pasted");
    await page.getByRole("link", { name: "View codes" }).click();
    const dialog = await open(page, "Add codes");
    await dialog.getByText("Enter my own").click();
    await dialog.getByRole("textbox").fill("Code\tUses\nFAN-1\t5");
    await dialog.getByRole("button", { name: "Add" }).click();
    await expect(dialog).toContainText("several columns");
    await dialog.getByRole("textbox").fill("Promo Codes\nVIP-CODE\nFAN-1");
    await expect(dialog).toContainText('Skipped as a header: "Promo Codes".');
    await submit(page, "Add");
    await expect(page.getByText("Added 2 codes")).toBeVisible();
});

test("a code from the console unlocks a product within its quota", async ({ page, cluster }) => {
    await cluster.product("gig.seat", { name: "Seat" });
    await cluster.product("gig.vip", { name: "Backstage", requires_code: true });
    await signIn(page, cluster, "#/products/groups/gig");
    const quota = await open(page, "Add a quota");
    for (const name of ["Seat", "Backstage"]) await quota.getByLabel(name).check();
    await inspect(page, "quota-dialog");
    await submit(page, "Save", { Name: "hall", Capacity: "1" });
    await expect(page.getByRole("row", { name: "hall" })).toContainText(/Seat.*Backstage/);
    await expect(rowsOf(page, "Products").first()).toContainText("10 1 can be bought");
    await inspect(page, "quotas");
    await page.goto(`${cluster.adminUrl}/console#/live`);
    await expect(rowsOf(page, "Most active sales").filter({ hasText: "gig" })).toContainText(
        "20 1 can be bought",
    );
    await page.getByRole("link", { name: "gig", exact: true }).click();
    await expect(page.locator(".tiles")).toContainText(/Available\s*20\s*1 can be bought/);
    await inspect(page, "live-quota");
    await page.goto(`${cluster.adminUrl}/console#/products/groups/gig`);
    await page.getByRole("link", { name: "View codes" }).click();
    await (await open(page, "New set")).getByLabel("Backstage").check();
    await submit(page, "Save", { Name: "crew" });
    await open(page, "Add codes");
    const download = page.waitForEvent("download");
    await submit(page, "Generate and download", { "Number of codes": "2" });
    const [code, revoked] = readFileSync(await (await download).path(), "utf8").split("\n") as [
        string,
        string,
    ];
    await open(page, "Revoke codes");
    await submit(page, "Revoke", { Codes: revoked });
    await inspect(page, "codes");

    await page.goto(`${cluster.url}/shop/gig`);
    await button(page, "Have an access code?").click();
    for (const [text, message] of [
        ["wrong", "We do not know this code"],
        [revoked, "has been cancelled"],
    ] as const) {
        await page.getByLabel("Access code").fill(text);
        await button(page, "Use code").click();
        await expect(page.getByText(message)).toBeVisible();
        await expect(page.getByText("Backstage")).toHaveCount(0);
    }
    await page.goto(`${cluster.url}/shop/gig#code=${code.toLowerCase()}`);
    await expect(page.getByRole("radio", { name: "Backstage" })).toBeChecked();
    expect(page.url()).toBe(`${cluster.url}/shop/gig`);
    await inspect(page, "code-accepted");
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    expect(await cluster.call("GET", "/v1/products/gig.seat")).toMatchObject({ status: "sold_out" });
});

test("a code skips a paused queue, and opens a sale that has only hidden products", async ({
    page,
    cluster,
}) => {
    await cluster.product("line");
    await cluster.call("PUT", "/v1/groups/line/access", { mode: "queue", max_active: 1, paused: true });
    await cluster.product("secret", { requires_code: true });
    for (const [group, terms, title] of [
        ["line", { skips_queue: true }, "Join the queue"],
        ["secret", { unlocks: ["secret"] }, "This sale needs an access code"],
    ] as const) {
        await cluster.call("PUT", `/v1/groups/${group}/code-sets/fans`, terms);
        await cluster.call("POST", `/v1/groups/${group}/code-sets/fans/codes`, { codes: ["FAN CLUB"] });
        await page.goto(`${cluster.url}/shop/${group}`);
        await expect(step(page, title)).toBeVisible();
        await inspect(page, `code-${group}`);
        await page.goto(`${cluster.url}/shop/${group}#code=fan-club`);
        await button(page, "Buy now").click();
        await reach(page, "Shipping details");
    }
});

for (const payment of ["none", "provider"]) {
    for (const names of [
        ["Infant", "Adult"],
        ["Adult", "Infant"],
    ]) {
        test(`a free line with payment ${payment} joins a paid one, and outlasts it: ${names.join(", ")}`, async ({
            page,
            cluster,
        }) => {
            const group = `zoo-${payment}-${names[0]}`;
            await cluster.product(`${group}.adult`, { name: "Adult", price: price(2000) });
            await cluster.call("PATCH", `/v1/groups/${group}`, { carts: true });
            await cluster.product(`${group}.infant`, { name: "Infant", price: price(0), payment });
            await page.goto(`${cluster.url}/shop/${group}`);
            for (const name of names) {
                await page.getByRole("radio", { name }).check();
                await button(page, "Add to basket").click();
            }
            await button(page, "Check out").click();
            await fillAddress(page);
            await button(page, "Continue to payment").click();
            await button(page, "Pay €20.00").click();
            await expect(figure(page, "Total paid")).toHaveText("€20.00");
            const orders = await listAll(cluster, "orders", group);
            expect(orders).toMatchObject([
                { captured_amount: 2000, lines: [{ quantity: 1 }, { quantity: 1 }] },
            ]);

            await signIn(page, cluster, `#/orders/${orders[0].id}`);
            await (await open(page, "Refund")).getByLabel("Some units").check();
            await fill(page, { Adult: "1" });
            await inspect(page, "order-refund-units");
            await submit(page, "Refund €20.00");
            await expect(rowsOf(page, "Refunds")).toHaveText([/Succeeded/]);
            await expect(unitsOf(page, "Infant")).toHaveText(["1", "0", "0", "0"]);
            await open(page, "Cancel order");
            await submit(page, "Cancel 1 unit");
            await expect(unitsOf(page, "Infant")).toHaveText(["1", "1", "0", "0"]);
            await page.goto(`${cluster.url}/shop/${group}`);
            await expect(page.locator(".line", { hasText: "Adult" })).toContainText("1 refunded");
            await expect(page.locator(".line", { hasText: "Infant" })).toContainText("1 cancelled");
        });
    }
}

test("with carts, a price can be below the provider's minimum, but a total cannot", async ({
    page,
    cluster,
}) => {
    await cluster.product("sticker");
    await cluster.call("PATCH", "/v1/groups/sticker", { carts: true });
    await signIn(page, cluster, "#/products/items/sticker");
    await open(page, "Edit");
    await submit(page, "Save", { Price: "0.20" });
    await page.goto(`${cluster.url}/shop/sticker`);
    await button(page, "Buy now").click();
    await expect(page.getByRole("alert")).toContainText("below the minimum for a payment");
});

test("the page states and keeps the limit of a variant, an article or the sale", async ({
    page,
    cluster,
}) => {
    for (const size of ["S", "M"])
        await cluster.product(`merch.${size}`, {
            name: `Hoodie, ${size}`,
            article: "Hoodie",
            max_per_buyer: 3,
        });
    await cluster.product("merch.cap", { name: "Cap", max_per_buyer: 9, max_per_buyer_in_group: 5 });
    await cluster.call("PATCH", "/v1/groups/merch", { carts: true });
    const url = `${cluster.url}/shop/merch?product=merch.S`;
    const choose = (name: string) => page.getByRole("radio", { name, exact: true }).check();
    await page.goto(url);
    await switchBuyer(page, "ann");
    await expect(page.getByText("Limit 3 of each option per customer")).toBeVisible();

    await signIn(page, cluster, "#/products/groups/merch");
    await (await open(page, "Edit settings")).getByLabel("Limit per article").check();
    await submit(page, "Save");
    await expect(figure(page, "Products’ own limits")).toHaveText("For each article");

    await page.goto(url);
    await expect(page.getByText("Limit 3 per customer across all options")).toBeVisible();
    await button(page, "Add to basket").click();
    await choose("M");
    await expect(page.getByLabel("Quantity").locator("option")).toHaveText(["1", "2"]);
    await choose("S");
    await page.getByLabel("Quantity").selectOption("3");
    await button(page, "Update basket").click();
    await choose("M");
    await expect(page.getByText("Your basket has reached the limit")).toBeVisible();
    await inspect(page, "limit-article");
    await choose("Cap");
    await expect(page.locator(".notes")).toHaveText(/left\s*Limit 5 per customer in the whole sale$/);
    await expect(page.getByLabel("Quantity").locator("option")).toHaveText(["1", "2"]);

    await expect(page.getByLabel("Quantity")).toHaveValue("1");

    // The basket was filled under a higher limit.
    await choose("Hoodie");
    await choose("S");
    await page.getByLabel("Quantity").selectOption("1");
    await button(page, "Update basket").click();
    await choose("M");
    await button(page, "Add to basket").click();
    for (const size of ["S", "M"])
        await cluster.call("PATCH", `/v1/products/merch.${size}`, { max_per_buyer: 1 });
    await button(page, "Check out").click();
    await expect(page.getByRole("alert")).toContainText("counts all options of this item together");

    // The error was about another basket.
    await button(page, /^Remove.*S$/).click();
    await expect(page.getByRole("alert")).toBeHidden();
    await cluster.call("POST", "/v1/products/merch.M/stock-adjustments", { total: 0, reason: "damage" });
    await expect(page.getByText("To check out, remove what is no longer available")).toBeVisible();
    await expect(button(page, "Check out")).toBeHidden();

    await cluster.call("PATCH", "/v1/groups/merch", { language: "de" });
    await expect(page.getByText("Höchstens 1 pro Person, alle Varianten zusammen")).toBeVisible();
});

test("a set stays reusable after a change, and its orders name it", async ({ page, cluster }) => {
    await cluster.product("club", { name: "Pass", payment: "none", requires_code: true });
    await signIn(page, cluster, "#/products/groups/club");
    await page.getByRole("link", { name: "View codes" }).click();
    const dialog = await open(page, "New set");
    await dialog.getByLabel("Pass").check();
    await dialog.getByLabel("Reusable after a refund").check();
    await submit(page, "Save", { Name: "members" });
    await open(page, "Change");
    await submit(page, "Save", { "Uses per code": "2" });
    await expect(rowsOf(page, "Sets of codes")).toContainText("2 Reusable after a refund");
    await inspect(page, "codes-reusable");

    await cluster.call("POST", "/v1/groups/club/code-sets/members/codes", { codes: ["MEMBER-1"] });
    const body = { quantity: 1, access_code: "MEMBER-1" };
    const { order_id } = await cluster.call("POST", "/v1/products/club/reservations", body, { buyer: "ann" });
    await page.goto(`${cluster.adminUrl}/console#/orders/${order_id}`);
    await expect(figure(page, "Code set")).toHaveText("members");
});
