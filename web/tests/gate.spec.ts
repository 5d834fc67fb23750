// A gate's waiting page and its pages in the console.

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Page } from "@playwright/test";
import { BINARY } from "./cluster";
import { figure, fill, open, rowsOf, signIn, submit } from "./console";
import { test as base, Cluster, expect, inspect, MARKUP } from "./fixtures";
import { GatedSite } from "./gated-site";
import { button, inSeconds, TURNSTILE, uploadImage } from "./shop";

const test = base.extend<{ site: GatedSite }>({
    site: async ({ cluster }, use, { line }) => {
        const site = new GatedSite(cluster, `site-${line}`);
        await site.start();
        await site.put({ paused: true });
        await use(site);
        site.stop();
    },
});

const title = (page: Page) => page.getByRole("heading", { level: 1 });

/** Makes the page poll now, as it does when the network returns. */
const wake = (page: Page) =>
    page.evaluate("setTimeout(() => dispatchEvent(new Event('online')))").catch(() => {});

async function join(page: Page, url: string) {
    await page.goto(url);
    await expect(title(page)).toHaveText("You are in line");
}

test("tabs share a place, and each returns to its URL, also while hidden", async ({
    page,
    context,
    site,
}) => {
    await site.put({ paused: true, message: MARKUP });
    await join(page, `${site.url}/shoes?size=42#reviews`);
    await expect(page.getByText(MARKUP)).toBeVisible();
    await expect(page.getByText("Entry is paused")).toBeVisible();
    await inspect(page, "gate-paused");
    const hidden = await context.newPage();
    await hidden.addInitScript("Object.defineProperty(document, 'hidden', { value: true })");
    await join(hidden, `${site.url}/socks`);
    await expect(hidden.locator(".figure")).toHaveText("1");
    expect(site.requests).toEqual([]);

    await site.put();
    await expect(page).toHaveURL(`${site.url}/shoes?size=42#reviews`);
    await expect(title(hidden)).toHaveText("GET /socks");
});

test("the page returns only to its own origin", async ({ page, site, cluster }) => {
    const { host } = new URL(cluster.url);
    await page.route("**/place", (route) => route.fulfill({ json: { status: "admitted" } }));
    await page.route(
        (url) => !url.pathname.startsWith("/_flashsale/"),
        (route) => route.fulfill({ contentType: "text/html", body: "<h1>Site</h1>" }),
    );
    for (const to of [`//${host}`, `/\\${host}`, `/\t/${host}`, `@${host}`]) {
        await page.goto(`${site.url}/_flashsale/wait?to=${encodeURIComponent(to)}`, { waitUntil: "commit" });
        await expect(title(page)).toHaveText("Site");
        expect(new URL(page.url()).origin).toBe(site.url);
    }
});

test("a URL to return to must be on one of the gate's origins", async ({ page, context, site, cluster }) => {
    const other = site.url.replace("127.0.0.1", "localhost");
    for (const [to, expected] of [
        [`${other}/form`, `${other}/form`],
        [`${cluster.url}/form`, `${site.url}/`],
    ] as const) {
        await context.clearCookies();
        await site.put({ origins: [site.url, other], paused: true });
        await join(page, `${site.url}/_flashsale/wait?to=${encodeURIComponent(to)}`);
        await site.put({ origins: [site.url, other], max_active: 2 });
        await expect(page).toHaveURL(expected);
    }
});

test("the page names the site, and keeps its progress through a reload", async ({ page, site }) => {
    await join(page, site.url);
    await expect(page.locator(".brand")).toHaveText("127.0.0.1");
    await site.put({ paused: true, site_name: MARKUP });
    await expect(page.locator(".brand")).toHaveText(MARKUP);
    await expect(page.getByText("we keep your place for 60 minutes")).toBeVisible();

    const place = await (await page.request.get(`${site.url}/_flashsale/place`)).json();
    for (const ahead of [98, 49]) {
        const json = {
            ...place,
            ahead,
            site_name: "Nordlicht",
            state: "admitting",
            estimated_wait_seconds: 300,
        };
        await page.route("**/place", (route) => route.fulfill({ json }));
        await page.reload();
        await expect(page.getByRole("progressbar")).toHaveJSProperty("position", (99 - ahead) / 100);
        await expect.poll(() => page.evaluate("history.state")).toBe(98);
    }
    await inspect(page, "gate-progress");
});

