// Running a sale from its page in the console.

import type { Page } from "@playwright/test";
import { figure, fill, loseResponses, open, rowsOf, signIn, submit } from "./console";
import { type Cluster, expect, inspect, test } from "./fixtures";
import { enterShortDraw, uploadImage } from "./shop";

test.use({ viewport: { width: 1366, height: 850 } });

const overview = (page: Page) => page.getByRole("region", { name: "State" });
const price = { amount: 2500, currency: "eur" };

async function expectState(page: Page, state: string, mainAction: string) {
    await expect(overview(page).getByRole("heading")).toHaveText(state);
    await expect(page.locator("main .primary")).toHaveText([mainAction]);
}

/** Creates a sale of two sizes, and opens its page. `fields` overrides the defaults. */
async function openSale(page: Page, cluster: Cluster, group: string, fields = {}) {
    const products = ["S", "M"].map((size, position) => ({
        id: `${group}.${size.toLowerCase()}`,
        name: `Tee – ${size}`,
        price,
        stock: 5,
        position,
        payment: "none",
    }));
    const settings = { title: "Tour tee", max_per_buyer: 2 };
    await cluster.call("POST", "/v1/groups", { group, products, settings, ...fields });
    const { id } = await uploadImage(page, cluster, 300, 300);
    await cluster.call("PUT", `/v1/products/${group}.s/photos`, { photos: [id] });
    await signIn(page, cluster, `#/products/groups/${group}`);
}

const reserve = (cluster: Cluster, id: string, buyer: string, quantity = 1) =>
    cluster.call("POST", `/v1/products/${id}/reservations`, { quantity }, { buyer });

const RAFFLE = {
    opens_at: "2030-10-21T08:00:00Z",
    access: { mode: "draw", closes_at: "2030-10-24T16:00:00Z" },
};

test("a sale is postponed, opened, extended, repriced, paused and ended on its page", async ({
    page,
    cluster,
}) => {
    await openSale(page, cluster, "tee", { opens_at: "2030-07-01T16:00:00Z" });
    await expectState(page, "Scheduled", "Schedule");
    await expect(page.getByText("Buyers get no mail.")).toBeInViewport();
    await inspect(page, "sale-scheduled");

    await open(page, "Schedule");
    await submit(page, "Save schedule", { "Opens (Europe/Berlin)": "2030-07-08T18:00" });
    await expect(overview(page)).toContainText("Opens on Jul 8, 2030, 6:00 PM");

    const dialog = await open(page, "Add a size");
    await fill(page, { Size: "m", Stock: "3" });
    await dialog.getByRole("button", { name: "Add size" }).click();
    await expect(dialog).toContainText("The sale has this size");
    await fill(page, { Size: "L" });
    await inspect(page, "sale-add-size");
    await loseResponses(page, "**/v1/products/tee.l", 1);
    await submit(page, "Add size");
    await expect(rowsOf(page, "Products")).toHaveText([/^Tee – S/, /^Tee – M/, /^Tee – L.*Jul 8.*€25\.00/]);

    await open(page, "Schedule");
    await submit(page, "Open the sale now", { "Opens (Europe/Berlin)": "" });
    await expectState(page, "On sale", "Pause sale");
    await reserve(cluster, "tee.l", "ann", 2);
    await expect(reserve(cluster, "tee.s", "ann")).rejects.toThrow("limit");
    await expect(figure(page, "Sold")).toHaveText("2");
    await expect(figure(page, "Revenue")).toHaveText("€50.00");
    await expect(page.getByLabel("Sale page")).toBeInViewport();
    await inspect(page, "sale-on-sale");

    await open(page, "Change prices");
    await inspect(page, "sale-prices");
    await submit(page, "Save", { Price: "19,90" });
    await expect(rowsOf(page, "Products").filter({ hasText: "€19.90" })).toHaveCount(3);

    await open(page, "Pause sale");
    await submit(page, "Pause sale");
    await expectState(page, "Paused", "Resume sale");
    await expect(page.getByRole("button", { name: "Pause sale" })).toHaveCount(0);
    await inspect(page, "sale-paused");
    await open(page, "Add a size");
    await submit(page, "Add size", { Size: "XL", Stock: "1" });
    await expect(reserve(cluster, "tee.xl", "ben")).rejects.toThrow("paused");

    // The sale must end now, whatever the browser's clock says.
    await page.clock.setSystemTime(Date.now() + 3_600_000);
    await open(page, "End sale");
    await submit(page, "End sale");
    await expectState(page, "Ended", "Report");
    const { closes_at } = await cluster.call("GET", "/v1/products/tee.xl");
    expect(Date.parse(closes_at)).toBeLessThanOrEqual(Date.now());
    await inspect(page, "sale-ended");
});

