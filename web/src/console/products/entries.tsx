// The buyers in a queue, on a waitlist or in a draw.

import type { ListedEntry } from "@flashsale/client";
import type { JSX } from "preact";
import { count, dateTime } from "../../shared/format";
import { client, type Column, Empty, href, PagedTable, PageHeader, StatusBadge, usePages } from "../kit";
import { ExportDialog } from "../kit/export";
import { DialogButton } from "../kit/form";
import { useSaleTitles } from "../sales/titles";
import { LIST_POLL_MS } from "./list";
import { groupOf } from "./model";
import { ProductLink, useProductNames } from "./names";

const BUYER: Column<ListedEntry>[] = [
    { header: "Buyer", cell: ({ buyer_id }) => <a href={href(["orders"], { q: buyer_id })}>{buyer_id}</a> },
    { header: "Status", cell: ({ status }) => <StatusBadge status={status} /> },
];
const POSITION: Column<ListedEntry> = {
    header: "Position",
    cell: ({ position }) => position && count(position),
    numeric: true,
};
const UNITS: Column<ListedEntry> = { header: "Units", cell: ({ quantity }) => quantity, numeric: true };
const PRODUCT: Column<ListedEntry> = {
    header: "Product",
    cell: ({ product_id }) => product_id && <ProductLink id={product_id} />,
};
const OUTCOME: Column<ListedEntry> = {
    header: "Outcome",
    cell: ({ outcome }) => outcome && <StatusBadge status={outcome} />,
};
const EXPIRY: Column<ListedEntry> = {
    header: "Turn ends",
    cell: ({ expires_at }) => expires_at && dateTime(expires_at),
    numeric: true,
};

const KINDS = {
    queue: { title: "Queue entries", api: client.queue, parent: "groups", columns: [POSITION, EXPIRY] },
    waitlist: {
        title: "Waitlist entries",
        api: client.waitlist,
        parent: "items",
        columns: [POSITION, UNITS, EXPIRY],
    },
    draw: {
        title: "Raffle entries",
        api: client.draws,
        parent: "groups",
        columns: [OUTCOME, PRODUCT, UNITS, { ...EXPIRY, header: "Pay by" }],
    },
};

/** A runner-up's entry stays `lost` during their offer, and only their hold has its deadline. */
async function withOffer(entry: ListedEntry, signal: AbortSignal): Promise<ListedEntry> {
    const { buyer_id, product_id, status, outcome } = entry;
    if (status !== "lost" || !product_id || (outcome !== "held" && outcome !== "paying")) return entry;

    const holds = await client
        .forBuyer(buyer_id)
        .reservations.list({ group: groupOf(product_id), limit: 100 }, { signal });
    const offer = holds.data.find((hold) => hold.product_id === product_id && hold.status === outcome);
    return { ...entry, status: "offered", expires_at: offer?.expires_at ?? null };
}

/** `id` is the product of a waitlist, or else the group. */
export function EntriesPage({ kind, id }: { kind: keyof typeof KINDS; id: string }): JSX.Element {
    const { title, api, parent, columns } = KINDS[kind];
    const nameOf = useProductNames(kind === "waitlist" ? [{ product_id: id }] : []);
    const titleOf = useSaleTitles(kind === "waitlist" ? [] : [id]);
    const pages = usePages(
        `${kind}/${id}`,
        async (after, signal) => {
            const page = await api.listEntries(id, { after, limit: 25 }, { signal });
            return { ...page, data: await Promise.all(page.data.map((entry) => withOffer(entry, signal))) };
        },
        { pollMs: LIST_POLL_MS },
    );
    return (
        <>
            <PageHeader
                title={title}
                back={{
                    href: href(["products", parent, id]),
                    label: kind === "waitlist" ? nameOf(id) : titleOf(id),
                }}
            >
                {pages.data?.data.length !== 0 && (
                    <DialogButton label="Export">
                        {(close) => (
                            <ExportDialog
                                title={`Export ${title.toLowerCase()}`}
                                name={`${kind}-${id}`}
                                request={(file, options) => api.exportEntries(id, file, options)}
                                onClose={close}
                            />
                        )}
                    </DialogButton>
                )}
            </PageHeader>
            <PagedTable
                label={title}
                pages={pages}
                empty={<Empty title="No entries" />}
                columns={[...BUYER, ...columns]}
                rowKey={(entry) => entry.ticket ?? entry.buyer_id}
            />
        </>
    );
}
