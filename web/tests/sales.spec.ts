// The console's list of sales, its "New sale" form, and what it shows of a raffle.

import type { Page } from "@playwright/test";
import { figure, fill, open, rowsOf, signIn, submit } from "./console";
import { type Cluster, expect, inspect, MARKUP, test } from "./fixtures";
import { chooseFiles, drawImage, file } from "./images";
import { enterShortDraw, listAll } from "./shop";

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const heading = (page: Page) => page.getByRole("heading", { level: 1 });

async function enter(page: Page, fields: Record<string, string>) {
    for (const [label, value] of Object.entries(fields))
        await page.getByLabel(label, { exact: true }).fill(value);
}

/** Fills the form with a price, and with the stock of each size. */
async function describeSale(page: Page, Title: string, sizes: string[][]) {
    await enter(page, { Title, Price: "180", Currency: "EUR" });
    for (const [index, [size, stock]] of sizes.entries()) {
        if (index > 0) await button(page, "Add a size").click();
        await enter(page, { [`Size ${index + 1}`]: size!, [`Stock ${index + 1}`]: stock! });
    }
}

async function productsOf(cluster: Cluster, group: string) {
    return (await cluster.call("GET", `/v1/products?group=${group}&limit=100&consistent=true`)).data;
}

const reserve = (cluster: Cluster, id: string, buyer: string, quantity = 1) =>
    cluster.call("POST", `/v1/products/${id}/reservations`, { quantity }, { buyer });

const enterDraw = (cluster: Cluster, product_id: string, buyer: string) =>
    cluster.call("POST", `/v1/groups/${product_id.split(".")[0]}/draw/entries`, { product_id }, { buyer });

/** Refuses the writes to `url`, until the returned function is called. */
async function refuse(page: Page, url: string) {
    const json = { code: "conflict", status: 409, title: "Conflict", detail: "Refused by the test" };
    await page.route(url, (route) =>
        route.request().method() !== "GET" ? route.fulfill({ status: 409, json }) : route.fallback(),
    );
    return () => page.unroute(url);
}

test("a raffle of three sizes is set up without typing an id", async ({ page, cluster }) => {
    await signIn(page, cluster);
    await page.getByRole("link", { name: "Sales", exact: true }).click();
    await page.getByRole("link", { name: "New sale" }).click();
    await describeSale(page, "Äir Jordan 1 “Chicago”", [
        ["44", "3"],
        ["42", "5"],
        ["42", "4"],
    ]);
    await page.keyboard.press("Enter");
    await chooseFiles(button(page, "Add photos"), [
        file("wrong.jpg", await drawImage(page, "jpeg", "teal")),
        file("front.jpg", await drawImage(page, "jpeg", "firebrick")),
        file("logo.gif", "GIF89a"),
        file("back.png", await drawImage(page, "png", "navy")),
    ]);
    await expect(page.getByRole("alert")).toContainText("logo.gif: This is a GIF");
    await button(page, "Remove photo 1").click();
    await page.getByLabel("Raffle").check();
    await enter(page, { "Entries close (Europe/Berlin)": "2020-11-27T10:00", "Time to pay": "2 days" });

    await button(page, "Create and open the sale").click();
    await expect(page.getByLabel("Size 1", { exact: true })).toHaveAccessibleDescription(/"42" occurs twice/);
    await expect(page.getByLabel("Entries close")).toHaveAccessibleDescription(/in the future/);
    await expect(page.getByLabel("Time to pay")).toHaveAccessibleDescription(/at most 1 day/);

    await enter(page, {
        "Size 3": "42+",
        "Entries close (Europe/Berlin)": "2030-11-27T10:00",
        "Time to pay": "6h",
    });
    await inspect(page, "new-sale");
    await button(page, "Create and open the sale").click();
    await expect(heading(page)).toHaveText("Äir Jordan 1 “Chicago”");
    await expect(page.locator("nav [aria-current]")).toHaveText("Sales");
    await expect(figure(page, "Time for winners to pay")).toHaveText("6 hours");
    await expect(figure(page, "Time for runners-up to pay")).toHaveText("6 hours");
    await expect(figure(page, "Limit per customer")).toHaveText("1 unit in all");
    await expect(figure(page, "Orders per card")).toHaveText("1");
    await expect(page.locator("main .button").last()).toHaveText("Cancel sale");
    await inspect(page, "sale-raffle");

    const group = "air-jordan-1-chicago";
    const common = { status: "open", price: { amount: 18000, currency: "eur" }, max_per_buyer: 1 };
    expect(await productsOf(cluster, group)).toMatchObject([
        { ...common, name: "Äir Jordan 1 “Chicago” – 42", stock: 5, position: 200 },
        { ...common, name: "Äir Jordan 1 “Chicago” – 42+", stock: 4, position: 300 },
        { ...common, name: "Äir Jordan 1 “Chicago” – 44", stock: 3, position: 100 },
    ]);
    const { photos } = await cluster.call("GET", `/v1/products/${group}.42/photos`);
    expect(photos).toHaveLength(2);
    await enterDraw(cluster, `${group}.42`, "sam@example.org");
    await expect(enterDraw(cluster, `${group}.44`, "sam+1@example.org")).rejects.toThrow("409");
    await expect(reserve(cluster, `${group}.44`, "bot")).rejects.toThrow("not_admitted");

    await page.getByRole("main").getByRole("link", { name: "Sales" }).click();
    const row = rowsOf(page, "Sales").filter({ hasText: "Chicago" });
    await expect(row.getByRole("cell")).toHaveText([/^Äir/, /^Entries open/, "Raffle", "12", "0", "0"]);
    await expect(row.locator("img")).toHaveAttribute("src", photos[0].url);
    await inspect(page, "sales");
});