test("a raffle moves with its sale, and once it has entries, only its closing does", async ({
    page,
    cluster,
}) => {
    const draw = async () => (await cluster.call("GET", "/v1/groups/lot/access")).draw;
    await openSale(page, cluster, "lot", RAFFLE);

    // The clocks change in this week, and the closing keeps its time of day.
    const dialog = await open(page, "Schedule");
    await fill(page, { "Entries open (Europe/Berlin)": "2030-10-26T10:00" });
    await expect(dialog.getByLabel("Entries close")).toHaveValue("2030-10-29T18:00");
    await inspect(page, "sale-postpone-raffle");
    await submit(page, "Save schedule");
    expect(await draw()).toMatchObject({
        opens_at: "2030-10-26T08:00:00.000Z",
        closes_at: "2030-10-29T17:00:00.000Z",
    });

    await expect(overview(page)).toContainText("Entries open on Oct 26");
    await open(page, "Schedule");
    await submit(page, "Open the sale now", {
        "Entries close (Europe/Berlin)": "2030-11-01T18:00",
        "Entries open (Europe/Berlin)": "",
    });
    await expectState(page, "Entries open", "Schedule");
    await cluster.call("POST", "/v1/groups/lot/draw/entries", { product_id: "lot.s" }, { buyer: "ann" });
    await expect(figure(page, "Entries").first()).toHaveText("1");
    await inspect(page, "sale-entries-open");

    await open(page, "Schedule");
    await expect(dialog.getByLabel("Entries open")).toHaveCount(0);
    await submit(page, "Save schedule", { "Entries close (Europe/Berlin)": "2030-11-08T18:00" });
    expect(await draw()).toMatchObject({ entries: 1, status: "open", closes_at: "2030-11-08T17:00:00.000Z" });

    await expect(await open(page, "End sale")).toContainText("nobody wins");
    await inspect(page, "sale-end-raffle");
    await submit(page, "End sale");
    await expectState(page, "Ended", "Report");
    expect(await draw()).toBeNull();
    await expect(reserve(cluster, "lot.s", "ben")).rejects.toThrow(/ended|closed/);
});

test("a changed closing leaves a presale's opening alone", async ({ page, cluster }) => {
    const openings = { "pre.s": "2030-03-10T09:00:00.000Z", "pre.vip": "2030-03-01T09:00:00.000Z" };
    await openSale(page, cluster, "pre", { opens_at: openings["pre.s"] });
    await cluster.product("pre.vip", { opens_at: openings["pre.vip"], requires_code: true });
    await page.reload();

    const dialog = await open(page, "Schedule");
    await expect(dialog.getByLabel("Opens")).toHaveValue("2030-03-10T10:00");
    await submit(page, "Save schedule", { "Closes (Europe/Berlin)": "2030-04-01T10:00" });
    for (const [id, opens_at] of Object.entries(openings)) {
        const closes_at = "2030-04-01T08:00:00.000Z";
        expect(await cluster.call("GET", `/v1/products/${id}`)).toMatchObject({ opens_at, closes_at });
    }

    await open(page, "Schedule");
    await fill(page, { "Opens (Europe/Berlin)": "2030-03-11T10:00" });
    await expect(dialog).toContainText("The products have different times");

    await page.goto(`${cluster.adminUrl}/console#/products/items/pre.s`);
    await expect(figure(page, "Limit per customer in all sizes")).toHaveText("2");
});

test("opening a sale now opens its queue, which keeps its settings", async ({ page, cluster }) => {
    const settings = { max_active: 7, admit_per_minute: 30, message: "Soon" };
    const access = { mode: "queue", ...settings };
    await openSale(page, cluster, "line", { opens_at: "2030-03-10T09:00:00Z", access });

    const dialog = await open(page, "Schedule");
    await fill(page, { "Opens (Europe/Berlin)": "" });
    await dialog.getByLabel("The queue opens at the same time").uncheck();
    await expect(dialog).toContainText("only the buyers of a presale");
    await dialog.getByLabel("The queue opens at the same time").check();
    await inspect(page, "sale-open-queue");
    await submit(page, "Open the sale now");

    await expectState(page, "On sale", "Pause sale");
    const { queue } = await cluster.call("GET", "/v1/groups/line/access");
    expect(queue).toMatchObject({ ...settings, state: "admitting" });
});

