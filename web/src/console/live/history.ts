// Turns the cumulative counters of successive `GET /v1/stats` responses into samples for the charts.

import type { NodeStats, Stats } from "@flashsale/client";

export const HISTORY_SECONDS = 30 * 60;
const MAX_SAMPLES = 2000;
/** Browsers run a hidden tab's timers as rarely as once a minute. After a longer pause, the charts have a gap. */
const GAP_SECONDS = 90;
/** The clocks of nodes behind a load balancer differ a little. A larger step back restarts the history. */
const SKEW_SECONDS = 5;
/** The stock of this many groups is recorded before they are selected. */
const RECORDED_GROUPS = 5;

/** A group, or "" for all products, with its units. */
type StockRow = [group: string, available: number, held: number, sold: number];

export type Sample = {
    /** Seconds since the epoch, by the server's clock. */
    time: number;
    stock: StockRow[];
    /** The nodes whose attempts are missing from `traffic`. */
    notReached: number[];
    /** The attempts since the previous sample. Null if there is no recent one. */
    traffic: {
        counts: Record<string, number>;
        perSecond: Record<string, number>;
        latencyBuckets: number[];
    } | null;
};

export type History = {
    samples: Sample[];
    /** Each node's counters when it last answered, which can be before the last sample. */
    nodes: (NodeStats & { time: number })[];
};

export const EMPTY_HISTORY: History = { samples: [], nodes: [] };

const seconds = (time: string): number => Date.parse(time) / 1000;

/** Returns the history with a response for `group` added. */
export function record(history: History, stats: Stats, group: string): History {
    const time = seconds(stats.now);
    const previous = history.samples.at(-1)?.time ?? -Infinity;
    if (time < previous - SKEW_SECONDS) return record(EMPTY_HISTORY, stats, group);
    if (time <= previous) return history;

    const continues = time - previous <= GAP_SECONDS;
    const added: Sample[] = [
        {
            time,
            stock: stockRows(stats, group),
            notReached: stats.not_reached,
            traffic: continues ? traffic(history, stats, previous) : null,
        },
    ];
    if (!continues && history.samples.length)
        added.unshift({ time: previous + 1, stock: [], notReached: [], traffic: null });
    const absent = history.nodes.filter((node) => stats.not_reached.includes(node.id));
    return {
        samples: [...history.samples, ...added]
            .filter((sample) => sample.time >= time - HISTORY_SECONDS)
            .slice(-MAX_SAMPLES),
        nodes: [...(continues ? absent : []), ...stats.nodes.map((node) => ({ ...node, time }))],
    };
}

function stockRows({ sale, groups }: Stats, selected: string): StockRow[] {
    const others = groups.slice(0, RECORDED_GROUPS).filter(({ group }) => group !== selected);
    const rows = [{ group: selected, stock: sale.stock }, ...others].map(({ group, stock }): StockRow => [
        group,
        stock.available,
        stock.held,
        stock.sold,
    ]);
    // The response lists at most 100 groups, so a shorter list is complete.
    if (selected && groups.length < 100) {
        const total = (name: "available" | "held" | "sold"): number =>
            sum(groups.map(({ stock }) => stock[name]));
        rows.push(["", total("available"), total("held"), total("sold")]);
    }
    return rows;
}

/** Takes differences per node, because the sum over the nodes falls when one restarts or does not answer. */
function traffic(history: History, stats: Stats, previous: number): Sample["traffic"] {
    const result: Sample["traffic"] = { counts: {}, perSecond: {}, latencyBuckets: [] };
    for (const node of stats.nodes) {
        const seen = history.nodes.find(({ id }) => id === node.id);
        const base = seen?.started_at === node.started_at ? seen : undefined;
        const started = seconds(node.started_at);
        // Without an earlier reading, the counters of a node that has run for a while cover an unknown period.
        if (!seen && started < previous - SKEW_SECONDS) continue;
        // A node that was absent reports its whole absence at once, which must not appear as a burst.
        const elapsed = seconds(stats.now) - Math.min(base?.time ?? started, previous);
        for (const [outcome, total] of Object.entries(node.attempts)) {
            const added = total - (base?.attempts[outcome] ?? 0);
            if (added <= 0) continue;
            result.counts[outcome] = (result.counts[outcome] ?? 0) + added;
            result.perSecond[outcome] = (result.perSecond[outcome] ?? 0) + added / elapsed;
        }
        const added = node.latency_buckets.map((total, i) =>
            Math.max(total - (base?.latency_buckets[i] ?? 0), 0),
        );
        result.latencyBuckets = addBuckets(result.latencyBuckets, added);
    }
    return result;
}

export function sum(values: number[]): number {
    return values.reduce((total, value) => total + value, 0);
}

export function addBuckets(left: number[], right: number[]): number[] {
    return right.length ? right.map((value, index) => value + (left[index] ?? 0)) : left;
}

/** Estimates a quantile by interpolating within its bucket, as Prometheus does. Null if there are no requests. */
export function quantile(fraction: number, buckets: number[], bounds: number[]): number | null {
    let rank = fraction * sum(buckets);
    for (const [index, size] of buckets.entries()) {
        if (size > 0 && rank <= size) {
            const lower = bounds[index - 1] ?? 0;
            return lower + ((bounds[index] ?? lower) - lower) * (rank / size);
        }
        rank -= size;
    }
    return null;
}