test("a limit covers all sizes, and a second sale with the title leaves the first alone", async ({
    page,
    cluster,
}) => {
    await signIn(page, cluster, "#/sales/new");
    await describeSale(page, "Tour shirt", [
        ["S", "9"],
        ["M", "9"],
    ]);
    await enter(page, { "Limit per customer": "2" });
    await page.getByLabel("Payment").selectOption("none");
    await button(page, "Create and open the sale").click();
    await expect(heading(page)).toHaveText("Tour shirt");
    await reserve(cluster, "tour-shirt.s", "ann", 2);
    await expect(reserve(cluster, "tour-shirt.m", "ann")).rejects.toThrow("limit");

    await open(page, "Change limit");
    await submit(page, "Save", { "Limit per customer": "3" });
    await expect(figure(page, "Limit per customer")).toHaveText("3 units in all");
    await reserve(cluster, "tour-shirt.s", "ann");
    await expect(reserve(cluster, "tour-shirt.m", "ann")).rejects.toThrow("limit");

    await page.goto(`${cluster.adminUrl}/console#/sales/new`);
    await describeSale(page, "Tour shirt", [["", "7"]]);
    await button(page, "Create and open the sale").click();
    await expect(page.getByLabel("Link")).toHaveAccessibleDescription(/Another sale has this link/);
    await enter(page, { Link: "tour-shirt-2" });
    await page.getByLabel("Queue", { exact: true }).check();
    await enter(page, { "Opens (Europe/Berlin)": "2030-07-01T18:00", "Buyers admitted at once": "20" });
    await button(page, "Create sale").click();
    await expect(heading(page)).toHaveText("Tour shirt");
    const opens_at = "2030-07-01T16:00:00.000Z";
    expect(await productsOf(cluster, "tour-shirt-2")).toMatchObject([
        { name: "Tour shirt", status: "scheduled", opens_at },
    ]);
    const { queue } = await cluster.call("GET", "/v1/groups/tour-shirt-2/access");
    expect(queue).toMatchObject({ opens_at, max_active: 20 });

    await page.getByRole("main").getByRole("link", { name: "Sales" }).click();
    const cells = rowsOf(page, "Sales").filter({ hasText: "Tour shirt" }).getByRole("cell");
    const running = ["Tour shirt tour-shirt", "On sale", "First come", "15", "0", "3"];
    const scheduled = ["Tour shirt tour-shirt-2", /^Scheduled Opens Jul 1, 2030/, "Queue", "7", "0", "0"];
    await expect(cells).toHaveText([...running, ...scheduled]);
    await page.getByLabel("Order", { exact: true }).selectOption("Newest first");
    await expect(cells).toHaveText([...scheduled, ...running]);
    await page.getByRole("searchbox").fill("SHIRT-2");
    await page.keyboard.press("Enter");
    await expect(rowsOf(page, "Sales").getByRole("cell")).toHaveText(scheduled);
});

