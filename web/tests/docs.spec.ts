// The API reference, the home page, the error codes and the links that `up` prints.

import type { Page } from "@playwright/test";
import { expect, inspect, test } from "./fixtures";

const entries = (page: Page) => page.locator("nav [data-action=navigate]");

/** Sends an operation's example as it is, and checks the status of the response. */
async function tryExample(page: Page, title: string, status: number) {
    await entries(page)
        .filter({ has: page.getByText(title, { exact: true }) })
        .click();
    await expect(page.getByRole("heading", { name: title })).toBeVisible();
    const [response] = await Promise.all([
        page.waitForResponse("**/v1/**"),
        page.getByRole("button", { name: "TRY" }).click(),
    ]);
    expect(response.status(), `${title}: ${await response.text()}`).toBe(status);
    await expect(page.getByText(new RegExp(`Response Status: .*${status}`))).toBeVisible();
    return response.json();
}

test("the reference leads with a purchase, and its examples work on `up`", async ({ page, cluster }) => {
    await page.goto(`${cluster.url}/docs`);
    await expect(page.locator("nav .nav-bar-path").first()).toContainText("Reserve and pay");
    const purchase = await tryExample(page, "Reserve and pay in one request", 202);
    await inspect(page, "docs-purchase");
    expect(await tryExample(page, "Retrieve a reservation", 200)).toMatchObject({ id: purchase.id });

    expect(await tryExample(page, "Retrieve a product", 200)).toMatchObject({ id: "sample" });
    expect(await tryExample(page, "Retrieve a product's stock", 200)).toMatchObject({ total: 100 });
    const hold = await tryExample(page, "Create a reservation", 201);
    await tryExample(page, "Pay for a reservation", 202);
    await expect
        .poll(() => cluster.call("GET", `/v1/reservations/${hold.id}`))
        .toMatchObject({ status: "paid" });
    await tryExample(page, "Retrieve a reservation", 200);
    expect(await tryExample(page, "Retrieve an order", 200)).toMatchObject({ reservation_id: hold.id });

    // The first visit's buyers have reached their limit.
    await page.reload();
    await tryExample(page, "Create a reservation", 201);
    await tryExample(page, "Cancel a reservation", 200);
});

test("the reference explains authentication and sends an example with a token", async ({ page, cluster }) => {
    const open = (title: string) => entries(page).filter({ hasText: title }).click();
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

    await tryExample(page, "Create or replace a product", 200);
    await expect(page.getByLabel("Request body", { exact: true })).toHaveValue(/A sample/);
    await page.getByLabel("id", { exact: true }).fill("from-docs");
    await page.getByRole("button", { name: "TRY" }).click();
    await expect(page.getByText("Response Status: Created")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/from-docs")).toMatchObject({ sku: "SMP-1", stock: 100 });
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