test("an admin sees the largest address, and blocks it", async ({ page, context, site }) => {
    site.cluster = await Cluster.single(`[limits]\ntrusted_proxies = ["127.0.0.1"]`);
    try {
        await site.put({ paused: true, keep_place_seconds: null });
        const visitor = await context.newPage();
        await join(visitor, site.url);
        await context.clearCookies();
        await join(visitor, site.url);

        await signIn(page, site.cluster, `#/gates/${site.name}`);
        await expect(page.getByRole("figure", { name: "Visitors", exact: true })).toContainText("Waiting 2");
        await expect(rowsOf(page, "Largest addresses")).toContainText(["127.0.0.1"]);
        await inspect(page, "console-gate-addresses");
        await (await open(page, "Evict")).getByLabel("Also block it").check();
        await submit(page, "Evict");
        await expect(figure(page, "Waiting")).toHaveText("0");
        await expect(title(visitor)).toHaveText("This site cannot let you in");
    } finally {
        await site.cluster.stop();
    }
});

test("a form is sent only when the admitted visitor asks", async ({ page, site }) => {
    await page.goto(`${site.url}/form`);
    await button(page, "Add").click();
    await expect(title(page)).toHaveText("You are in line");
    await expect(page.getByText("Your form was not sent")).toBeVisible();
    await site.put();
    await wake(page);
    await expect(title(page)).toHaveText("It’s your turn");
    await inspect(page, "gate-form");
    await button(page, "Send the form again").click();
    await expect(title(page)).toHaveText("POST /cart size=42");
    expect(site.requests).toEqual(["GET /form", "POST /cart size=42"]);
});

test("the page does not offer to send a form from another origin", async ({ page, site }) => {
    await page.route("**/place", (route) => route.fulfill({ json: { status: "admitted" } }));
    await page.setContent(`<form method="post" action="${site.url}/cart"><button>Add</button></form>`);
    await button(page, "Add").click();
    await expect(page.getByText("Go back to it")).toBeVisible();
    await expect(button(page, "Send the form again")).toHaveCount(0);
});

test("the page explains an estimate, no stock, a full line and blocked cookies", async ({
    page,
    context,
    request,
    site,
    cluster,
}) => {
    await site.put();
    await request.get(site.url);
    await join(page, site.url);
    await expect(page.getByText("Estimated wait")).toBeVisible();

    await cluster.product("gone", { stock: 0 });
    await site.put({ group: "gone", max_waiting: 1 });
    const place = async () => (await page.request.get(`${site.url}/_flashsale/place`)).json();
    await expect.poll(place, { intervals: [1000] }).toMatchObject({ state: "sold_out" });
    await wake(page);
    await expect(title(page)).toHaveText("Sold out");

    await context.clearCookies();
    await page.goto(site.url);
    await expect(title(page)).toHaveText("The line is full");

    site.dropsCookies = true;
    await page.goto(site.url);
    await expect(title(page)).toHaveText("Allow cookies to continue");
    await inspect(page, "gate-cookies");
    site.dropsCookies = false;
    await site.put({ max_active: 5 });
    await button(page, "Try again now").click();
    await expect(title(page)).toHaveText("GET /");
});

test("a visitor keeps their place in an outage, and passes a proxy that fails open", async ({
    page,
    site,
}) => {
    await join(page, `${site.url}/cart?add=1`);
    site.outage = "fail_closed";
    const probe = page.waitForResponse(`${site.url}/cart`);
    await wake(page);
    await probe;
    const notice = page.getByText("We can’t reach the waiting room");
    await expect(notice).toBeVisible();
    site.outage = undefined;
    await wake(page);
    await expect(notice).toBeHidden();
    await expect(page.locator(".figure")).toHaveText("1");

    site.outage = "fail_open";
    await wake(page);
    await expect(title(page)).toHaveText("GET /cart?add=1");
    expect(site.requests).toEqual(["HEAD /cart", "GET /cart?add=1"]);
});