test("a failed photo neither leaves half a sale nor hides a whole one", async ({ page, cluster }) => {
    await signIn(page, cluster, "#/sales/new");
    await describeSale(page, "Cap", [["S", "5"]]);
    await chooseFiles(button(page, "Add photos"), [file("a.jpg", await drawImage(page, "jpeg", "teal"))]);
    await expect(page.getByRole("img", { name: "Photo 1" })).toBeVisible();

    const allowUpload = await refuse(page, "**/v1/images");
    await button(page, "Create and open the sale").click();
    await expect(page.getByRole("alert")).toContainText(/Refused by the test.*No sale was created/);
    expect(await productsOf(cluster, "cap")).toEqual([]);
    await allowUpload();

    const allowPhotos = await refuse(page, "**/v1/products/cap.s/photos");
    await button(page, "Create and open the sale").click();
    await expect(page.getByRole("alert")).toContainText("The sale is created, but its photos are not saved");
    await expect(page.getByRole("link", { name: "go to the sale" })).toHaveAttribute("href", /groups\/cap$/);
    await inspect(page, "new-sale-failed");
    await allowPhotos();

    await button(page, "Try again").click();
    await expect(heading(page)).toHaveText("Cap");
    await expect(page.locator("img.sale-photo")).toHaveJSProperty("naturalWidth", 400);
});

test("a raffle whose creation was not confirmed keeps its entries", async ({ page, cluster }) => {
    await signIn(page, cluster, "#/sales/new");
    await describeSale(page, "Vase", [["", "5"]]);
    await page.getByLabel("Raffle").check();
    await enter(page, { "Entries close (Europe/Berlin)": "2030-11-27T10:00" });
    await page.route("**/v1/groups", async (route) => {
        await route.fetch();
        await route.fulfill({ status: 504, headers: { "Retry-After": "3600" } });
    });
    await button(page, "Create and open the sale").click();
    await expect(page.getByRole("alert")).toContainText("may be open");
    await expect(page.getByLabel("Title")).toBeDisabled();

    await enterDraw(cluster, "vase.item", "ann");
    await page.unroute("**/v1/groups");
    await button(page, "Try again").click();
    await expect(figure(page, "Entries").first()).toHaveText("1");
});

test("titles replace ids, and stay text", async ({ page, cluster }) => {
    await cluster.product("wh.m", { name: "Winter hoodie – M" });
    await cluster.product("wh.l", { name: "Winter hoodie – L" });
    await signIn(page, cluster, "#/sales");
    await page.getByRole("link", { name: "Winter hoodie wh", exact: true }).click();
    await expect(figure(page, "Limit per customer")).toContainText("None");
    await open(page, "Edit settings");
    await submit(page, "Save", { Title: MARKUP });
    await expect(heading(page)).toHaveText(MARKUP);

    for (const route of ["report", "photos", "codes", "cancellation"]) {
        await page.goto(`${cluster.adminUrl}/console#/products/${route}/wh`);
        await expect(page.locator("a.back"), route).toHaveText(MARKUP);
    }
    await page.goto(`${cluster.adminUrl}/console#/products?q=winter`);
    await page.reload();
    await expect(rowsOf(page, "Products").getByRole("link", { name: MARKUP })).toHaveCount(2);
    await inspect(page, "products-with-sales");
});

