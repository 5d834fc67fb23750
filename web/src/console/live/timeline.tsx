// Charts of the timelines in sale reports. Unlike the other charts, they do not depend on an open tab.

import type { SaleReport } from "@flashsale/client";
import type { JSX } from "preact";
import { count, dateTime } from "../../shared/format";
import { AMBER, Chart, GRAY, GREEN, INDIGO, MIN_SPAN_SECONDS, RED } from "./chart";
import { sum } from "./history";

type Total = "refused" | "held" | "ordered" | "expired" | "cancelled";

type Props = {
    reports: SaleReport[];
    scope: string;
    /** Shows only this much of the start, because a rush of one minute is invisible among weeks. */
    seconds?: number;
};

export function TimelineCharts({ reports, scope, seconds = Infinity }: Props): JSX.Element {
    const timelines = reports.map(({ timeline }) =>
        timeline.map((point) => ({ ...point, time: Date.parse(point.at) / 1000 })),
    );
    const all = [...new Set(timelines.flat().map(({ time }) => time))].sort((a, b) => a - b);
    const from = all[0] ?? Date.now() / 1000;
    const to = Math.min(Math.max(all.at(-1) ?? 0, from + MIN_SPAN_SECONDS), from + seconds);
    const times = all.length ? [...all.filter((time) => time < to), to] : [];
    const rows = times.map((time) =>
        timelines.map((points) => points.findLast((point) => point.time <= time)),
    );
    const series = (name: string, color: string, total: Total) => ({
        name,
        color,
        values: rows.map((points) => sum(points.map((point) => point?.[total] ?? 0))),
    });
    const timeline = { times, shaded: [], from, to };
    const summary = times.length
        ? `Totals from ${dateTime(from * 1000)} to ${dateTime(to * 1000)}.`
        : "No buyer has tried to reserve or buy yet.";
    const shared = { scope, summary, timeline, format: count, stepped: true };
    return (
        <>
            <Chart
                title="Holds and orders"
                {...shared}
                series={[
                    series("Reserved", INDIGO, "held"),
                    series("Ordered", GREEN, "ordered"),
                    series("Expired", AMBER, "expired"),
                    series("Cancelled", RED, "cancelled"),
                ]}
            />
            <Chart
                title="Unmet demand"
                {...shared}
                series={[series("Refused as sold out", GRAY, "refused")]}
            />
        </>
    );
}
