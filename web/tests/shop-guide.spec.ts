// Follows docs/sell/start.md from `flashsale init` to a refund by a staff member, and tests mail against Mailpit.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { figure, fill, open, rowsOf, submit, unitsOf } from "./console";
import { test as base, expect, inspect, MARKUP } from "./fixtures";
import { GuidedShop, type Mail } from "./guided-shop";
import { chooseFiles, describeImage, drawImage, file, withExif } from "./images";
import { button, fillAddress, step } from "./shop";

const test = base.extend<{ shop: GuidedShop }>({
    // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from the pattern.
    shop: async ({}, use) => {
        const shop = new GuidedShop();
        await use(shop);
        await shop.close();
    },
});

// `GuidedShop.open` verifies the certificate against Caddy's CA, which the browser does not know.
test.use({ ignoreHTTPSErrors: true, actionTimeout: 30_000, viewport: { width: 375, height: 740 } });
test.describe.configure({ timeout: 240_000 });

const codeOf = (mail: Mail) => /\d{8}/.exec(mail.Subject)![0];

async function inspectMail(page: Page, mail: Mail, name: string) {
    const preview = await page.context().newPage();
    await preview.setContent(mail.HTML);
    await inspect(preview, `mail-${name}`);
    await preview.close();
}

async function pay(page: Page, email: string, look: (name: string) => Promise<void>) {
    await expect(page.getByLabel("Email")).toHaveValue(email);
    await fillAddress(page);
    await page.getByLabel("Email").fill(email);
    await page.getByLabel("I accept").check();
    await look("contact");
    await button(page, "Continue to payment").click();
    await expect(page.getByText("Included tax (19%)").first()).toBeVisible();
    await look("payment");
    await button(page, "Pay €63.90").click();
    await expect(step(page, "Thank you for your order")).toBeVisible();
}

const linkTo = (page: Page, name: string) => page.getByRole("link", { name, exact: true });

async function signInOverHttps(shop: GuidedShop, page: Page, token: string) {
    await page.goto(shop.staffLink);
    await page.getByLabel("Token").fill(token);
    await button(page, "Sign in").click();
    await expect(linkTo(page, "Orders")).toBeVisible();
}

async function addImages(page: Page) {
    await linkTo(page, "Products").click();
    await linkTo(page, "Winter hoodie – M").click();
    await chooseFiles(button(page, "Add photos"), [
        file("IMG_0001.JPG", withExif(await drawImage(page, "jpeg", "teal", 4000, 3000))),
        file("back.png", await drawImage(page, "png", "navy")),
    ]);
    await expect(page.getByText("Added 2 photos")).toBeVisible();
    await inspect(page, "guide-console-photos");
    await linkTo(page, "Brand").click();
    await chooseFiles(button(page, "Upload logo"), [
        file("logo.webp", await drawImage(page, "webp", "green", 960, 800)),
    ]);
    await expect(page.getByAltText("Your logo")).toBeVisible();
    await open(page, "Change color");
    await inspect(page, "guide-console-color");
    await submit(page, "Save", { "Color code": "0A7D55" });
    await inspect(page, "guide-console-brand");
}

/** Copies the text of the only field with a Copy button, and returns what the clipboard then has. */
async function copy(page: Page) {
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await button(page, "Copy").click();
    await expect(page.getByText("Copied")).toBeVisible();
    return page.evaluate(() => navigator.clipboard.readText());
}

