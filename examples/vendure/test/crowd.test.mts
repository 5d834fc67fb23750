import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Flashsale, FlashsaleError } from "@flashsale/client";
import { Customer, Merchant, product } from "./people.mts";
import {
    eventually,
    forEach,
    signToken,
    startCluster,
    startPostgres,
    startProvider,
    stopAll,
    Vendure,
} from "./servers.mts";

const BUYERS = Number(process.env.FLASHSALE_BUYERS ?? 2000);
const UNITS = Math.ceil(BUYERS / 40);

after(stopAll);

test(`${BUYERS} buyers leave the same ${UNITS} orders in both systems, despite a leader kill and a restart`, async () => {
    const [postgres, cluster, provider] = await Promise.all([
        startPostgres(),
        startCluster(),
        startProvider(),
    ]);
    const { admin } = cluster;
    await admin.products.put("sneaker", product(UNITS));

    const vendure = await Vendure.create(postgres, {
        database: "shop",
        providerUrl: provider.url,
        flashsale: cluster.pluginOptions(),
        hasOwnBuyerIds: true,
    });
    const merchant = await Merchant.signIn(vendure);
    // Only flashsale limits the sale.
    await merchant.mark(await merchant.createVariant("sneaker", BUYERS), "sneaker");

    // The API does not name a product's shard. It is the one whose log grows with the product's edits.
    const shards = async () => (await admin.cluster.retrieve()).shards;
    const before = await shards();
    for (let edit = 0; edit < 20; edit++) await admin.products.update("sneaker", { name: `Sneaker ${edit}` });
    const now = await shards();
    const length = (shard: (typeof now)[number]) =>
        Math.max(...shard.replicas.map((each) => each.last_log_index ?? 0));
    const growth = now.map((shard, index) => length(shard) - length(before[index]!));
    const leader = cluster.nodes.find(({ id }) => id === now[growth.indexOf(Math.max(...growth))]!.leader)!;

    let restart: Promise<unknown> | undefined;
    let paid = 0;

    /** Continues from the order's state after a failure, as a storefront does after a reload. */
    async function buy(name: string, reservation: string) {
        const customer = await eventually(() => new Customer(vendure).signIn(name), 300);
        let hasStartedPaying = false;
        await eventually(async () => {
            const cart = await customer.cart();
            if (hasStartedPaying && !cart) return;
            if (cart?.state !== "ArrangingPayment") {
                await customer.addReservation(reservation);
                await customer.checkout();
            }
            hasStartedPaying = true;
            await customer.pay();
        }, 300);
        if (++paid === Math.ceil(UNITS / 2)) restart = vendure.kill().then(() => vendure.start());
    }

    const purchases: Promise<void>[] = [];
    let refused = 0;
    const names = Array.from({ length: BUYERS }, (_, index) => `buyer-${index}`);
    await forEach(names, Math.ceil(BUYERS / 10), async (name) => {
        const first = Number(name.slice(6)) % cluster.urls.length;
        const baseUrl = [...cluster.urls.slice(first), ...cluster.urls.slice(0, first)];
        try {
            const sale = new Flashsale({ baseUrl, token: signToken(name) });
            purchases.push(buy(name, (await sale.reservations.create("sneaker", { quantity: 1 })).id));
            if (purchases.length === Math.ceil(UNITS / 2)) process.kill(leader.pid, "SIGKILL");
        } catch (error) {
            if (!(error instanceof FlashsaleError && error.code === "sold_out")) throw error;
            refused++;
        }
    });
    await Promise.all(purchases);
    assert(await restart);
    assert.throws(() => process.kill(leader.pid, 0));
    assert.equal(refused, BUYERS - UNITS);

    const sql = (query: string) => postgres.sql("shop", query);
    await eventually(() =>
        assert.equal(sql(`SELECT count(*) FROM flashsale_hold WHERE "dueAt" IS NOT NULL`), "0"),
    );
    const inVendure = sql(`
        SELECT o.code, c."firstName", l.quantity, o.state FROM "order" o
        JOIN customer c ON c.id = o."customerId" JOIN order_line l ON l."orderId" = o.id`).split("\n");
    const inFlashsale = await admin.orders.list({ consistent: true, limit: 100 }).toArray(BUYERS);
    assert.equal(inVendure.length, UNITS);
    assert.deepEqual(
        inFlashsale
            .map((each) => `${each.payment_id}|${each.buyer_id}|${each.quantity}|PaymentSettled`)
            .sort(),
        inVendure.sort(),
    );
    const { available, held, sold } = (await admin.products.retrieve("sneaker")).current_stock;
    assert.deepEqual({ available, held, sold }, { available: 0, held: 0, sold: UNITS });
    assert.deepEqual([...provider.ledger.keys()].sort(), inFlashsale.map((each) => each.payment_id).sort());
    assert.equal(sql("SELECT count(*) FROM customer"), String(UNITS), "refused buyers reached Vendure");
});
