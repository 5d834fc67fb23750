// The recent changes of leader, with their causes.

import type { LeaderChange } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button } from "../../shared/controls";
import { exactTime } from "../../shared/format";
import { Section, Table } from "../kit";

const LISTED_CHANGES = 10;

const CAUSES: Record<string, string> = {
    exited: "The leader’s process exited",
    silent: "The leader was frozen or cut off, or its host was down",
    shutdown: "The leader was shutting down",
    balance: "The preferred leader took over",
    disk: "The leader’s disk was slow, stuck or failing",
    memory: "The leader was short of memory",
    links: "Another node had better links",
    membership: "The leader’s replica was moving",
    unknown: "No reachable node knows",
} satisfies Record<LeaderChange["cause"], string>;

export function LeaderChanges({ changes }: { changes: LeaderChange[] }): JSX.Element {
    const [showsAll, setShowsAll] = useState(false);
    const showAll = !showsAll && changes.length > LISTED_CHANGES && (
        <Button onClick={() => setShowsAll(true)}>Show all {changes.length}</Button>
    );
    return (
        <Section
            title="Changes of leader"
            description="Newest first. A node forgets them when it restarts."
            actions={showAll}
        >
            {changes.length ? (
                <Table
                    label="Changes of leader"
                    rows={showsAll ? changes : changes.slice(0, LISTED_CHANGES)}
                    rowKey={({ shard, term }) => `${shard}/${term}`}
                    columns={[
                        { header: "Time", cell: ({ at }) => exactTime(at) },
                        { header: "Shard", cell: ({ shard }) => `Shard ${shard}` },
                        { header: "From", cell: ({ from }) => from && `Node ${from}` },
                        { header: "To", cell: ({ to }) => `Node ${to}` },
                        { header: "Cause", cell: ({ cause }) => CAUSES[cause] ?? cause },
                    ]}
                />
            ) : (
                <p class="muted">The reachable nodes remember no change.</p>
            )}
        </Section>
    );
}
