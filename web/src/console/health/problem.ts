// Presents the problems that the cluster's status lists, with the sales that they stop.

import type { ClusterProblem, ClusterStatus, SaleStatus, ShardStatus } from "@flashsale/client";
import { count, dateTime, isolate, label, plural } from "../../shared/format";
import { nodeNames } from "../audit";

const LISTED_SALES = 5;

type Code = ClusterProblem["code"];

/** The most specific is first. */
const OUTAGES: Code[] = ["awaiting_voter", "no_quorum", "no_leader"];
const NODE_FAULTS: Code[] = [
    "node_unreachable",
    "waiting_to_rejoin",
    "cannot_heal",
    "node_evacuated",
    "node_degraded",
];
/** The banner has its own text for these, as for the two lists above. */
const OTHER_BANNERS: Code[] = ["no_memory", "cut_off", "paused", "open_buyers", "shared_address"];
/** Nothing else shows these until it is too late, so every page does. */
const SILENT_FAULTS: Code[] = [
    "backup_failing",
    "settings_differ",
    "recent_rejoin",
    "certificate_expires",
    "ca_expires",
];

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

function find(status: ClusterStatus | undefined, code: Code): ClusterProblem | undefined {
    return status?.problems.find((finding) => finding.code === code);
}

const isSilentFault = ({ code, severity }: ClusterProblem): boolean =>
    SILENT_FAULTS.includes(code) && severity !== "info";

export const findSilentFaults = (status: ClusterStatus): ClusterProblem[] =>
    status.problems.filter(isSilentFault);

/** Returns the problems that the banner leaves to the cluster page. */
export function findMinorProblems(status: ClusterStatus): ClusterProblem[] {
    const inBanner = [...OUTAGES, ...NODE_FAULTS, ...OTHER_BANNERS];
    return status.problems.filter((finding) => !inBanner.includes(finding.code) && !isSilentFault(finding));
}

/** Turns a cause or a remedy into a sentence. */
export function sentence(clause: string): string {
    return `${clause.charAt(0).toUpperCase()}${clause.slice(1).replaceAll(/`([^`]*)`/g, "“$1”")}.`;
}

/** Leaves out a shard that can elect a leader and had one at the previous poll, so that an election shows nothing. */
export function findStoppedShards(status: ClusterStatus, previous: ClusterStatus | undefined): ShardStatus[] {
    const wasLeaderless = ({ id }: ShardStatus): boolean =>
        !!previous?.shards.some((shard) => shard.id === id && !hasLeader(shard));
    const withoutQuorum = find(status, "no_quorum")?.shards ?? [];
    return status.shards.filter(
        (shard) => !hasLeader(shard) && (wasLeaderless(shard) || withoutQuorum.includes(shard.id)),
    );
}

/** Returns the most urgent problem. */
export function findProblem(status: ClusterStatus, stopped: ShardStatus[]): Problem | undefined {
    if (stopped.length) return outage(status, stopped);
    return memoryShortage(status) ?? nodeFault(status);
}

function outage(status: ClusterStatus, stopped: ShardStatus[]): Problem {
    const finding = OUTAGES.map((code) => find(status, code)).find(Boolean);
    const scope = describeScope(status, stopped);
    const causes = [`Shards without a leader: ${stopped.length} of ${status.shards.length}.`];
    if (finding?.cause && finding.code !== "no_quorum") causes.push(sentence(finding.cause));

    const facts = [[...describeNodes(status), ...causes].join(" "), describeSales(status, stopped)];
    const advice = sentence(finding?.remedy ?? "run `flashsale cluster status`");
    const common = { tone: "danger", name: "Unavailable", title: `${scope}.`, facts, advice } as const;
    if (finding?.code === "awaiting_voter") return { ...common, name: "Waiting for a voter" };
    if (!find(status, "cut_off")) return common;

    // A node in a minority cannot tell whether the others are down or are selling without it.
    const title = `${scope}, unless node ${status.answered_by} is only cut off from the others.`;
    return { ...common, title, mayBeCutOff: true };
}

function describeScope({ shards, sales, sale_count }: ClusterStatus, stopped: ShardStatus[]): string {
    if (stopped.length === shards.length) return "All sales are stopped";
    const isHarmless = sales && sales.length === sale_count && !salesOn(stopped, sales).length;
    return isHarmless ? "Some shards are stopped" : "Some sales are stopped";
}

function memoryShortage(status: ClusterStatus): Problem | undefined {
    const finding = find(status, "no_memory");
    if (!finding) return undefined;

    const full = status.shards.filter(({ id }) => finding.shards.includes(id));
    const cause = `Shards that refuse new holds and queue entries: ${full.length} of ${status.shards.length}. Existing holds can still be paid.`;
    const absent = status.problems.filter(({ code }) => code === "node_unreachable");
    return {
        tone: "danger",
        name: "No room for holds",
        title: "There is no room for new holds.",
        facts: [[...describeNodes(status), cause].join(" "), describeSales(status, full)],
        advice: [sentence(finding.remedy), ...absent.map(adviseOnNode)].join(" "),
    };
}

function adviseOnNode({ nodes, remedy }: ClusterProblem): string {
    return sentence(`${nodeNames(nodes)}: ${remedy}`);
}

function nodeFault(status: ClusterStatus): Problem | undefined {
    const isDown = (id: number): boolean => status.nodes.some((node) => node.id === id && !node.reachable);
    const faults = status.problems.filter(
        ({ code, nodes }) => NODE_FAULTS.includes(code) || (code === "link_down" && nodes.some(isDown)),
    );
    if (!faults.length) return undefined;

    const facts = [describeNodes(status).join(" ")].filter(Boolean);
    const common = { tone: "warning" as const, facts, advice: faults.map(adviseOnNode).join(" ") };
    if (faults.every(({ code }) => code === "node_evacuated") && !status.change) {
        const title = "Sales continue. The replicas have moved to other nodes.";
        return { ...common, name: "Node evacuated", title };
    }
    return {
        ...common,
        name: "Degraded",
        title: "Sales continue, but the cluster tolerates fewer failures.",
    };
}

/** Returns a sentence for each fault of a node. */
function describeNodes({ nodes, answered_by }: ClusterStatus): string[] {
    const since = (time: string | null | undefined): string => (time ? ` since ${dateTime(time)}` : "");
    const sentences: string[] = [];

    const down = nodes.filter((node) => !node.reachable && !node.waiting_to_rejoin);
    if (down.length) {
        // All of them have been unreachable since the last one was lost.
        const times = down.map((node) => node.unreachable_since);
        const latest = times.every(Boolean) ? times.sort().at(-1) : undefined;
        const names = label(nodeNames(down.map(({ id }) => id)));
        const verb = down.length === 1 ? "has" : "have";
        sentences.push(`${names} ${verb} not responded to node ${answered_by}${since(latest)}.`);
    }

    for (const { id, degraded, degraded_since, cannot_heal, waiting_to_rejoin } of nodes) {
        if (waiting_to_rejoin) sentences.push(`Node ${id} runs without its data, and waits to rejoin.`);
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
    return `${group} (“${isolate(title ?? name)}”)`;
}

/** `total` also counts the sales whose names are unknown. */
export function abbreviate(names: string[], total = names.length): string {
    if (names.length === 0) return total > 0 ? plural(total, "sale") : "";

    const listed = names.slice(0, LISTED_SALES);
    const rest = total - listed.length;
    return rest > 0 ? `${listed.join(", ")} and ${count(rest)} more` : listed.join(", ");
}
