// What the console tells the person on call while nodes fail.

import type { ClusterStatus } from "@flashsale/client";
import type { Page } from "@playwright/test";
import { figure, rowsOf, signIn } from "./console";
import { test as base, Cluster, expect, inspect, MARKUP } from "./fixtures";

/** Each test breaks a cluster of its own. */
const test = base.extend<{ nodeCount: number; victim: Cluster }>({
    nodeCount: 3,
    victim: async ({ nodeCount }, use) => {
        const cluster = await Cluster.up("--nodes", String(nodeCount), "--replicas", "3");
        await use(cluster);
        await cluster.stop();
    },
});

const banner = (page: Page) => page.getByRole("region", { name: "Cluster status" });
const navigation = (page: Page) => page.getByRole("navigation", { name: "Console" });
const open = (page: Page, name: string) => navigation(page).getByRole("link", { name }).click();

/** Waits until node 1 has learned of the group. */
async function shardOf(cluster: Cluster, group: string) {
    const read = (): Promise<ClusterStatus> => cluster.call("GET", `/v1/cluster?group=${group}`);
    await expect.poll(read).toMatchObject({ sales: [{ shards: [{ leader: expect.any(Number) }] }] });
    const { sales, shards } = await read();
    return shards.find(({ id }) => id === sales[0]!.shards[0]!.id)!;
}

test("without a quorum, every page says so, and none claims to be complete", async ({ page, victim }) => {
    await victim.product("gig", { name: MARKUP });
    await victim.product("gift", { name: "\u2069\u202eמתנה" });
    await signIn(page, victim, "#/alarms");
    await expect(page.getByText("No open alarms")).toBeVisible();
    await expect(banner(page)).toHaveCount(0);

    victim.kill(2);
    victim.kill(3);
    const alert = banner(page).getByRole("alert");
    await expect(alert).toContainText(
        /All sales are stopped.*Nodes 2 and 3 have not responded to node 1 since/,
    );
    await expect(alert).toContainText(/Affected sales: .*sample \(“A sample”\).*Start the stopped nodes/);
    await expect(alert).toContainText(MARKUP);
    await expect(alert).toContainText("gift (“\u2068מתנה\u2069”)");
    await expect(page.getByText("Cannot tell right now")).toBeVisible();
    await expect(page.getByText("No open alarms")).toHaveCount(0);
    await inspect(page, "outage-alarms");

    for (const link of await navigation(page).getByRole("link").all()) {
        await link.click();
        await expect(link).toHaveAttribute("aria-current", "page");
        await expect(alert).toContainText("All sales are stopped");
    }
    await expect(rowsOf(page, "Nodes").nth(1)).toContainText(/Unreachable since .*\d:\d\d:\d\d/);
    await inspect(page, "outage-cluster");

    await open(page, "Orders");
    await page.reload();
    await expect(page.getByText("Cannot tell right now")).toBeVisible();
    await expect(page.getByText("May be out of date", { exact: true })).toBeVisible();
    await inspect(page, "outage-orders");

    // The list is read again after the outage.
    const reread = page.waitForRequest(/\/v1\/orders\?.*consistent=true/);
    await victim.start(2);
    await reread;
    await expect(banner(page).getByRole("status")).toContainText(/Sales continue.*Node 3 has not responded/);
    await expect(page.getByText("No orders yet")).toBeVisible();
    await victim.start(3);
    await expect(banner(page)).toHaveCount(0);
});

