// The console's one poll of `GET /v1/stats`. It runs on every page, so that the charts and the number of alarms
// stay current.

import type { Stats } from "@flashsale/client";
import { useRef } from "preact/hooks";
import { client, type Load, statusOf, useLoad } from "../kit";
import { EMPTY_HISTORY, type History, record, type Sample } from "./history";

const LIVE_POLL_MS = 1000;
const BACKGROUND_POLL_MS = 5000;
const TIMEOUT_MS = 4000;
/** Change the name when `History` changes, because a tab keeps its storage across an upgrade. */
const STORAGE_KEY = "flashsale.console.history.1";

export type Feed = {
    /** The selected group, or "" for all products. */
    group: string;
    /** The statistics of the selected group. */
    load: Load<Stats>;
    /** The latest response, whichever group it was for. */
    latest: Stats | undefined;
    samples: Sample[];
};

let history = restore();
let latest: Stats | undefined;

/** Pass the group that the live page shows. Without one, the poll is slower and keeps the previous group. */
export function useFeed(shown: string | undefined): Feed {
    const selected = useRef("");
    const group = shown ?? selected.current;
    const load = useLoad(
        group,
        async (signal) => {
            const options = { signal, maxRetries: 0, timeout: TIMEOUT_MS };
            latest = await client.stats.retrieve({ group: group || undefined }, options);
            history = record(history, latest, group);
            return latest;
        },
        { pollMs: shown === undefined ? BACKGROUND_POLL_MS : LIVE_POLL_MS },
    );
    selected.current = isUnknownGroup(load) ? "" : group;
    return { group, load, latest, samples: history.samples };
}

export function isUnknownGroup(load: Load<Stats>): boolean {
    return [400, 404].includes(statusOf(load.error));
}

export function forgetFeed(): void {
    history = EMPTY_HISTORY;
    latest = undefined;
    save();
}

// The history is optional, so storage that is disabled or full is not an error.
function restore(): History {
    try {
        return (JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "null") as History | null) ?? EMPTY_HISTORY;
    } catch {
        return EMPTY_HISTORY;
    }
}

function save(): void {
    try {
        if (history.samples.length) sessionStorage.setItem(STORAGE_KEY, JSON.stringify(history));
        else sessionStorage.removeItem(STORAGE_KEY);
    } catch {
        // See `restore`.
    }
}

// A browser can discard a hidden tab without `pagehide`.
document.addEventListener("visibilitychange", save);
addEventListener("pagehide", save);
