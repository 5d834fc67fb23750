// The console's one poll of `GET /v1/cluster`. It runs on every page, so that each can show what is wrong.

import type { ClusterStatus } from "@flashsale/client";
import { createContext } from "preact";
import { useContext, useRef } from "preact/hooks";
import { client, errorMessage, type Freshness, type Load, statusOf, useLoad, useSession } from "../kit";
import { rememberConsoles } from "./other-consoles";
import { findProblem, findStoppedShards, type Problem } from "./problem";

/** Longer than an election, so that a shard without a leader in two polls has a real problem. */
const POLL_MS = 2000;
const TIMEOUT_MS = 4000;

export type Health = { load: Load<ClusterStatus>; problem: Problem | undefined; freshness: Freshness };

type Reading = { status?: ClusterStatus; isReady?: boolean; problem?: Problem; isStale: boolean };

export const HealthContext = createContext<Health | undefined>(undefined);

/** Returns the result of the shell's poll. */
export function useHealth(): Health {
    const health = useContext(HealthContext);
    if (!health) throw new Error("useHealth is only for pages in the shell");
    return health;
}

export function useHealthPoll(): Health {
    const { role } = useSession();
    const previous = useRef<Reading>(undefined);
    const load = useLoad(
        role,
        async (signal) => {
            const read = role === "stock" ? readReadiness : readStatus;
            previous.current = await read(previous.current, signal);
            return previous.current;
        },
        { pollMs: POLL_MS },
    );

    const { data, error } = load;
    const statusLoad = { ...load, data: data?.status };
    if (error) return { load: statusLoad, problem: lostContact(error, data?.status), freshness: "stale" };
    if (!data) return { load: statusLoad, problem: undefined, freshness: "unknown" };
    return { load: statusLoad, problem: data.problem, freshness: data.isStale ? "stale" : "current" };
}

async function readStatus(previous: Reading | undefined, signal: AbortSignal): Promise<Reading> {
    // The retry hides a single lost request.
    const status = await client.cluster.retrieve({ signal, maxRetries: 1, timeout: TIMEOUT_MS });
    rememberConsoles(status);

    // A node with a stuck disk or no memory left stops applying the log, and still answers.
    const isDegraded = status.nodes.some(({ id, degraded }) => id === status.answered_by && degraded);
    const stopped = findStoppedShards(status, previous?.status);
    return { status, problem: findProblem(status, stopped), isStale: isDegraded || stopped.length > 0 };
}

/** A `stock` token may not read the cluster's status, but anyone may ask whether the node is ready. */
async function readReadiness(previous: Reading | undefined): Promise<Reading> {
    const response = await fetch("/readyz", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const isReady = response.status < 500;
    // An election can fail one check.
    if (isReady || previous?.isReady) return { isReady, isStale: false };

    const problem: Problem = {
        tone: "danger",
        name: "Unavailable",
        title: "This node cannot serve buyers, so all sales may be stopped.",
        facts: ["Stock adjustments may fail."],
        advice: "Tell an admin, whose console shows the cause.",
        mayBeCutOff: true,
    };
    return { isReady, problem, isStale: true };
}

function lostContact(error: unknown, last: ClusterStatus | undefined): Problem {
    const node = last ? `Node ${last.answered_by}, which serves this console,` : "This console’s node";
    const hasResponded = statusOf(error) > 0;
    return {
        tone: "danger",
        name: "Unknown",
        title: `${node} ${hasResponded ? "cannot report its status" : "is not responding"}. Reconnecting…`,
        facts: [`${hasResponded ? errorMessage(error) : ""} Sales continue if most nodes are running.`],
        advice: "Check your connection, and start the node if it has stopped.",
        mayBeCutOff: true,
    };
}
