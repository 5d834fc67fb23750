import { fileURLToPath } from "node:url";
import type { Page } from "@playwright/test";
import {
    parseAmount,
    parseBuyerIds,
    parseCount,
    parseDuration,
    parseLocalTime,
} from "../src/console/kit/parse";
import { fill, loseResponses, open, rowsOf, signIn, submit } from "./console";
import { Cluster, expect, inspect, MARKUP, test } from "./fixtures";
import { chooseFiles, describeImage, drawImage, file } from "./images";
import { enterShortDraw, uploadImage } from "./shop";

const SHOPIFY_EXPORT = fileURLToPath(new URL("../../examples/shopify-products.csv", import.meta.url));
const ICON = fileURLToPath(new URL("../src/icon.svg", import.meta.url));

const figure = (page: Page, term: string) => page.locator(`dt:text-is("${term}") + dd`);
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });

/** Lets the next request take effect, and answers it with a timeout that the client does not retry. */
function loseOutcome(page: Page, url: string, method: string) {
    let isLost = false;
    return page.route(url, async (route) => {
        if (isLost || route.request().method() !== method) return route.fallback();
        isLost = true;
        await route.fetch();
        await route.fulfill({ status: 504, headers: { "Retry-After": "3600" } });
    });
}

test("amounts, counts and durations are converted exactly or refused", () => {
    const amounts = {
        "19,99": 1999,
        "1,299.00": 129900,
        "€1.299,00": 129900,
        "1 299,5 EUR": 129950,
        "1,29,900": 12990000,
        "19,-": 1900,
        ".29": 29,
        "1.1": 110,
    };
    for (const [text, amount] of Object.entries(amounts)) expect(parseAmount(text, "eur"), text).toBe(amount);
    expect([parseAmount("1,299", "jpy"), parseAmount("1.299", "kwd")]).toEqual([1299, 1299]);
    const refusals = {
        "1,299": "Write 1299 or 1.29",
        "0.999": "at most 2 decimals",
        $5: 'Remove "$"',
        "-5": "not negative",
        "1,2,3": "Enter a number",
        "1.299.00": "Enter a number",
        "1e3": "Enter a number",
        "": "Enter an amount",
    };
    for (const [text, remedy] of Object.entries(refusals))
        expect(() => parseAmount(text, "eur"), text).toThrow(remedy);

    expect(parseCount("1.000")).toBe(1000);
    expect(() => parseCount("1.5")).toThrow("whole number");
    expect(["1h 30m", "1.5 hours", "2 Days"].map(parseDuration)).toEqual([5400, 5400, 172800]);
    for (const text of ["10", "1 month", "-5m"])
        expect(() => parseDuration(text), text).toThrow("with a unit");
    expect([parseBuyerIds("a, b;a"), parseBuyerIds("a,1\r\nb,\n")]).toEqual([
        ["a", "b"],
        ["a,1", "b"],
    ]);
});

test("a local time must occur exactly once", () => {
    expect(parseLocalTime("2030-03-31T03:00", "Europe/Berlin")).toBe("2030-03-31T01:00:00.000Z");
    expect(parseLocalTime("2030-01-01T00:00:30", "Asia/Kathmandu")).toBe("2029-12-31T18:15:30.000Z");
    expect(() => parseLocalTime("2030-03-31T02:30", "Europe/Berlin")).toThrow("skip this time");
    expect(() => parseLocalTime("2030-11-03T01:30", "America/New_York")).toThrow("occurs twice");
    expect(() => parseLocalTime("2030-04-07T01:45", "Australia/Lord_Howe")).toThrow("occurs twice");
    expect(() => parseLocalTime("0030-01-01T10:00", "UTC")).toThrow("four-digit year");
});

