// The list of sales, with its search and order.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { GroupQuery, ImageUsage, GroupSummary } from "@flashsale/client";
import { count, dateTime, isolate } from "../../shared/format";
import {
    client,
    type Column,
    Empty,
    href,
    navigate,
    PagedTable,
    PageHeader,
    StatusBadge,
    useLoad,
    usePages,
    useSession,
} from "../kit";
import { SearchBar, useDraft } from "../kit/form";
import { Available } from "../products/available";
import { LIST_POLL_MS } from "../products/list";
import { groupOf } from "../products/model";
import { MODES } from "./state";
import { useSaleTitle } from "./titles";

const PAGE_SIZE = 25;

type Sort = NonNullable<GroupQuery["sort"]>;

const SORTS: Record<Sort, string> = { state: "Running first", newest: "Newest first", title: "By title" };

export function SaleList({ query }: { query: URLSearchParams }): JSX.Element {
    const { canEdit } = useSession();
    const search = query.get("q")?.trim() ?? "";
    const sort = (Object.keys(SORTS) as Sort[]).find((name) => name === query.get("sort")) ?? "state";
    const text = useDraft(search);
    const pages = usePages(
        JSON.stringify([search, sort]),
        (after, signal) =>
            client.groups.list({ search: search || null, sort, after, limit: PAGE_SIZE }, { signal }),
        { pollMs: LIST_POLL_MS },
    );
    const images = useLoad("images", (signal) => client.images.list({ signal }));

    function show(order: string): void {
        navigate(href(["sales"], { q: text.value.trim(), sort: order }));
        pages.reload();
    }

    const columns: Column<GroupSummary>[] = [
        { header: "Sale", cell: (sale) => <Name sale={sale} images={images.data} /> },
        { header: "State", cell: (sale) => <State sale={sale} /> },
        { header: "Mode", cell: ({ mode }) => MODES[mode] },
        { header: "Available", cell: ({ totals }) => <Available stock={totals.stock} />, numeric: true },
        { header: "Held", cell: ({ totals }) => count(totals.stock.held), numeric: true, secondary: true },
        { header: "Sold", cell: ({ totals }) => count(totals.stock.sold), numeric: true },
    ];
    const empty = search ? (
        <Empty title="No sales match" action={<a href={href(["sales"])}>Show all sales</a>}>
            Search by a part of the title or the link.
        </Empty>
    ) : (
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
            <SearchBar label="Search sales" placeholder="Title or link" {...text} onSubmit={() => show(sort)}>
                <select aria-label="Order" value={sort} onChange={(event) => show(event.currentTarget.value)}>
                    {Object.entries(SORTS).map(([value, name]) => (
                        <option key={value} value={value}>
                            {name}
                        </option>
                    ))}
                </select>
            </SearchBar>
            <PagedTable
                label="Sales"
                pages={pages}
                empty={empty}
                columns={columns}
                rowKey={({ group }) => group}
                rowHref={({ group }) => href(["products", "groups", group])}
            />
        </>
    );
}

function Name({ sale: { group, title }, images }: { sale: GroupSummary; images?: ImageUsage }): JSX.Element {
    // Without a title, the list has the first product's name, whereas other pages show the part that all names share.
    const known = useSaleTitle(group);
    return (
        <span class="sale-name">
            <SalePhoto group={group} images={images} />
            <span>
                {known === group ? isolate(title) : known} <span class="subtitle">{group}</span>
            </span>
        </span>
    );
}

function State({ sale }: { sale: GroupSummary }): JSX.Element {
    const { paused, opens_at, closes_at } = sale;
    const state = paused ? "paused" : sale.state;
    const isRunning = state === "on_sale" || state === "entries_open";
    return (
        <>
            <StatusBadge status={state} />{" "}
            {state === "scheduled" && opens_at && <span class="subtitle">Opens {dateTime(opens_at)}</span>}
            {isRunning && closes_at && <span class="subtitle">Until {dateTime(closes_at)}</span>}
        </>
    );
}

type PhotoProps = { group: string; images: ImageUsage | undefined; fallback?: string | null };

/** Shows an uploaded photo, or else the image URL of the first product, which imports set. */
export function SalePhoto({ group, images, fallback }: PhotoProps): JSX.Element {
    const [hasFailed, setFailed] = useState(false);
    const { data: url } = useLoad(`${group}/${!!images}`, async (signal) => {
        const uploaded = images?.articles.find(({ product_id }) => groupOf(product_id) === group)?.photos[0];
        if (uploaded || !images) return uploaded?.url;

        const { data } = await client.products.list({ group, limit: 1 }, { signal });
        return data[0]?.image_url ?? fallback;
    });
    if (!url || hasFailed) return <span class="sale-photo" />;
    return <img class="sale-photo" src={url} alt="" loading="lazy" onError={() => setFailed(true)} />;
}
