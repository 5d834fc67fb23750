// The sale page while the sale changes under the buyer: products close or are archived, and times move.

import { open, signIn, submit } from "./console";
import { expect, inspect, test } from "./fixtures";
import { button, chosenOption, fillAddress, inSeconds, listAll, radio, reach, resume, step } from "./shop";

test("the page offers what is still on sale when a product closes", async ({ page, cluster }) => {
    await cluster.product("conf.early", { name: "Conference / Early bird" });
    await cluster.product("conf.regular", { name: "Conference / Regular" });
    await page.goto(`${cluster.url}/shop/conf`);
    await radio(page, "Early bird").check();
    await cluster.call("PATCH", "/v1/products/conf.early", { closes_at: inSeconds(0) });
    await expect(radio(page, "Early bird")).toBeDisabled();
    await expect(chosenOption(page)).toHaveCount(0);
    await page.goto(`${cluster.url}/shop/conf?product=conf.early`);
    await expect(page.getByRole("radio", { name: "Early bird" })).toBeDisabled();
    await inspect(page, "variant-closed");
    await expect(chosenOption(page)).toHaveCount(0);
    await radio(page, "Regular").check();
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    expect(await listAll(cluster, "reservations", "conf")).toMatchObject([{ product_id: "conf.regular" }]);
});

test("a queue for scheduled products has a countdown", async ({ page, cluster }) => {
    const { opens_at } = await cluster.product("gig", { opens_at: inSeconds(7200) });
    await signIn(page, cluster, "#/products/groups/gig");
    await (await open(page, "Change mode")).getByLabel("Queue", { exact: true }).check();
    await submit(page, "Save", { "Buyers admitted at once": "1" });
    const { queue } = await cluster.call("GET", "/v1/groups/gig/access");
    expect(queue).toMatchObject({ state: "scheduled", opens_at });

    await cluster.call("PUT", "/v1/groups/gig/access", {
        mode: "queue",
        max_active: 1,
        paused: true,
        opens_at: null,
    });
    await page.goto(`${cluster.url}/shop/gig`);
    await expect(page.locator(".countdown")).toHaveText(/^01hours5\dmin/);
    await button(page, "Join the queue").click();
    await reach(page, "You are in the queue");
    await expect(page.locator(".countdown")).toHaveText(/^01hours5\dmin/);
    await inspect(page, "queue-before-opening");
});

test("a buyer far back in the queue is told that stock is unlikely to last", async ({ page, cluster }) => {
    await cluster.product("rare", { stock: 2 });
    await cluster.call("PUT", "/v1/groups/rare/access", { mode: "queue", max_active: 1 });
    for (const buyer of ["a", "b", "c", "d"])
        await cluster.call("POST", "/v1/groups/rare/queue", undefined, { buyer });
    await page.goto(`${cluster.url}/shop/rare`);
    await expect(page.getByText("Stock is unlikely to last")).toBeVisible();
    await button(page, "Join the queue").click();
    await reach(page, "You are in the queue");
    await expect(page.getByText("Stock is unlikely to last")).toBeVisible();
    await inspect(page, "queue-unlikely");
    await cluster.call("POST", "/v1/products/rare/stock-adjustments", { delta: 50, reason: "more" });
    await expect(async () => {
        await resume(page);
        await expect(page.getByText("Estimated wait")).toBeVisible({ timeout: 1000 });
    }).toPass();
});

test("a buyer keeps a typed address, a hold and an order when the group is archived", async ({
    page,
    cluster,
}) => {
    await cluster.product("last", { name: "Last lamp" });
    await page.goto(`${cluster.url}/shop/last`);
    await button(page, "Buy now").click();
    await reach(page, "Shipping details");
    await fillAddress(page);
    await cluster.call("POST", "/v1/products/last/archive");
    await expect.poll(async () => (await fetch(`${cluster.url}/v1/shop/last`)).status).toBe(404);

    await page.reload();
    await expect(page.getByLabel("Address")).toHaveValue("Lindenstraße 12");
    await expect(page.getByText("Last lamp")).toBeVisible();
    await button(page, "Continue to payment").click();
    await button(page, "Pay €129.00").click();
    await reach(page, "Thank you for your order");
    await page.reload();
    await expect(step(page, "Thank you for your order")).toBeVisible();
    await expect(page.getByText("Last lamp")).toBeVisible();
    await inspect(page, "archived-order");
    expect(await listAll(cluster, "orders", "last")).toMatchObject([{ metadata: { city: "Berlin" } }]);
});

test("a full quota sells out a scheduled product, and the waitlist gets the freed seat", async ({
    page,
    cluster,
}) => {
    await cluster.product("unstocked", { stock: 0, opens_at: inSeconds(7200) });
    await page.goto(`${cluster.url}/shop/unstocked`);
    await expect(page.locator(".step h2")).toHaveText("The sale starts soon");

    await cluster.product("hall.door", { name: "Concert / Door", waitlist: true, opens_at: inSeconds(7200) });
    await cluster.product("hall.presale", { name: "Concert / Presale", opens_at: null });
    await cluster.call("PUT", "/v1/groups/hall/quotas/seats", {
        capacity: 1,
        products: ["hall.door", "hall.presale"],
    });
    const presale = "/v1/products/hall.presale";
    const hold = await cluster.call("POST", `${presale}/reservations`, { quantity: 1 }, { buyer: "other" });
    await page.goto(`${cluster.url}/shop/hall`);
    await expect(page.locator(".step h2")).toHaveText("Sold out");
    await expect(page.getByText("This waitlist gets no offers before")).toBeVisible();
    await inspect(page, "quota-later");

    await cluster.call("PATCH", presale, { waitlist: true });
    await page.goto(`${cluster.url}/shop/hall?product=hall.door`);
    await expect(page.getByText("This waitlist is for Concert / Presale at €129.00")).toBeVisible();
    await expect(step(page, "Sold out")).toBeVisible();
    await inspect(page, "quota-full");
    await button(page, "Join the waitlist").click();
    await reach(page, "You are on the waitlist");
    await expect(radio(page, "Presale")).toBeChecked();
    await cluster.call("DELETE", `/v1/reservations/${hold.id}`);
    await reach(page, "An item is available for you");
});

