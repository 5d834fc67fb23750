// Helpers for the console's tests.

import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import type { Role } from "./cluster";
import { type Cluster, expect } from "./fixtures";

/** Signs in through the form, and leaves the page on `route`. */
export async function signIn(page: Page, cluster: Cluster, route = "", role: Role = "admin") {
    await page.goto(`${cluster.adminUrl}/console${route}`);
    await page.getByLabel("Token").fill(cluster.token(role));
    await page.getByRole("button", { name: "Sign in" }).click();
    await expect(page.getByRole("navigation", { name: "Console" })).toBeVisible();
}

/** Clicks a button that opens a dialog, and returns the dialog. */
export async function open(page: Page, button: string) {
    await page.getByRole("button", { name: button, exact: true }).click();
    return page.getByRole("dialog");
}

/** Fills the open dialog's fields, by label. */
export async function fill(page: Page, fields: Record<string, string>) {
    for (const [label, value] of Object.entries(fields)) {
        await page.getByRole("dialog").getByLabel(label, { exact: true }).fill(value);
    }
}

/** Fills the open dialog, clicks one of its buttons, and waits until it closes. */
export async function submit(page: Page, button: string, fields: Record<string, string> = {}) {
    await fill(page, fields);
    await page.getByRole("dialog").getByRole("button", { name: button, exact: true }).click();
    await expect(page.getByRole("dialog")).toHaveCount(0);
}

/** Submits the open export dialog, and returns the file. */
export async function exported(page: Page) {
    const [download] = await Promise.all([page.waitForEvent("download"), submit(page, "Export")]);
    return { name: download.suggestedFilename(), text: readFileSync(await download.path(), "utf8") };
}

/** Returns the value beside a term, in a tile or a list of details. */
export const figure = (page: Page, term: string) => page.locator(`dt:text-is("${term}") + dd`);

export const rowsOf = (page: Page, name: string) =>
    page.getByRole("table", { name, exact: true }).locator("tbody tr");

/** Returns the units of an order's line: ordered, refunded, back on sale and to ship. */
export const unitsOf = (page: Page, product: string) =>
    rowsOf(page, "Items").filter({ hasText: product }).locator(".numeric");

/** Lets the next requests reach the server, and breaks the connection before their responses arrive. */
export async function loseResponses(page: Page, url: string, times: number) {
    await page.route(url, async (route) => {
        if (times-- <= 0) return route.fallback();
        await route.fetch();
        await route.abort("connectionreset");
    });
}
