// Names the shard of a sale and the node that leads it.

import type { JSX } from "preact";
import { label } from "../../shared/format";
import { client, href, useLoad } from "../kit";
import { useHealth } from "./poll";

type Props = {
    group: string;
    /** Limits the shards to those of one product, which is on the first `lanes` of its group's. */
    lanes?: number;
};

export function Placement({ group, lanes }: Props): JSX.Element | null {
    const { load } = useHealth();
    const find = (status = load.data) => status?.sales?.find((sale) => sale.group === group);

    // The poll lists only the most active sales. A sale stays on its shards, so one request is enough for another.
    const isUnlisted = !!load.data?.sales && !find();
    const unlisted = useLoad(`${group}/${isUnlisted}`, async (signal) =>
        isUnlisted ? find(await client.cluster.retrieveForGroup(group, { signal })) : undefined,
    );

    const sale = find() ?? unlisted.data;
    if (!sale) return null;

    function describe({ id }: { id: number }): string {
        if (load.error) return `shard ${id}, leader unknown`;
        const leader = load.data?.shards.find((shard) => shard.id === id)?.leader;
        return `shard ${id}, ${typeof leader === "number" ? `led by node ${leader}` : "without a leader"}`;
    }
    return <a href={href(["cluster"])}>{label(sale.shards.slice(0, lanes).map(describe).join("; "))}</a>;
}
