// The cluster page: nodes, shards, changes of leader, the change in progress, event delivery and the audit.

import type {
    ClusterChangeStatus,
    ClusterStatus,
    NodeStatus,
    ShardMove,
    ShardStatus,
    SinkStatus,
} from "@flashsale/client";
import type { JSX } from "preact";
import { Badge, Notice, type Tone } from "../shared/controls";
import { count, exactTime, label } from "../shared/format";
import { AuditSection, nodeNames } from "./audit";
import { FindingNotices } from "./health/banner";
import { LeaderChanges } from "./health/leader-changes";
import { useHealth } from "./health/poll";
import { abbreviate, findMinorProblems, hasLeader, salesOn } from "./health/problem";
import { client, Loaded, PageHeader, Section, Table, useLoad } from "./kit";

/** The threshold of the alert in deploy/prometheus/alerts.yml. */
const LAGGING_ENTRIES = 1000;

const POLL = { pollMs: 2000 };
/** The threshold of the alert in deploy/prometheus/alerts.yml. */
const LAGGING_SECONDS = 15 * 60;
/** With more storage nodes, a column for each does not fit the page. */
const NODE_COLUMNS_MAX = 7;

export function ClusterPage(): JSX.Element {
    const { load: cluster, problem } = useHealth();
    const sinks = useLoad("sinks", (signal) => client.sinks.list({ signal, maxRetries: 0 }), POLL);
    const status = cluster.data;
    const health = problem ?? (status && assess(status));
    return (
        <>
            <PageHeader
                title="Cluster"
                badge={health && !cluster.error && <Badge tone={health.tone}>{health.name}</Badge>}
                description={status && `As seen by node ${status.answered_by}`}
            />
            {status && !cluster.error && <FindingNotices findings={findMinorProblems(status)} />}
            {status?.scheduled_backups === false && (
                <Notice tone="warning">
                    No scheduled backups are configured. If the disks are lost, so is every order since the
                    last manual backup. Add a [backup] section to each node's configuration.
                </Notice>
            )}
            {status?.backups?.last_good_at && (
                <p class="muted">The last good backup is from {exactTime(status.backups.last_good_at)}.</p>
            )}
            <Loaded load={cluster} rows={8}>
                {(status) => (
                    <>
                        {status.change && <Change change={status.change} />}
                        <Nodes status={status} />
                        <Shards status={status} />
                        {status.leader_changes && <LeaderChanges changes={status.leader_changes} />}
                        <Section title="Webhooks and sinks">
                            <Loaded load={cluster.error ? { ...sinks, error: undefined } : sinks} rows={1}>
                                {(list) => <Sinks sinks={list.sinks} />}
                            </Loaded>
                        </Section>
                    </>
                )}
            </Loaded>
            <AuditSection />
        </>
    );
}

/** Covers the states that have no `Problem`. */
function assess(status: ClusterStatus): { tone: Tone; name: string } {
    if (!status.shards.every(hasLeader)) return { tone: "info", name: "Electing a leader" };

    const findings = status.problems;
    if (findings.some(({ code }) => code === "wrong_log_time"))
        return { tone: "warning", name: "Wrong time" };
    if (status.change) return { tone: "info", name: "Moving replicas" };
    if (findings.some(({ code }) => code === "replica_behind"))
        return { tone: "warning", name: "Catching up" };
    if (findings.some(({ severity }) => severity !== "info"))
        return { tone: "warning", name: "Needs attention" };
    return { tone: "success", name: "Healthy" };
}

const STAGES: Record<ShardMove["stage"], string> = {
    waiting: "Waiting",
    adding: "Adding replicas",
    catching_up: "Catching up",
    handing_over: "Transferring leadership",
    swapping: "Changing voters",
    done: "Done",
};