test("imports a shop's export and schedules a group in local time", async ({ page, cluster }) => {
    await page.route("https://shop.example/runner.jpg", (route) => route.fulfill({ path: ICON }));
    await signIn(page, cluster, "#/products/import");
    await page.getByLabel("File", { exact: true }).setInputFiles(SHOPIFY_EXPORT);
    await page.getByLabel("Currency").fill("eur");
    await inspect(page, "import-options");
    await button(page, "Preview").click();
    await expect(page.getByText("6 new products will go on sale immediately")).toBeVisible();
    await expect(page.getByRole("table", { name: "Invalid rows" })).toContainText("negative");
    await expect(page.getByRole("table", { name: "Warnings" })).toContainText('"New products open" option');
    await expect(button(page, "Import 7 products")).toBeDisabled();
    await inspect(page, "import-preview");

    await button(page, "Back").click();
    await page.getByLabel("New products open (Europe/Berlin)").fill("2030-11-27T10:00");
    await button(page, "Preview").click();
    await page.getByLabel("Skip 1 invalid row").check();
    await expect(page.getByText("will go on sale immediately")).toBeHidden();
    // A product that appears after the preview is kept, and a write whose response is lost still counts.
    await cluster.product("camp-mug", { name: MARKUP });
    await loseResponses(page, "**/v1/products/winter-tent", 1);
    await button(page, "Import 7 products").click();
    await expect(page.getByRole("alert")).toContainText("6 of 7 products written");
    await expect(page.getByRole("table", { name: "Failed rows" })).toContainText("camp-mug");
    await inspect(page, "import-result");
    expect((await cluster.call("GET", "/v1/products/camp-mug")).name).toBe(MARKUP);
    expect(await cluster.call("GET", "/v1/products/trail-runner.43")).toMatchObject({
        price: { amount: 13450, currency: "eur" },
        opens_at: "2030-11-27T09:00:00.000Z",
    });

    await button(page, "Start another import").click();
    const rows = Array.from({ length: 30 }, (_, index) => `CAP-${index},Cap,9,5,cap`);
    const sheet = ["sku,name,price,stock,group", "Trail Runner - 41,,99,12,", ...rows].join("\n");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "update.csv", mimeType: "text/csv", buffer: Buffer.from(sheet) });
    await page.getByLabel("Existing products").selectOption("total");
    await button(page, "Preview").click();
    await expect(page.getByRole("table", { name: "Changes" })).toContainText("to 99.00 EUR");
    await button(page, "Next").click();
    await expect(page.getByText("26–31 of 31")).toBeVisible();
    await button(page, "Import 31 products").click();
    await expect(page.getByText("Imported 31 products.")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/trail-runner.41")).toMatchObject({
        price: { amount: 9900 },
        current_stock: { total: 12 },
    });

    await page.getByRole("link", { name: "View products" }).click();
    const products = page.getByRole("table", { name: "Products" }).locator("tbody tr");
    await expect(products).toHaveCount(25);
    await inspect(page, "products");
    await page.getByRole("searchbox").fill("cap");
    await page.keyboard.press("Enter");
    await expect(products.filter({ hasText: "CAP-" })).toHaveCount(25);
    await button(page, "Next").click();
    await expect(products).toHaveCount(5);
    const matches = {
        "TENT/2P": 1,
        "L RUNNER": 3,
        "no such thing": 0,
        "trail-runner.42": 1,
        "trail-runner": 3,
    };
    for (const [text, count] of Object.entries(matches)) {
        await page.getByRole("searchbox").fill(text);
        await page.keyboard.press("Enter");
        if (count) await expect(products).toHaveCount(count);
        else await expect(page.getByText("No products match")).toBeVisible();
    }

    await page.getByRole("link", { name: "Trail Runner", exact: true }).first().click();
    const dialog = await open(page, "Schedule");
    await button(page, "Clear").click();
    await expect(button(page, "Open the sale now")).toBeVisible();
    await inspect(page, "schedule");
    await fill(page, { "Opens (Europe/Berlin)": "2030-10-27T02:30" });
    await button(page, "Save schedule").click();
    await expect(dialog).toContainText("occurs twice in Europe/Berlin");
    await submit(page, "Save schedule", { "Opens (Europe/Berlin)": "2030-07-01T18:00" });
    await expect(products.filter({ hasText: "Jul 1, 2030, 6:00 PM" })).toHaveCount(3);
    expect((await cluster.call("GET", "/v1/products/trail-runner.42")).opens_at).toBe(
        "2030-07-01T16:00:00.000Z",
    );

    await cluster.call("PUT", "/v1/groups/trail-runner/access", {
        mode: "queue",
        max_active: 5,
        opens_at: "2030-06-01T16:00:00Z",
    });
    await open(page, "Schedule");
    await fill(page, { "Opens (Europe/Berlin)": "2030-07-07T18:00" });
    await button(page, "Save schedule").click();
    await expect(dialog.getByRole("status")).toContainText(/queue.*Jun 1, 2030, 6:00/);
    await inspect(page, "schedule-warning");
    await submit(page, "Done");
    const mismatch = page.getByText(/The sale opens on Jul 7.*but its queue opens on/);
    await expect(mismatch).toContainText("Jun 1");
    await inspect(page, "group-queue-timing");
    await open(page, "Edit queue");
    await submit(page, "Save", { "Admission starts (Europe/Berlin)": "2030-07-07T18:00" });
    await expect(mismatch).toBeHidden();

    await cluster.call("PATCH", "/v1/groups/trail-runner", { shipping: { DE: 490 } });
    await page.reload();
    await (await open(page, "Edit settings")).getByLabel("No delivery").check();
    await fill(page, { "Tax rates": "DE: 19%" });
    await dialog.getByLabel("The tax is").selectOption("included");
    await button(page, "Save").click();
    await expect(dialog.getByLabel("Tax country")).toBeFocused();
    await dialog.getByLabel("Tax country").selectOption("Germany");
    await inspect(page, "settings-no-delivery");
    await submit(page, "Save");
    await expect(figure(page, "Shipping")).toHaveText("Nothing is delivered");
    await expect(figure(page, "Tax country")).toHaveText("Germany");
});

