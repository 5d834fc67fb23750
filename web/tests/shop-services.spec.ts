// The sale page with a shop's sign-in and checkout, Stripe.js and a CAPTCHA service.
//
// Routes answer for the other hosts with stand-ins, so nothing leaves this machine. The page's CSP still applies.

import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Cluster, expect, inspect, MARKUP, test } from "./fixtures";
import { GuidedShop } from "./guided-shop";
import {
    button,
    giveUp,
    inSeconds,
    radio,
    callSimulator,
    fillAddress,
    listAll,
    reach,
    simulatorUrl,
    step,
    TURNSTILE,
} from "./shop";

const SECRET = "a-secret-of-at-least-32-characters";
const LOGO = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><path d="M16 3 31 29H1z"/></svg>`;

function jwt(seconds: number, secret = SECRET) {
    const claims = {
        sub: "customer-7",
        email: "zoë@example.com",
        exp: Math.ceil(Date.now() / 1000) + seconds,
    };
    const signed = [{ alg: "HS256", typ: "JWT" }, claims]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
    return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
}

let node: Cluster | undefined;
test.afterEach(() => node?.stop());

test("a shop signs the buyer in, brands the page and collects the payment", async ({ page, context }) => {
    const shop = (node = await Cluster.single(`
        [auth]
        buyers = "jwt"
        jwt = { secrets = ["${SECRET}"], audiences = [] }
        [limits]
        challenge_always = ["tent.green"]
        [shop]
        enabled = true
        name = '${MARKUP}'
        color = "#fd0"
        logo_url = "https://shop.example/logo.svg"
        login_url = "https://shop.example/login?lang=en"
        checkout_url = "https://shop.example/checkout"
        contact = "email"`));
    await shop.product("tent.green", {
        name: "Ridge tent",
        payment: "external",
        image_url: "https://shop.example/tent.svg",
    });
    await shop.call("PUT", "/v1/groups/tent/access", { mode: "queue", max_active: 1, paused: true });
    await context.route("https://shop.example/**", (route) =>
        route.request().url().endsWith(".svg")
            ? route.fulfill({ contentType: "image/svg+xml", body: LOGO })
            : route.fulfill({ contentType: "text/html", body: "<h1>The shop</h1>" }),
    );
    const url = `${shop.url}/shop/tent`;
    const handOver = async (name: string) => {
        await page.getByRole("link", { name }).click();
        await page.waitForURL("https://shop.example/**");
        return Object.fromEntries(new URL(page.url()).searchParams);
    };

    const query = "?product=tent.green&utm_source=mail";
    await page.goto(`${url}${query}&reservation_id=old`);
    await expect(page.locator(".brand")).toHaveText(MARKUP);
    await expect(page.locator("img.logo")).toBeVisible();
    await expect(page.locator(".primary")).toHaveCSS("background-color", "rgb(255, 221, 0)");
    await inspect(page, "signed-out");
    expect(await handOver("Sign in to join")).toEqual({ lang: "en", return_to: url + query });
    await page.goto(`${url}#token=${jwt(3600, "another secret")}`);
    await expect(page.getByText("We could not verify your sign-in")).toBeVisible();

    await page.goto(`${url}#token=${jwt(3600)}`);
    await expect(page.getByText("Signed in as zoë@example.com")).toBeVisible();
    expect(page.url()).toBe(url);
    await reach(page, "You are in the queue");
    const other = await context.newPage();
    // An old link keeps the newer token.
    await other.goto(`${url}#token=${jwt(-60)}`);
    await expect(other.locator(".figure")).toHaveText("1");
    await other.close();

    await button(page, "Sign out").click();
    await page.goto(`${url}#token=${jwt(1)}`);
    await reach(page, "Sign in again");
    expect(await page.evaluate("localStorage.getItem('flashsale:token')")).toBeNull();
    await inspect(page, "session-expired");
    await shop.call("PATCH", "/v1/groups/tent/access", { paused: false });
    await handOver("Sign in");
    await page.goto(`${url}#token=${jwt(3600)}`);
    const solved = page.waitForRequest((request) => "challenge-solution" in request.headers());
    await button(page, "Buy now").click();
    await solved;
    await expect(page.getByLabel("Email")).toHaveValue("zoë@example.com");
    await page.getByLabel("Email").fill("zoe@example.com");
    await button(page, "Continue to payment").click();
    await reach(page, "Payment");
    await inspect(page, "external");
    await expect(page.getByText("not paid yet")).toHaveCount(0);

    const { reservation_id, return_to } = await handOver("Pay €129.00 at the shop");
    const call = (action: string, body?: object) =>
        shop.call("POST", `/v1/reservations/${reservation_id}/${action}`, body, { base: shop.url });
    await call("checkout");
    await page.goto(return_to!);
    await expect(step(page, "Waiting for your payment")).toBeVisible();
    await call("release");
    await expect(page.getByText("Your order is not paid yet")).toBeVisible();
    await call("confirm", { payment_reference: "pay-1", amount: 12900, currency: "eur" });
    await reach(page, "Thank you for your order");
    await button(page, "Sign out").click();
    await expect(page.getByRole("link", { name: "Sign in to join" })).toBeVisible();
});