test("every role can sign in on a node that is cut off, and is warned", async ({ page, context, victim }) => {
    const tokens = { admin: victim.token("admin"), service: victim.token("service") } as Record<
        string,
        string
    >;
    for (const role of ["viewer", "support", "stock"])
        tokens[role] = (await victim.call("POST", "/v1/tokens", { name: `On call, ${role}`, role })).token;

    try {
        for (const node of [2, 3]) victim.signal(node, "SIGSTOP");
        for (const [role, token] of Object.entries(tokens)) {
            await context.clearCookies();
            await page.goto("about:blank");
            await page.goto(`${victim.url}/console#token=${token}`);
            const warning = role === "stock" ? "all sales may be stopped" : "unless node 1 is only cut off";
            await expect(banner(page).getByRole("alert"), role).toContainText(warning);
            await expect(banner(page).getByRole("link", { name: "Node 2" })).toBeVisible();
        }
        await open(page, "Products");
        await expect(rowsOf(page, "Products")).toContainText("A sample");
        await inspect(page, "outage-stock-role");
    } finally {
        for (const node of [2, 3]) victim.signal(node, "SIGCONT");
    }
});

test("a sale names its leader, and the cluster page says why it changed", async ({ page, victim }) => {
    const { id, leader } = await shardOf(victim, "sample");
    victim.adminUrl = victim.urls[leader! % 3]!;
    // As for a sale that is not among the 100 most active.
    await page.route("**/v1/cluster", async (route) =>
        route.fulfill({ json: { ...(await (await route.fetch()).json()), sales: [] } }),
    );
    await signIn(page, victim, "#/products/items/sample");
    await expect(figure(page, "Shard")).toHaveText(`Shard ${id}, led by node ${leader}`);
    await inspect(page, "product-shard");
    await page.unrouteAll({ behavior: "wait" });

    victim.kill(leader!);
    const successor = new RegExp(`Shard ${id}, led by node [^${leader}]`);
    await page.getByRole("link", { name: "A sample", exact: true }).click();
    await expect(page.getByRole("link", { name: successor })).toBeVisible();
    await expect(banner(page).getByRole("status")).toContainText(`Node ${leader} has not responded`);
    await open(page, "Live");
    await expect(page.getByRole("link", { name: successor })).toBeVisible();
    await inspect(page, "node-down-live");

    await page.getByRole("link", { name: successor }).click();
    await expect(rowsOf(page, "Shards").nth(id)).toContainText("sample");
    const change = new RegExp(`Shard ${id}Node ${leader}Node \\dThe leader’s process exited`);
    await expect(page.getByRole("table", { name: "Changes of leader" })).toContainText(change);
    await inspect(page, "node-down-cluster");
});

test("an election shows no banner unless it lasts", async ({ page, victim }) => {
    // A real election is too short to be sure of meeting a poll, so the test answers each poll in turn.
    const healthy: ClusterStatus = await victim.call("GET", "/v1/cluster");
    const electing = {
        code: "no_leader",
        severity: "critical",
        cause: "the nodes have not elected a leader",
        remedy: "check the network",
        nodes: [],
        shards: healthy.shards.map(({ id }) => id),
    };
    const withLeader = (leader: number | null) => ({
        ...healthy,
        shards: healthy.shards.map((shard) => ({ ...shard, leader })),
        problems: leader ? [] : [electing],
    });
    let status = withLeader(null);
    let polls = 0;
    let allowedPolls = 1;
    await page.route("**/v1/cluster", async (route) => {
        const poll = ++polls;
        await expect.poll(() => allowedPolls).toBeGreaterThanOrEqual(poll);
        await route.fulfill({ json: status });
    });
    async function answer(leader: number | null, badge: string) {
        status = withLeader(leader);
        allowedPolls++;
        await expect(page.getByText(badge, { exact: true })).toBeVisible();
    }

    await signIn(page, victim, "#/cluster");
    await expect(page.getByText("Electing a leader")).toBeVisible();
    expect(await banner(page).count()).toBe(0);
    await answer(1, "Healthy");
    await answer(null, "Electing a leader");
    expect(await banner(page).count()).toBe(0);

    await answer(null, "Unavailable");
    await expect(banner(page)).toContainText(/All sales are stopped\..*have not elected a leader/);
    allowedPolls = Infinity;
    await page.unrouteAll({ behavior: "wait" });
});