/** `disrupt` runs just before the second buyer gets an offer, and `recover` just after. */
async function sell(
    shop: GuidedShop,
    page: Page,
    faults?: { disrupt(): Promise<void>; recover(): Promise<void> },
) {
    const look = async (name: string) => (faults ? undefined : inspect(page, `guide-${name}`));

    await shop.follow("flashsale access queue");
    await shop.run("flashsale product adjust hoodie.m --delta -39 --reason test");

    await page.goto(shop.url);
    await expect(page.getByRole("link", { name: "Winter hoodie" })).toBeVisible();
    await look("front-page");
    await page.getByRole("link", { name: "Winter hoodie" }).click();
    await page.getByLabel("Email").fill("Ann@example.org");
    await look("sign-in");
    await button(page, "Sign in").click();
    await page.getByLabel("Code from the email").fill("00000000");
    await button(page, "Sign in").click();
    await expect(page.getByText("That code is not correct")).toBeVisible();
    await look("code");
    const code = await shop.mail("ann@example.org", "is your code");
    await page.getByLabel("Code from the email").fill(codeOf(code));
    await button(page, "Sign in").click();
    await button(page, "Leave the queue").waitFor();
    await shop.run("flashsale product schedule --group hoodie --opens-at now");
    await shop.run("flashsale queue admit hoodie presale@example.org");
    await expect(step(page, "It’s your turn")).toBeVisible();
    const turn = await shop.mail("ann@example.org", "your turn");
    await page.getByRole("radio", { name: /^M/ }).check();
    await button(page, "Buy now").click();
    await pay(page, "ann@example.org", look);
    const confirmation = await shop.mail("ann@example.org", "Your order is confirmed: Winter hoodie");
    expect(confirmation.Text).toMatch(
        /Shipping: 4.90 EUR\s+Included tax \(19%\): 10.20 EUR\s+Total: 63.90 EUR/,
    );
    expect(confirmation.Text).toContain(MARKUP);
    await button(page, "Sign out").click();

    await page.goto(`${shop.url}/shop/hoodie?product=hoodie.m`);
    await page.getByLabel("Email").fill("ben@example.org");
    await button(page, "Sign in").click();
    const { link } = await shop.mail("ben@example.org", "is your code");
    // A mail scanner opens the link first.
    for (let visit = 0; visit < 2; visit++) {
        await page.goto("about:blank");
        await page.goto(link);
        await expect(step(page, "Finish signing in")).toBeVisible();
    }
    await look("link");
    await button(page, "Sign in").click();
    await expect(step(page, "It’s your turn")).toBeVisible();
    await page.getByRole("radio", { name: /^M/ }).check();
    await button(page, "Join the waitlist").click();
    await expect(page.getByText("You can close this page")).toBeVisible();
    await page.evaluate("localStorage.clear(), sessionStorage.clear()");
    await page.goto("about:blank");

    await faults?.disrupt();
    await shop.run("flashsale product adjust hoodie.m --delta 1 --reason found");
    await faults?.recover();
    const offer = await shop.mail("ben@example.org", "is available for you");
    await page.goto(offer.link);
    await pay(page, "ben@example.org", () => Promise.resolve());
    const last = await shop.mail("ben@example.org", "Your order is confirmed");

    await shop.follow("flashsale order export");
    const records = (csv: string) => csv.trim().split("\n").slice(1);
    // Both orders were paid with test keys.
    expect(records(readFileSync(shop.path("packing.csv"), "utf8"))).toEqual([]);
    expect(records(await shop.run("flashsale order export --group hoodie 2>/dev/null"))).toEqual(
        Array(2).fill(expect.stringMatching(/"63.90".*"captured".*terms_accepted_at.*"19","10.20"/)),
    );
    await shop.drain();
    expect(await shop.mails("presale@example.org")).toEqual([]);
    for (const buyer of ["ann@example.org", "ben@example.org"]) {
        const ids = (await shop.mails(buyer, "confirmed")).map((mail) => mail.MessageID);
        expect(new Set(ids).size).toBe(1);
    }
    return { code, turn, confirmation, offer, last };
}

