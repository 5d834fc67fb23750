import type { Page } from "@playwright/test";
import { figure, open, rowsOf, signIn, submit } from "./console";
import { expect, inspect, test } from "./fixtures";

async function choose(page: Page, text: string) {
    const file = { name: "count.csv", mimeType: "text/csv", buffer: Buffer.from(text) };
    await page.getByLabel("File", { exact: true }).setInputFiles(file);
}

test("an on-hand import deducts sales, and leaves a shortfall if holds grow after the preview", async ({
    page,
    cluster,
}) => {
    const reserve = (buyer: string, quantity: number) =>
        cluster.call("POST", "/v1/products/jug/reservations", { quantity }, { buyer });
    await cluster.product("jug", { payment: "external", stock: 10, max_per_buyer: 4 });
    const { id, amount, currency } = await reserve("ann", 2);
    await cluster.call(
        "POST",
        `/v1/reservations/${id}/confirm`,
        { payment_reference: "paid", amount, currency },
        { buyer: "ann" },
    );

    await signIn(page, cluster, "#/products/import");
    await choose(page, "id,stock,expected_sold\njug,5,0\n");
    await page.getByLabel("Existing products").selectOption("on_hand");
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(page.getByRole("table", { name: "Changes" })).toContainText("Takes 5 units off sale");

    await reserve("bob", 4);
    await page.getByRole("button", { name: "Import 1 product" }).click();
    await expect(page.getByText("1 product ended with a shortfall: Trail runner.")).toBeVisible();
    await inspect(page, "import-shortfall");
    expect(await cluster.call("GET", "/v1/products/jug")).toMatchObject({
        current_stock: { available: 0, held: 4, sold: 2, shortfall: 1, payments_protected: true },
    });
});

test("a stock token imports a count, which changes nothing but stock", async ({ page, cluster }) => {
    const sizes = ["s", "m", "l"];
    for (const size of sizes)
        await cluster.product(`vest.${size}`, { payment: "external", stock: 10, sku: `VEST-${size}` });
    await cluster.call("POST", "/v1/products/vest.s/reservations", { quantity: 1 }, { buyer: "ann" });
    const { name, price } = await cluster.call("GET", "/v1/products/vest.s");
    const { token } = await cluster.call("POST", "/v1/tokens", { name: "Warehouse", role: "stock" });

    await page.goto(`${cluster.adminUrl}/console#token=${token}`);
    await expect(page.getByRole("navigation", { name: "Console" }).getByRole("link")).toHaveText([
        "Products",
    ]);
    await page.getByRole("link", { name: "Import a count" }).click();
    await expect(page.getByLabel("Change only stock")).toHaveCount(0);
    await choose(page, "SKU,Item Name,Price,Stock\nVEST-s,Old,1,0\nVEST-m,Old,1,many\nBROOM,Broom,2,7\n");
    await inspect(page, "import-count-options");
    await page.getByRole("button", { name: "Preview" }).click();

    await expect(figure(page, "Unknown rows")).toHaveText("1");
    await expect(rowsOf(page, "Invalid rows")).toContainText("vest.m");
    await expect(rowsOf(page, "Not in the file").first()).toContainText("vest.l");
    await inspect(page, "import-count-preview");

    await page.getByRole("button", { name: "Import 1 product" }).click();
    await expect(page.getByText("The count is incomplete: 1 row")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/vest.s")).toMatchObject({
        name,
        price,
        current_stock: { available: 0, shortfall: 1, payments_protected: true },
    });
});

test("an admin is asked whether a file with another stock is a count or a catalog", async ({
    page,
    cluster,
}) => {
    await cluster.product("belt", { payment: "external", stock: 10, sku: "BELT" });
    await signIn(page, cluster, "#/products/import");
    await choose(page, "SKU,Price,Stock\nBELT,1,4\n");
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(page.getByText("If it is a count, turn on “Change only stock”.")).toBeInViewport();
    await inspect(page, "import-count-or-catalog");

    await page.getByLabel("Existing products").selectOption("keep");
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(rowsOf(page, "Changes")).toContainText("Price changes from 129.00 EUR to 1.00 EUR.");

    await page.getByRole("button", { name: "Back" }).click();
    await page.getByLabel("Change only stock").check();
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(rowsOf(page, "Changes")).toContainText("Takes 6 units off sale");
    await expect(rowsOf(page, "Changes")).not.toContainText("Price");
});

test("a count after a sale asks about the sold units, and previews those for sale", async ({
    page,
    cluster,
}) => {
    await cluster.product("scarf", { payment: "external", stock: 5, sku: "SCARF" });
    const { id, amount, currency } = await cluster.call(
        "POST",
        "/v1/products/scarf/reservations",
        { quantity: 1 },
        { buyer: "ann" },
    );
    await cluster.call(
        "POST",
        `/v1/reservations/${id}/confirm`,
        { payment_reference: "scarf", amount, currency },
        { buyer: "ann" },
    );
    await signIn(page, cluster, "#/products/import");
    await page.setViewportSize({ width: 375, height: 500 });
    await choose(page, "sku,stock\nSCARF,4\n");
    await page.getByLabel("Change only stock").check();
    await page.getByRole("button", { name: "Preview" }).click();

    await expect(page.getByText("Choose whether you counted them too")).toBeInViewport();
    await inspect(page, "import-sold-units");
    await page.getByLabel("Existing products").selectOption("total");
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(rowsOf(page, "Changes")).toContainText("3 units will be for sale.");

    await page.getByRole("button", { name: "Import 1 product" }).click();
    await expect(page.getByText("Imported 1 product.")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/scarf")).toMatchObject({
        current_stock: { available: 3 },
    });
});

test("a shortfall from the stock dialog protects payments", async ({ page, cluster }) => {
    await cluster.product("sock", { payment: "external", stock: 1 });
    await cluster.call("POST", "/v1/products/sock/reservations", { quantity: 1 }, { buyer: "ann" });
    await signIn(page, cluster, "#/products/items/sock");

    const dialog = await open(page, "Adjust stock");
    await dialog.getByLabel("Remove units").check();
    await dialog.getByLabel("Allow a shortfall").check();
    await submit(page, "Remove 1 unit", { Units: "1" });

    expect(await cluster.call("GET", "/v1/products/sock")).toMatchObject({
        current_stock: { shortfall: 1, payments_protected: true },
    });
});

test("a file that is not UTF-8 is imported once its encoding is chosen", async ({ page, cluster }) => {
    await signIn(page, cluster, "#/products/import");
    const buffer = Buffer.from("id,name,price,currency,stock\ncup,Café cup,5,EUR,3\n", "latin1");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "a.csv", mimeType: "text/csv", buffer });
    await expect(page.getByLabel("Encoding")).toHaveCount(0);
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(page.getByText("line 2")).toBeVisible();

    await page.getByLabel("Encoding").selectOption("windows-1252");
    await page.getByRole("button", { name: "Preview" }).click();
    await page.getByRole("button", { name: "Import 1 product" }).click();
    await expect
        .poll(async () => (await cluster.call("GET", "/v1/products")).data)
        .toContainEqual(expect.objectContaining({ id: "cup", name: "Café cup" }));
});
