// Links to the consoles of the other nodes. They are stored, because a node that has died cannot list them.

import type { ClusterStatus } from "@flashsale/client";
import type { JSX } from "preact";

const STORAGE_KEY = "flashsale.console.nodes.1";

type Console = { id: number; url: string };

let consoles = restore();

export function rememberConsoles({ nodes, answered_by }: ClusterStatus): void {
    const others = nodes.filter(({ id }) => id !== answered_by);
    consoles = others.flatMap(({ id, console_url: url }) =>
        url && /^https?:\/\//.test(url) ? { id, url } : [],
    );
    try {
        localStorage.setItem(STORAGE_KEY, JSON.stringify(consoles));
    } catch {
        // With storage disabled or full, the links last until the page is reloaded.
    }
}

function restore(): Console[] {
    try {
        return JSON.parse(localStorage.getItem(STORAGE_KEY) ?? "[]") as Console[];
    } catch {
        return [];
    }
}

/** A link leaves out the current route, which can have a token or a buyer's address. */
export function OtherConsoles(): JSX.Element | null {
    if (!consoles.length) return null;
    return (
        <p class="other-consoles">
            Try another node’s console:{" "}
            {consoles.map(({ id, url }) => (
                <a key={id} href={url}>
                    Node {id}
                </a>
            ))}
        </p>
    );
}
