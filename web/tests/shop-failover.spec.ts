// The sale page while nodes fail.

import { Cluster, expect, inspect, test } from "./fixtures";
import { button, callSimulator, fillAddress, listAll, reach } from "./shop";

test("a checkout survives the loss of its node and of the leader, with one charge", async ({ page }) => {
    const cluster = await Cluster.up();
    try {
        await cluster.product("boots", { max_per_buyer: 3 });
        const { shard } = (await cluster.call("GET", "/v1/audit?product_id=boots")).shards[0];
        const leader = async (): Promise<number | null> =>
            (await cluster.call("GET", "/v1/cluster")).shards.find(({ id }: { id: number }) => id === shard)
                .leader;
        const own = ((await leader())! % 3) + 1;
        await page.goto(`${cluster.urls[own - 1]}/shop/boots`);
        await button(page, "Buy now").click();
        await fillAddress(page);

        cluster.kill(own);
        await expect(page.getByText("Reconnecting")).toBeVisible();
        await inspect(page, "reconnecting");
        await button(page, "Continue to payment").click();
        await cluster.start(own);
        await reach(page, "Payment");
        await expect(page.getByText("Reconnecting")).toBeHidden();

        // The leader dies just after it has accepted the payment, and the page never gets that response.
        const victim = (await leader())!;
        await page.route(
            "**/payment",
            async (route) => {
                expect((await route.fetch()).status()).toBe(202);
                cluster.kill(victim);
                await route.abort();
                if (victim === own) await cluster.start(own);
            },
            { times: 1 },
        );
        await button(page, "Pay €129.00").click();
        await reach(page, "Thank you for your order");

        cluster.adminUrl = cluster.urls[own - 1]!;
        await expect
            .poll(() => listAll(cluster, "orders", "boots"))
            .toMatchObject([{ quantity: 1, capture: "captured" }]);
        const lists = await Promise.all(
            [1, 2, 3, 4].map((account) => callSimulator(cluster, account, "/v1/charges")),
        );
        expect(lists.flatMap(({ data }) => data)).toMatchObject([{ amount_captured: 12900 }]);
    } finally {
        await cluster.stop();
    }
});

test("a lost quorum is called an interruption, and not a crowd", async ({ page }) => {
    const cluster = await Cluster.up();
    try {
        await cluster.product("boots");
        await page.goto(`${cluster.url}/shop/boots`);
        await button(page, "Buy now").click();
        await fillAddress(page);

        for (const node of [2, 3]) cluster.kill(node);
        await expect(page.getByText("The sale is interrupted. Your progress is saved.")).toBeVisible();
    } finally {
        await cluster.stop();
    }
});