test("a branded German page asks for a CAPTCHA and counts down", async ({ page, site }) => {
    const verifier = createServer((_, response) => response.end('{"success": true}'));
    await once(verifier.listen(0, "127.0.0.1").unref(), "listening");
    site.cluster = await Cluster.single(`
        [auth]
        buyers = "open"
        [limits.verifier]
        url = "http://127.0.0.1:${(verifier.address() as AddressInfo).port}/siteverify"
        site_key = "site-key"
        secret = "site-secret"
        [shop]
        name = "Nordlicht"
        color = "#0a7d55"
        language = "de"
        captcha = "turnstile"`);
    try {
        await page.route("https://challenges.cloudflare.com/**", (route) =>
            route.fulfill({ contentType: "text/javascript", body: TURNSTILE }),
        );
        await site.put({ opens_at: inSeconds(5400) });
        await page.goto(site.url);
        await button(page, "Abbrechen").click();
        await button(page, "Jetzt erneut versuchen").click();
        await button(page, "I am human").click();
        await expect(page).toHaveTitle("Sie sind im Warteraum · Nordlicht");
        await expect(page.locator(".countdown")).toContainText("01Std.");
        for (const width of [60, 1500]) {
            const { id } = await uploadImage(page, site.cluster, width, 120);
            await site.cluster.call("PATCH", "/v1/brand", { logo: id });
            await expect(async () => {
                await page.reload();
                await expect(page.locator(".logo")).toHaveJSProperty("naturalWidth", width, {
                    timeout: 2000,
                });
            }).toPass();
            await expect(page.locator(".countdown")).toBeVisible();
            await inspect(page, `gate-scheduled-logo-${width}`);
        }
    } finally {
        await site.cluster.stop();
    }
});

test("a code from the console skips the line, typed or in a link", async ({
    page,
    context,
    request,
    site,
    cluster,
}) => {
    await site.put();
    await request.get(site.url);
    await signIn(page, cluster, `#/gates/${site.name}`);
    await page.getByRole("link", { name: "View access codes" }).click();
    await open(page, "New set");
    await submit(page, "Save", { Name: "press", "Uses per code": "2" });
    await (await open(page, "Add codes")).getByText("Enter my own").click();
    await submit(page, "Add", { Codes: "PRESS-2027" });
    await page.getByRole("link", { name: site.name }).click();

    const visitor = await context.newPage();
    await join(visitor, `${site.url}/#code=WRONG`);
    await expect(visitor.getByText("We do not know this code")).toBeVisible();
    await inspect(visitor, "gate-code");
    await visitor.getByLabel("Access code").fill("press 2027");
    await button(visitor, "Use code").click();
    await expect(title(visitor)).toHaveText("GET /");
    await context.clearCookies({ name: /^flashsale_gate/ });
    await visitor.goto(`${site.url}/shoes#code=PRESS-2027`);
    await expect(visitor).toHaveURL(`${site.url}/shoes`);

    await expect(figure(page, "Admitted by code")).toHaveText("2");
    await expect(figure(page, "Slots in use")).toHaveText("1 of 1");
    await inspect(page, "console-gate");
});

test("an admin creates, pauses and deletes a gate", async ({ page, site, cluster }) => {
    await signIn(page, cluster, "#/gates");
    const dialog = await open(page, "New gate");
    await fill(page, {
        Name: site.name,
        Origins: site.url,
        "Visitors at once": "1,500",
        "Bypassed paths": "/assets\nhooks",
    });
    await button(page, "Save").click();
    await expect(dialog.getByLabel("Bypassed paths")).toHaveAccessibleDescription(/^Entry 2 must be a path/);
    await inspect(page, "console-gate-editor");
    await fill(page, { "Bypassed paths": "/assets\n/hooks\n" });
    await button(page, "Save").click();
    await expect(dialog.getByLabel("Name")).toHaveAccessibleDescription(/in use/);
    await submit(page, "Save", { Name: "tickets" });

    await open(page, "Pause");
    await submit(page, "Pause");
    await open(page, "Message");
    await submit(page, "Save", { Message: MARKUP });
    await expect(figure(page, "Message to visitors")).toHaveText(MARKUP);
    await open(page, "Edit");
    await page.getByText("More options").click();
    await submit(page, "Save", { "Admissions per minute": "60", "Keep absent places for": "20m" });
    expect(await cluster.call("GET", "/v1/gates/tickets")).toMatchObject({
        max_active: 1500,
        admit_per_minute: 60,
        keep_place_seconds: 1200,
        challenge_percent: 10,
        silence_grace_seconds: 60,
        max_missed_turns: 2,
        count_absent: true,
        well_known_requests_per_minute: 600,
        fail_open_per_minute: 600,
        bypass: ["/assets", "/hooks"],
        paused: true,
        message: MARKUP,
    });

    await open(page, "Delete");
    await submit(page, "Delete gate");
    await expect(page.getByRole("table", { name: "Gates" })).not.toContainText("tickets");
    await page.goto(`${cluster.adminUrl}/console#/activity?object=tickets`);
    await expect(rowsOf(page, "Activity")).toContainText(["Delete a gate", "Create or replace a gate"]);
});