function describeChange({ type, nodes, node, replicas }: ClusterChangeStatus): string {
    if (type === "abort") return "Aborting a change";
    if (type === "rejoin") return `Rejoining node ${node}`;
    if (type === "evacuate") return `Moving the replicas of node ${node}`;
    if (type === "readmit") return `Returning replicas to node ${node}`;
    const suffix = replicas ? `, with ${replicas} ${replicas === 1 ? "replica" : "replicas"} per shard` : "";
    if (nodes.length) return `Adding ${nodeNames(nodes.map(({ id }) => id))}${suffix}`;
    return node ? `Removing node ${node}` : `Rebalancing${suffix}`;
}

function describeStage({ stage, behind, reason }: ShardMove): string {
    const detail = behind ? `${count(behind)} behind` : reason;
    return detail ? `${STAGES[stage]}: ${detail}` : STAGES[stage];
}

function Change({ change }: { change: ClusterChangeStatus }): JSX.Element {
    const { moves, waiting, warnings } = change;
    const remaining = moves.filter(({ stage }) => stage !== "done");
    return (
        <Section
            title={describeChange(change)}
            description={`${moves.length - remaining.length} of ${moves.length} shards have moved. Sales continue meanwhile.`}
        >
            {waiting && <Notice tone="info">Waiting: {waiting}</Notice>}
            {warnings.map((warning) => (
                <Notice key={warning} tone="warning">
                    Warning: {warning}
                </Notice>
            ))}
            {remaining.length > 0 && (
                <Table
                    label="Remaining moves"
                    rows={remaining}
                    rowKey={({ shard }) => shard}
                    columns={[
                        { header: "Shard", cell: ({ shard }) => `Shard ${shard}` },
                        { header: "From", cell: ({ from }) => label(nodeNames(from)), secondary: true },
                        { header: "To", cell: ({ to }) => label(nodeNames(to)) },
                        { header: "Stage", cell: describeStage },
                    ]}
                />
            )}
        </Section>
    );
}

function Nodes({ status: { nodes, shards } }: { status: ClusterStatus }): JSX.Element {
    const led = (node: NodeStatus): number => shards.filter(({ leader }) => leader === node.id).length;
    const held = ({ id }: NodeStatus): number =>
        shards.filter(({ members }) => members.some(({ node }) => node === id)).length;
    const zoneColumn = { header: "Zone", cell: ({ zone }: NodeStatus) => zone, secondary: true };
    return (
        <Section title="Nodes">
            <Table
                label="Nodes"
                rows={nodes}
                rowKey={({ id }) => id}
                columns={[
                    {
                        header: "Node",
                        cell: ({ id, role }) => `Node ${id}${role === "gateway" ? " (gateway)" : ""}`,
                    },
                    { header: "Status", cell: (node) => <NodeState node={node} /> },
                    ...(nodes.some(({ zone }) => zone) ? [zoneColumn] : []),
                    { header: "HTTP address", cell: ({ http }) => http && <code>{http}</code> },
                    {
                        header: "Peer address",
                        cell: ({ peer }) => peer && <code>{peer}</code>,
                        secondary: true,
                    },
                    { header: "Replicas", cell: held, numeric: true, secondary: true },
                    { header: "Shards led", cell: led, numeric: true },
                ]}
            />
        </Section>
    );
}

function NodeState({ node }: { node: NodeStatus }): JSX.Element {
    if (node.reachable && !node.degraded) return <Badge tone="success">Up</Badge>;

    const since = node.reachable ? node.degraded_since : node.unreachable_since;
    return (
        <>
            {node.reachable ? (
                <Badge tone="warning">Degraded</Badge>
            ) : (
                <Badge tone="danger">{node.waiting_to_rejoin ? "Waiting to rejoin" : "Unreachable"}</Badge>
            )}{" "}
            {since && <span class="muted since">since {exactTime(since)}</span>}
        </>
    );
}

