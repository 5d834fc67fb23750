// The rates and percentiles of the console's charts. These tests need no browser or cluster.

import { expect, test } from "@playwright/test";
import type { Stats } from "../client/src";
import { EMPTY_HISTORY, quantile, record } from "../src/console/live/history";

type Reading = [time: number, ...nodes: ([startedAt: number, granted: number] | null)[]];

const time = (seconds: number) => new Date(seconds * 1000).toISOString();

/** Returns the granted attempts per second of each sample. A null node was not reached. */
function rates(...readings: Reading[]) {
    let history = EMPTY_HISTORY;
    for (const [now, ...nodes] of readings) {
        const stats = {
            now: time(now),
            not_reached: nodes.flatMap((node, id) => (node ? [] : [id])),
            nodes: nodes.flatMap((node, id) =>
                node
                    ? [{ id, started_at: time(node[0]), attempts: { granted: node[1] }, latency_buckets: [] }]
                    : [],
            ),
            sale: { stock: {} },
            groups: [],
        };
        history = record(history, stats as unknown as Stats, "");
    }
    return history.samples.map(({ traffic }) => traffic && (traffic.perSecond.granted ?? 0));
}

test("rates are not distorted by a node that restarts, is absent or is first seen late", () => {
    expect(rates([100, [0, 500], [0, 500]], [102, [0, 520], [101, 6]])).toEqual([null, 13]);
    expect(rates([100, [0, 0], [0, 500]], [101, [0, 1], null], [102, [0, 2], [0, 520]])).toEqual([
        null,
        1,
        11,
    ]);
    expect(rates([100, [0, 0], null], [101, [0, 1], [0, 9000]], [102, [0, 2], [0, 9005]])).toEqual([
        null,
        1,
        6,
    ]);
});

test("the history skips repeated readings, marks pauses and is bounded", () => {
    expect(rates([100, [0, 0]], [100, [0, 0]], [99, [0, 0]], [101, [0, 3]])).toEqual([null, 3]);
    expect(rates([100, [0, 0]], [500, [0, 900]], [501, [0, 902]])).toEqual([null, null, null, 2]);
    expect(rates([500, [0, 0]], [100, [0, 1]], [101, [0, 3]])).toEqual([null, 2]);
    expect(rates(...Array.from({ length: 1900 }, (_, now): Reading => [now, [0, now]]))).toHaveLength(1801);
});

test("percentiles are interpolated within their bucket", () => {
    expect(quantile(0.5, [0, 10, 0], [1, 5])).toBe(3);
    expect(quantile(0.99, [90, 0, 10], [1, 5])).toBe(5);
    expect(quantile(0.5, [0, 0, 0], [1, 5])).toBeNull();
});