test("an edit turns on no limit, and offers a cookie domain for several hosts", async ({
    page,
    site,
    cluster,
}) => {
    const env = { FLASHSALE_URL: cluster.adminUrl, FLASHSALE_TOKEN: cluster.token("admin") };
    spawnSync(BINARY, ["gate", "set", site.name, "--max-missed-turns", "off"], { env });
    await signIn(page, cluster, `#/gates/${site.name}`);
    const dialog = await open(page, "Edit");
    await expect(dialog.getByLabel("Cookie domain")).toHaveCount(0);
    await fill(page, { Origins: "https://shop.example\nhttps://www.shop.example" });
    await fill(page, { "Cookie domain": "other.example" });
    await button(page, "Save").click();
    await expect(dialog.getByLabel("Cookie domain")).toHaveAccessibleDescription(/must be a domain/);
    await submit(page, "Save", { "Cookie domain": "shop.example" });

    await expect(figure(page, "Cookie domain")).toHaveText("shop.example");
    await expect(figure(page, "Missed turns")).toHaveText("No limit");
});

test("gate set warns while the origins have several cookies", ({ site, cluster }) => {
    const env = { FLASHSALE_URL: cluster.adminUrl, FLASHSALE_TOKEN: cluster.token("admin") };
    const warns = (...args: string[]) => {
        const { status, stderr } = spawnSync(BINARY, ["gate", "set", site.name, ...args], {
            env,
            encoding: "utf8",
        });
        expect(status, stderr).toBe(0);
        return stderr.includes("--cookie-domain");
    };

    expect(warns("--origins=https://shop.example,https://shop.example:8443")).toBe(false);
    expect(warns("--origins=https://shop.example,https://WWW.shop.example/")).toBe(true);
    expect(warns("--max-missed-turns=2", "--count-absent", "--silence-grace-seconds=1m")).toBe(false);
    expect(warns("--cookie-domain=shop.example")).toBe(false);
    expect(warns("--cookie-domain=www.shop.example")).toBe(true);
    expect(warns("--cookie-domain=off")).toBe(true);
});

test("an edit neither overwrites another nor discards visitors unasked", async ({ page, site, cluster }) => {
    await join(page, site.url);
    await signIn(page, cluster, `#/gates/${site.name}`);
    await open(page, "Edit");
    await site.put({ paused: true, max_active: 7 });
    await button(page, "Save").click();
    await expect(page.getByRole("alert")).toContainText("Someone else has changed this gate");
    await submit(page, "Cancel");
    await expect(figure(page, "Visitors at once")).toHaveText("7");

    await open(page, "Edit");
    await page.getByLabel("Admission starts").fill(`${inSeconds(172_800).slice(0, 10)}T12:00`);
    await button(page, "Save").click();
    await submit(page, "Discard and save");
    await expect(figure(page, "Waiting")).toHaveText("0");
});

test("a viewer only reads gates", async ({ page, site, cluster }) => {
    await signIn(page, cluster, "#/gates", "viewer");
    const link = page.getByRole("link", { name: site.name, exact: true });
    await expect(link).toBeVisible();
    await expect(button(page, "New gate")).toHaveCount(0);
    await inspect(page, "console-gates");
    await link.click();
    await expect(figure(page, "Passed in outages")).toHaveText("0");
    await expect(page.getByRole("main").getByRole("button")).toHaveCount(0);
});
