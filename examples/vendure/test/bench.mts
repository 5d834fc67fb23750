// Measures the servers' CPU time for each signed-in buyer who asks for a sold-out product.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { Flashsale } from "@flashsale/client";
import { Customer, Merchant, product } from "./people.mts";
import {
    forEach,
    signToken,
    startCluster,
    startPostgres,
    startProvider,
    stopAll,
    Vendure,
} from "./servers.mts";

const ROUNDS = Number(process.env.FLASHSALE_ROUNDS ?? 5);
const UNITS = 5;
const CONCURRENCY = 20;
/** The crowds differ so that each takes many of the kernel's ticks. */
const VENDURE_BUYERS = 200;
const FLASHSALE_BUYERS = 10_000;
const TICK_MS = 1000 / Number(execFileSync("getconf", ["CLK_TCK"]));

/** Returns the user and system time of a process and its children, including those that have exited. */
function cpuMs(pid: number): number {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? [];
    try {
        const own = fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) * TICK_MS, 0);
        return children.reduce((sum, child) => sum + cpuMs(Number(child)), own);
    } catch {
        // A child has just exited, and its time is now in the parent's.
        return cpuMs(pid);
    }
}

async function cpuMsPerBuyer<T>(pids: number[], buyers: T[], attempt: (buyer: T) => Promise<unknown>) {
    const total = () => pids.reduce((sum, pid) => sum + cpuMs(pid), 0);
    const before = total();
    await forEach(buyers, CONCURRENCY, attempt);
    return (total() - before) / buyers.length;
}

async function signIn(vendure: Vendure, count: number) {
    const customers = Array.from({ length: count }, () => new Customer(vendure));
    await forEach(customers, 4, (customer) => customer.signIn(randomUUID()));
    return customers;
}

try {
    const [postgres, cluster, provider] = await Promise.all([
        startPostgres(),
        startCluster(),
        startProvider(),
    ]);
    const providerUrl = provider.url;
    const alone = await Vendure.create(postgres, { database: "alone", providerUrl });
    const beside = await Vendure.create(postgres, {
        database: "beside",
        providerUrl,
        flashsale: cluster.pluginOptions(),
    });

    // The baseline is fair only if it also never oversells.
    const variant = await (await Merchant.signIn(alone)).createVariant("sneaker", UNITS);
    const racing = await signIn(alone, 60);
    await forEach(racing, 4, (customer) => customer.add(variant));
    await Promise.allSettled(racing.map((customer) => customer.checkout().then(() => customer.pay())));
    assert.equal(provider.ledger.size, UNITS);
    console.log(`Vendure alone sold ${UNITS} of ${UNITS} units to ${racing.length} concurrent checkouts.`);

    await cluster.admin.products.put("sneaker", {
        ...product(UNITS),
        max_per_buyer: UNITS,
        hold_seconds: 86_400,
    });
    await cluster.admin.forBuyer("winner").reservations.create("sneaker", { quantity: UNITS });

    const customers = await signIn(beside, VENDURE_BUYERS);
    const besidePids = [beside.pid, postgres.pid, ...cluster.nodes.map((node) => node.pid)];
    const rounds: Record<string, number>[] = [];
    // The first round only warms up.
    for (let round = 0; round <= ROUNDS; round++) {
        const vendure = await cpuMsPerBuyer(
            [alone.pid, postgres.pid],
            await signIn(alone, VENDURE_BUYERS),
            (customer) => assert.rejects(customer.add(variant), /INSUFFICIENT_STOCK/),
        );
        const crowd = Array.from({ length: FLASHSALE_BUYERS }, (_, index) => ({
            baseUrl: cluster.urls[index % cluster.urls.length],
            token: signToken(randomUUID()),
        }));
        const flashsale = await cpuMsPerBuyer(besidePids, crowd, (options) =>
            assert.rejects(new Flashsale(options).reservations.create("sneaker", { quantity: 1 }), {
                code: "sold_out",
            }),
        );
        const token = await cpuMsPerBuyer(besidePids, customers, (customer) =>
            customer.call("{ flashsaleToken }"),
        );
        if (round === 0) continue;
        rounds.push({
            "Vendure alone, ms": vendure,
            "flashsale, ms": flashsale,
            "flashsaleToken, ms": token,
            ratio: vendure / flashsale,
            "ratio with flashsaleToken": vendure / (flashsale + token),
        });
    }

    const table: Record<string, Record<string, number>> = {};
    for (const column of Object.keys(rounds[0]!)) {
        const values = rounds.map((round) => round[column]!).sort((a, b) => a - b);
        const median = (values[(ROUNDS - 1) >> 1]! + values[ROUNDS >> 1]!) / 2;
        const short = (value: number) => Number(value.toPrecision(3));
        table[column] = { median: short(median), min: short(values[0]!), max: short(values.at(-1)!) };
    }
    console.log(`CPU per refused buyer in ${ROUNDS} paired rounds:`);
    console.table(table);
} finally {
    await stopAll();
}
