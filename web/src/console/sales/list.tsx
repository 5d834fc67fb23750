// The list of sales.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Draw, GroupStats, ImageUsage } from "@flashsale/client";
import { Badge } from "../../shared/controls";
import { count } from "../../shared/format";
import {
    client,
    type Column,
    Empty,
    href,
    PagedTable,
    PageHeader,
    StatusBadge,
    useLoad,
    usePages,
    useSession,
} from "../kit";
import { Available } from "../products/available";
import { LIST_POLL_MS } from "../products/list";
import { groupOf } from "../products/model";
import { MODES } from "./state";
import { useSaleTitles } from "./titles";

const PAGE_SIZE = 25;
/** The most groups that the statistics list. */
const LISTED_MAX = 100;

const STATUS_ORDER = ["open", "scheduled", "paused", "frozen", "sold_out", "closed", "archived"];

const DRAW_STATES: Record<Draw["status"], string> = {
    scheduled: "Scheduled",
    open: "Entries open",
    closed: "Entries closed",
    committed: "Entries closed",
    allocating: "Drawing",
    done: "Drawn",
    purged: "Drawn",
};

/** The statistics are ordered by activity, which would move the rows under the pointer. */
function compare(a: GroupStats, b: GroupStats): number {
    return STATUS_ORDER.indexOf(a.status) - STATUS_ORDER.indexOf(b.status) || a.group.localeCompare(b.group);
}

export function SaleList(): JSX.Element {
    const { canEdit } = useSession();
    const [isCut, setCut] = useState(false);
    const pages = usePages(
        "sales",
        async (after, signal) => {
            const { groups } = await client.stats.retrieve({}, { signal });
            setCut(groups.length >= LISTED_MAX);

            const start = Number(after ?? 0);
            const end = start + PAGE_SIZE;
            const data = groups.toSorted(compare).slice(start, end);
            return { data, has_more: end < groups.length, next_cursor: String(end) };
        },
        { pollMs: LIST_POLL_MS },
    );
    const images = useLoad("images", (signal) => client.images.list({ signal }));
    const titleOf = useSaleTitles(pages.data?.data.map(({ group }) => group) ?? []);

    const columns: Column<GroupStats>[] = [
        {
            header: "Sale",
            cell: ({ group }) => (
                <span class="sale-name">
                    {images.data ? <Photo group={group} images={images.data} /> : <span class="sale-photo" />}
                    {titleOf(group)}
                </span>
            ),
        },
        { header: "State", cell: (sale) => <State sale={sale} /> },
        { header: "Mode", cell: ({ mode }) => MODES[mode] },
        { header: "Available", cell: ({ stock }) => <Available stock={stock} />, numeric: true },
        { header: "Held", cell: ({ stock }) => count(stock.held), numeric: true, secondary: true },
        { header: "Sold", cell: ({ stock }) => count(stock.sold), numeric: true },
    ];
    const empty = (
        <Empty title="No sales yet">
            {canEdit ? "Choose “New sale”, or import a file from your shop." : "An admin can create sales."}
        </Empty>
    );
    return (
        <>
            <PageHeader title="Sales">
                {canEdit && (
                    <>
                        <a class="button" href={href(["products", "import"])}>
                            Import
                        </a>
                        <a class="button primary" href={href(["sales", "new"])}>
                            New sale
                        </a>
                    </>
                )}
            </PageHeader>
            <PagedTable
                label="Sales"
                pages={pages}
                empty={empty}
                columns={columns}
                rowKey={({ group }) => group}
                rowHref={({ group }) => href(["products", "groups", group])}
            />
            {isCut && (
                <p class="muted">
                    These are the {LISTED_MAX} most active sales. To find another,{" "}
                    <a href={href(["products"])}>search for one of its products</a>.
                </p>
            )}
        </>
    );
}

/** The products of a raffle stay `open` after its entries have closed, so the draw's state says more. */
function State({ sale: { group, mode, status } }: { sale: GroupStats }): JSX.Element {
    const followsDraw = mode === "draw" && ["open", "sold_out"].includes(status);
    return followsDraw ? <DrawState group={group} /> : <StatusBadge status={status} />;
}

function DrawState({ group }: { group: string }): JSX.Element {
    const { data } = useLoad(group, (signal) => client.draws.retrieve(group, { signal, maxRetries: 0 }), {
        pollMs: LIST_POLL_MS,
    });
    if (!data) return <span class="muted">…</span>;
    return <Badge tone={data.status === "open" ? "success" : "info"}>{DRAW_STATES[data.status]}</Badge>;
}

/** Shows an uploaded photo, or else the image URL of the first product, which imports set. */
function Photo({ group, images }: { group: string; images: ImageUsage }): JSX.Element {
    const [hasFailed, setFailed] = useState(false);
    const { data: url } = useLoad(group, async (signal) => {
        const uploaded = images.articles.find(({ product_id }) => groupOf(product_id) === group)?.photos[0];
        if (uploaded) return uploaded.url;

        const { data } = await client.products.list({ group, limit: 1 }, { signal });
        return data[0]?.image_url;
    });
    if (!url || hasFailed) return <span class="sale-photo" />;
    return <img class="sale-photo" src={url} alt="" loading="lazy" onError={() => setFailed(true)} />;
}
