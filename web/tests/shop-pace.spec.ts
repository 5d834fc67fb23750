// How often a waiting sale page polls, and that it still notices an opening and a turn. The page's timers are faked.

import type { Page } from "@playwright/test";
import { type Cluster, expect, inspect, test } from "./fixtures";
import { button, inSeconds, radio, step, uploadImage } from "./shop";

test.use({ hasRealPace: true });

/** Opens a page, and returns a function that advances its timers and returns the API requests that it sent. */
async function open(page: Page, cluster: Cluster, group: string) {
    const paths: string[] = [];
    await page.clock.install();
    await page.addInitScript(`{
        const send = fetch;
        window.inFlight = 0;
        window.fetch = async (...request) => {
            inFlight++;
            try {
                const response = await send(...request);
                await response.clone().arrayBuffer();
                return response;
            } finally {
                inFlight--;
            }
        };
    }`);
    page.on("request", (request) => paths.push(new URL(request.url()).pathname));
    await page.goto(`${cluster.url}/shop/${group}`);
    return async (seconds: number) => {
        paths.length = 0;
        for (let left = seconds; left > 0; left -= 3) {
            await expect.poll(() => page.evaluate("inFlight"), { intervals: [5] }).toBe(0);
            await page.clock.fastForward(3000);
        }
        return paths.filter((path) => path.startsWith("/v1/"));
    };
}

/** The page may send two requests a minute, and must not stop. */
async function expectQuiet(wait: (seconds: number) => Promise<string[]>, group: string) {
    await wait(15);
    const paths = await wait(240);
    expect([...new Set(paths)]).toEqual([`/v1/shop/${group}/stock`]);
    expect(paths.length).toBeLessThanOrEqual(8);
}

test("a distant countdown and a sold-out page are quiet, and follow the sale", async ({ page, cluster }) => {
    await cluster.product("kite", { stock: 1, opens_at: inSeconds(1800) });
    const wait = await open(page, cluster, "kite");
    const shows = (name: string) =>
        expect.poll(() => wait(15).then(() => step(page, name).isVisible())).toBe(true);
    await expect(page.locator(".countdown")).toBeVisible();
    await expectQuiet(wait, "kite");

    await cluster.call("PATCH", "/v1/products/kite", { opens_at: null });
    await shows("On sale now");
    expect((await wait(30)).length).toBeGreaterThan(2);
    await cluster.call("POST", "/v1/products/kite/reservations", { quantity: 1 }, { buyer: "other" });
    await shows("Sold out");
    await expectQuiet(wait, "kite");
    await cluster.call("POST", "/v1/products/kite/stock-adjustments", { delta: 1, reason: "Delivery" });
    await shows("On sale now");
});

test("a countdown opens the sale without a poll", async ({ page, cluster }) => {
    await cluster.product("drum", { stock: 1, opens_at: inSeconds(1800) });
    await open(page, cluster, "drum");
    await expect(page.locator(".countdown")).toBeVisible();
    await page.route("**/v1/shop/drum/stock", (route) => route.abort());
    await page.clock.fastForward(1_801_000);
    await expect(step(page, "On sale now")).toBeVisible();
});

