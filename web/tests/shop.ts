// Helpers for the tests of the sale page.

import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { type Cluster, expect, MARKUP } from "./fixtures";

export const step = (page: Page, name: string) => page.getByRole("heading", { level: 2, name, exact: true });
export const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name });
export const inSeconds = (seconds: number) => new Date(Date.now() + seconds * 1000).toISOString();

/** Waits for the step that follows another one. Its heading must have the focus. */
export async function reach(page: Page, name: string) {
    await expect(step(page, name)).toBeFocused();
}

export async function switchBuyer(page: Page, id: string) {
    await button(page, "Change buyer").click();
    await page.getByLabel("Test buyer").fill(id);
    await button(page, "Switch buyer").click();
    await expect(page.getByText(`Test buyer ${id}`)).toBeVisible();
}

export async function fillAddress(page: Page) {
    await page.getByLabel("Email").fill("buyer@example.com");
    await page.getByLabel("Full name").fill(MARKUP);
    await page.getByLabel("Country or region").selectOption("Germany");
    await page.getByLabel("Address").fill("Lindenstraße 12");
    await page.getByLabel("City").fill("Berlin");
    await page.getByLabel("Postal code").fill("10969");
}

/** Clicks an action that asks first, and confirms it. */
export async function giveUp(page: Page, name: string) {
    await button(page, name).click();
    await expect(button(page, "Keep it")).toBeFocused();
    await button(page, name).click();
}

export async function listAll(cluster: Cluster, kind: "orders" | "reservations", group: string) {
    return (await cluster.call("GET", `/v1/${kind}?group=${group}&consistent=true`)).data;
}

/** Returns the address of the payment simulator of `flashsale up`. */
export function simulatorUrl(cluster: Cluster) {
    return /base_url = "(.+)"/.exec(readFileSync(cluster.path("cluster.toml"), "utf8"))![1]!;
}

/** Calls the simulator with the secret key of one of its four accounts. */
export async function callSimulator(
    cluster: Cluster,
    account: number,
    path: string,
    form?: Record<string, string>,
) {
    const response = await fetch(simulatorUrl(cluster) + path, {
        method: form ? "POST" : "GET",
        headers: { Authorization: `Bearer sk_test_flashsale_000${account}` },
        body: form && new URLSearchParams(form),
    });
    expect(response.status).toBe(200);
    return response.json();
}
