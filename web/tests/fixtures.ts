// Fixtures for the browser tests.
//
// FLASHSALE_WEB_LIVE=1 serves the current sources instead of the assets in the binary.
// FLASHSALE_SCREENSHOTS=DIR saves each inspected screen at desktop and phone width.

import { basename, join } from "node:path";
import { test as base, type BrowserContext, expect, type Page } from "@playwright/test";
import axe from "axe-core";
import { bundle } from "../build.mjs";
import { Cluster } from "./cluster";

export { Cluster, expect };

/** Text that would change the page if it were rendered as markup. */
export const MARKUP = `<img src=x onerror=alert(1)><b id="injected">"x"</b>`;

/** Makes a sale page poll every two seconds in every state, so that a test need not wait for a quiet page. */
const FAST_PACE = `{
    const parse = JSON.parse;
    JSON.parse = (...text) => {
        const value = parse(...text);
        if (value?.products && value.poll_after_seconds > 2) value.poll_after_seconds = 2;
        return value;
    };
}`;

export const test = base.extend<{ hasRealPace: boolean }, { cluster: Cluster }>({
    hasRealPace: [false, { option: true }],
    // One cluster per file. Tests use their own groups, and start another cluster if they kill nodes.
    cluster: [
        // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies from the pattern.
        async ({}, use) => {
            const cluster = await Cluster.up();
            await use(cluster);
            await cluster.stop();
        },
        { scope: "worker", timeout: 120_000 },
    ],
    // Every test fails on an uncaught exception, a CSP violation or a request to another host.
    context: async ({ context, hasRealPace }, use) => {
        if (!hasRealPace) await context.addInitScript(FAST_PACE);
        const problems: string[] = [];
        context.on("weberror", (error) => problems.push(String(error.error().stack)));
        context.on("console", (message) => {
            if (/Content.Security.Policy/i.test(message.text())) problems.push(message.text());
        });
        // A route that a test adds later takes precedence.
        await context.route(/^https?:\/\/(?!(127\.0\.0\.1|localhost)[:/])/, (route) => {
            problems.push(`request to ${route.request().url()}`);
            return route.abort();
        });
        if (process.env.FLASHSALE_WEB_LIVE) await serveSources(context);
        await use(context);
        expect(problems).toEqual([]);
    },
});

async function serveSources(context: BrowserContext) {
    await context.route(/\/assets\/\w+\.(js|css)/, async (route) => {
        const name = basename(new URL(route.request().url()).pathname);
        const { files } = await bundle([name.split(".")[0]!]);
        const contentType = name.endsWith(".js") ? "text/javascript" : "text/css";
        await route.fulfill({ contentType, body: Buffer.from(files.get(name)!) });
    });
}

/** Checks the current screen: no serious axe violation, no injected markup, and no sideways scrolling on a phone. */
export async function inspect(page: Page, name: string) {
    if (await page.evaluate("typeof axe === 'undefined'")) await page.evaluate(axe.source);
    const { violations }: axe.AxeResults = await page.evaluate("axe.run({ resultTypes: ['violations'] })");
    const serious = violations.filter(({ impact }) => impact === "serious" || impact === "critical");
    expect(serious.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${name}: ${id}: ${html}`))).toEqual(
        [],
    );
    await expect(page.locator("#injected")).toHaveCount(0);

    const desktop = page.viewportSize()!;
    await save(page, `${name}-desktop`);
    await resize(page, { width: 375, height: 740 });
    const overflow = () => page.evaluate("document.documentElement.scrollWidth - innerWidth");
    await expect.poll(overflow, { message: `${name} is wider than a phone` }).toBeLessThanOrEqual(0);
    await save(page, `${name}-phone`);
    await resize(page, desktop);
}

/** Waits for the next frame, in which the page learns its width. A fake clock would hold up `requestAnimationFrame`. */
async function resize(page: Page, size: { width: number; height: number }) {
    await page.setViewportSize(size);
    await page.evaluate("new Promise((done) => new ResizeObserver(() => done()).observe(document.body))");
}

async function save(page: Page, name: string) {
    const directory = process.env.FLASHSALE_SCREENSHOTS;
    if (directory)
        await page.screenshot({
            path: join(directory, `${name}.png`),
            fullPage: true,
            animations: "disabled",
        });
}