test.describe(() => {
    // The browser does not know Caddy's CA.
    test.use({ ignoreHTTPSErrors: true });
    let shop: GuidedShop;
    test.afterEach(() => shop.close());

    test("a sign-in by code or link joins what the visitor chose, once", async ({ page, context }) => {
        shop = new GuidedShop();
        await shop.open(1);
        const terms = "--price 900 --currency eur --max-per-buyer 2 --waitlist";
        for (const [id, stock] of Object.entries({ "art.a": 5, "art.b": 5, gone: 0, line: 5 }))
            await shop.run(`flashsale product put ${id} --name ${id} --stock ${stock} ${terms}`);
        await shop.run(`flashsale access draw art --closes-at ${inSeconds(3600)}`);
        await shop.run("flashsale access queue line --max-active 1");
        const ask = async (email: string) => {
            await page.getByLabel("Email").fill(email);
            await button(page, "Sign in to").click();
            await expect(page.getByLabel("Code from the email")).toBeFocused();
            return shop.mail(email, "is your code");
        };

        // Without a chosen option, the sign-in enters nobody.
        await page.goto(`${shop.url}/shop/art`);
        const undecided = await ask("dan@example.org");
        await page.getByLabel("Code from the email").fill(undecided.Subject.slice(0, 8));
        await page.keyboard.press("Enter");
        await expect(page.getByRole("alert")).toHaveText("Choose an option");
        await expect(step(page, "Enter the draw")).toBeVisible();
        await button(page, "Sign out").click();

        await radio(page, "art.b").check();
        await page.getByLabel("Quantity").selectOption("2");
        await inspect(page, "draw-signed-out");
        const { Subject } = await ask("ann@example.org");
        await page.getByLabel("Code from the email").fill(Subject.slice(0, 8));
        await page.keyboard.press("Enter");
        await reach(page, "You are in the draw");
        await expect(page.locator(".facts")).toContainText("Art.bQuantity2");
        await giveUp(page, "Withdraw my entry");
        await reach(page, "Enter the draw");
        await page.reload();
        await expect(button(page, "Enter the draw")).toHaveAttribute("aria-disabled", "false");
        await button(page, "Sign out").click();

        await page.goto(`${shop.url}/shop/gone`);
        const { link } = await ask("ben@example.org");
        const tab = await context.newPage();
        await tab.goto(link);
        await button(tab, "Sign in").click();
        await reach(tab, "You are on the waitlist");
        await tab.close();
        await button(page, "Sign out").click();

        // The link opens in another browser.
        await page.goto(`${shop.url}/shop/line`);
        const mail = await ask("cat@example.org");
        await page.evaluate("localStorage.clear()");
        await page.goto("about:blank");
        await page.goto(mail.link);
        await button(page, "Sign in to join").click();
        await reach(page, "It’s your turn");
    });
});

const STRIPE = `
    window.Stripe = (key) => ({
        elements: (options) => ({
            create: (_, elementOptions) => Object.assign(options, elementOptions) && ({
                on: (event, listener) => event === "ready" && setTimeout(listener),
                mount: (container) => container.append(Object.assign(document.createElement("input"), { ariaLabel: "Card" })),
                destroy() {},
            }),
            update: (changes) => Object.assign(options, changes),
            submit: async () => ({}),
            options,
        }),
        createConfirmationToken: ({ elements, params }) => createToken(key, { ...elements.options, ...params }, document.querySelector("[aria-label=Card]").value),
        handleNextAction: ({ clientSecret }) => authenticate(clientSecret),
    });`;

