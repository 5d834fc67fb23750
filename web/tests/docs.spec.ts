// The API reference, the home page, the error codes and the links that `up` prints.

import { expect, inspect, test } from "./fixtures";

test("the reference explains authentication and sends an example with a token", async ({ page, cluster }) => {
    const open = (title: string) => page.locator("nav [data-action=navigate]", { hasText: title }).click();
    await page.goto(`${cluster.url}/docs`);
    await expect(page.getByText("This node uses open.")).toBeVisible();
    await inspect(page, "docs-introduction");
    // The entries scroll under the filter box.
    await expect(page.locator(".nav-bar-header")).toHaveCSS("background-color", "rgb(246, 248, 250)");

    await open("Authentication");
    await expect(page.getByText("The operator console's session.")).toBeVisible();
    await inspect(page, "docs-authentication");
    await page.getByPlaceholder("api-token").first().fill(cluster.token("admin"));
    await page.getByRole("button", { name: "SET" }).first().click();

    await open("Create or replace a product");
    await expect(page.getByLabel("Request body", { exact: true })).toHaveValue(/Sneaker, size 42/);
    await page.getByLabel("id", { exact: true }).fill("from-docs");
    await page.getByRole("button", { name: "TRY" }).click();
    await expect(page.getByText("Response Status: Created")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/from-docs")).toMatchObject({ sku: "SNK-42", stock: 500 });
    await page.locator("api-response").getByRole("button", { name: "SCHEMA" }).first().click();
    await inspect(page, "docs-request");

    await page.setViewportSize({ width: 375, height: 740 });
    await page.getByRole("button", { name: "Menu" }).click();
    await open("List events");
    await expect(page.locator("api-response")).toContainText(/"type":\s*"order"/);
    await page.reload();
    await expect(page.getByRole("heading", { name: "List events" })).toBeVisible();
});

test("the reference reports a document that cannot be loaded", async ({ page, cluster }) => {
    await page.route("**/openapi.json", (route) => route.fulfill({ status: 503 }));
    await page.goto(`${cluster.url}/docs`);
    await expect(page.getByRole("status")).toContainText("status 503");
    await inspect(page, "docs-error");
});

test("the home page leads to the explanation of an error code", async ({ page, cluster }) => {
    await page.goto(cluster.url);
    await expect(page.getByRole("row", { name: "Create a reservation" })).toBeVisible();
    await inspect(page, "home");
    await page.getByRole("banner").getByRole("link", { name: "Error codes" }).click();
    await expect(page.getByRole("heading", { name: "Error codes" })).toBeVisible();
    await inspect(page, "problems");
    await page.getByRole("link", { name: "sold_out" }).click();
    await expect(page.getByRole("heading", { name: "Sold out" })).toBeVisible();
    await inspect(page, "problem");
});

test("the links that `up` prints open the console and a sale", async ({ page, cluster }) => {
    await page.goto(cluster.links[0]!);
    await expect(page.getByRole("heading", { name: "Sign in to the console" })).toBeVisible();
    await page.goto(cluster.links[1]!);
    await expect(page.getByRole("heading", { name: "A sample" })).toBeVisible();
});
