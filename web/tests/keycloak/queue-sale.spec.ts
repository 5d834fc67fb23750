// The shop of docs/sell/start.md on three nodes, with the sign-in of docs/integrate/identity.md at a real Keycloak.

import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { test as base, expect } from "../fixtures";
import { GuidedShop } from "../guided-shop";
import { button, fillAddress, step } from "../shop";
import { Keycloak } from "./keycloak";

const GUIDE = readFileSync(new URL("../../../docs/integrate/identity.md", import.meta.url), "utf8");
const TOKEN_SECONDS = 60;

const test = base.extend<{ keycloak: Keycloak; shop: GuidedShop }>({
    keycloak: async ({ request }, use) => {
        const keycloak = new Keycloak(request);
        await use(keycloak);
        await keycloak.stop();
    },
    // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from the pattern.
    shop: async ({}, use) => {
        const shop = new GuidedShop();
        await use(shop);
        await shop.close();
    },
});
test.use({ ignoreHTTPSErrors: true, actionTimeout: 60_000, hasRealPace: true });

/** Returns the header and the claims of the page's token. */
async function storedToken(page: Page) {
    const token: string = await page.evaluate("JSON.parse(localStorage.getItem('flashsale:token'))");
    const [header, claims] = token
        .split(".", 2)
        .map((part) => JSON.parse(Buffer.from(part, "base64url").toString()));
    return { ...header, ...claims };
}

test("a buyer waits through renewals, a key rotation and a leader kill, and pays", async ({
    page,
    keycloak,
    shop,
}) => {
    await keycloak.start();
    await keycloak.admin("POST", "", { realm: "shop", enabled: true, accessTokenLifespan: TOKEN_SECONDS });
    await keycloak.admin("POST", "/shop/users", {
        username: "ann",
        firstName: "Ann",
        lastName: "Lee",
        email: "ann@example.org",
        emailVerified: true,
        enabled: true,
        credentials: [{ type: "password", value: "secret" }],
    });

    const section = /```toml\n(\[auth\.jwt\]\n[^`]*client_id[^`]+)/
        .exec(GUIDE)![1]!
        .replace("https://id.shop.example/realms/REALM", `${keycloak.url}/realms/shop`);
    const report = await shop.open(3, (config) =>
        config.replace("[auth.email]", `${section}buyer_id = "email"\nca = "${keycloak.ca}"\n\n$&`),
    );
    expect(report).toMatch(/ok +auth.jwt/);
    await keycloak.admin("POST", "/shop/clients", {
        clientId: /client_id = "(.+)"/.exec(section)![1],
        publicClient: true,
        redirectUris: [`${shop.url}/shop`],
        webOrigins: [shop.url],
        attributes: { "pkce.code.challenge.method": "S256" },
    });
    await shop.run("flashsale product put cap --name Cap --price 2000 --currency eur --stock 1");
    await shop.run("flashsale access queue cap --max-active 1 --paused");

    await page.goto(`${shop.url}/shop/cap`);
    await button(page, "Sign in with your shop account").click();
    await page.getByLabel("Username or email").fill("ann");
    await page.getByLabel("Password", { exact: true }).fill("secret");
    await button(page, "Sign In").click();
    await expect(button(page, "Leave the queue")).toBeVisible();
    const first = await storedToken(page);
    expect(first.exp - first.iat).toBe(TOKEN_SECONDS);
    const visited: string[] = [];
    page.on("framenavigated", (frame) => visited.push(frame.url()));

    // The tab sleeps until its token has run out, and the key changes meanwhile.
    const devTools = await page.context().newCDPSession(page);
    await devTools.send("Debugger.enable");
    await devTools.send("Debugger.pause");
    const { id: parentId } = await keycloak.admin("GET", "/shop");
    const key = { name: "next", providerId: "rsa-generated", providerType: "org.keycloak.keys.KeyProvider" };
    await keycloak.admin("POST", "/shop/components", { ...key, parentId, config: { priority: ["200"] } });
    await expect.poll(Date.now, { timeout: 2000 * TOKEN_SECONDS }).toBeGreaterThan(first.exp * 1000);
    await devTools.send("Debugger.resume");
    await expect.poll(async () => (await storedToken(page)).kid, { timeout: 60_000 }).not.toBe(first.kid);

    const { shard } = (await shop.json("flashsale audit --product cap")).shards[0];
    const { shards } = await shop.json("flashsale cluster status");
    await shop.kill(`node${shards.find(({ id }: { id: number }) => id === shard).leader}`);
    await shop.run("flashsale queue resume cap");
    await shop.mail("ann@example.org", "your turn");

    await button(page, "Buy now").click();
    await fillAddress(page);
    await page.getByLabel("I accept").check();
    await button(page, "Continue to payment").click();
    await button(page, "Pay €20.00").click();
    await expect(step(page, "Thank you for your order")).toBeVisible();

    expect(visited.filter((url) => url.startsWith(keycloak.url))).toEqual([]);
    const orders = async () => (await shop.json("flashsale order list")).data;
    await expect.poll(orders).toMatchObject([{ buyer_id: "email:ann@example.org", capture: "captured" }]);
});
