// The live page's charts of stock, attempts and latency.

import type { JSX } from "preact";
import { count, label } from "../../shared/format";
import { nodeNames } from "../audit";
import { AMBER, Chart, clock, GRAY, GREEN, INDIGO, MIN_SPAN_SECONDS, RED, type Timeline } from "./chart";
import { addBuckets, quantile, type Sample, sum } from "./history";

const OUTCOME_COLORS: Record<string, string> = {
    granted: GREEN,
    replayed: "#0891b2",
    sold_out: GRAY,
    limit_reached: AMBER,
    not_admitted: INDIGO,
    unavailable: RED,
    outcome_unknown: "#c026d3",
    overloaded: "#7f1d1d",
};
const OTHER_COLORS = ["#0369a1", "#a16207", "#7c3aed", "#4d7c0f", "#1a1f36", "#f472b6"];

/** The samples of the period that the charts show. */
export type Period = { samples: Sample[]; timeline: Timeline };

/** Selects the last `seconds`. A shorter history fills the charts from the left. */
export function lastPeriod(all: Sample[], seconds: number): Period {
    const end = all.at(-1)?.time ?? Date.now() / 1000;
    const samples = all.filter(({ time }) => time >= end - seconds);
    const from = samples[0]?.time ?? end;
    const times = samples.map(({ time }) => time);
    const shaded = samples.map(({ notReached }) => notReached.length > 0);
    return { samples, timeline: { times, shaded, from, to: Math.max(end, from + MIN_SPAN_SECONDS) } };
}

export function StockChart({ period, group }: { period: Period; group: string }): JSX.Element {
    const rows = period.samples.map(({ stock }) => stock.find(([name]) => name === group));
    const first = rows.findIndex(Boolean);
    const [start, end] = [rows[first], rows.findLast(Boolean)];
    const change = (column: 1 | 3): string => {
        const [before, after] = [start?.[column] ?? 0, end?.[column] ?? 0];
        return before === after
            ? `stayed at ${count(after)}`
            : `went from ${count(before)} to ${count(after)}`;
    };
    const since = clock(period.timeline.times[first] ?? period.timeline.from);
    const values = (column: 1 | 2 | 3): (number | null)[] => rows.map((row) => row?.[column] ?? null);
    return (
        <Chart
            title="Stock"
            scope={group || "All products"}
            summary={`Since ${since}, available units ${change(1)} and sold units ${change(3)}.`}
            timeline={period.timeline}
            format={count}
            series={[
                { name: "Available", color: INDIGO, values: values(1) },
                { name: "Held", color: AMBER, values: values(2) },
                { name: "Sold", color: GREEN, values: values(3) },
            ]}
        />
    );
}

export function AttemptsChart({ period: { samples, timeline } }: { period: Period }): JSX.Element {
    const totals = new Map([["granted", 0]]);
    for (const [outcome, added] of samples.flatMap(({ traffic }) => Object.entries(traffic?.counts ?? {}))) {
        totals.set(outcome, (totals.get(outcome) ?? 0) + added);
    }
    const others = [...totals.keys()].filter((outcome) => !(outcome in OUTCOME_COLORS));
    const parts = [...totals].map(([outcome, total]) => `${count(total)} ${label(outcome).toLowerCase()}`);
    const peak = Math.max(...samples.map(({ traffic }) => sum(Object.values(traffic?.perSecond ?? {}))));
    const summary =
        peak > 0
            ? `In this period: ${parts.join(", ")}. The peak was ${rounded(peak)} per second.`
            : "No buyer tried to reserve or buy in this period.";
    const absent = [...new Set(samples.flatMap(({ notReached }) => notReached))].sort((a, b) => a - b);
    return (
        <Chart
            title="Attempts per second"
            scope="All products and nodes"
            summary={absent.length ? `${summary} Shaded: ${nodeNames(absent)} did not respond.` : summary}
            timeline={timeline}
            format={rounded}
            series={[...totals.keys()].map((outcome) => ({
                name: label(outcome),
                color:
                    OUTCOME_COLORS[outcome] ??
                    OTHER_COLORS[others.indexOf(outcome) % OTHER_COLORS.length] ??
                    GRAY,
                values: samples.map(({ traffic }) => traffic && (traffic.perSecond[outcome] ?? 0)),
            }))}
        />
    );
}

export function LatencyChart({ period, bounds }: { period: Period; bounds: number[] }): JSX.Element {
    const buckets = period.samples.map(({ traffic }) => traffic?.latencyBuckets ?? []);
    const values = (fraction: number): (number | null)[] =>
        buckets.map((one) => quantile(fraction, one, bounds));
    const all = buckets.reduce(addBuckets, []);
    const [p50, p99] = [quantile(0.5, all, bounds), quantile(0.99, all, bounds)];
    // The buckets are too wide for more digits.
    const format = (value: number): string =>
        `${value.toLocaleString(undefined, { maximumSignificantDigits: 2 })} ms`;
    return (
        <Chart
            title="Latency in milliseconds"
            scope="All products and nodes"
            summary={
                p50 === null || p99 === null
                    ? "Latency appears when buyers try to reserve or buy."
                    : `In this period, half of the attempts took under about ${format(p50)}, and 99% under about ${format(p99)}.`
            }
            timeline={period.timeline}
            format={format}
            series={[
                { name: "p50", color: INDIGO, values: values(0.5) },
                { name: "p99", color: AMBER, values: values(0.99) },
            ]}
        />
    );
}

function rounded(value: number): string {
    return value.toLocaleString(undefined, { maximumFractionDigits: value < 10 ? 1 : 0 });
}
