// Helpers for the console's tests.

import type { Page } from "@playwright/test";
import { type Cluster, expect } from "./fixtures";

/** Signs in through the form, and leaves the page on `route`. */
export async function signIn(
    page: Page,
    cluster: Cluster,
    route = "",
    role: "viewer" | "service" | "admin" = "admin",
) {
    await page.goto(`${cluster.adminUrl}/console${route}`);
    await page.getByLabel("Token").fill(cluster.token(role));
    await page.getByRole("button", { name: "Sign in" }).click();
    await expect(page.getByRole("navigation", { name: "Console" })).toBeVisible();
}
