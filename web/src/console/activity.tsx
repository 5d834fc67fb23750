// The activity log.

import type { Activity } from "@flashsale/client";
import type { JSX } from "preact";
import { dateTime, money } from "../shared/format";
import { client, type Column, Empty, href, navigate, PagedTable, PageHeader, usePages } from "./kit";
import { SearchBar, useDraft } from "./kit/form";
import { ProductLink } from "./products/names";

export const ACTIVITY_COLUMNS: Column<Activity>[] = [
    {
        header: "Change",
        cell: ({ summary, detail, amount, currency }) => (
            <>
                {summary}{" "}
                {amount !== null && currency && <span class="subtitle">{money(amount, currency)}</span>}{" "}
                {detail && <span class="subtitle">{detail}</span>}
            </>
        ),
    },
    { header: "By", cell: ({ operator }) => <a href={href(["activity"], { operator })}>{operator}</a> },
    { header: "Date", cell: ({ created_at }) => dateTime(created_at), numeric: true },
];

/** The actions whose object is a product. A group, gate or token can have the same id. */
const PRODUCT_ACTION = /_(product|photos|stock|waitlist)$/;

function Subject({
    entry: { action, order_number },
    object,
}: {
    entry: Activity;
    object: string;
}): JSX.Element {
    if (order_number) return <a href={href(["orders", object])}>Order {order_number}</a>;
    if (PRODUCT_ACTION.test(action)) return <ProductLink id={object} />;
    return <a href={href(["activity"], { object })}>{object}</a>;
}

const OBJECT_COLUMN: Column<Activity> = {
    header: "Item",
    cell: (entry) => entry.object && <Subject entry={entry} object={entry.object} />,
};

/** Turns an order's number into its id. */
async function objectId(text: string, signal: AbortSignal): Promise<string> {
    if (!/^[\da-f]{8}$/i.test(text)) return text;
    const { data } = await client.orders.list({ search: text }, { signal });
    return data.find(({ number }) => number === text.toUpperCase())?.id ?? text;
}

export function ActivityPage({ query }: { query: URLSearchParams }): JSX.Element {
    const filter = { operator: query.get("operator") || null, object: query.get("object") || null };
    const operator = useDraft(filter.operator ?? "");
    const object = useDraft(filter.object ?? "");
    const pages = usePages(
        JSON.stringify(filter),
        async (after, signal) => {
            const object = filter.object && (await objectId(filter.object, signal));
            return client.activity.list({ ...filter, object, after, limit: 25 }, { signal });
        },
        { pollMs: 5000 },
    );
    const empty =
        (filter.operator ?? filter.object) ? (
            <Empty title="No changes match" action={<a href={href(["activity"])}>Show all changes</a>}>
                Enter a complete id or name, in the same case.
            </Empty>
        ) : (
            <Empty title="No changes yet">What staff change appears here, with their token's name.</Empty>
        );
    return (
        <>
            <PageHeader title="Activity" />
            <SearchBar
                label="Item"
                placeholder="Order number or id, product id, group or gate"
                {...object}
                onSubmit={() => {
                    navigate(
                        href(["activity"], { object: object.value.trim(), operator: operator.value.trim() }),
                    );
                    pages.reload();
                }}
            >
                <input
                    aria-label="Staff member"
                    placeholder="Staff member"
                    value={operator.value}
                    onInput={(event) => operator.onChange(event.currentTarget.value)}
                />
            </SearchBar>
            <PagedTable
                label="Activity"
                pages={pages}
                empty={empty}
                columns={ACTIVITY_COLUMNS.toSpliced(1, 0, OBJECT_COLUMN)}
                rowKey={({ id }) => id}
            />
        </>
    );
}