test("an import stops at a column that can change what is sold, until it is mapped", async ({
    page,
    cluster,
}) => {
    await signIn(page, cluster, "#/products/import");
    const buffer = Buffer.from("Artikel,name,price,stock,Discount\nbell,Bell,50,3,30\n");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "a.csv", mimeType: "text/csv", buffer });
    await page.getByLabel("Currency").fill("eur");
    await button(page, "Preview").click();
    await page.getByLabel("Artikel").selectOption("sku");
    await button(page, "Preview").click();
    await expect(page.getByText("This column can change what is sold.")).toBeVisible();
    await inspect(page, "import-columns");
    await page.getByLabel("Discount").selectOption("sale_price");
    await button(page, "Preview").click();
    await button(page, "Import 1 product").click();
    await expect(page.getByText("Imported 1 product.")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/bell")).toMatchObject({
        sku: "bell",
        price: { amount: 3000 },
    });

    // A page on plain HTTP has no clipboard API.
    await page.evaluate("delete Navigator.prototype.clipboard");
    await button(page, "Copy").click();
    await page.getByRole("link", { name: "View products" }).click();
    await page.getByRole("searchbox").press("ControlOrMeta+v");
    await expect(page.getByRole("searchbox")).toHaveValue(`${cluster.url}/shop/bell`);
});

test("an import can take ids from SKUs alone", async ({ page, cluster }) => {
    await signIn(page, cluster, "#/products/import");
    const buffer = Buffer.from("sku,name,price,stock,Option1 Value\nsock-s,Sock,5,1,S\nsock-m,Sock,5,1,M\n");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "a.csv", mimeType: "text/csv", buffer });
    await page.getByLabel("Currency").fill("eur");
    await page.getByText("More options").click();
    await page.getByLabel("Ids from SKUs alone").check();
    await button(page, "Preview").click();
    await button(page, "Import 2 products").click();
    await expect(page.getByText("Imported 2 products.")).toBeVisible();
    expect(await cluster.call("GET", "/v1/products/sock-s")).toMatchObject({ name: "Sock - S" });
});