test("opening a paused sale resumes it, but not its draft", async ({ page, cluster }) => {
    await openSale(page, cluster, "soon", { opens_at: "2030-03-10T09:00:00Z" });
    await cluster.product("soon.next", { name: "Next tee", draft: true });
    await cluster.call("POST", "/v1/groups/soon/pause");
    await page.reload();

    const dialog = await open(page, "Schedule");
    await fill(page, { "Opens (Europe/Berlin)": "" });
    await expect(dialog).toContainText("This also resumes the sale");
    await submit(page, "Open the sale now");
    await expectState(page, "On sale", "Pause sale");
    await reserve(cluster, "soon.s", "ann");
    await expect(reserve(cluster, "soon.next", "ben")).rejects.toThrow("not_found");
    await expect(rowsOf(page, "Products").filter({ hasText: "Next tee" })).toContainText("Draft");

    await page.getByRole("link", { name: "Next tee" }).click();
    await open(page, "Publish");
    await submit(page, "Publish");
    await reserve(cluster, "soon.next", "ben");
});

test("an ended sale reopens with a later closing, and its early price stays closed", async ({
    page,
    cluster,
}) => {
    await openSale(page, cluster, "gig", { opens_at: "2020-01-01T09:00:00Z" });
    await cluster.product("gig.early", { stock: 50, closes_at: "2020-02-01T09:00:00Z" });
    await cluster.call("POST", "/v1/groups/gig/schedule", { closes_at: "2020-03-01T09:00:00Z" });
    await page.reload();
    await expectState(page, "Ended", "Report");

    const dialog = await open(page, "Schedule");
    await dialog.getByRole("button", { name: "Save schedule" }).click();
    await expect(dialog).toContainText("The sale has ended");
    await submit(page, "Open the sale now", { "Closes (Europe/Berlin)": "2030-03-01T10:00" });

    await expectState(page, "On sale", "Pause sale");
    await expect(figure(page, "Available").first()).toHaveText("10");
    await expect(reserve(cluster, "gig.early", "ann")).rejects.toThrow(/ended|closed/);
});

test("a paused raffle says so", async ({ page, cluster }) => {
    await openSale(page, cluster, "halt", { access: RAFFLE.access });
    await expectState(page, "Entries open", "Schedule");
    await open(page, "Pause sale");
    await submit(page, "Pause sale");
    await expectState(page, "Paused", "Resume sale");
    await expect(overview(page)).toContainText("The raffle goes on");
});

test("a sale ends before its opening, and a drawn one offers its rest", async ({ page, cluster }) => {
    await openSale(page, cluster, "early", RAFFLE);
    await open(page, "End sale");
    await submit(page, "End sale");
    await expectState(page, "Ended", "Report");

    await cluster.product("rest.a");
    await enterShortDraw(cluster, "rest.a");
    await page.goto(`${cluster.adminUrl}/console#/products/groups/rest`);
    await expectState(page, "Drawn", "Sell the rest");
    await inspect(page, "sale-drawn");
});

test("warnings about the setup come with their remedies", async ({ page, cluster }) => {
    const opens_at = "2030-07-01T16:00:00Z";
    await cluster.product("old.s", { name: "Cap, S", opens_at, max_per_buyer: 2, max_per_buyer_in_group: 2 });
    await cluster.product("old.m", { name: "Cap, M", opens_at, paused: true, max_per_buyer_in_group: null });
    await signIn(page, cluster, "#/products/groups/old");
    const warnings = page.locator(".setup-warnings li");
    await expect(warnings).toContainText([/test mode/, /paused/, /no mail/, /no limit/]);
    await inspect(page, "sale-warnings");

    await open(page, "Resume all");
    await submit(page, "Resume sale");
    await open(page, "Set a limit");
    await submit(page, "Save", { "Limit per customer": "3" });
    await expect(warnings).toHaveText([/test mode/, /no mail/]);

    // A product's own limit stays, and the other follows the sale.
    await expect(figure(page, "Limit per customer")).toHaveText(
        "3 units in all. A lower limit applies to 1 product.",
    );
    expect(await cluster.call("GET", "/v1/products/old.s")).toMatchObject({
        max_per_buyer: 2,
        max_per_buyer_in_group: null,
    });
    expect(await cluster.call("GET", "/v1/products/old.m")).toMatchObject({ max_per_buyer: 3 });
});

test("a sale can be paused through a node that lags behind", async ({ page, cluster }) => {
    await page.route("**/v1/groups/legacy", async (route) => {
        const json = await (await route.fetch()).json();
        for (const field of ["state", "totals", "setup_warnings", "max_per_buyer"]) delete json[field];
        await route.fulfill({ json });
    });
    await openSale(page, cluster, "legacy");
    await expect(overview(page)).toContainText("State unknown");

    await open(page, "Pause sale");
    await submit(page, "Pause sale");
    await expect(page.getByRole("button", { name: "Resume sale" })).toBeVisible();
    await page.unrouteAll({ behavior: "ignoreErrors" });
});