test("a buyer passes a CAPTCHA and pays through Stripe.js", async ({ page, cluster }) => {
    const verifier = createServer(async (request, response) => {
        const success = (await text(request)).includes("site-key.checkout");
        response.setHeader("Content-Type", "application/json");
        response.end(JSON.stringify({ success, action: "checkout" }));
    });
    await once(verifier.listen(0, "127.0.0.1").unref(), "listening");
    // A publishable key that is not the simulator's selects Stripe.js. Payments still go to the simulator.
    const shop = (node = await Cluster.single(`
        [auth]
        buyers = "open"
        [limits]
        challenge_always = ["mug"]
        [limits.verifier]
        url = "http://127.0.0.1:${(verifier.address() as AddressInfo).port}/siteverify"
        site_key = "site-key"
        secret = "site-secret"
        action = "checkout"
        [payment]
        base_url = "${simulatorUrl(cluster)}"
        webhook_secrets = ["whsec_unused"]
        account = [{ name = "main", secret_key = "sk_test_flashsale_0001", publishable_key = "pk_test_stand_in" }]
        [shop]
        enabled = true
        captcha = "turnstile"
        stripe_receipts = true`));
    await shop.product("mug", { name: "Stoneware mug" });
    await shop.call("PATCH", "/v1/groups/mug", { max_orders_per_card: 1 });

    const script = (body: string) => ({ contentType: "text/javascript", body });
    let stripeLoads = 0;
    await page.route("https://challenges.cloudflare.com/turnstile/v0/api.js?*", (route) =>
        route.fulfill(script(TURNSTILE)),
    );
    await page.route("https://js.stripe.com/*/stripe.js", (route) =>
        stripeLoads++ ? route.fulfill(script(STRIPE)) : route.abort(),
    );
    const tokenRequests: unknown[] = [];
    await page.exposeFunction("createToken", async (key: string, options: object, payment_method: string) => {
        tokenRequests.push({ key, ...options });
        const path = "/v1/test_helpers/confirmation_tokens";
        return { confirmationToken: await callSimulator(cluster, 1, path, { payment_method }) };
    });
    let authentications = 0;
    await page.exposeFunction("authenticate", async (secret: string) => {
        // The buyer closes the bank's dialog the first time.
        if (authentications++ === 0) return { error: { code: "payment_intent_authentication_failure" } };
        const intent = await callSimulator(cluster, 1, `/v1/payment_intents/${secret.split("_secret_")[0]}`);
        const body = new URLSearchParams({ outcome: "succeed" });
        await fetch(intent.next_action.use_stripe_sdk.stripe_js, { method: "POST", body });
        return {};
    });

    await page.goto(`${shop.url}/shop/mug`);
    await expect(page.getByText("Test mode")).toBeVisible();
    await button(page, "Buy now").click();
    await reach(page, "Confirm that you are human");
    await page.keyboard.press("Escape");
    await expect(page.getByRole("alert")).toContainText("could not confirm");
    await button(page, "Buy now").click();
    await expect(button(page, "I am human")).toBeVisible();
    await inspect(page, "captcha");
    expect(stripeLoads).toBe(0);
    await button(page, "I am human").click();
    await fillAddress(page);
    await button(page, "Continue to payment").click();
    await reach(page, "Payment");
    await expect(page.getByRole("alert")).toContainText("The payment form did not load");
    await expect(button(page, "Pay €129.00")).toBeDisabled();
    await inspect(page, "stripe-failed");
    await button(page, "Load the form again").click();

    await page.getByLabel("Card").fill("pm_card_authenticationRequired");
    await button(page, "Pay €129.00").click();
    await expect(page.getByRole("alert")).toHaveText(/cancelled.*2 attempts left/);
    await button(page, "Pay €129.00").click();
    await reach(page, "Thank you for your order");
    const options = {
        key: "pk_test_stand_in",
        mode: "payment",
        amount: 12900,
        currency: "eur",
        captureMethod: "manual",
        wallets: { link: "never" },
        shipping: {
            name: MARKUP,
            address: { line1: "Lindenstraße 12", postal_code: "10969", country: "DE" },
        },
    };
    expect(tokenRequests).toMatchObject([options, options]);
    expect(await listAll(shop, "orders", "mug")).toHaveLength(1);
    const { data: intents } = await callSimulator(cluster, 1, "/v1/payment_intents");
    expect(intents[0]).toMatchObject({
        description: "1 × Stoneware mug",
        receipt_email: "buyer@example.com",
    });
    verifier.close();
});
