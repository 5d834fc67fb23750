// Judges the status of a node of 0.6.0 or earlier, which has no list of problems. One can answer during an upgrade.

import type { ClusterProblem, ClusterStatus, NodeStatus, ShardStatus } from "@flashsale/client";
import { count } from "../../shared/format";
import { nodeNames } from "../audit";

/** The thresholds of the alerts in deploy/prometheus/alerts.yml. */
export const LAGGING_ENTRIES = 1000;
const OFFSET_MILLIS_MAX = 5000;

export type Finding = Pick<ClusterProblem, "code" | "severity" | "cause" | "remedy" | "nodes" | "shards"> & {
    runbook?: string;
};

/** While replicas move, a quorum needs a majority of the old voters and one of the new. */
function hasQuorum({ members }: ShardStatus, nodes: NodeStatus[]): boolean {
    return ["leaving", "joining"].every((changing) => {
        const voters = members.filter(({ role }) => role === "voter" || role === changing);
        const present = voters.filter(({ node }) => nodes.some(({ id }) => id === node));
        return present.length * 2 > voters.length;
    });
}

export function judgeOlderNode(status: ClusterStatus): Finding[] {
    return [...judgeShards(status), ...judgeNodes(status)];
}

function judgeShards({ nodes, shards, answered_by }: ClusterStatus): Finding[] {
    const findings: Finding[] = [];
    function add(code: Finding["code"], failed: ShardStatus[], remedy: string): void {
        const ids = failed.map(({ id }) => id);
        if (ids.length)
            findings.push({ code, severity: "critical", cause: "", remedy, nodes: [], shards: ids });
    }

    const reachable = nodes.filter((node) => node.reachable);
    const withQuorum = shards.filter((shard) => hasQuorum(shard, reachable));
    const withoutQuorum = shards.filter((shard) => !withQuorum.includes(shard));
    add("no_quorum", withoutQuorum, "start the stopped nodes, or restore the network between them");

    // A node of 0.5.0 lacks the field.
    const waiting = shards.filter((shard) => shard.awaited_voters?.length);
    const awaited = nodeNames([...new Set(waiting.flatMap((shard) => shard.awaited_voters))]);
    const acceptLoss = "run `flashsale cluster accept-loss`, which can lose orders";
    add("awaiting_voter", waiting, `start ${awaited} or, if that is impossible, ${acceptLoss}`);

    const electing = withQuorum.filter(({ leader }) => typeof leader !== "number");
    add("no_leader", electing, "check the network between the nodes");

    const withRoom = reachable.filter((node) => !node.short_of_memory);
    const full = withQuorum.filter((shard) => !hasQuorum(shard, withRoom));
    add("no_memory", full, "give the nodes more memory, and raise `limits.memory_bytes` if it is set");

    if (withoutQuorum.length && reachable.length * 2 <= nodes.length) {
        const cause = `node ${answered_by} cannot reach most nodes`;
        const remedy = "ask one of them for its status";
        findings.push({ code: "cut_off", severity: "warning", cause, remedy, nodes: [], shards: [] });
    }
    return findings;
}

function judgeNodes({ nodes, shards, change }: ClusterStatus): Finding[] {
    const findings: Finding[] = [];
    function add(code: Finding["code"], ids: number[], remedy: string, cause = ""): void {
        findings.push({ code, severity: "warning", cause, remedy, nodes: ids, shards: [] });
    }

    const replicas = shards.flatMap((shard) => shard.replicas);
    for (const { id, reachable, evacuated, degraded, cannot_heal } of nodes) {
        if (cannot_heal) add("cannot_heal", [id], "remove that obstacle, and healing goes on");
        else if (!reachable && evacuated) add("node_evacuated", [id], "start it, or remove it if it is lost");
        else if (!reachable) add("node_unreachable", [id], "start it, or replace it if it is lost");
        if (degraded) add("node_degraded", [id], "check its disk, memory and log");

        if (!change && replicas.some(({ node, lag }) => node === id && lag > LAGGING_ENTRIES))
            add("replica_behind", [id], "if that lasts, check its disk and CPU", `node ${id} is behind`);
    }

    const offsets = shards.map((shard) => shard.log_time_offset_millis ?? 0);
    const offset = offsets.find((millis) => Math.abs(millis) > OFFSET_MILLIS_MAX);
    if (offset) {
        const [effect, command] =
            offset > 0 ? ["early", "restore --reset-log-time"] : ["late", "cluster advance-time"];
        const cause = `sales open ${count(Math.round(Math.abs(offset) / 1000))} seconds ${effect}`;
        add("wrong_log_time", [], `if the nodes’ clocks are right, run \`flashsale ${command}\``, cause);
    }
    return findings;
}
