// Sign-in by OpenID Connect, and the ways back to a place, a hold or an order.

import { execFile } from "node:child_process";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import type { Page } from "@playwright/test";
import { BINARY } from "./cluster";
import { test as base, Cluster, expect, inspect } from "./fixtures";
import { CLIENT_ID, IdentityProvider } from "./identity-provider";
import { button, listAll, resume, step } from "./shop";

const test = base.extend<{ provider: IdentityProvider; shop: Cluster }>({
    // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from the pattern.
    provider: async ({}, use) => {
        const provider = new IdentityProvider();
        await provider.start();
        await use(provider);
        provider.stop();
    },
    shop: async ({ provider }, use) => {
        const shop = await Cluster.single(`
            [auth]
            buyers = "jwt"
            email = { enabled = true }
            [auth.jwt]
            discovery_url = "${provider.issuer}"
            client_id = "${CLIENT_ID}"
            buyer_id = "email"
            leeway = "0s"
            ca = "${provider.ca}"
            [mail]
            outbox = "outbox"
            from = "shop@example.org"
            [shop]
            enabled = true
            url = "https://shop.example"
            contact = "email"`);
        await use(shop);
        await shop.stop();
    },
});
test.use({ ignoreHTTPSErrors: true });

const EXTERNAL = { payment: "external", stock: 1 };
const signedIn = (page: Page) => page.getByText("Signed in as ann@example.org");
const withAccount = (page: Page) => button(page, "Sign in with your shop account").click();

/** Returns the text of the newest mail that has `part`, and its link on the test's node. */
async function readMail(shop: Cluster, part: string) {
    const directory = shop.path("outbox");
    const find = () =>
        (existsSync(directory) ? readdirSync(directory) : [])
            .filter((name) => name.endsWith(".txt"))
            .map((name) => readFileSync(`${directory}/${name}`, "utf8"))
            .findLast((mail) => mail.includes(part));
    await expect.poll(find).toBeDefined();
    const text = find()!;
    return { text, link: shop.url + /https:\/\/shop\.example(\S+)/.exec(text)![1] };
}

test("a waiting buyer stays signed in through renewals, a sleep and an outage", async ({
    page,
    context,
    provider,
    shop,
}) => {
    provider.lifetimeSeconds = 4;
    await shop.product("tent", EXTERNAL);
    await shop.call("PUT", "/v1/groups/tent/access", { mode: "queue", max_active: 1, paused: true });
    await page.goto(`${shop.url}/shop/tent?utm_source=mail`);
    await inspect(page, "openid-sign-in");
    await withAccount(page);
    await expect(button(page, "Leave the queue")).toBeVisible();
    expect(page.url()).toBe(`${shop.url}/shop/tent?utm_source=mail`);
    expect(provider.signIns).toMatchObject([
        { redirect_uri: `${shop.url}/shop`, code_challenge_method: "S256" },
    ]);

    // Each refresh token works once, so two tabs must take turns.
    const other = await context.newPage();
    await other.goto(page.url());
    await expect.poll(() => provider.renewalCount).toBeGreaterThan(2);
    await other.close();

    // The token runs out while the provider is away, as it does in a tab that sleeps.
    provider.isDown = true;
    const isRejected = page.waitForResponse((response) => response.status() === 401);
    await expect(async () => {
        await resume(page);
        await expect(page.getByText("Reconnecting")).toBeVisible({ timeout: 1000 });
    }).toPass();
    await isRejected;
    await expect(signedIn(page)).toBeVisible();
    provider.isDown = false;

    await shop.call("PATCH", "/v1/groups/tent/access", { paused: false });
    await button(page, "Buy now").click();
    await expect
        .poll(() => listAll(shop, "reservations", "tent"))
        .toMatchObject([{ buyer_id: "email:ann@example.org" }]);
    expect(provider.signIns).toHaveLength(1);

    // The provider ends the session.
    await expect(async () => {
        provider.refreshTokens.clear();
        await expect(step(page, "Sign in again")).toBeVisible({ timeout: 8000 });
    }).toPass();
});

test("a hold is found from a sold-out sale, an ended one and the front page", async ({
    page,
    provider,
    shop,
}) => {
    provider.allowsOfflineTokens = false;
    await shop.product("tent", EXTERNAL);
    await shop.call(
        "POST",
        "/v1/products/tent/reservations",
        { quantity: 1 },
        { buyer: "email:ann@example.org" },
    );

    for (const [path, heading] of [
        ["/shop/tent", "Sold out"],
        ["/shop/tent", "The sale has ended"],
        ["/shop", undefined],
    ]) {
        if (heading === "The sale has ended")
            await shop.call("PATCH", "/v1/products/tent", { closes_at: new Date().toISOString() });
        await page.goto(shop.url + path);
        if (heading) await expect(step(page, heading)).toBeVisible();
        await button(page, /^Sign in$/).click();
        await inspect(page, `returning-${heading ?? "front"}`);
        await withAccount(page);
        if (!heading) await page.getByRole("link", { name: "Finish your order" }).click();
        await expect(button(page, "Continue to payment")).toBeVisible();

        await button(page, "Sign out").click();
        await expect.poll(() => provider.refreshTokens.size).toBe(0);
    }
    expect(provider.signIns.at(-1)).toMatchObject({ scope: "openid email", prompt: "login" });
});

test("an unverified address cannot buy, and a failed sign-in says so", async ({ page, provider, shop }) => {
    await shop.product("tent", EXTERNAL);
    await page.goto(`${shop.url}/shop?code=forged&state=unknown`);
    await expect(page.getByText("The sign-in did not work")).toBeVisible();

    provider.account.email_verified = false;
    await page.goto(`${shop.url}/shop/tent`);
    await withAccount(page);
    await button(page, "Buy now").click();
    await expect(page.getByText("Confirm the email address of your account")).toBeVisible();
});

test("a confirmation names the account, and its order outlasts a sign-in in another browser", async ({
    page,
    browser,
    shop,
}) => {
    await shop.product("cap", { payment: "none", price: { amount: 0, currency: "eur" } });
    const purchase = { quantity: 1, metadata: { email: "work@example.org" } };
    const { order_id } = await shop.call("POST", "/v1/products/cap/purchases", purchase, {
        buyer: "email:ann@example.org",
    });
    const confirmation = await readMail(shop, "To: work@example.org");
    expect(confirmation.text).toContain("To view the order, sign in as:\nann@example.org");

    await page.goto(confirmation.link);
    await page.getByLabel("Email").fill("ann@example.org");
    await button(page, "Sign in to see your order").click();
    const mailApp = await browser.newPage();
    await mailApp.goto((await readMail(shop, "#sign_in=")).link);
    await button(mailApp, /^Sign in$/).click();
    await expect(step(mailApp, "Confirmed")).toBeVisible();
    expect(mailApp.url()).toContain(order_id);

    await mailApp.goBack();
    await expect(step(mailApp, "Confirmed")).toBeHidden();
    await expect(signedIn(mailApp)).toBeVisible();
    await mailApp.close();
});

test("the live check fetches the keys, and names a missing CA", async ({ shop }) => {
    const check = () =>
        promisify(execFile)(BINARY, ["config", "check", "--live", "--config", shop.path("cluster.toml")]);
    expect((await check()).stdout).toMatch(/ok +auth.jwt: fetched/);

    writeFileSync(
        shop.path("cluster.toml"),
        readFileSync(shop.path("cluster.toml"), "utf8").replace(/ca = .*/, ""),
    );
    await expect(check()).rejects.toMatchObject({
        code: 1,
        stdout: expect.stringMatching(/FAILED.*`auth.jwt.ca`/),
    });
});