test("the guide leads from photos and a sheet to a refund by a staff member", async ({ shop, page }) => {
    expect(await shop.open(1)).toMatch(/ok +full_refund[^]*\nok +mail.*\nok +backup/);
    await shop.importSheet();
    const staffUrl = (path: string) => new URL(path, shop.staffLink).href;
    const statusAt = async (path: string) => (await page.request.get(staffUrl(path))).status();
    for (const path of ["/enter/wrong", "/console", "/v1/session"]) expect(await statusAt(path)).toBe(403);
    await page.setViewportSize({ width: 1280, height: 800 });
    await signInOverHttps(shop, page, (await shop.run("echo $FLASHSALE_ADMIN_TOKEN")).trim());
    expect(await statusAt("/metrics")).toBe(403);
    const saleUrl = await copy(page);
    expect(saleUrl).toBe(`${shop.url}/shop/hoodie`);
    await inspect(page, "guide-console-live");
    await addImages(page);

    await page.setViewportSize({ width: 375, height: 740 });
    await expect(async () => {
        await page.goto(saleUrl);
        await expect(page.locator("html")).toHaveCSS("--accent", "#0a7d55", { timeout: 2000 });
    }).toPass();
    expect(await describeImage(page.locator(".gallery img").first())).toMatchObject({
        type: "image/jpeg",
        size: [1200, 1600],
        hasExif: false,
    });
    expect(await describeImage(page.locator("img.logo"))).toMatchObject({
        type: "image/png",
        size: [480, 400],
        isTransparent: true,
    });
    const { last, ...mails } = await sell(shop, page);
    expect(last.HTML).toMatch(/<img[^>]+src="https:[^"]+[\da-f]{32}\.png"/);
    for (const [name, mail] of Object.entries(mails)) await inspectMail(page, mail, name);
    expect(await shop.run(`curl -sk --noproxy '*' -o /dev/null -w '%{http_code}' ${shop.url}/console`)).toBe(
        "404",
    );

    await page.goto(last.link);
    await button(page, "Withdraw from contract here").click();
    await inspect(page, "guide-withdrawal");
    await button(page, "Confirm withdrawal").click();
    await expect(page.getByText("The shop received your withdrawal")).toBeVisible();
    await inspectMail(page, await shop.mail("ben@example.org", "received your withdrawal"), "withdrawal");

    await shop.run("flashsale group set hoodie --language de");
    await page.goto(`${shop.url}/shop/hoodie`);
    await expect(page.locator("html")).toHaveAttribute("lang", "de");
    await inspect(page, "guide-german");

    await page.setViewportSize({ width: 1280, height: 800 });
    await page.goto(staffUrl("/console#/products/groups/hoodie"));
    const dialog = await open(page, "Edit settings");
    await fill(page, { "Free shipping from": "100,00", "Orders per card": "2" });
    await inspect(page, "guide-console-settings-form");
    await dialog.getByRole("button", { name: "Save" }).click();
    await expect(dialog).toBeHidden();
    await inspect(page, "guide-console-settings");
    expect(await shop.json("flashsale group show hoodie")).toMatchObject({
        free_shipping_from: 10000,
        max_orders_per_card: 2,
        shipping: { DE: 490, FR: 990 },
        tax_rates: { DE: 19, FR: 19 },
        tax_included: true,
    });
    await open(page, "Edit settings");
    await fill(page, { "Shipping (EUR)": "EU: 10.90" });
    await dialog.getByRole("button", { name: "Save" }).click();
    await expect(page.getByText("EU replaced these shipping rates: DE 4.90 EUR")).toBeVisible();

    await linkTo(page, "Staff").click();
    await open(page, "Create token");
    await fill(page, { Name: "Sam Lee" });
    await inspect(page, "guide-console-token-form");
    await dialog.getByRole("button", { name: "Create" }).click();
    const token = await copy(page);
    await inspect(page, "guide-console-token");
    await submit(page, "Done");
    await expect(rowsOf(page, "Tokens").filter({ hasText: "Sam Lee" })).toContainText("Support");
    await button(page, "Sign out").click();
    await expect(button(page, "Sign in")).toBeVisible();

    await signInOverHttps(shop, page, token);
    await linkTo(page, "Orders").click();
    await expect(rowsOf(page, "Open withdrawals")).toContainText("1 × Winter hoodie – M");
    await inspect(page, "guide-console-withdrawals");
    await rowsOf(page, "Open withdrawals").getByRole("link").click();
    await expect(figure(page, "Address")).toContainText("Lindenstraße 12 10969 Berlin Germany");
    await expect(figure(page, "Terms accepted")).toContainText("https://example.org/terms");
    await open(page, "Send again");
    await submit(page, "Send");
    const confirmations = async () =>
        (await shop.mails("ben@example.org")).filter((mail) => mail.MessageID.startsWith("confirmation."));
    await expect.poll(confirmations).toHaveLength(2);
    await (await open(page, "Refund")).getByLabel("Some units").check();
    await submit(page, "Refund €63.90", { "Winter hoodie – M": "1" });
    await inspectMail(page, await shop.mail("ben@example.org", "63,90 EUR"), "refund");
    await expect(unitsOf(page, "Winter hoodie – M")).toHaveText(["1", "1", "0", "0"]);
    await expect(rowsOf(page, "Activity").first()).toHaveText(/refund.*€63\.90.*Sam Lee/);
    expect(await page.getByRole("main").innerText()).not.toContain("hoodie.m");
    await inspect(page, "guide-console-refunded");

    const unrefunded = async () => (await shop.json("flashsale order list --status confirmed")).data;
    await shop.run(`flashsale order refund ${(await unrefunded())[0].id} --restock`);
    await expect.poll(unrefunded).toEqual([]);
    // Like live keys, those of another account cannot see the test payments.
    shop.edit("tokens.env", (text) => text.replace("sk_test_flashsale_0001", "sk_test_flashsale_0002"));
    expect(await shop.json("flashsale reconcile --config cluster.toml")).toMatchObject({
        ok: true,
        payments: 0,
        refunded_elsewhere: 2,
    });
});