test("failing backups are on every page, and differing settings on the cluster page", async ({
    page,
    victim,
}) => {
    await signIn(page, victim, "#/cluster");
    victim.kill(1);
    await expect(banner(page)).toContainText("is not responding");
    victim.launch(1, { FLASHSALE__BACKUP__URL: "not-mounted" });

    await expect(banner(page)).toContainText(
        /backups are failing: .*not-mounted.*no running node knows a good one/,
    );
    await expect(page.getByText(/Settings differ between node 1 and nodes 2, 3: “backup.url”/)).toBeVisible();
    await expect(page.getByText("Needs attention")).toBeVisible();
    await inspect(page, "failing-backups");
    await open(page, "Products");
    await expect(banner(page)).toContainText("backups are failing");
});

test("when its own node dies, the console links to the others", async ({ page, victim }) => {
    await page.goto(`${victim.url}/console#token=${victim.token("admin")}`);
    await open(page, "Alarms");
    await expect(page.getByText("No open alarms")).toBeVisible();

    victim.kill(1);
    await expect(banner(page)).toContainText("Node 1, which serves this console, is not responding");
    await expect(page.getByText("No open alarms")).toHaveCount(0);
    await inspect(page, "own-node-down");

    const link = banner(page).getByRole("link", { name: "Node 3" });
    await expect(link).toHaveAttribute("href", `${victim.urls[2]}/console`);
    await link.click();
    await expect(banner(page)).toContainText(/Sales continue.*Node 1 has not responded to node 3/);

    // The links outlast a reload, after which the node may fail before the session is known.
    await page.route("**/v1/session", (route) => route.abort());
    await page.reload();
    await expect(page.getByRole("alert").getByRole("link")).toHaveText(["Node 1", "Node 2"]);
    await inspect(page, "own-node-down-sign-in");
});

test("one node without memory is degraded, and two leave no room for holds", async ({ page, victim }) => {
    async function restartWithoutMemory(node: number) {
        victim.kill(node);
        await expect(rowsOf(page, "Nodes").nth(node - 1)).toContainText("Unreachable");
        victim.launch(node, { FLASHSALE__LIMITS__MEMORY_BYTES: String(16 * 2 ** 20) });
        await expect(rowsOf(page, "Nodes").nth(node - 1)).toContainText(/Degraded since .*\d:\d\d:\d\d/);
    }
    await signIn(page, victim, "#/cluster");

    await restartWithoutMemory(3);
    await expect(banner(page).getByRole("status")).toContainText(
        /Sales continue.*Node 3 has been degraded since/,
    );
    await inspect(page, "degraded-cluster");

    await restartWithoutMemory(2);
    await open(page, "Products");
    await expect(banner(page).getByRole("alert")).toContainText(/no room for new holds.*sample.*more memory/);
    const hold = victim.call("POST", "/v1/products/sample/reservations", { quantity: 1 }, { buyer: "alice" });
    await expect(hold).rejects.toThrow("overloaded");
    await inspect(page, "no-room");
});

test.describe("with five nodes", () => {
    test.use({ nodeCount: 5 });

    test("the banner names only the sales of the shards without a quorum", async ({ page, victim }) => {
        const votersOf = async (group: string) =>
            (await shardOf(victim, group)).members.map(({ node }) => node);
        const killed = (await votersOf("sample")).filter((node) => node !== 1).slice(0, 2);
        let survivor = "";
        for (let number = 0; !survivor; number++) {
            await victim.product(`gig${number}`);
            const voters = await votersOf(`gig${number}`);
            if (!killed.every((node) => voters.includes(node))) survivor = `gig${number}`;
        }
        await signIn(page, victim, "#/products");

        for (const node of killed) victim.kill(node);
        await expect(banner(page).getByRole("alert")).toContainText(/Some sales are stopped\..*sample/);
        await expect(banner(page)).not.toContainText(survivor);
        await inspect(page, "outage-partial");
    });
});
