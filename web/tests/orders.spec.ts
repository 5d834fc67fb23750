import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { BINARY } from "./cluster";
import { fill, loseResponses, open, signIn, submit } from "./console";
import { type Cluster, expect, inspect, MARKUP, test } from "./fixtures";

const figure = (page: Page, term: string) => page.locator(`dt:text-is("${term}") + dd`);

/** Buys with a card, and returns the order once it is captured. */
async function buy(cluster: Cluster, product: string, buyer: string, fields: object) {
    const { id } = await cluster.call("POST", `/v1/products/${product}/reservations`, fields, { buyer });
    const path = `/v1/reservations/${id}`;
    const charges = [
        { type: "shipping", amount: 495 },
        { type: "discount", amount: -1000 },
    ];
    await cluster.call("PATCH", path, { charges });
    await cluster.call("POST", `${path}/payment`, { payment_method: "pm_card_visa" }, { buyer });
    await expect.poll(async () => (await cluster.call("GET", path)).status).toBe("paid");
    const orderPath = `/v1/orders/${(await cluster.call("GET", path)).order_id}`;
    await expect.poll(async () => (await cluster.call("GET", orderPath)).capture).toBe("captured");
    return cluster.call("GET", orderPath);
}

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
    for (const text of [MARKUP, order.id, order.reservation_id]) {
        await search("olga");
        await expect(rows).toHaveCount(2);
        await search(text);
        await expect(rows).toHaveText([/€381\.95/]);
    }
    await rows.click();
    await expect(figure(page, "name")).toHaveText(MARKUP);

    // The operator never learns that the first refund succeeded, reloads and submits it again.
    const dialog = await open(page, "Refund");
    await fill(page, { "Amount (EUR)": "400" });
    await page.keyboard.press("Enter");
    await expect(dialog).toContainText("from €0.01 to €381.95");
    await fill(page, { "Amount (EUR)": "20,50" });
    await expect(dialog.getByRole("checkbox")).toBeDisabled();
    await inspect(page, "order-refund");
    await loseResponses(page, "**/refunds", Infinity);
    await dialog.getByRole("button", { name: "Refund €20.50" }).dblclick();
    await expect(figure(page, "Refunded")).toHaveText("-€20.50");
    await page.reload();
    await page.unroute("**/refunds");
    await open(page, "Refund");
    await submit(page, "Refund €20.50", { "Amount (EUR)": "20.50" });
    await expect(page.getByText("Your earlier submission had succeeded")).toBeVisible();
    expect((await cluster.call("GET", `/v1/orders/${order.id}/refunds`)).data).toMatchObject([
        { amount: 2050 },
    ]);

    await open(page, "Return");
    await inspect(page, "order-return");
    await submit(page, "Return 1 unit", { Units: "1" });
    await expect(figure(page, "Returned")).toHaveText("1 of 3 units");
    await open(page, "Sync");
    await submit(page, "Sync");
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

test("the export equals the CLI's, and is never partial", async ({ page, cluster }) => {
    await cluster.product("pin.free", {
        payment: "none",
        stock: 200,
        price: { amount: 500, currency: "jpy" },
    });
    await cluster.product("pin.gold", { sku: "-PIN" });
    const metadata = {
        phone: " +49 30 1234",
        10: "＝1",
        9: 'a "b"\n\u001b',
        "😀": MARKUP,
        "＠": "x",
        constructor: "y",
    };
    const reserve = (index: number) =>
        cluster.call(
            "POST",
            "/v1/products/pin.free/reservations",
            { quantity: 1, metadata: { zip: "01" } },
            { buyer: `buyer-${index}` },
        );
    await buy(cluster, "pin.gold", "@rita", { quantity: 1, reference: "=1+1", metadata });
    for (let start = 0; start < 105; start += 15) {
        await Promise.all(Array.from({ length: 15 }, (_, index) => reserve(start + index)));
    }

    const downloads: string[] = [];
    page.on("download", (download) => downloads.push(download.suggestedFilename()));
    await signIn(page, cluster, "#/orders?group=pin", "viewer");
    const dialog = await open(page, "Export");
    const secondPage = /\/v1\/orders\?.*after=/;
    await page.route(secondPage, (route) => route.fulfill({ status: 500 }), { times: 1 });
    await dialog.getByRole("button", { name: "Export" }).click();
    await expect(dialog.getByRole("alert")).toContainText("No file was saved");
    await page.route(secondPage, () => {});
    await dialog.getByRole("button", { name: "Export" }).click();
    await expect(dialog).toContainText("Read 100 orders");
    await inspect(page, "orders-export");
    await submit(page, "Cancel");
    await page.unroute(secondPage);

    await open(page, "Export");
    const [download] = await Promise.all([page.waitForEvent("download"), submit(page, "Export")]);
    const file = readFileSync(await download.path(), "utf8");
    const env = { FLASHSALE_URL: cluster.url, FLASHSALE_TOKEN: cluster.token("admin") };
    expect(file).toBe(
        execFileSync(BINARY, ["order", "export", "--group", "pin"], { env, encoding: "utf8", stdio: "pipe" }),
    );
    expect(file).toContain(`"'=1+1"`);
    expect(downloads).toHaveLength(1);
});