test("staff try the guide's sale, and leave nothing to undo", async ({ shop, page }) => {
    await shop.open(1);
    await shop.importSheet();
    await shop.follow("flashsale access queue");
    const code = (await shop.follow("flashsale code create")).trim();

    await page.goto(`${shop.url}/shop/hoodie#code=${code}`);
    await page.getByLabel("Email").fill("sam@example.org");
    await button(page, "Sign in").click();
    const mail = await shop.mail("sam@example.org", "is your code");
    await page.getByLabel("Code from the email").fill(codeOf(mail));
    await button(page, "Sign in").click();
    await page.getByRole("radio", { name: /^M/ }).check();
    await inspect(page, "guide-trial");
    await button(page, "Buy now").click();
    await pay(page, "sam@example.org", () => Promise.resolve());

    const scheduled = { opens_at: "2030-11-27T09:00:00.000Z" };
    await expect
        .poll(() => shop.json("flashsale product show hoodie.m"))
        .toMatchObject({ ...scheduled, current_stock: { available: 40 } });
    expect((await shop.json("flashsale access show hoodie")).queue).toMatchObject({
        ...scheduled,
        state: "scheduled",
        waiting: 0,
    });
});

test("on three nodes, the sale survives a leader kill and an SMTP outage", async ({ shop, page }) => {
    await shop.open(3);
    await shop.importSheet();
    await sell(shop, page, {
        async disrupt() {
            await shop.kill("mailpit");
        },
        async recover() {
            const urgent = async () =>
                (await shop.json("flashsale sink status")).sinks.find(
                    ({ name }: { name: string }) => name === "mail-urgent",
                );
            const failing = async () =>
                (await urgent()).shards.find(({ error }: { error: string | null }) => error);
            await expect.poll(failing).toMatchObject({ error: expect.stringContaining("mail.url") });
            await shop.kill(`node${(await failing()).leader}`);
            await shop.startMailpit();
        },
    });
});

