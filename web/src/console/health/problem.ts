// Decides from the cluster's status what is wrong, which sales that stops, and what to do.

import type { ClusterStatus, NodeStatus, SaleStatus, ShardStatus } from "@flashsale/client";
import { count, dateTime, label } from "../../shared/format";
import { nodeNames } from "../audit";

const LISTED_SALES = 5;

export type Problem = {
    tone: "danger" | "warning";
    /** For the badge of the cluster page. */
    name: string;
    title: string;
    /** One paragraph each. */
    facts: string[];
    advice: string;
    /** Whether the console of another node may see a working cluster. */
    mayBeCutOff?: boolean;
};

export const hasLeader = ({ leader }: Pick<ShardStatus, "leader">): boolean => typeof leader === "number";

/** While replicas move, a quorum needs a majority of the old voters and one of the new. */
function hasQuorum({ members }: ShardStatus, nodes: NodeStatus[]): boolean {
    return ["leaving", "joining"].every((changing) => {
        const voters = members.filter(({ role }) => role === "voter" || role === changing);
        const present = voters.filter(({ node }) => nodes.some(({ id }) => id === node));
        return present.length * 2 > voters.length;
    });
}

/** Leaves out a shard that can elect a leader and had one at the previous poll, so that an election shows nothing. */
export function findStoppedShards(status: ClusterStatus, previous: ClusterStatus | undefined): ShardStatus[] {
    const reachable = status.nodes.filter((node) => node.reachable);
    const wasLeaderless = ({ id }: ShardStatus): boolean =>
        !!previous?.shards.some((shard) => shard.id === id && !hasLeader(shard));
    return status.shards.filter(
        (shard) => !hasLeader(shard) && (wasLeaderless(shard) || !hasQuorum(shard, reachable)),
    );
}

/** Returns the most urgent problem. */
export function findProblem(status: ClusterStatus, stopped: ShardStatus[]): Problem | undefined {
    if (stopped.length) return outage(status, stopped);
    return memoryShortage(status) ?? nodeFault(status);
}

function outage(status: ClusterStatus, stopped: ShardStatus[]): Problem {
    const { nodes, shards, answered_by } = status;
    const reachable = nodes.filter((node) => node.reachable);
    const scope = describeScope(status, stopped);
    const cause = `Shards without a leader: ${stopped.length} of ${shards.length}.`;
    const facts = [[...describeNodes(status), cause].join(" "), describeSales(status, stopped)];
    const common = { tone: "danger", name: "Unavailable", title: `${scope}.`, facts } as const;

    // During an upgrade, the answer can come from a node that lacks the field.
    const awaited = [...new Set(stopped.flatMap((shard) => shard.awaited_voters))].filter(Number.isInteger);
    if (awaited.length) {
        const advice = `A node dropped a damaged write after a crash, and ${nodeNames(awaited)} may have the only copy. Start every stopped node. If that is impossible, run “flashsale cluster accept-loss”, which can lose orders.`;
        return { ...common, name: "Waiting for a voter", advice };
    }
    if (stopped.every((shard) => hasQuorum(shard, reachable))) {
        const advice =
            "Enough nodes are running, but they have not elected a leader. Check the network between them, and their logs for a full disk. No order is lost.";
        return { ...common, advice };
    }

    const advice =
        "Start the stopped nodes. Sales then resume by themselves, and no order is lost. If the nodes are running, check the network between them.";
    if (reachable.length * 2 > nodes.length) return { ...common, advice };

    // A node in a minority cannot tell whether the others are down or are selling without it.
    const title = `${scope}, unless node ${answered_by} is only cut off from the others.`;
    return { ...common, title, advice, mayBeCutOff: true };
}

function describeScope({ shards, sales, sale_count }: ClusterStatus, stopped: ShardStatus[]): string {
    if (stopped.length === shards.length) return "All sales are stopped";
    const isHarmless = sales && sales.length === sale_count && !salesOn(stopped, sales).length;
    return isHarmless ? "Some shards are stopped" : "Some sales are stopped";
}