function Shards({
    status: { nodes, shards, sales, sales_per_shard },
}: {
    status: ClusterStatus;
}): JSX.Element {
    const groupsOn = (shard: ShardStatus): string[] =>
        salesOn([shard], sales ?? []).map(({ group }) => group);
    const nodeColumns = nodes
        .filter(({ role }) => role === "storage")
        .map(({ id }) => ({
            header: `Node ${id}`,
            cell: (shard: ShardStatus) => <Replica shard={shard} node={id} />,
        }));
    const listColumn = {
        header: "Replicas",
        cell: (shard: ShardStatus) =>
            shard.members.map(({ node }) => (
                <div key={node}>
                    Node {node}: <Replica shard={shard} node={node} />
                </div>
            )),
    };
    return (
        <Section
            title="Shards"
            description="Each shard stores some of the sales. Lag is counted in log entries."
        >
            <Table
                label="Shards"
                rows={shards}
                rowKey={({ id }) => id}
                columns={[
                    { header: "Shard", cell: ({ id }) => `Shard ${id}` },
                    {
                        header: "Leader",
                        cell: (shard) =>
                            hasLeader(shard) ? `Node ${shard.leader}` : <Badge tone="danger">None</Badge>,
                    },
                    {
                        header: "Sales",
                        cell: (shard) => abbreviate(groupsOn(shard), sales_per_shard?.[shard.id]),
                    },
                    { header: "Term", cell: ({ term }) => count(term), secondary: true },
                    ...(nodeColumns.length > NODE_COLUMNS_MAX ? [listColumn] : nodeColumns),
                ]}
            />
        </Section>
    );
}

function Replica({ shard, node }: { shard: ShardStatus; node: number }): JSX.Element {
    const role = shard.members.find((member) => member.node === node)?.role;
    const lag = shard.replicas.find((replica) => replica.node === node)?.lag;
    if (lag === undefined) return <span class="muted">{role ? "No response" : "Not a member"}</span>;
    // Lag is relative to the replicas that responded. Without a leader, all of those can be behind.
    const text = lag ? `${count(lag)} behind` : hasLeader(shard) ? "In sync" : "Waiting for a leader";
    return (
        <>
            {lag > LAGGING_ENTRIES ? <Badge tone="warning">{text}</Badge> : text}{" "}
            {role && role !== "voter" && <Badge tone="info">{label(role)}</Badge>}
        </>
    );
}

function Sinks({ sinks }: { sinks: SinkStatus[] }): JSX.Element {
    if (!sinks.length) return <p class="muted">The cluster's configuration has no webhook or sink.</p>;
    return (
        <>
            <Table
                label="Webhooks and sinks"
                rows={sinks}
                rowKey={({ name }) => name}
                columns={[
                    { header: "Name", cell: ({ name }) => name },
                    {
                        header: "Type",
                        cell: ({ type }) => (type === "postgres" ? "PostgreSQL" : label(type)),
                    },
                    { header: "Status", cell: (sink) => <SinkBadge sink={sink} /> },
                    { header: "Undelivered events", cell: (sink) => count(sink.lag_events), numeric: true },
                    {
                        header: "Oldest",
                        cell: (sink) => sink.lag_events > 0 && age(sink.lag_seconds),
                        numeric: true,
                    },
                    { header: "Missed events", cell: (sink) => count(sink.missed_events), numeric: true },
                ]}
            />
            {sinks.flatMap((sink) =>
                errorsOf(sink).map((error) => (
                    <p key={sink.name + error} class="notice" data-tone="danger">
                        <b>{sink.name}:</b> {error}. Delivery resumes once you repair the cause.
                    </p>
                )),
            )}
        </>
    );
}

function errorsOf(sink: SinkStatus): string[] {
    return [...new Set(sink.shards.flatMap(({ error }) => error ?? []))];
}

function SinkBadge({ sink }: { sink: SinkStatus }): JSX.Element {
    if (errorsOf(sink).length) return <Badge tone="danger">Failing</Badge>;
    if (sink.lag_seconds > LAGGING_SECONDS) return <Badge tone="warning">Lagging</Badge>;
    return sink.lag_events ? <Badge tone="info">Delivering</Badge> : <Badge tone="success">Up to date</Badge>;
}

function age(seconds: number): string {
    if (seconds < 120) return `${Math.round(seconds)} s`;
    return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3600)} h`;
}
