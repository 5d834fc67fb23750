// A sale's report and entries, and cancelling a sale or a free order.

import { exported, figure, fill, open, rowsOf, signIn, submit } from "./console";
import { type Cluster, expect, inspect, MARKUP, test } from "./fixtures";
import { button, fillAddress, giveUp, inSeconds, reach, step, switchBuyer } from "./shop";

const reserve = (cluster: Cluster, product: string, buyer: string) =>
    cluster.call(
        "POST",
        `/v1/products/${product}/reservations`,
        { quantity: 1, metadata: { name: MARKUP } },
        { buyer },
    );

async function buy(cluster: Cluster, product: string, buyer: string, payment_method = "pm_card_visa") {
    const path = `/v1/reservations/${(await reserve(cluster, product, buyer)).id}`;
    await cluster.call("POST", `${path}/payment`, { payment_method }, { buyer });
    await expect.poll(async () => (await cluster.call("GET", path)).status).toBe("paid");
    return `/v1/orders/${(await cluster.call("GET", path)).order_id}`;
}

test("the report and the live page show a sale that ended before the tab opened", async ({
    page,
    cluster,
}) => {
    await cluster.product("gig.adult", { name: MARKUP, stock: 3 });
    await cluster.call("DELETE", `/v1/reservations/${(await reserve(cluster, "gig.adult", "ann")).id}`);
    for (const buyer of ["ben", "cem", "dan"]) await buy(cluster, "gig.adult", buyer);
    await expect(reserve(cluster, "gig.adult", "eve")).rejects.toThrow("sold_out");

    // A day later, the statistics have lost the paid reservations.
    await page.route("**/v1/stats*", async (route) => {
        const json = await (await route.fetch()).json();
        json.sale.reservations.paid = 0;
        await route.fulfill({ json });
    });
    await signIn(page, cluster, "#/live?group=gig");
    const chart = (name: string) => page.getByRole("figure", { name });
    await expect(figure(page, "Abandonment")).toHaveText("25%");
    await expect(chart("Funnel")).toContainText(/Ordered\s+100% 3/);
    await expect(chart("Holds and orders")).toContainText(/Reserved 4\s*Ordered 3\s*Expired 0\s*Cancelled 1/);
    await page.unrouteAll({ behavior: "ignoreErrors" });

    await page.getByRole("link", { name: "Report" }).click();
    await expect(figure(page, "Sold out after")).toContainText("second");
    await expect(figure(page, "Revenue")).toHaveText("€387.00");
    await expect(chart("Unmet demand")).toContainText("Refused as sold out 1");
    await expect(rowsOf(page, "Demand by product").locator(".numeric")).toHaveText(["3", "0", "1", "0"]);
    await inspect(page, "report");

    await page.route("**/report", async (route) => {
        const json = await (await route.fetch()).json();
        json.timeline.push({ ...json.timeline.at(-1), at: inSeconds(9 * 86_400), refused: 7 });
        await route.fulfill({ json });
    });
    await page.reload();
    await expect(chart("Unmet demand")).toContainText("Refused as sold out 7");
    await inspect(page, "report-long");
    await page.getByLabel("Period of the charts").selectOption("First day");
    await expect(chart("Unmet demand")).toContainText("Refused as sold out 1");
    await page.unrouteAll({ behavior: "ignoreErrors" });
});

test("cancelling a sale asks for its name, refunds it and lists what is left", async ({ page, cluster }) => {
    await cluster.product("fair.day");
    const [paid, disputed] = await Promise.all([
        buy(cluster, "fair.day", "ann"),
        buy(cluster, "fair.day", "ben", "pm_card_createDispute"),
        reserve(cluster, "fair.day", "cem"),
    ]);
    await expect.poll(async () => (await cluster.call("GET", disputed)).dispute?.open).toBe(true);
    await signIn(page, cluster, "#/products/groups/fair");
    await page.getByRole("link", { name: "Cancel sale" }).click();
    await expect(page.locator(".tiles .value")).toHaveText(["2", "€258.00", "1"]);
    await inspect(page, "cancellation-preview");

    const dialog = await open(page, "Cancel the sale");
    await fill(page, { "Id of the sale": "fai" });
    await page.keyboard.press("Enter");
    await expect(dialog).toContainText("Type fair to cancel this sale.");
    await inspect(page, "cancellation-confirm");
    await submit(page, "End sale and refund", { "Id of the sale": "fair" });
    await expect(page.getByText("Finished")).toBeVisible();
    await expect(figure(page, "Refunded")).toHaveText("1 of 2");
    expect((await cluster.call("GET", paid)).status).toBe("refunded");
    await expect(rowsOf(page, "Orders that need attention")).toHaveText([/ben.*Disputed.*€129\.00/]);
    await open(page, "Try again");
    await submit(page, "Try again");
    await inspect(page, "cancellation");

    await page.locator("a.back").click();
    await expect(page.getByText("This sale was cancelled")).toBeVisible();
    await inspect(page, "group-cancelled");
});