test("creates, edits, pauses, restocks and archives a product", async ({ page, cluster }) => {
    const stored = () => cluster.call("GET", "/v1/products/kettle.red");
    const dialog = page.getByRole("dialog");
    const image = "https://shop.example/kettle.svg";
    await page.route(image, (route) => route.fulfill({ path: ICON }));
    await signIn(page, cluster, "#/products/create");
    await fill(page, { Id: "sample", Stock: "1,000", Name: MARKUP, Price: "1,299", Currency: "EUR" });
    await button(page, "Create and open the sale").click();
    await expect(dialog.getByLabel("Price")).toBeFocused();
    await expect(dialog).toContainText("1,299 is ambiguous");
    await inspect(page, "product-create");
    await fill(page, { Price: "1.299,50" });
    await button(page, "Create and open the sale").click();
    await expect(dialog.getByRole("alert")).toContainText("The id sample is taken");
    await dialog.getByText("More options").click();
    await button(page, "Add metadata").click();
    await fill(page, {
        Id: "kettle.red",
        "Hold time": "1h 30m",
        Position: "250",
        "Image URL": image,
        "Key 1": "note",
        "Value 1": MARKUP,
    });
    await loseOutcome(page, "**/v1/products/kettle.red", "PUT");
    await button(page, "Create and open the sale").click();
    await expect(dialog.getByRole("alert")).toContainText("Submit again");
    await fill(page, { Stock: "5" });
    await button(page, "Create and open the sale").click();
    await expect(dialog.getByRole("alert")).toContainText("probably from your earlier submission");
    await submit(page, "Create and open the sale", { Stock: "1,000" });
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(MARKUP);
    await expect(figure(page, "note")).toHaveText(MARKUP);
    await expect(page.getByAltText("The product")).not.toHaveJSProperty("naturalWidth", 0);
    expect(await stored()).toMatchObject({ price: { amount: 129950 }, stock: 1000, hold_seconds: 5400 });
    await inspect(page, "product");

    await open(page, "Edit");
    await dialog.getByText("More options").click();
    await fill(page, { Price: "19,99" });
    await button(page, "Remove entry 1").click();
    await cluster.call("PATCH", "/v1/products/kettle.red", {
        name: "Red kettle",
        metadata: { color: "red" },
    });
    await button(page, "Save").click();
    await expect(dialog.getByRole("alert")).toContainText("Name: now Red kettle");
    await inspect(page, "product-conflict");
    const patch = page.waitForRequest((request) => request.method() === "PATCH");
    await loseOutcome(page, "**/v1/products/kettle.red", "PATCH");
    await button(page, "Save").click();
    await expect(dialog.getByRole("alert")).toContainText("Submit again");
    await submit(page, "Save");
    expect((await patch).postDataJSON()).toEqual({
        price: { amount: 1999, currency: "eur" },
        metadata: { note: null },
    });
    expect(await stored()).toMatchObject({
        position: 250,
        name: "Red kettle",
        price: { amount: 1999 },
        metadata: { color: "red" },
    });

    await open(page, "Schedule");
    await submit(page, "Save schedule", { "Opens (Europe/Berlin)": "2030-01-01T00:30" });
    expect((await stored()).opens_at).toBe("2029-12-31T23:30:00.000Z");
    await open(page, "Pause");
    await inspect(page, "product-pause");
    await submit(page, "Pause");
    await open(page, "Resume");
    expect((await stored()).status).toBe("paused");
    await submit(page, "Resume");
    await expect(button(page, "Pause")).toBeVisible();

    await loseResponses(page, "**/stock-adjustments", 1);
    await open(page, "Adjust stock");
    await submit(page, "Add 50 units", { Units: "50" });
    await expect(figure(page, "Available")).toHaveText("1,050");
    await open(page, "Adjust stock");
    await dialog.getByLabel("Remove units").check();
    await fill(page, { Units: "8" });
    await expect(dialog).toContainText("leaves 1,042 available");
    await inspect(page, "product-stock");
    await submit(page, "Remove 8 units");
    await open(page, "Archive");
    await expect(dialog).not.toContainText("can still pay");
    await inspect(page, "product-archive");
    await submit(page, "Archive");
    await expect(page.getByRole("main").getByRole("button")).toHaveCount(0);
    expect(await stored()).toMatchObject({ status: "archived", current_stock: { total: 1042 } });
});