test("a sale can be created paused, with a title that gives no link, and only by an admin", async ({
    page,
    cluster,
}) => {
    await signIn(page, cluster, "#/sales/new");
    await describeSale(page, "限定スニーカー", [
        ["大", "1"],
        ["小", "2"],
    ]);
    await page.getByLabel("Create paused").check();
    await button(page, "Create sale").click();
    await expect(page.getByLabel("Link")).toBeFocused();
    await enter(page, { Link: "gentei", Description: "一人一足" });
    await enter(page, { Title: "限定スニーカー" });
    await button(page, "Create sale").click();
    await expect(heading(page)).toHaveText("限定スニーカー");
    expect(await productsOf(cluster, "gentei")).toMatchObject([
        { name: "限定スニーカー – 大", status: "paused" },
        { name: "限定スニーカー – 小", status: "paused" },
    ]);

    await expect(figure(page, "Description")).toHaveText("一人一足");

    await button(page, "Sign out").click();
    await signIn(page, cluster, "#/sales", "viewer");
    await expect(rowsOf(page, "Sales").filter({ hasText: "限定スニーカー" })).toContainText("Paused");
    await expect(page.locator("main .button")).toHaveText(["Search"]);
    await page.goto(`${cluster.adminUrl}/console#/sales/new`);
    await expect(page.getByText("Only an admin can create a sale")).toBeVisible();
});

test("an import asks how many one customer may buy in all", async ({ page, cluster }) => {
    const rows = Array.from({ length: 30 }, (_, index) => `P${index},Pair ${index},90,5,colour${index % 10}`);
    const buffer = Buffer.from(["sku,name,price,stock,group", ...rows].join("\n"));
    await signIn(page, cluster, "#/products/import");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "a.csv", mimeType: "text/csv", buffer });
    await enter(page, { Currency: "EUR" });
    await button(page, "Preview").click();
    await expect(page.getByText("One customer can buy 30 units")).toBeVisible();

    await button(page, "Back").click();
    await enter(page, { "Limit per customer": "2" });
    await inspect(page, "import-limit");
    await button(page, "Preview").click();
    await expect(page.getByText("The file has 10 sales")).toBeVisible();

    await button(page, "Back").click();
    await page.getByText("More options").click();
    await enter(page, { "One group": "pairs" });
    await button(page, "Preview").click();
    await expect(rowsOf(page, "Changes").first()).toContainText("2 per customer");
    await expect(page.getByText(/One customer can buy|The file has/)).toHaveCount(0);
    await button(page, "Import 30 products").click();
    await expect(page.getByText("Imported 30 products.")).toBeVisible();

    const products = await productsOf(cluster, "pairs");
    await reserve(cluster, products[0].id, "ann", 2);
    await expect(reserve(cluster, products[29].id, "ann")).rejects.toThrow("limit");

    // The limit is the sale's, so it covers a later product, and a later import does not warn.
    await cluster.product("pairs.late");
    await expect(reserve(cluster, "pairs.late", "ann")).rejects.toThrow("limit");
    await button(page, "Start another import").click();
    const more = Buffer.from("sku,name,price,stock\nQ1,Pair A,90,5\nQ2,Pair B,90,5");
    await page
        .getByLabel("File", { exact: true })
        .setInputFiles({ name: "b.csv", mimeType: "text/csv", buffer: more });
    await enter(page, { "Limit per customer": "" });
    await button(page, "Preview").click();
    await expect(button(page, "Import 2 products")).toBeVisible();
    await expect(page.getByText("One customer can buy")).toHaveCount(0);
});

