import { signIn } from "./console";
import { expect, inspect, test } from "./fixtures";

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
    const buffer = Buffer.from("id,stock,expected_sold\njug,5,0\n");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "count.csv", mimeType: "text/csv", buffer });
    await page.getByLabel("Existing products").selectOption("on_hand");
    await page.getByLabel("Deduct sales since the count").check();
    await page.getByRole("button", { name: "Preview" }).click();
    await expect(page.getByRole("table", { name: "Changes" })).toContainText("total: 10 -> 5");

    await reserve("bob", 4);
    await page.getByRole("button", { name: "Import 1 product" }).click();
    await expect(page.getByText("1 product ended with a shortfall: jug.")).toBeVisible();
    await inspect(page, "import-shortfall");
    expect(await cluster.call("GET", "/v1/products/jug")).toMatchObject({
        current_stock: { available: 0, held: 4, sold: 2, shortfall: 1 },
    });
});