test("mail skips history and rejected addresses, and uses the shop's texts", async ({ shop }) => {
    mkdirSync(shop.path("templates"));
    mkdirSync(shop.path("messages"));
    writeFileSync(shop.path("templates/expired.txt"), "Too slow for {{ product }}: {{ link }}");
    writeFileSync(shop.path("messages/en.json"), '{"mail.expired.subject": "Gone: {sale}"}');
    await shop.open(1, (config) =>
        config
            .replace("[mail]", '$&\ntemplates = "templates"\ndisabled = ["refund"]')
            .replace("[shop]", '$&\nmessages = "messages"'),
    );
    const service = (await shop.run("echo $FLASHSALE_SERVICE_TOKEN")).trim();
    const signIn = async (email: string) => {
        const { sign_in_id } = await shop.call("POST", "/v1/sign-in", { email });
        const code = codeOf(await shop.mail(email, "is your code"));
        return (await shop.call("POST", "/v1/sign-in/verify", { sign_in_id, code })).token;
    };
    const reserve = (product: string, token: string, email = "") =>
        shop.call(
            "POST",
            `/v1/products/${product}/reservations`,
            { quantity: 1, metadata: { email } },
            token,
        );
    const buy = async (token: string, email: string) => {
        const { id, ...hold } = await reserve("cap", token, email);
        expect(hold).toMatchObject({ http: 201 });
        const payment = { payment_reference: id, amount: 900, currency: "eur" };
        const paid = await shop.call("POST", `/v1/reservations/${id}/confirm`, payment, service);
        expect(paid).toMatchObject({ http: 200 });
        return paid.order_id;
    };
    const product = "--price 900 --currency eur --stock 9 --max-per-buyer 9 --payment external";
    await shop.run(`flashsale product put cap --name Cap ${product}`);
    await shop.run(`flashsale product put hat --name Hat ${product} --hold-seconds 1`);
    const ann = await signIn("ann@example.org");

    await buy(ann, "nobody@rejected.example");
    await shop.run(`flashsale order refund ${await buy(ann, "paid@example.org")} --amount 100`);
    await reserve("hat", ann, "unpaid@example.org");
    expect((await shop.mail("ann@example.org", "Gone")).Text).toContain("Too slow for Hat");
    await shop.mail("paid@example.org", "confirmed");
    await shop.drain();
    expect(await shop.mails("unpaid@example.org")).toEqual([]);

    const config = readFileSync(shop.path("cluster.toml"), "utf8");
    const restart = async (text: string) => {
        await shop.kill("node1");
        writeFileSync(shop.path("cluster.toml"), text);
        shop.startNode(1);
        await expect
            .poll(() => shop.run("flashsale cluster status --check").then(() => "ok", String))
            .toBe("ok");
    };

    // Mail that is refused for now survives a restart, and is checked again. A sign-in's is retried too.
    await shop.refuseRecipients(451);
    const refunded = await buy(ann, "refunded@example.org");
    await shop.drain();
    await buy(ann, "later@example.org");
    await shop.drain();
    await shop.run(`flashsale order refund ${refunded}`);
    await shop.call("POST", "/v1/sign-in", { email: "cat@example.org" });
    const metrics = () =>
        shop.run(
            `curl -s --noproxy '*' -H "Authorization: Bearer $FLASHSALE_TOKEN" ${shop.adminUrl()}/metrics`,
        );
    await expect.poll(metrics).toMatch(/kind="sign_in",outcome="failed"} [1-9]/);
    await shop.refuseRecipients(0);
    await shop.mail("cat@example.org", "is your code");
    await restart(config);
    await shop.mail("later@example.org", "confirmed");
    expect(await shop.mails("refunded@example.org")).toEqual([]);

    // Neither a replay nor a restore sends mail again.
    await expect(shop.run("flashsale sink replay mail-orders --from oldest")).rejects.toThrow(
        "never sent again",
    );
    await shop.kill("mailpit");
    await buy(ann, "waiting@example.org");
    await shop.run("flashsale backup --out backup");
    await shop.kill("node1");
    await shop.startMailpit();
    const restored = config
        .replace(/\ndata = .*/, '\ndata = "restored"')
        .replace('name = "shop"', 'name = "shop-2"');
    writeFileSync(shop.path("cluster.toml"), restored);
    await shop.run("flashsale restore --from backup --config cluster.toml --node 1");
    await restart(restored);
    await shop.run("flashsale cluster resume");
    await buy(ann, "after@example.org");
    await shop.mail("after@example.org", "confirmed");
    await shop.drain();
    expect(await shop.mails("waiting@example.org")).toEqual([]);
    expect(await shop.mails("paid@example.org")).toHaveLength(1);

    await shop.run("flashsale buyer sign-out-all");
    expect(await reserve("cap", ann)).toMatchObject({ http: 401 });
    expect(await reserve("cap", await signIn("ben@example.org"))).toMatchObject({ http: 201 });
});
