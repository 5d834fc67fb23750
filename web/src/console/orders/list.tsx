// The list of orders, with its search and filters.

import type { JSX } from "preact";
import type { Order } from "@flashsale/client";
import { dateTime, label, money } from "../../shared/format";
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
    useSession,
} from "../kit";
import { DialogButton, SearchBar, useDraft } from "../kit/form";
import { orMissing, readPage } from "../kit/search";
import { ProductLines, useProductNames } from "../products/names";
import { buyerLabel } from "./contact";
import { EraseDialog } from "./erase";
import { OrderExportDialog } from "./export";
import { type Filter, findOrders, isUuid, STATUSES } from "./filter";
import { OrderBadges } from "./order";

const COLUMNS: Column<Order>[] = [
    { header: "Order", cell: (order) => <span class="order-number">{order.number}</span> },
    { header: "Buyer", cell: (order) => <BuyerName order={order} /> },
    { header: "Amount", cell: (order) => money(order.amount, order.currency), numeric: true },
    { header: "Status", cell: (order) => <OrderBadges order={order} /> },
    { header: "Products", cell: ({ lines }) => <ProductLines items={lines} /> },
    { header: "Reference", cell: (order) => order.reference },
    { header: "Date", cell: (order) => dateTime(order.created_at), numeric: true },
];

export function BuyerName({ order: { buyer_name, buyer_id } }: { order: Order }): JSX.Element {
    return (
        <>
            <span class="buyer-name">{buyer_name ?? buyerLabel(buyer_id)}</span>{" "}
            {buyer_name && <span class="subtitle">{buyerLabel(buyer_id)}</span>}
        </>
    );
}

export function OrderList({ filter }: { filter: Filter }): JSX.Element {
    const { canEdit } = useSession();
    const pages = usePages(JSON.stringify(filter), (after, signal) =>
        readPage(findOrders(filter), after, signal),
    );
    const hasReferences = pages.data?.data.some(({ reference }) => reference);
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
                {canEdit && (
                    <DialogButton label="Erase a buyer">
                        {(close) => <EraseDialog onChange={pages.reload} onClose={close} />}
                    </DialogButton>
                )}
                {pages.data?.data.length !== 0 && (
                    <DialogButton label="Export">
                        {(close) => <OrderExportDialog filter={filter} onClose={close} />}
                    </DialogButton>
                )}
            </PageHeader>
            <Withdrawals />
            <SearchBar
                label="Search orders"
                placeholder="Email, name, order number, payment id or reference"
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
                columns={COLUMNS.filter(({ header }) => header !== "Reference" || hasReferences)}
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
                    columns={[...COLUMNS.slice(0, 5), requested]}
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
    const nameOf = useProductNames(reservation ? [reservation] : []);
    if (!Object.values(filter).some(Boolean)) {
        return (
            <Empty title="No orders yet">An order appears here when a buyer pays for a reservation.</Empty>
        );
    }
    let hint =
        "Enter any whole word of a name, a complete email address or order number, or the exact reference or id of the payment, buyer, order or reservation.";
    if (reservation && !reservation.order_id) {
        const { product_id, buyer_id, status } = reservation;
        hint = `This reservation of ${nameOf(product_id)} by ${buyerLabel(buyer_id)} has no order. Its status is ${status}.`;
    } else if (id && !reservation) {
        hint = "A reservation id finds its order for 24 hours. After that, search by reference or buyer.";
    }
    return (
        <Empty title="No orders match" action={<a href={href(["orders"])}>Show all orders</a>}>
            {hint}
        </Empty>
    );
}