test("a free order is cancelled by its buyer, if allowed, or in the console", async ({
    page,
    context,
    cluster,
}) => {
    await cluster.product("talk", { payment: "none", price: { amount: 0, currency: "eur" }, stock: 1 });
    const order = async () => {
        await fillAddress(page);
        await button(page, "Place order").click();
        await expect(step(page, "Thank you for your order")).toBeVisible();
    };
    await page.goto(`${cluster.url}/shop/talk`);
    await switchBuyer(page, "ann");
    await order();
    await expect(button(page, "Cancel order")).toHaveCount(0);

    const console = await context.newPage();
    await signIn(console, cluster, "#/products/groups/talk");
    await (await open(console, "Edit settings")).getByLabel("Let buyers cancel free orders").check();
    await submit(console, "Save");
    await console.close();

    await expect(button(page, "Cancel order")).toBeVisible();
    await inspect(page, "shop-free-order");
    await giveUp(page, "Cancel order");
    await reach(page, "Your order was cancelled");
    await inspect(page, "shop-free-order-cancelled");
    await button(page, "Back").click();
    await expect(page.locator(".history")).toContainText("Cancelled");

    // The unit and the buyer's limit are free again.
    await order();

    await page.goto(`${cluster.adminUrl}/console#/orders?group=talk&status=confirmed`);
    await rowsOf(page, "Orders").click();
    const dialog = await open(page, "Cancel order");
    await dialog.getByLabel("Put 1 unit back on sale").check();
    await expect(dialog).not.toContainText(/refund/i);
    await inspect(page, "order-cancel-free");
    await submit(page, "Cancel 1 unit");
    await expect(page.locator(".page-header")).toContainText("Cancelled");
    expect((await cluster.call("GET", "/v1/products/talk")).current_stock.available).toBe(1);
});

test("a cancelled sale owes nothing for an order without a payment", async ({ page, cluster }) => {
    await cluster.product("door", { payment: "none" });
    const { order_id } = await reserve(cluster, "door", "ann");
    await signIn(page, cluster, "#/products/cancellation/door");
    await expect(figure(page, "Orders to cancel")).toHaveText("1");
    await expect(figure(page, "Amount to refund")).toHaveText("€0.00");
    await open(page, "Cancel the sale");
    await submit(page, "End sale and refund", { "Id of the sale": "door" });
    await expect(page.getByText("nothing is left to refund")).toBeVisible();
    await page.goto(`${cluster.adminUrl}/console#/orders/${order_id}`);
    await expect(figure(page, "Not collected")).toHaveText("-€129.00");

    await page.goto(`${cluster.url}/shop/door?order=${order_id}`);
    await switchBuyer(page, "ann");
    await expect(step(page, "Cancelled")).toBeVisible();
    await button(page, "Back").click();
    await expect(step(page, "Your order was cancelled")).toBeVisible();
    await expect(page.getByRole("main")).not.toContainText(/refund|paid/i);
    await inspect(page, "shop-unpaid-cancelled");
});

test("lists and exports the entries of a queue, a waitlist and a draw", async ({ page, cluster }) => {
    await cluster.product("line");
    await cluster.product("wait", { stock: 1, waitlist: true });
    await cluster.product("luck");
    await cluster.call("PUT", "/v1/groups/line/access", { mode: "queue", max_active: 1 });
    await cluster.call("PUT", "/v1/groups/luck/access", { mode: "draw", closes_at: inSeconds(3600) });
    await reserve(cluster, "wait", "first");
    for (const buyer of ["ann", "<b>ben</b>"]) {
        await cluster.call("POST", "/v1/groups/line/queue", undefined, { buyer });
        await cluster.call("POST", "/v1/products/wait/waitlist", {}, { buyer });
        await cluster.call("POST", "/v1/groups/luck/draw/entries", { product_id: "luck" }, { buyer });
    }
    await signIn(page, cluster, "", "viewer");
    const lists = { Queue: "groups/line", Waitlist: "items/wait", Raffle: "groups/luck" };
    for (const [kind, route] of Object.entries(lists)) {
        await page.goto(`${cluster.adminUrl}/console#/products/${route}`);
        await page.getByRole("link", { name: /^View.* entries$/ }).click();
        await expect(rowsOf(page, `${kind} entries`)).toHaveCount(2);
        await expect(page.getByRole("link", { name: "<b>ben</b>" })).toBeVisible();
        await inspect(page, `entries-${kind.toLowerCase()}`);
        await (await open(page, "Export")).getByLabel("CSV").check();
        expect((await exported(page)).text).toContain(`"<b>ben</b>"`);
    }
});