test("a queue with a full quota is sold out, and gets the freed seat", async ({ page, cluster }) => {
    await cluster.product("club.door", { name: "Door", opens_at: inSeconds(7200) });
    await cluster.product("club.presale", { name: "Presale", payment: "none", opens_at: null });
    const resize = (capacity: number) =>
        cluster.call("PUT", "/v1/groups/club/quotas/seats", {
            capacity,
            products: ["club.door", "club.presale"],
        });
    await resize(1);
    await cluster.call("POST", "/v1/products/club.presale/reservations", { quantity: 1 }, { buyer: "other" });
    await cluster.call("PUT", "/v1/groups/club/access", { mode: "queue", max_active: 1 });
    await page.goto(`${cluster.url}/shop/club`);
    await button(page, "Join the queue").click();
    await expect(page.getByText("You keep your place in the queue in case")).toBeVisible();
    await reach(page, "Sold out");
    await resize(2);
    await resume(page);
    await reach(page, "It’s your turn");
});

test("a sale without delivery asks for no address, and says when it is cancelled", async ({
    page,
    cluster,
}) => {
    await cluster.product("course", { name: "Online course" });
    await cluster.call("PATCH", "/v1/groups/course", {
        no_delivery: true,
        tax_country: "DE",
        tax_rates: { DE: 19, AT: 20 },
        tax_included: false,
    });
    await page.goto(`${cluster.url}/shop/course`);
    await expect(page.getByText("Plus tax")).toBeVisible();
    await button(page, "Buy now").click();
    await reach(page, "Contact details");
    await expect(page.locator(".totals > div")).toHaveText(["Tax (19%)€24.51", "Total€153.51"]);
    await expect(page.getByRole("main")).not.toContainText(/ship|address|country/i);
    await page.getByLabel("Email").fill("ann@example.com");
    await page.getByLabel("Full name").fill("Ann");
    await inspect(page, "no-delivery");
    await button(page, "Continue to payment").click();
    await button(page, "Pay €153.51").click();
    await reach(page, "Thank you for your order");
    const [{ metadata, number }] = await listAll(cluster, "orders", "course");
    expect(metadata).toEqual({ email: "ann@example.com", name: "Ann" });

    await cluster.call("POST", "/v1/groups/course/cancellation");
    await expect(page.getByText("This sale is cancelled")).toBeVisible();
    await page.reload();
    await expect(page.getByText(number)).toBeVisible();
    await expect(page.getByText("Your order is confirmed")).toBeHidden();
    await inspect(page, "sale-cancelled-order");
    await page.evaluate("localStorage.clear()");
    await page.reload();
    await expect(step(page, "This sale is cancelled")).toBeVisible();
    await inspect(page, "sale-cancelled");
});

test("a buyer on a waitlist lowers the quantity and keeps the place", async ({ page, cluster }) => {
    await cluster.product("seat", { stock: 0, waitlist: true, max_per_buyer: 2 });
    await page.goto(`${cluster.url}/shop/seat`);
    await page.getByLabel("Quantity").selectOption("2");
    await button(page, "Join the waitlist").click();
    await reach(page, "You are on the waitlist");
    await cluster.call("POST", "/v1/products/seat/waitlist", {}, { buyer: "later" });
    await inspect(page, "waitlist-for-two");
    await button(page, "Wait for 1 instead").click();
    await expect(page.getByText("For 2 items")).toBeHidden();
    await cluster.call("POST", "/v1/products/seat/stock-adjustments", { delta: 1, reason: "return" });
    await reach(page, "An item is available for you");
});

test("an entrant sees that a draw closes later, and can browse", async ({ page, cluster }) => {
    const closeAt = (closes_at: string) =>
        cluster.call("PUT", "/v1/groups/print/access", { mode: "draw", closes_at });
    for (const size of ["A2", "A3"]) await cluster.product(`print.${size}`, { name: `Print, ${size}` });
    await closeAt("2090-03-01T12:00:00Z");
    await page.goto(`${cluster.url}/shop/print`);
    await radio(page, "A2").check();
    await button(page, "Enter the draw").click();
    await expect(button(page, "Enter the draw")).toBeHidden();
    expect((await closeAt("2090-03-02T12:00:00Z")).draw.entries).toBe(1);
    await page.reload();
    await expect(page.getByText(/They were to close at .*Mar 1/)).toBeVisible();
    await radio(page, "A3").check();
    await expect(page.getByText("Your entry is for Print, A2.")).toBeVisible();
    await inspect(page, "draw-postponed");
});

test("another country clears the state, also in an address that was saved", async ({ page, cluster }) => {
    await cluster.product("mug");
    await page.goto(`${cluster.url}/shop/mug`);
    await button(page, "Buy now").click();
    await fillAddress(page);
    await page.getByLabel("Country or region").selectOption("United States");
    await page.getByLabel("State").fill("NY");
    await button(page, "Continue to payment").click();
    await reach(page, "Payment");

    await button(page, "Change contact details").click();
    await page.getByLabel("Country or region").selectOption("Austria");
    await button(page, "Continue to payment").click();
    await reach(page, "Payment");
    const [{ metadata }] = await listAll(cluster, "reservations", "mug");
    expect([metadata.country, metadata.state]).toEqual(["AT", undefined]);
});