test("photos are judged by content, ordered by keyboard and freed after archiving", async ({
    page,
    cluster,
}) => {
    await cluster.product("wear.tee", { article: "Shirt" });
    await cluster.product("wear.hat", { article: MARKUP });
    await signIn(page, cluster, "#/products/photos/wear");
    const shirt = page.getByRole("group", { name: "Shirt" });
    const add = shirt.getByRole("button", { name: "Add photos" });
    const photos = shirt.getByRole("listitem").getByRole("img");
    const jpeg = await drawImage(page, "jpeg", "teal");
    await chooseFiles(add, [
        file("a.jpg", '<?xml version="1.0"?><svg/>'),
        file("photo.txt", jpeg),
        file("b.jpg", "<!DOCTYPE html><svg/>"),
        file("c.jpg", "\0\0\0\x18ftypheic"),
        file("d.jpg", "GIF89a"),
        file("e.jpg", jpeg.subarray(0, Math.floor(jpeg.length / 2))),
        file("f.jpg", jpeg),
        file("cutout.jpg", await drawImage(page, "png", "navy")),
    ]);
    await expect(shirt.getByRole("alert").getByRole("listitem")).toHaveText([
        /a.jpg.*SVG.*Export it as PNG/,
        /b.jpg.*web page/,
        /c.jpg.*HEIC.*JPEG/,
        /d.jpg.*GIF/,
        /e.jpg.*damaged/,
        /f.jpg.*already has/,
    ]);
    expect(await describeImage(photos.nth(1))).toMatchObject({
        type: "image/webp",
        size: [400, 500],
        isTransparent: true,
    });
    await inspect(page, "photos");

    // Like Safari, the browser now returns a PNG when it is asked for WebP. Noise makes that PNG exceed 2 MiB.
    const noise = await page.evaluate(() => {
        const { toBlob } = HTMLCanvasElement.prototype;
        HTMLCanvasElement.prototype.toBlob = function (callback) {
            toBlob.call(this, callback, "image/png");
        };
        const canvas = Object.assign(document.createElement("canvas"), { width: 850, height: 850 });
        const pixels = new Uint8ClampedArray(850 * 850 * 4).map(() => Math.random() * 255);
        canvas.getContext("2d")!.putImageData(new ImageData(pixels, 850), 0, 0);
        return canvas.toDataURL().split(",")[1]!;
    });
    const more = [file("noise.png", Buffer.from(noise, "base64"))];
    for (const color of ["red", "gold", "gray", "pink", "plum", "tan"])
        more.push(file(color, await drawImage(page, "png", color)));
    await chooseFiles(add, more);
    await expect(shirt.getByRole("alert")).toHaveText(/1 file.*tan: An article can have 8 photos/);
    expect(await describeImage(photos.nth(2))).toMatchObject({ type: "image/png", size: [680, 680] });

    const stored = async () => (await cluster.call("GET", "/v1/products/wear.tee/photos")).photos;
    const [first, second, third, , ...rest] = await stored();
    await button(page, "Move photo 1 later").focus();
    for (const place of [2, 3]) {
        await page.keyboard.press("Enter");
        await expect(button(page, `Move photo ${place} later`)).toBeEnabled();
        await expect(button(page, `Move photo ${place} later`)).toBeFocused();
    }
    await button(page, "Remove photo 4").press("Enter");
    await submit(page, "Remove");
    await expect(shirt).toBeFocused();
    expect(await stored()).toEqual([second, third, first, ...rest]);

    await cluster.call("POST", "/v1/products/wear.tee/archive");
    await page.getByRole("link", { name: "Brand" }).click();
    await expect(rowsOf(page, "Photos")).toHaveText([/Shirt Archived.*7/]);
    await inspect(page, "brand");
    await open(page, "Remove photos");
    await submit(page, "Remove");
    await expect(page.getByText("Images use 0 of 128 MiB")).toBeVisible();
});

test("the photos of all archived articles are removed together", async ({ page, cluster }) => {
    const { id } = await uploadImage(page, cluster, 80, 80);
    for (const [product, name] of [
        ["old.a", "Old cap"],
        ["older.a", "Older cap"],
        ["mixed.a", "Mixed cap"],
    ]) {
        await cluster.product(product!, { name });
        await cluster.call("PUT", `/v1/products/${product}/photos`, { photos: [id] });
    }
    await cluster.product("mixed.b");
    for (const group of ["old", "older", "mixed"])
        await cluster.call("POST", `/v1/products/${group}.a/archive`);

    await signIn(page, cluster, "#/brand");
    const dialog = await open(page, "Remove archived photos");
    await expect(dialog.getByRole("listitem")).toHaveText(["Old cap: 1 photo", "Older cap: 1 photo"]);
    await inspect(page, "brand-archived");
    await submit(page, "Remove 2 photos");
    await expect(rowsOf(page, "Photos")).toHaveText([/Mixed cap/]);
});

