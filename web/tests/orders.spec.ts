import { execFileSync } from "node:child_process";
import { BINARY } from "./cluster";
import { exported, figure, fill, loseResponses, open, rowsOf, signIn, submit, unitsOf } from "./console";
import { Cluster, expect, inspect, MARKUP, test } from "./fixtures";
import { callSimulator, simulatorUrl, switchBuyer } from "./shop";

/** Buys with a card, and returns the order once it is captured. */
async function buy(cluster: Cluster, product: string, buyer: string, fields: object, card = "pm_card_visa") {
    const { id } = await cluster.call("POST", `/v1/products/${product}/reservations`, fields, { buyer });
    const path = `/v1/reservations/${id}`;
    const charges = [
        { type: "shipping", amount: 495 },
        { type: "discount", amount: -1000 },
    ];
    await cluster.call("PATCH", path, { charges });
    await cluster.call("POST", `${path}/payment`, { payment_method: card }, { buyer });
    await expect.poll(async () => (await cluster.call("GET", path)).status).toBe("paid");
    const orderPath = `/v1/orders/${(await cluster.call("GET", path)).order_id}`;
    await expect.poll(async () => (await cluster.call("GET", orderPath)).capture).toBe("captured");
    return cluster.call("GET", orderPath);
}

test("an alarm leads to a refund of unknown outcome, which can be abandoned", async ({ page, cluster }) => {
    await cluster.product("lamp");
    const order = await buy(cluster, "lamp", "rosa", { quantity: 1 });
    const script = '[[fault]]\nkind = "error_before"\nstep = "refund"\nnth = 1';
    await callSimulator(cluster, 1, "/_simulator/faults", { script });
    const { id } = await cluster.call("POST", `/v1/orders/${order.id}/refunds`, { amount: 500 });
    const refund = () => cluster.call("GET", `/v1/refunds/${id}`);
    await expect.poll(refund).toMatchObject({ outcome_unknown: true });

    await signIn(page, cluster, "#/alarms");
    await page.getByRole("table", { name: "Refunds of unknown outcome" }).getByText("View order").click();
    await expect(page.getByText("neither made nor refused the refund of €5.00")).toBeVisible();
    await inspect(page, "order-unknown-refund");
    await page.getByRole("button", { name: "Abandon refund" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Abandon" }).click();

    await expect(page.getByText("neither made nor refused")).toBeHidden();
    expect(await refund()).toMatchObject({ status: "failed", failure_reason: "abandoned" });
});

test("exchanges a size, takes the old one back, and exports the refund", async ({ page, cluster }) => {
    for (const size of ["42", "43"]) await cluster.product(`clog.${size}`, { name: `Clog ${size}` });
    await cluster.product("clog.gold", { name: "Golden clog", price: { amount: 99_900, currency: "eur" } });
    const order = await buy(cluster, "clog.42", "uma", { quantity: 1 });
    await cluster.call("PATCH", "/v1/products/clog.42", { name: "Sandal 42" });
    await signIn(page, cluster, `#/orders/${order.id}`);
    await expect(rowsOf(page, "Items")).toHaveText([/Clog 42/]);

    const dialog = await open(page, "Exchange");
    await expect(dialog.getByLabel("New product").getByRole("option")).toHaveText([/Choose/, /Clog 43/]);
    await dialog.getByLabel("New product").selectOption("clog.43");
    await inspect(page, "order-exchange");
    await submit(page, "Exchange");
    await expect(rowsOf(page, "Items")).toHaveText([/Clog 43/]);
    await expect(rowsOf(page, "Exchanges").getByRole("cell").nth(3)).toHaveText("0");

    await open(page, "Return");
    await submit(page, "Return 1 unit");
    await expect(rowsOf(page, "Exchanges").getByRole("cell").nth(3)).toHaveText("1");
    // An order in test mode has nothing to ship.
    await expect(unitsOf(page, "Clog 43")).toHaveText(["1", "0", "0", "0"]);
    await inspect(page, "order-exchanged");

    await cluster.call("POST", `/v1/orders/${order.id}/refunds`, { amount: 500 });
    await expect(rowsOf(page, "Refunds")).toContainText("Succeeded");
    await page.goto(`${cluster.adminUrl}/console#/orders?group=clog`);
    await (await open(page, "Export")).getByLabel("Content").selectOption("Refunds");
    await page.getByRole("dialog").getByLabel("CSV").check();
    await inspect(page, "export-refunds");
    expect((await exported(page)).text).toMatch(new RegExp(`tax_amount[^]*${order.id}`));
});

test("finds an order, refunds it once and records a return", async ({ page, cluster }) => {
    await cluster.product("boot.42", { max_per_buyer: 3 });
    const [order] = await Promise.all([
        buy(cluster, "boot.42", "olga", { quantity: 3, reference: MARKUP, metadata: { name: MARKUP } }),
        buy(cluster, "boot.42", "pavel", { quantity: 1, reference: "olga" }),
    ]);
    const hold = await cluster.call(
        "POST",
        "/v1/products/boot.42/reservations",
        { quantity: 1 },
        { buyer: "quinn" },
    );
    await signIn(page, cluster, "#/orders?group=boot");
    const rows = page.getByRole("table", { name: "Orders" }).locator("tbody tr");
    await expect(rows).toHaveCount(2);
    await inspect(page, "orders");
    const search = async (text: string) => {
        await page.getByRole("searchbox").fill(text);
        await page.keyboard.press("Enter");
    };
    await search(hold.id);
    await expect(page.getByText("by quinn has no order")).toBeVisible();
    await inspect(page, "orders-empty");
    for (const text of [MARKUP, order.id, order.reservation_id, order.number, order.payment_id]) {
        await search("olga");
        await expect(rows).toHaveCount(2);
        await search(text);
        await expect(rows).toHaveText([/€381\.95/]);
    }
    await rows.click();
    await expect(figure(page, "Name")).toHaveText(MARKUP);

    // The operator never learns that the first refund succeeded, reloads and submits it again.
    const dialog = await open(page, "Refund");
    await dialog.getByLabel("Only an amount").check();
    await fill(page, { "Amount (EUR)": "400" });
    await page.keyboard.press("Enter");
    await expect(dialog).toContainText("from €0.01 to €381.95");
    await fill(page, { "Amount (EUR)": "20,50" });
    await expect(dialog.getByRole("checkbox")).toHaveCount(0);
    await inspect(page, "order-refund");
    await loseResponses(page, "**/refunds", Infinity);
    await dialog.getByRole("button", { name: "Refund €20.50" }).dblclick();
    await expect(figure(page, "Refunded")).toHaveText("-€20.50");
    await page.reload();
    await page.unroute("**/refunds");
    await open(page, "Refund");
    await dialog.getByLabel("Only an amount").check();
    await fill(page, { "Amount (EUR)": "20.50" });
    await dialog.getByRole("button", { name: "Refund €20.50" }).click();
    await expect(dialog.getByRole("alert")).toContainText("Your earlier submission had succeeded");
    await page.keyboard.press("Escape");
    expect((await cluster.call("GET", `/v1/orders/${order.id}/refunds`)).data).toMatchObject([
        { amount: 2050 },
    ]);

    await open(page, "Return");
    await inspect(page, "order-return");
    await submit(page, "Return 1 unit", { Units: "1" });
    await expect(unitsOf(page, "Trail runner")).toHaveText(["3", "0", "1", "0"]);
    await open(page, "Check payment");
    await submit(page, "Check");
    await inspect(page, "order");
    await open(page, "Refund");
    await dialog.getByLabel("Put 2 units back on sale").check();
    await submit(page, "Refund €361.45");
    await expect(figure(page, "Net")).toHaveText("€0.00");
    expect((await cluster.call("GET", "/v1/products/boot.42")).current_stock.sold).toBe(1);

    await page.goto(`${cluster.adminUrl}/console#/orders?product=boot.42`);
    await page.getByRole("combobox", { name: "Status" }).selectOption("refunded");
    await expect(rows).toHaveText([/olga/]);
});

test("units are refunded with their share, and the buyer sees that and the tax", async ({
    page,
    context,
    cluster,
}) => {
    await cluster.product("mug", { name: "Cup", price: { amount: 2000, currency: "eur" }, max_per_buyer: 3 });
    await cluster.call("PATCH", "/v1/groups/mug", { tax_rates: { DE: 19 }, tax_included: true });
    const order = await buy(cluster, "mug", "jo", {
        quantity: 3,
        metadata: { name: "Jo Müller", country: "DE" },
    });
    const bodies: unknown[] = [];
    page.on("request", (request) => {
        if (request.method() === "POST" && request.url().endsWith("/refunds"))
            bodies.push(request.postDataJSON());
    });
    await signIn(page, cluster, "#/orders?q=mull");
    await expect(page.getByText("any whole word of a name")).toBeVisible();
    await page.getByRole("searchbox").fill("muller");
    await page.keyboard.press("Enter");
    await rowsOf(page, "Orders").click();
    await expect(figure(page, "Included tax (19%)")).toHaveText("€8.77");

    const dialog = await open(page, "Refund");
    await dialog.getByLabel("Some units").check();
    await dialog.getByRole("button", { name: "Refund" }).click();
    await expect(dialog).toContainText("at least one product");
    await fill(page, { Cup: "4" });
    await page.keyboard.press("Enter");
    await expect(dialog.getByLabel("Cup")).toHaveAttribute("aria-invalid", "true");
    await fill(page, { "Amount (EUR)": "50", Cup: "1" });
    await dialog.getByLabel("Put 1 unit back on sale").check();
    await submit(page, "Refund €16.67");
    await expect(rowsOf(page, "Refunds")).toHaveText([/€16\.67.*Succeeded.*1 × Cup/]);
    await expect(unitsOf(page, "Cup")).toHaveText(["3", "1", "1", "0"]);
    await inspect(page, "order-line-refunded");

    const shop = await context.newPage();
    await shop.goto(`${cluster.url}/shop/mug?order=${order.id}`);
    await switchBuyer(shop, "jo");
    await expect(shop.locator(".line")).toContainText("1 refunded");
    await expect(shop.locator(".totals > div")).toHaveText([
        "Shipping€4.95",
        "Discount-€10.00",
        "Included tax (19%)€8.77",
        "Total paid€54.95",
        "Refunded-€16.67",
    ]);
    await inspect(shop, "shop-line-refunded");
    await shop.close();

    await (await open(page, "Refund")).getByLabel("Some units").check();
    await fill(page, { Cup: "1" });
    await expect(dialog.getByLabel("Amount (EUR)")).toHaveValue("16.66");
    await submit(page, "Refund €10.00", { "Amount (EUR)": "10" });
    await expect(figure(page, "Refunded")).toHaveText("-€26.67");
    await expect(rowsOf(page, "Refunds")).toHaveText([/Succeeded/, /Succeeded/]);
    await (await open(page, "Refund")).getByLabel("Some units").check();
    await submit(page, "Refund €21.62", { Cup: "1" });
    await expect(figure(page, "Net")).toHaveText("€6.66");
    await open(page, "Refund");
    await submit(page, "Refund €6.66");
    await expect(figure(page, "Net")).toHaveText("€0.00");
    await expect(unitsOf(page, "Cup")).toHaveText(["3", "3", "1", "0"]);
    const lines = (restock_quantity: number) => [{ product_id: "mug", quantity: 1, restock_quantity }];
    expect(bodies).toEqual([
        { lines: lines(1), expected_amount: 1667 },
        { lines: lines(0), amount: 1000 },
        { lines: lines(0), expected_amount: 2162 },
        { restock: false, expected_amount: 666 },
    ]);
});

test("a refund pays what was shown, also after a colleague's refund or a lost response", async ({
    page,
    cluster,
}) => {
    await cluster.product("pot", { name: "Pot", price: { amount: 2000, currency: "eur" }, max_per_buyer: 2 });
    const order = await buy(cluster, "pot", "jo", { quantity: 2 });
    const path = `/v1/orders/${order.id}/refunds`;
    await signIn(page, cluster, `#/orders/${order.id}`);

    // The shipping goes with the last unit.
    const dialog = await open(page, "Refund");
    await dialog.getByLabel("Some units").check();
    await fill(page, { Pot: "1" });
    await expect(dialog.getByLabel("Amount (EUR)")).toHaveValue("15.00");
    await cluster.call("POST", path, { lines: [{ product_id: "pot", quantity: 1 }] });
    await dialog.getByRole("button", { name: "Refund €15.00" }).click();
    await expect(dialog.getByRole("alert")).toContainText("The order has changed");
    await page.keyboard.press("Escape");
    await expect(figure(page, "Refunded")).toHaveText("-€15.00");

    await (await open(page, "Refund")).getByLabel("Only an amount").check();
    await fill(page, { "Amount (EUR)": "2" });
    await loseResponses(page, "**/refunds", Infinity);
    await dialog.getByRole("button", { name: "Refund €2.00" }).click();
    await expect(figure(page, "Refunded")).toHaveText("-€17.00");
    await page.reload();
    await page.unroute("**/refunds");
    await (await open(page, "Refund")).getByLabel("Only an amount").check();
    await submit(page, "Refund €3.00", { "Amount (EUR)": "3" });
    await expect(figure(page, "Refunded")).toHaveText("-€20.00");
});

test("the units of a refused refund are not shown as on sale", async ({ page, cluster }) => {
    await cluster.product("urn");
    const order = await buy(cluster, "urn", "rosa", { quantity: 1 });
    const script = '[[fault]]\nkind = "refuse"\nstep = "refund"\ntimes = 1';
    await callSimulator(cluster, 1, "/_simulator/faults", { script });
    const { id } = await cluster.call("POST", `/v1/orders/${order.id}/refunds`, { restock: true });
    await expect.poll(() => cluster.call("GET", `/v1/refunds/${id}`)).toMatchObject({ status: "failed" });

    await signIn(page, cluster, `#/orders/${order.id}`);
    await expect(rowsOf(page, "Refunds").getByRole("cell").nth(3)).toHaveText("No");
});

test("the operator says how many units go back on sale after a return", async ({ page, cluster }) => {
    await cluster.product("jug", { name: "Jug", price: { amount: 2000, currency: "eur" }, max_per_buyer: 2 });
    const order = await buy(cluster, "jug", "jo", { quantity: 2 });
    await cluster.call("POST", `/v1/orders/${order.id}/returns`, { quantity: 1 });
    await cluster.call("POST", `/v1/orders/${order.id}/refunds`, {
        lines: [{ product_id: "jug", quantity: 1 }],
        amount: 1500,
    });
    await signIn(page, cluster, `#/orders/${order.id}`);
    await expect(figure(page, "Refunded")).toHaveText("-€15.00");

    const dialog = await open(page, "Refund");
    await dialog.getByLabel("Put units back on sale").check();
    await expect(dialog).toContainText("Do not count the 1 unit already back on sale.");
    await fill(page, { "Restock Jug": "2" });
    await page.keyboard.press("Enter");
    await expect(dialog.getByLabel("Restock Jug")).toHaveAttribute("aria-invalid", "true");
    await fill(page, { "Restock Jug": "1" });
    await inspect(page, "order-refund-restock");
    await submit(page, "Refund €19.95");
    await expect(figure(page, "Net")).toHaveText("€0.00");
    await expect(unitsOf(page, "Jug")).toHaveText(["2", "2", "2", "0"]);
});

test("the return of a unit that its refund has restocked puts no other on sale", async ({
    page,
    cluster,
}) => {
    await cluster.product("cup", { stock: 2, max_per_buyer: 2 });
    const order = await buy(cluster, "cup", "jo", { quantity: 2 });
    await cluster.call("POST", `/v1/orders/${order.id}/refunds`, {
        lines: [{ product_id: "cup", quantity: 1, restock_quantity: 1 }],
    });
    const available = async () => (await cluster.call("GET", "/v1/products/cup")).current_stock.available;
    await expect.poll(available).toBe(1);
    await signIn(page, cluster, `#/orders/${order.id}`);

    await open(page, "Return");
    await inspect(page, "order-return-after-refund");
    await submit(page, "Return 1 unit");
    await expect(page.getByText("Put 0 units on sale, because a refund has restocked 1.")).toBeVisible();
    expect(await available()).toBe(1);

    const dialog = await open(page, "Return");
    await dialog.getByLabel("These are not the refunded units").check();
    await submit(page, "Return 1 unit");
    await expect.poll(available).toBe(2);
});

test("an order that the shop collected shows its stated tax and its refund", async ({ page, cluster }) => {
    await cluster.product("vase", { payment: "external" });
    const { id } = await cluster.call(
        "POST",
        "/v1/products/vase/reservations",
        { quantity: 1 },
        { buyer: "jo" },
    );
    await cluster.call("POST", `/v1/reservations/${id}/confirm`, {
        payment_reference: "vase-1",
        amount: 13000,
        currency: "eur",
        charges: [{ type: "fee", amount: 100 }],
        included_tax_amount: 850,
    });
    await signIn(page, cluster, "#/orders?group=vase");
    await rowsOf(page, "Orders").click();
    await expect(figure(page, "Included tax")).toHaveText("€8.50");
    await expect(await open(page, "Refund")).toContainText("Your shop must send the money back");
    await submit(page, "Refund €130.00");
    await page.goto(`${cluster.url}/shop/vase`);
    await switchBuyer(page, "jo");
    await expect(page.getByRole("heading", { name: "Your order was refunded" })).toBeVisible();
    await expect(figure(page, "Included tax")).toHaveText("€8.50");
    await expect(figure(page, "Refunded")).toHaveText("-€130.00");
});

test("support finds an order by email, corrects and refunds it, and both are in the log", async ({
    page,
}) => {
    const cluster = await Cluster.single(`[auth]\nbuyers = "open"`);
    try {
        await cluster.product("coat", { payment: "external" });
        for (const buyer of ["ann", "ben"]) {
            const metadata = {
                email: `${buyer}@example.com`,
                name: MARKUP,
                city: "Berlin",
                phone: "030 1",
                country: "Österreich",
                gift: "yes",
                terms_accepted_at: "2026-01-02T10:00:00Z",
            };
            const body = { quantity: 1, metadata };
            const { id } = await cluster.call("POST", "/v1/products/coat/reservations", body, { buyer });
            const payment = { payment_reference: buyer, amount: 12900, currency: "eur" };
            await cluster.call("POST", `/v1/reservations/${id}/checkout`, undefined, { base: cluster.url });
            await cluster.call("POST", `/v1/reservations/${id}/confirm`, payment, { base: cluster.url });
        }
        await signIn(page, cluster, "#/products/groups/coat", "support");
        await expect(page.getByRole("banner")).toContainText(/Sam Lee\s*Support/);
        await expect(rowsOf(page, "Products")).toHaveCount(1);
        await expect(page.locator("main .button")).toHaveText(["Report"]);

        await page.getByRole("link", { name: "Orders", exact: true }).click();
        await expect(rowsOf(page, "Orders")).toHaveCount(2);
        await page.getByRole("searchbox").fill("Ann@Example.com");
        await page.keyboard.press("Enter");
        await expect(rowsOf(page, "Orders")).toHaveCount(1);
        await rowsOf(page, "Orders").getByText(MARKUP).click();
        const dialog = await open(page, "Correct");
        await expect(dialog.getByLabel("Country")).toHaveValue("Österreich");
        await expect(dialog).toContainText("Jan 2, 2026");
        await dialog.getByText("Other details").click();
        await expect(dialog.getByPlaceholder("Key")).toHaveValue("gift");
        await fill(page, { "Key 1": "terms_accepted_at" });
        await page.keyboard.press("Enter");
        await expect(dialog).toContainText("Only the buyer can accept the terms");
        await inspect(page, "order-correct");
        await fill(page, { City: "", "Key 1": "gift" });
        await page.keyboard.press("Enter");
        await expect(dialog).toContainText("An address needs this");
        await submit(page, "Save", { City: " Wien ", Phone: "", "Key 1": "gift", "Value 1": "no" });
        await expect(figure(page, "Address")).toContainText("Wien Österreich");
        await expect(figure(page, "gift")).toHaveText("no");
        await expect(figure(page, "Phone")).toHaveCount(0);
        await (await open(page, "Correct")).getByLabel("Country").selectOption("Austria");
        await submit(page, "Save");
        await open(page, "Edit note");
        await submit(page, "Save", { Note: `Called twice\n${MARKUP}` });
        await expect(page.getByText("Called twice")).toContainText(MARKUP);
        const seenByBuyer = await cluster.call("GET", "/v1/orders", undefined, { buyer: "ann" });
        expect(seenByBuyer.data).toMatchObject([{ metadata: { city: "Wien", country: "AT" } }]);
        expect(JSON.stringify(seenByBuyer)).not.toContain("Called twice");
        await open(page, "Refund");
        await dialog.getByLabel("Only an amount").check();
        await submit(page, "Refund €5.00", { "Amount (EUR)": "5" });
        const changes = [/refund.*€5\.00.*Sam Lee/, /note/, /country/, /city.*Sam Lee/];
        await expect(rowsOf(page, "Activity")).toHaveText(changes);
        await expect(page.getByRole("button", { name: "Erase buyer" })).toHaveCount(0);
        await inspect(page, "order-support");
        const orderUrl = page.url();
        const number = (await page.getByRole("heading", { level: 1 }).innerText()).split(" ")[1]!;

        await page.getByRole("link", { name: "Sam Lee" }).first().click();
        await expect(page.getByLabel("Staff member")).toHaveValue("Sam Lee");
        await expect(rowsOf(page, "Activity")).toHaveText(changes);
        await expect(rowsOf(page, "Activity").first()).toContainText(`Order ${number}`);
        await expect(page.getByRole("link", { name: "Staff" })).toHaveCount(0);
        await page.getByLabel("Item").fill("coat");
        await page.keyboard.press("Enter");
        await expect(page.getByText("No changes match")).toBeVisible();
        await page.getByLabel("Item").fill(number);
        await page.keyboard.press("Enter");
        await expect(rowsOf(page, "Activity")).toHaveText(changes);

        const json = { code: "unavailable", detail: "no leader" };
        await page.route("**/v1/session", (route) => route.fulfill({ status: 503, json }));
        await expect(await open(page, "Sign out")).toContainText("You are still signed in");
        await inspect(page, "sign-out-failed");
        await page.unroute("**/v1/session");
        await submit(page, "Try again");
        await expect(page.getByLabel("Token")).toBeVisible();

        await signIn(page, cluster, "#/activity");
        await expect(rowsOf(page, "Activity").last()).toContainText("Trail runner");
        await inspect(page, "activity");
        await page.getByRole("link", { name: "Staff" }).click();
        const token = rowsOf(page, "Tokens").filter({ hasText: "Sam Lee" });
        await token.getByRole("button", { name: "Revoke" }).click();
        await inspect(page, "token-revoke");
        await submit(page, "Revoke");
        await expect(token).toContainText("Revoked");
        await inspect(page, "staff");

        // The sale never closes, so the buyer's unit counts against a limit.
        await page.goto(orderUrl);
        await open(page, "Erase buyer");
        await dialog.getByRole("button", { name: "Erase" }).click();
        await expect(dialog.getByRole("alert")).toContainText("limit");
        await inspect(page, "order-erase");
        await dialog.getByLabel("Force").check();
        await submit(page, "Erase");
        await expect(figure(page, "Account")).toHaveText("[erased]");
        await expect(figure(page, "Address")).toHaveText("—");
        await expect(page.getByText("No note")).toBeVisible();

        await cluster.call("POST", "/v1/groups/coat/cancellation");
        await page.getByRole("link", { name: "Orders", exact: true }).first().click();
        await expect(rowsOf(page, "Orders")).toHaveText([/Sale cancelled/, /Sale cancelled/]);
        await open(page, "Erase a buyer");
        await dialog.getByLabel("Buyer id").fill("ben@example.com");
        await dialog.getByRole("button", { name: "Erase" }).click();
        await expect(dialog.getByRole("alert")).toContainText("Erase those too: ben");
    } finally {
        await cluster.stop();
    }
});

test("marks orders that must not be shipped, and shows test mode", async ({ page, cluster }) => {
    await cluster.product("kite.red", { name: "Red kite" });
    const [reviewed] = await Promise.all([
        buy(cluster, "kite.red", "rosa", { quantity: 1 }, "pm_card_riskLevelElevated"),
        buy(cluster, "kite.red", "sven", { quantity: 1 }, "pm_card_createIssuerFraudRecord"),
    ]);
    await signIn(page, cluster, `#/orders/${reviewed.id}`);
    await expect(page.getByRole("banner").getByText("Test mode")).toBeVisible();
    const notice = page.locator(".notice", { hasText: "Do not ship this order" });
    await expect(notice).toContainText(/paid in test mode.*is in review/);
    await inspect(page, "order-do-not-ship");

    const warned = async () => JSON.stringify(await cluster.call("GET", "/v1/orders?group=kite"));
    await expect.poll(warned).toContain("fraud_warning");
    await page.goto(`${cluster.adminUrl}/console#/orders?group=kite`);
    const rows = page.getByRole("table", { name: "Orders" }).locator("tbody tr");
    const badgesOf = (buyer: string) => rows.filter({ hasText: buyer }).locator(".badge");
    await expect(badgesOf("rosa")).toHaveText(["Confirmed", "Test mode", "In review"]);
    await expect(badgesOf("sven")).toHaveText(["Confirmed", "Test mode", "Fraud warning"]);
    await inspect(page, "orders-do-not-ship");

    const dialog = await open(page, "Export");
    await dialog.getByLabel("CSV").check();
    await dialog.getByLabel("Content").selectOption("Packing list");
    expect((await exported(page)).text).not.toContain("Red kite");
    await expect(page.getByText("Held back 2 orders that must not ship")).toBeVisible();

    await rows.filter({ hasText: "sven" }).getByRole("link").click();
    await open(page, "Clear fraud warning");
    await submit(page, "Clear");
    await expect(notice).toContainText("paid in test mode");
    await expect(notice).not.toContainText("fraud");
    await expect(page.getByRole("button", { name: "Clear fraud warning" })).toHaveCount(0);
});

test("a shop with live keys shows no test mode", async ({ page, cluster }) => {
    const shop = await Cluster.single(`
        [auth]
        buyers = "open"
        [payment]
        base_url = "${simulatorUrl(cluster)}"
        webhook_secrets = ["whsec_unused"]
        account = [{ name = "main", secret_key = "sk_live_flashsale_0001", publishable_key = "pk_live_flashsale_0001" }]
        [shop]
        enabled = true`);
    try {
        await shop.product("vase", { name: "Glass vase" });
        await page.goto(`${shop.url}/shop/vase`);
        await expect(page.getByRole("button", { name: "Buy now" })).toBeVisible();
        await expect(page.getByText("Test mode")).toHaveCount(0);
    } finally {
        await page.goto("about:blank");
        await shop.stop();
    }
});

test("exports orders as the CLI does, as a packing list, with chosen columns and by search", async ({
    page,
    cluster,
}) => {
    await cluster.product("pin.gold", { name: "Gold pin" });
    await Promise.all([
        buy(cluster, "pin.gold", "rita", { quantity: 1, reference: "=1+1", metadata: { zip: "01067" } }),
        buy(cluster, "pin.gold", "sven", { quantity: 1, reference: "rita" }),
    ]);
    await signIn(page, cluster, "#/orders?group=pin", "viewer");
    const dialog = await open(page, "Export");
    await page.route("**/v1/orders/export?*", (route) => route.fulfill({ status: 500 }), { times: 1 });
    await dialog.getByRole("button", { name: "Export" }).click();
    await expect(dialog.getByRole("alert")).toBeVisible();
    const workbook = await exported(page);
    expect([workbook.name, workbook.text.slice(0, 2)]).toEqual([
        expect.stringMatching(/^orders-.*\.xlsx$/),
        "PK",
    ]);

    const choose = async (content: string) => {
        await open(page, "Export");
        await dialog.getByLabel("CSV").check();
        await dialog.getByLabel("Content").selectOption(content);
    };
    await choose("All columns");
    const env = { FLASHSALE_URL: cluster.url, FLASHSALE_TOKEN: cluster.token("admin") };
    expect((await exported(page)).text).toBe(
        execFileSync(BINARY, ["order", "export", "--group", "pin"], { env, encoding: "utf8", stdio: "pipe" }),
    );
    await choose("Packing list");
    expect((await exported(page)).text).toMatch(/^"id",.*"quantity_to_ship",.*\n$/);

    await page.goto(`${cluster.adminUrl}/console#/orders?product=pin.gold&q=rita`);
    await choose("Chosen columns");
    await dialog.getByLabel("Search by").selectOption("Buyer id");
    await dialog.getByLabel("Separator").selectOption("Semicolon");
    await fill(page, { Columns: "reference, metadata.zip," });
    await inspect(page, "orders-export");
    expect((await exported(page)).text).toBe(`"reference";"metadata.zip"\n"'=1+1";"01067"\n`);
});
