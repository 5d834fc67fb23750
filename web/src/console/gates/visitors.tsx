// A gate's charts, and the addresses with the most visitors.

import type { Gate } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Button } from "../../shared/controls";
import { count } from "../../shared/format";
import { client, type Column, Section, Table, useLoad, useSession } from "../kit";
import { AMBER, Chart, GRAY, GREEN, INDIGO, MIN_SPAN_SECONDS } from "../live/chart";
import { EvictDialog } from "./actions";

/** A rate is the mean over this many samples. */
const RATE_SAMPLES = 6;

export function GateCharts({ name }: { name: string }): JSX.Element {
    const load = useLoad(`${name}/history`, (signal) => client.gates.history(name, { signal }), {
        pollMs: 5000,
    });
    const samples = load.data?.data ?? [];
    const times = samples.map(({ time }) => Date.parse(time) / 1000);
    const from = times[0] ?? Date.now() / 1000;
    const timeline = { times, shaded: [], from, to: Math.max(times.at(-1) ?? 0, from + MIN_SPAN_SECONDS) };
    const shared = { timeline, scope: "Last hour", format: count };

    const perMinute = (total: "arrived_total" | "entered_total"): (number | null)[] =>
        samples.map((sample, index) => {
            const before = samples[Math.max(index - RATE_SAMPLES, 0)] ?? sample;
            const minutes = (Date.parse(sample.time) - Date.parse(before.time)) / 60_000;
            // The totals start again with a new opening time.
            const added = sample[total] - before[total];
            return minutes > 0 && added >= 0 ? Math.round(added / minutes) : null;
        });

    return (
        <div class="charts">
            <Chart
                {...shared}
                title="Visitors"
                summary="Absent visitors have stopped polling, and take no slots."
                series={[
                    { name: "Waiting", color: AMBER, values: samples.map(({ waiting }) => waiting) },
                    { name: "Absent", color: GRAY, values: samples.map(({ absent }) => absent) },
                    { name: "Active", color: GREEN, values: samples.map(({ active }) => active) },
                ]}
            />
            <Chart
                {...shared}
                title="Visitors per minute"
                summary="The line grows while arrivals exceed entries."
                series={[
                    { name: "Arrivals", color: INDIGO, values: perMinute("arrived_total") },
                    { name: "Entries", color: GREEN, values: perMinute("entered_total") },
                ]}
            />
        </div>
    );
}

export function LargestAddresses(props: { gate: Gate; onChange: () => void }): JSX.Element {
    const { canEdit } = useSession();
    const [evicted, setEvicted] = useState<string>();
    const rows = props.gate.status.largest_addresses;
    const columns: Column<(typeof rows)[number]>[] = [
        { header: "Address", cell: ({ address }) => address },
        { header: "Active", cell: ({ active }) => count(active), numeric: true },
        { header: "Waiting", cell: ({ waiting }) => count(waiting), numeric: true },
    ];
    if (canEdit)
        columns.push({
            header: "Action",
            cell: ({ address }) => <Button onClick={() => setEvicted(address)}>Evict</Button>,
            numeric: true,
        });

    return (
        <>
            {rows.length > 0 && (
                <Section
                    title="Largest addresses"
                    description="A campus or a mobile network can share one address."
                >
                    <Table
                        label="Largest addresses"
                        columns={columns}
                        rows={rows}
                        rowKey={({ address }) => address}
                    />
                </Section>
            )}
            {evicted && <EvictDialog {...props} address={evicted} onClose={() => setEvicted(undefined)} />}
        </>
    );
}