test("without a provider, the payment field shows the error and keeps the choice", async ({ page }) => {
    const cluster = await Cluster.single(`[auth]\nbuyers = "open"`);
    try {
        const payment = page.getByRole("combobox", { name: /^Payment/ });
        const refusal = /no payment provider. Choose “Collected by the shop”/;
        await signIn(page, cluster, "#/products/import");
        await page.getByLabel("File", { exact: true }).setInputFiles(SHOPIFY_EXPORT);
        await page.getByLabel("Currency").fill("eur");
        await button(page, "Preview").click();
        await expect(payment).toHaveAccessibleDescription(refusal);

        await page.goto(`${cluster.adminUrl}/console#/products/create`);
        await fill(page, { Id: "cap", Stock: "5", Name: "Cap", Price: "9", Currency: "EUR" });
        await button(page, "Create and open the sale").click();
        await expect(payment).toHaveAccessibleDescription(refusal);
        await payment.selectOption("Collected by the shop");
        await submit(page, "Create and open the sale");
        for (const route of ["import", "create"]) {
            await page.goto(`${cluster.adminUrl}/console#/products/${route}`);
            await page.reload();
            await expect(payment).toHaveValue("external");
        }
    } finally {
        await cluster.stop();
    }
});

test("warns about open buyers behind a proxy, and about archiving a held product", async ({ page }) => {
    const cluster = await Cluster.single(`[auth]\nbuyers = "open"\n[limits]\ntrusted_proxies = ["10.0.0.9"]`);
    try {
        await cluster.product("cap", { payment: "external" });
        await cluster.call("POST", "/v1/products/cap/reservations", { quantity: 1 }, { buyer: "ann" });
        await signIn(page, cluster, "#/products/items/cap");
        await expect(page.getByText("Anyone can read any buyer's name and address.")).toBeVisible();
        await inspect(page, "open-buyers");
        await expect(await open(page, "Archive")).toContainText("Buyers hold 1 unit, and can still pay");
    } finally {
        await cluster.stop();
    }
});

test("runs a queue and a draw", async ({ page, cluster }) => {
    const access = () => cluster.call("GET", "/v1/groups/poster/access");
    const dialog = page.getByRole("dialog");
    await cluster.product("poster.a1", { name: MARKUP, stock: 1, waitlist: true });
    await signIn(page, cluster, "#/products/groups/poster");
    await expect(page.getByRole("link", { name: "Open" })).toHaveAttribute(
        "href",
        `${cluster.url}/shop/poster`,
    );
    await open(page, "Change mode");
    await dialog.getByLabel("Queue", { exact: true }).check();
    await fill(page, { "Buyers admitted at once": "1", "Message to buyers": MARKUP });
    await inspect(page, "group-mode");
    await submit(page, "Save");
    await open(page, "Pause queue");
    await submit(page, "Pause");
    for (const buyer of ["ann", "ben", "cy/1", "di"])
        await cluster.call("POST", "/v1/groups/poster/queue", undefined, { buyer });
    await expect(figure(page, "Waiting")).toHaveText("4");
    await open(page, "Edit queue");
    await submit(page, "Save", { "Admissions per minute": "600" });
    await open(page, "Admit buyers");
    await fill(page, { "Buyer ids": "di\neve\n" });
    await loseOutcome(page, "**/admissions", "POST");
    await button(page, "Admit").click();
    await expect(dialog.getByRole("alert")).toContainText("Check the result first");
    await inspect(page, "group-admit");
    await submit(page, "Admit");
    await open(page, "Remove a buyer");
    await submit(page, "Remove", { "Buyer id": "cy/1" });
    await expect(figure(page, "Waiting")).toHaveText("2");
    expect((await access()).queue).toMatchObject({ paused: true, admit_per_minute: 600, message: MARKUP });
    await inspect(page, "group-queue");

    await open(page, "Change mode");
    await dialog.getByLabel("Raffle", { exact: true }).check();
    await fill(page, { "Entries close (Europe/Berlin)": "2030-11-27T10:00" });
    await button(page, "Save").click();
    await expect(page.getByRole("heading", { name: "Discard 4 waiting buyers?" })).toBeVisible();
    expect((await access()).mode).toBe("queue");
    await inspect(page, "group-discard");
    await submit(page, "Discard and save");
    expect((await access()).draw).toMatchObject({ closes_at: "2030-11-27T09:00:00.000Z" });

    await enterShortDraw(cluster, "poster.a1");
    await expect(figure(page, "On waitlists")).toHaveText("1");
    await expect(figure(page, "Winners")).toHaveText("1");
    const decided = await access();
    await expect(figure(page, "Commitment")).toHaveText(decided.draw.commitment);
    const proof = await page.getByRole("link", { name: "Download proof" }).getAttribute("href");
    expect(JSON.stringify(await cluster.call("GET", proof!))).toContain(decided.draw.commitment);
    await inspect(page, "group-draw");
    await open(page, "Clear a waitlist");
    await submit(page, "Clear waitlist");
    await expect(figure(page, "On waitlists")).toHaveText("0");

    // The local beacon is never late, so the page is shown the earlier state. The node verifies the signature.
    const json = { ...decided, draw: { ...decided.draw, status: "committed" } };
    await page.route("**/v1/groups/poster/access", (route) => route.fulfill({ json }));
    await open(page, "Submit beacon");
    await fill(page, { "Response or signature": "a".repeat(96) });
    await button(page, "Submit").click();
    await expect(dialog.getByRole("alert")).toContainText("signature");
    await inspect(page, "group-beacon");
    const { round, signature } = decided.draw;
    await submit(page, "Submit", { "Response or signature": JSON.stringify({ round, signature }) });

    await open(page, "Pause sale");
    await submit(page, "Pause sale");
    await expect(page.getByRole("table", { name: "Products" })).toContainText("Paused");
});