test("a runner-up's offer is listed with its deadline", async ({ page, cluster }) => {
    await cluster.product("print.a1", { stock: 1, offer_seconds: 7200 });
    await enterShortDraw(cluster, "print.a1");
    await signIn(page, cluster, "#/products/draw/print", "viewer");
    const rows = rowsOf(page, "Raffle entries");
    await expect(rows.filter({ hasText: "Won" })).toContainText("Held");

    const [won] = (await listAll(cluster, "reservations", "print")).filter(isHeld);
    await cluster.call("DELETE", `/v1/reservations/${won.id}`);
    const offered = rows.filter({ hasText: "Offered" });
    await expect(offered).toContainText("Held");
    const [offer] = (await listAll(cluster, "reservations", "print")).filter(isHeld);
    const deadline = await page.evaluate(
        (time) => new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" }),
        offer.expires_at,
    );
    await expect(offered).toContainText(offer.buyer_id);
    await expect(offered.getByRole("cell").last()).toHaveText(deadline);
    await inspect(page, "entries-runner-up");
});

function isHeld({ status }: { status: string }) {
    return status === "held";
}

test("an address excludes its entrant, and an exclusion of nobody is no success", async ({
    page,
    cluster,
}) => {
    await cluster.product("lot.a");
    await cluster.call("PUT", "/v1/groups/lot/access", { mode: "draw", closes_at: "2030-11-27T10:00:00Z" });
    for (const buyer of ["email:sam@a.example", "kim@b.example", "ann@c.example"])
        await enterDraw(cluster, "lot.a", buyer);
    await signIn(page, cluster, "#/products/groups/lot");

    const dialog = await open(page, "Review entrants");
    await fill(page, { "Buyer ids": "nobody@a.example" });
    await button(page, "Exclude").click();
    await expect(dialog.getByRole("alert")).toContainText("Nobody was excluded");
    await submit(page, "Exclude", { "Buyer ids": "sam@a.example" });
    await expect(figure(page, "Excluded")).toHaveText("1");

    await open(page, "Review entrants");
    await fill(page, { "Buyer ids": "kim@b.example\nnobody@a.example\n@d.example" });
    await button(page, "Exclude").click();
    await expect(dialog.getByRole("status")).toContainText("Excluded 1 of 2 buyers");
    await submit(page, "Done");
    await page.getByRole("link", { name: "View raffle entries" }).click();
    await expect(rowsOf(page, "Raffle entries").filter({ hasText: "Entered" })).toHaveText([/ann@c.example/]);
});

test("a size keeps the SKU by which a count finds it", async ({ page, cluster }) => {
    await signIn(page, cluster, "#/sales");
    await page.getByRole("link", { name: "New sale" }).click();
    await describeSale(page, "Counted", [
        ["S", "3"],
        ["M", "5"],
    ]);
    await enter(page, { "SKU 1": "TEE-S", "SKU 2": " TEE-S" });
    await button(page, "Create and open the sale").click();
    await expect(page.getByLabel("SKU 1")).toHaveAccessibleDescription(/"TEE-S" occurs twice/);

    await enter(page, { "SKU 2": "" });
    await inspect(page, "new-sale-skus");
    await button(page, "Create and open the sale").click();
    await expect(heading(page)).toHaveText("Counted");
    expect(await productsOf(cluster, "counted")).toMatchObject([{ sku: null }, { sku: "TEE-S" }]);
});

test("the form survives Back, and refuses the SKU of a running product", async ({ page, cluster }) => {
    await cluster.product("running.s", { sku: "RUN-S" });
    await signIn(page, cluster, "#/sales");
    await page.getByRole("link", { name: "New sale" }).click();
    await describeSale(page, "Second run", [["S", "3"]]);
    await enter(page, { "SKU 1": "RUN-S" });

    await page.goBack();
    await page.getByRole("link", { name: "New sale" }).click();
    await expect(page.getByLabel("Title", { exact: true })).toHaveValue("Second run");
    await button(page, "Create and open the sale").click();
    await expect(page.getByText('The product running.s has the SKU "RUN-S"')).toBeVisible();

    await enter(page, { "SKU 1": "RUN2-S" });
    await button(page, "Create and open the sale").click();
    await expect(heading(page)).toHaveText("Second run");
    await page.getByRole("link", { name: "Sales", exact: true }).first().click();
    await page.getByRole("link", { name: "New sale" }).click();
    await expect(page.getByLabel("Title", { exact: true })).toHaveValue("");
});
