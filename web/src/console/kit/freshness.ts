// Whether the pages' data can be trusted. A node without a quorum still answers, from a copy that may be behind.

import { createContext } from "preact";

/** `unknown` lasts until the cluster's status has arrived once. */
export type Freshness = "unknown" | "current" | "stale";

export const FreshnessContext = createContext<Freshness>("current");