test("a new draw favours fans, and its rest can be sold", async ({ page, cluster }) => {
    const get = (path: string) => cluster.call("GET", `/v1/${path}`);
    await cluster.product("raffle.42", { stock: 5 });
    await signIn(page, cluster, "#/products/groups/raffle");
    await open(page, "Change mode");
    await page.getByRole("dialog").getByLabel("Raffle", { exact: true }).check();
    await submit(page, "Save", { "Entries close (Europe/Berlin)": "2030-11-27T10:00" });
    await expect(figure(page, "Orders per card")).toHaveText("1");
    expect((await get("groups/raffle/access")).draw).toMatchObject({
        one_entry_per_mailbox: true,
        offer_seconds: null,
    });
    expect((await get("products/raffle.42?consistent=true")).offer_seconds).toBe(43_200);

    for (const buyer of ["a@sam.example", "b@sam.example", "ann@fans.example"])
        await cluster.call("POST", "/v1/groups/raffle/draw/entries", { product_id: "raffle.42" }, { buyer });
    await open(page, "Review entrants");
    await page.getByLabel("Domain sam.example: 2 entries").check();
    await expect(page.getByText("Nobody with an address @sam.example")).toBeVisible();
    await inspect(page, "group-exclude");
    await submit(page, "Exclude");
    await expect(figure(page, "Excluded")).toHaveText("2");
    const entry = { product_id: "raffle.42" };
    await expect(
        cluster.call("POST", "/v1/groups/raffle/draw/entries", entry, { buyer: "c@sam.example" }),
    ).rejects.toThrow("excluded");

    await enterShortDraw(cluster, "raffle.42");
    await open(page, "Sell the rest");
    await submit(page, "Open the sale");
    expect((await get("groups/raffle/access")).mode).toBe("open");
});

test("a viewer can change nothing", async ({ page, cluster }) => {
    await cluster.product("vase", { payment: "none" });
    const { order_id } = await cluster.call(
        "POST",
        "/v1/products/vase/reservations",
        { quantity: 1 },
        { buyer: "ann" },
    );
    await cluster.call("PUT", "/v1/groups/vase/access", { mode: "queue", max_active: 5 });
    await signIn(page, cluster, "", "viewer");
    const pages = {
        "products/create?q=vase": "Trail runner",
        "products/items/vase": "Hold time",
        "products/groups/vase": "Trail runner",
        "products/import": "Only an admin",
        [`orders/${order_id}`]: "No refunds",
    };
    for (const [route, text] of Object.entries(pages)) {
        await page.goto(`${cluster.adminUrl}/console#/${route}`);
        await expect(page.getByRole("main")).toContainText(text);
        await expect(page.locator("main .button", { hasNotText: /Search|Report|Copy|Open/ })).toHaveCount(0);
    }
});