/** A shard takes new holds only while a quorum of its voters has room for them. */
function memoryShortage(status: ClusterStatus): Problem | undefined {
    const reachable = status.nodes.filter((node) => node.reachable);
    const withRoom = reachable.filter((node) => !node.short_of_memory);
    const full = status.shards.filter((shard) => hasQuorum(shard, reachable) && !hasQuorum(shard, withRoom));
    if (!full.length) return undefined;

    const hasStoppedNode = reachable.length < status.nodes.length;
    const cause = `Shards that refuse new holds and queue entries: ${full.length} of ${status.shards.length}. Existing holds can still be paid.`;
    return {
        tone: "danger",
        name: "No room for holds",
        title: "There is no room for new holds.",
        facts: [[...describeNodes(status), cause].join(" "), describeSales(status, full)],
        advice: `${hasStoppedNode ? "Start the stopped nodes. " : ""}Give the nodes more memory and raise “limits.memory_bytes”, one node at a time, or add storage nodes.`,
    };
}

function nodeFault(status: ClusterStatus): Problem | undefined {
    const { nodes, change } = status;
    const down = nodes.filter((node) => !node.reachable);
    const facts = describeNodes(status);
    if (!facts.length) return undefined;

    const common = { tone: "warning" as const, name: "Degraded", facts: [facts.join(" ")] };
    if (down.length && down.every((node) => node.evacuated) && !change) {
        const title = "Sales continue. The replicas have moved to other nodes.";
        const advice = "A node that returns gets a share again. If its machine is lost, remove the node.";
        return { ...common, name: "Node evacuated", title, advice };
    }

    const advice = down.length
        ? "Start a stopped node, and it catches up. If it is running, check its network. If its machine is lost, replace the node."
        : "Check the node’s disk, memory and log. It takes its share again once it has recovered.";
    return { ...common, title: "Sales continue, but the cluster tolerates fewer failures.", advice };
}

/** Returns a sentence for each fault of a node. */
function describeNodes({ nodes, answered_by }: ClusterStatus): string[] {
    const since = (time: string | null | undefined): string => (time ? ` since ${dateTime(time)}` : "");
    const sentences: string[] = [];

    const down = nodes.filter((node) => !node.reachable);
    if (down.length) {
        // All of them have been unreachable since the last one was lost.
        const times = down.map((node) => node.unreachable_since);
        const latest = times.every(Boolean) ? times.sort().at(-1) : undefined;
        const names = label(nodeNames(down.map(({ id }) => id)));
        const verb = down.length === 1 ? "has" : "have";
        sentences.push(`${names} ${verb} not responded to node ${answered_by}${since(latest)}.`);
    }

    for (const { id, degraded, degraded_since, cannot_heal } of nodes) {
        if (degraded) sentences.push(`Node ${id} has been degraded${since(degraded_since)}: ${degraded}.`);
        if (cannot_heal) sentences.push(`The cluster cannot heal node ${id}: ${cannot_heal}.`);
    }
    return sentences;
}

function describeSales({ sales, sale_count }: ClusterStatus, failed: ShardStatus[]): string {
    // During an upgrade, the answer can come from a node that lacks the field.
    if (!sales) return "This node’s release does not report which sales are affected.";

    const names = salesOn(failed, sales).map((sale) => {
        const isWhole = sale.shards.every((shard) => isAmong(shard, failed));
        return isWhole ? saleName(sale) : `part of ${saleName(sale)}`;
    });

    // Ended sales are last, so a list that reaches one has every running sale.
    const isCut = sale_count > sales.length && !sales.some(hasEnded);
    const limit = isCut ? ` among the ${sales.length} most active` : "";
    return `Affected sales${limit}: ${names.length ? abbreviate(names) : "none that is running or scheduled"}.`;
}

const isAmong = ({ id }: { id: number }, shards: ShardStatus[]): boolean =>
    shards.some((shard) => shard.id === id);

/** Returns the sales on these shards that buyers may still come for. */
export function salesOn(shards: ShardStatus[], sales: SaleStatus[]): SaleStatus[] {
    return sales.filter((sale) => !hasEnded(sale) && sale.shards.some((shard) => isAmong(shard, shards)));
}

function hasEnded({ status }: SaleStatus): boolean {
    return status === "closed" || status === "archived";
}

/** The console's pages name a sale by its group, and people know it by its title. */
function saleName({ group, title, name }: SaleStatus): string {
    return `${group} (“${title ?? name}”)`;
}

export function abbreviate(names: string[]): string {
    const listed = names.slice(0, LISTED_SALES).join(", ");
    return names.length > LISTED_SALES ? `${listed} and ${count(names.length - LISTED_SALES)} more` : listed;
}