test("photos lead the page and load on demand, and browsing sends no API request", async ({
    page,
    cluster,
}) => {
    await cluster.product("look.coat", { name: "Coat", article: "Coat" });
    const image_url = `${cluster.url}/missing.png`;
    await cluster.product("look.hat", { name: "Hat", article: "Hat", image_url });
    await cluster.call("PUT", "/v1/groups/look/access", { mode: "queue", max_active: 1 });
    const images = await Promise.all(
        [600, 1200, 800, 900].map((width) => uploadImage(page, cluster, width, 800)),
    );
    const ids = images.map(({ id }) => id);
    const urls = images.map(({ url }) => url);
    await cluster.call("PUT", "/v1/products/look.coat/photos", { photos: ids.slice(0, 3) });
    await cluster.call("PUT", "/v1/products/look.hat/photos", { photos: ids.slice(3) });
    await expect
        .poll(async () => JSON.stringify(await cluster.call("GET", "/v1/shop/look")))
        .toContain(ids[3]);

    const paths: string[] = [];
    page.on("request", (request) => paths.push(new URL(request.url()).pathname));
    let release!: () => void;
    const released = new Promise<void>((resolve) => (release = resolve));
    await page.route("**/assets/*.png", (route) => released.then(() => route.continue()));
    // Long timers never fire, so that the regular polls are not counted.
    await page.addInitScript(`{
        const schedule = setTimeout;
        window.setTimeout = (task, delay) => (delay > 10000 ? 0 : schedule(task, delay));
    }`);
    await page.setViewportSize({ width: 375, height: 740 });
    await page.goto(`${cluster.url}/shop/look`, { waitUntil: "commit" });
    const title = page.getByRole("heading", { name: "Coat" });
    const before = (await title.boundingBox())!;
    release();
    const photo = (number: number) => page.getByAltText(`Coat: Photo ${number} of 3`);
    await expect(photo(1)).toHaveJSProperty("naturalWidth", 600);
    await expect(photo(1)).toHaveCSS("object-fit", "contain");
    const frame = (await photo(1).boundingBox())!;
    expect(frame.width).toBeGreaterThan(320);
    expect(frame.y + frame.height).toBeLessThan(before.y);
    expect(await title.boundingBox()).toEqual(before);
    expect(paths).not.toContain(urls[2]);

    await button(page, "Photo 3 of 3").click();
    await expect(photo(3)).toBeInViewport({ ratio: 0.9 });
    await page.getByRole("group", { name: "Photos" }).press("ArrowLeft");
    await expect(button(page, "Photo 2 of 3")).toHaveAttribute("aria-current", "true");
    await page.setViewportSize({ width: 1280, height: 800 });
    await inspect(page, "gallery");
    await radio(page, "Hat").check();
    await expect(page.getByAltText("Hat", { exact: true })).toHaveAttribute("src", urls[3]!);
    await expect(page.locator(".gallery img")).toHaveCount(1);
    expect(paths.filter((path) => path.startsWith("/v1/")).sort()).toEqual([
        "/v1/groups/look/queue",
        "/v1/orders",
        "/v1/reservations",
        "/v1/shop/look",
        "/v1/shop/look/stock",
    ]);

    // The photo must not hide a turn from a buyer who follows the link in its mail.
    await button(page, "Join the queue").click();
    await expect(page.getByRole("timer")).toBeVisible();
    await page.setViewportSize({ width: 375, height: 600 });
    await page.goto(`${cluster.url}/shop/look?from=mail`);
    await expect(page.getByRole("timer")).toBeInViewport();
});

const ahead = Array.from({ length: 8 }, (_, index) => `ahead-${index}`);
const waysToTheFront: Record<string, (cluster: Cluster, path: string, buyer: string) => Promise<unknown>> = {
    async leave(cluster, path) {
        for (const buyer of ahead.toReversed())
            await cluster.call("DELETE", `${path}/queue`, undefined, { buyer });
    },
    slots: (cluster, path) => cluster.call("PATCH", `${path}/access`, { max_active: 100 }),
    presale: (cluster, path, buyer) =>
        cluster.call("POST", `${path}/queue/admissions`, { buyer_ids: [buyer] }),
};

for (const [group, moveUp] of Object.entries(waysToTheFront)) {
    test(`a page deep in a queue is quiet, and notices a sudden turn: ${group}`, async ({
        page,
        cluster,
    }) => {
        const path = `/v1/groups/${group}`;
        await cluster.product(group, { stock: 50 });
        await cluster.call("PUT", `${path}/access`, { mode: "queue", max_active: 1 });
        for (const buyer of ahead) await cluster.call("POST", `${path}/queue`, undefined, { buyer });
        const wait = await open(page, cluster, group);
        const joined = page.waitForRequest((request) => request.method() === "POST");
        await button(page, "Join the queue").click();
        await expect(page.locator(".figure")).toHaveText("8");
        if (group === "leave") await expectQuiet(wait, group);
        else await wait(60);

        await moveUp(cluster, path, (await joined).headers()["buyer-id"]!);
        await expect
            .poll(() => cluster.call("GET", `/v1/shop/${group}/stock`))
            .toMatchObject({ queue: group === "presale" ? { departed: null } : { waiting: 0 } });
        // A third of the time to reserve.
        await wait(100);
        await expect(step(page, "It’s your turn")).toBeVisible();
    });
}
