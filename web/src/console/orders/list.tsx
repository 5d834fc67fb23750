// The list of orders, with its search and filters.

import type { JSX } from "preact";
import type { Order } from "@flashsale/client";
import { count, dateTime, label, money } from "../../shared/format";
import {
    client,
    type Column,
    Empty,
    href,
    navigate,
    PagedTable,
    PageHeader,
    Section,
    useLoad,
    usePages,
} from "../kit";
import { DialogButton, SearchBar, useDraft } from "../kit/form";
import { orMissing, readPage } from "../kit/search";
import { ExportDialog } from "./export";
import { type Filter, findOrders, isUuid, STATUSES } from "./filter";
import { OrderBadges } from "./order";

const COLUMNS: Column<Order>[] = [
    { header: "Amount", cell: (order) => <span class="number">{money(order.amount, order.currency)}</span> },
    { header: "Status", cell: (order) => <OrderBadges order={order} /> },
    {
        header: "Product",
        cell: ({ lines }) =>
            lines
                .map(({ product_id, quantity }) =>
                    quantity > 1 ? `${count(quantity)} × ${product_id}` : product_id,
                )
                .join(", "),
    },
    { header: "Buyer", cell: (order) => order.buyer_id },
    { header: "Reference", cell: (order) => order.reference },
    { header: "Date", cell: (order) => dateTime(order.created_at), numeric: true },
];

export function OrderList({ filter }: { filter: Filter }): JSX.Element {
    const pages = usePages(JSON.stringify(filter), (after, signal) =>
        readPage(findOrders(filter), after, signal),
    );
    const text = useDraft(filter.q ?? "");
    const scope = useDraft(filter.product ?? filter.group ?? "");

    function apply(status: string | undefined): void {
        const id = scope.value.trim();
        const kind = id === filter.product || id.includes(".") ? "product" : "group";
        navigate(href(["orders"], { q: text.value.trim(), status, [kind]: id }));
        pages.reload();
    }

    return (
        <>
            <PageHeader title="Orders">
                {pages.data?.data.length !== 0 && (
                    <DialogButton label="Export">
                        {(close) => <ExportDialog filter={filter} onClose={close} />}
                    </DialogButton>
                )}
            </PageHeader>
            <Withdrawals />
            <SearchBar
                label="Search orders"
                placeholder="Reference, buyer, order or reservation id"
                {...text}
                onSubmit={() => apply(filter.status)}
            >
                <input
                    aria-label="Group or product id"
                    placeholder="Group or product id"
                    value={scope.value}
                    onInput={(event) => scope.onChange(event.currentTarget.value)}
                />
                <select
                    aria-label="Status"
                    value={filter.status ?? ""}
                    onChange={(event) => apply(event.currentTarget.value)}
                >
                    <option value="">All statuses</option>
                    {STATUSES.map((status) => (
                        <option key={status} value={status}>
                            {label(status)}
                        </option>
                    ))}
                </select>
            </SearchBar>
            <PagedTable
                label="Orders"
                pages={pages}
                empty={<NoOrders filter={filter} />}
                columns={COLUMNS}
                rowKey={(order) => order.id}
                rowHref={(order) => href(["orders", order.id])}
            />
        </>
    );
}

/** Shows the open requests to withdraw, if there are any. */
function Withdrawals(): JSX.Element | null {
    const pages = usePages("withdrawals", (after, signal) =>
        client.orders.listWithdrawals({ after }, { signal }),
    );
    if (!pages.data?.data.length && !pages.previous) return null;
    const requested: Column<Order> = {
        header: "Requested",
        cell: (order) => dateTime(order.withdrawal_requested_at ?? 0),
        numeric: true,
    };
    return (
        <>
            <Section title="Open withdrawals">
                <PagedTable
                    label="Open withdrawals"
                    pages={pages}
                    empty={<p class="muted">No more withdrawals</p>}
                    columns={[...COLUMNS.slice(0, 4), requested]}
                    rowKey={(order) => order.id}
                    rowHref={(order) => href(["orders", order.id])}
                />
            </Section>
            <Section title="All orders">{null}</Section>
        </>
    );
}

function NoOrders({ filter }: { filter: Filter }): JSX.Element {
    const id = filter.q && isUuid(filter.q) ? filter.q : "";
    const { data: reservation } = useLoad(id, async (signal) =>
        id ? orMissing(client.reservations.retrieve(id, { signal })) : null,
    );
    if (!Object.values(filter).some(Boolean)) {
        return (
            <Empty title="No orders yet">An order appears here when a buyer pays for a reservation.</Empty>
        );
    }
    let hint =
        "Search by a complete reference, buyer id, order id or reservation id, in the same case. Contact emails, payment ids and product names cannot be searched.";
    if (reservation && !reservation.order_id) {
        const { product_id, buyer_id, status } = reservation;
        hint = `This reservation of ${product_id} by ${buyer_id} has no order. Its status is ${status}.`;
    } else if (id && !reservation) {
        hint = "A reservation id finds its order for 24 hours. After that, search by reference or buyer.";
    }
    return (
        <Empty title="No orders match" action={<a href={href(["orders"])}>Show all orders</a>}>
            {hint}
        </Empty>
    );
}
