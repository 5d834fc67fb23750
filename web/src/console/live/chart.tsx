// A line chart over time, with a legend that shows the latest values or those under the pointer.

import "uplot/dist/uPlot.min.css";

import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";

export const MIN_SPAN_SECONDS = 60;
export const [INDIGO, GREEN, AMBER, RED, GRAY] = ["#4f46e5", "#0e9f6e", "#d97706", "#dc2650", "#7c8598"];

const HEIGHT = 190;
const [HOUR, DAY] = [3600, 86_400];
const TIME_STEPS = [
    ...[10, 15, 30, 60, 120, 300, 600, 900, 1800],
    ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR),
    ...[1, 2, 7, 14, 30, 90, 365].map((days) => days * DAY),
];
const VALUE_STEPS = Array.from({ length: 13 }, (_, power) =>
    [1, 2, 5].map((step) => step * 10 ** power),
).flat();
const COMPACT = new Intl.NumberFormat(undefined, { notation: "compact", maximumFractionDigits: 1 });

export type Series = { name: string; color: string; values: (number | null)[] };

/** Times in seconds, whether the interval before each is shaded, and the part of the time axis to show. */
export type Timeline = { times: number[]; shaded: boolean[]; from: number; to: number };

type ChartProps = {
    title: string;
    /** What the chart covers. */
    scope: string;
    /** The chart's content in words. */
    summary: string;
    timeline: Timeline;
    series: Series[];
    format: (value: number) => string;
    /** Keeps each value until the next. A slope would invent activity between points that are hours apart. */
    stepped?: boolean;
};

export function clock(time: number, timeStyle: "short" | "medium" = "medium"): string {
    return new Date(time * 1000).toLocaleTimeString(undefined, { timeStyle });
}

function day(time: number): string {
    return new Date(time * 1000).toLocaleDateString(undefined, { month: "short", day: "numeric" });
}

export function Chart({ title, scope, summary, timeline, series, format, stepped }: ChartProps): JSX.Element {
    const container = useRef<HTMLDivElement>(null);
    const plot = useRef<uPlot>(null);
    const shown = useRef(timeline);
    shown.current = timeline;
    const [pointed, setPointed] = useState<number | null>(null);

    // uPlot takes its series at construction, so a new series needs a new plot.
    const colors = series.map(({ color }) => color).join();
    useLayoutEffect(() => {
        const element = container.current;
        if (!element) return;
        const hooks: uPlot.Hooks.Arrays = {
            setCursor: [(chart) => setPointed(chart.cursor.idx ?? null)],
            drawClear: [(chart) => shade(chart, shown.current)],
        };
        const created = new uPlot(
            { ...options(element.clientWidth, colors.split(","), stepped), hooks },
            [],
            element,
        );
        plot.current = created;
        const observer = new ResizeObserver(() =>
            created.setSize({ width: element.clientWidth, height: HEIGHT }),
        );
        observer.observe(element);
        return () => {
            observer.disconnect();
            created.destroy();
        };
    }, [colors, stepped]);

    useLayoutEffect(() => {
        plot.current?.batch((chart: uPlot) => {
            chart.setData([timeline.times, ...series.map(({ values }) => values)], false);
            chart.setScale("x", { min: timeline.from, max: timeline.to });
        });
    }, [timeline, series]);

    const index = pointed ?? timeline.times.length - 1;
    const time = timeline.times[index] ?? timeline.to;
    return (
        <figure class="card chart" aria-label={title}>
            <header>
                <h2>{title}</h2>
                <span class="muted">{pointed === null ? scope : `${day(time)}, ${clock(time)}`}</span>
            </header>
            <ul class="legend">
                {series.map(({ name, color, values }) => {
                    const value = values[index] ?? null;
                    return (
                        <li key={name} style={{ "--color": color }}>
                            {name} <b class="number">{value === null ? "—" : format(value)}</b>
                        </li>
                    );
                })}
            </ul>
            <div ref={container} class="plot" aria-hidden="true" />
            <figcaption class="muted">{summary}</figcaption>
        </figure>
    );
}

function options(width: number, colors: string[], stepped?: boolean): uPlot.Options {
    const font = `11px ${getComputedStyle(document.body).fontFamily}`;
    const axis = { stroke: "#596171", font, ticks: { show: false } };
    return {
        width,
        height: HEIGHT,
        padding: [8, 4, 0, 0],
        legend: { show: false },
        cursor: { y: false, drag: { x: false, y: false } },
        scales: { x: { time: false }, y: { range: (_chart, _min, max) => [0, Math.max(max * 1.1, 4)] } },
        axes: [
            {
                ...axis,
                size: 24,
                space: 76,
                incrs: TIME_STEPS,
                grid: { show: false },
                // A label at the right edge would be cut off.
                values: (chart, times, _axis, _space, step) =>
                    times.map((time) =>
                        chart.width - chart.valToPos(time, "x") < 76
                            ? ""
                            : step >= DAY
                              ? day(time)
                              : clock(time, step < 60 ? "medium" : "short"),
                    ),
            },
            {
                ...axis,
                size: 42,
                space: 32,
                incrs: VALUE_STEPS,
                grid: { stroke: "#eceff4", width: 1 },
                values: (_chart, values) => values.map((value) => COMPACT.format(value)),
            },
        ],
        series: [
            {},
            ...colors.map((color) => ({
                stroke: color,
                fill: `${color}12`,
                width: 2,
                ...(stepped && { paths: uPlot.paths.stepped?.({ align: 1 }) }),
                points: { show: false, size: 4, fill: color, filter: isolatedPoints },
            })),
        ],
    };
}

function shade(chart: uPlot, { times, shaded }: Timeline): void {
    const { ctx, bbox } = chart;
    const x = (time: number): number => Math.round(chart.valToPos(time, "x", true));
    ctx.save();
    ctx.fillStyle = "#fdf1d1";
    for (const [index, time] of times.entries()) {
        const left = x(times[index - 1] ?? time);
        if (shaded[index]) ctx.fillRect(left, bbox.top, x(time) - left, bbox.height);
    }
    ctx.restore();
}

/** Returns the indexes of values without a neighbor, which a line does not show. */
function isolatedPoints(chart: uPlot, series: number): number[] {
    const values = Array.from(chart.data[series] ?? []);
    const has = (index: number): boolean => typeof values[index] === "number";
    return [...values.keys()].filter((index) => has(index) && !has(index - 1) && !has(index + 1));
}
