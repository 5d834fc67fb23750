// One order: its amounts, payment, dispute, refunds, activity and actions.

import type { JSX } from "preact";
import type { Activity, Dispute, Order, OrderLine, Refund } from "@flashsale/client";
import { Badge, Notice } from "../../shared/controls";
import { count, dateTime, label, money, plural } from "../../shared/format";
import { isUnpaid, refundedUnits, shownStatus, unlistedTax } from "../../shared/order";
import { ACTIVITY_COLUMNS } from "../activity";
import {
    client,
    type Column,
    Details,
    href,
    Loaded,
    PageHeader,
    Section,
    StatusBadge,
    Table,
    useLoad,
    useSession,
} from "../kit";
import { DialogButton, MoreOptions } from "../kit/form";
import { ProductLines, ProductLink, useProductNames } from "../products/names";
import { OrderActions } from "./actions";
import { ContactDetails, CorrectDialog, otherMetadata } from "./contact";
import { DoNotShipBadges, DoNotShipNotice } from "./do-not-ship";
import { ERASED, EraseDialog } from "./erase";
import { Exchanges } from "./exchange";
import { NotePanel } from "./note";
import { UnknownRefundNotice } from "./unknown-refund";

const POLL_MS = 2000;
const REFUNDS_MAX = 1000;

export function OrderPage({ id }: { id: string }): JSX.Element {
    const { canSupport } = useSession();
    const load = useLoad(
        id,
        async (signal) => {
            // In this order, a refund that succeeds between the reads cannot make its amount look refundable.
            const refunds = await client.refunds.list(id, { limit: 100 }, { signal }).toArray(REFUNDS_MAX);
            const [order, { data: activity }] = await Promise.all([
                client.orders.retrieve(id, { signal }),
                client.orders.listActivity(id, { signal }),
            ]);
            return { refunds, order, activity };
        },
        { pollMs: POLL_MS },
    );
    const order = load.data?.order;
    return (
        <>
            <PageHeader
                title={order ? `Order ${order.number}` : "Order"}
                back={{ href: href(["orders"]), label: "Orders" }}
                badge={order && <OrderBadges order={order} />}
                description={
                    order &&
                    [order.buyer_name, money(order.amount, order.currency), dateTime(order.created_at)]
                        .filter(Boolean)
                        .join(" · ")
                }
            >
                {canSupport && load.data && <OrderActions {...load.data} onChange={load.reload} />}
            </PageHeader>
            <Loaded load={load}>{(data) => <OrderDetails {...data} onChange={load.reload} />}</Loaded>
        </>
    );
}

export function OrderBadges({ order }: { order: Order }): JSX.Element {
    const { dispute } = order;
    return (
        <span class="order-badges">
            <StatusBadge status={shownStatus(order)} />
            <DoNotShipBadges order={order} />
            {dispute?.open && <Badge tone="danger">Disputed</Badge>}
            {order.sale_cancelled && <Badge tone="warning">Sale cancelled</Badge>}
            {order.withdrawal_requested_at && <Badge tone="warning">Withdrawal</Badge>}
            {dispute?.status === "lost" && <Badge tone="danger">Dispute lost</Badge>}
        </span>
    );
}

const CAPTURES: Record<Order["capture"], string> = {
    captured: "Paid through the payment provider",
    pending: "The payment is approved, but not yet collected",
    failed: "The payment could not be collected",
    external: "Paid to the shop directly",
};

const refundColumns = (order: Order): Column<Refund>[] => [
    { header: "Amount", cell: (refund) => money(refund.amount, refund.currency) },
    {
        header: "Status",
        cell: ({ status, failure_reason }) => (
            <>
                <StatusBadge status={status} />
                {failure_reason && <span class="subtitle">{label(failure_reason)}</span>}
            </>
        ),
    },
    {
        header: "Units",
        cell: ({ lines }) => lines.length > 0 && <ProductLines items={lines} />,
    },
    { header: "Back on sale", cell: (refund) => describeRestock(refund, order) },
    {
        header: "Refunded through",
        cell: (refund) => (refund.source === "provider" ? "The provider's dashboard" : "flashsale"),
    },
    { header: "Date", cell: (refund) => dateTime(refund.created_at), numeric: true },
];

function lineColumns(order: Order): Column<OrderLine>[] {
    return [
        {
            header: "Product",
            cell: ({ product_id }) => <ProductLink id={product_id} among={order.lines} />,
        },
        { header: "SKU", cell: (line) => line.sku },
        { header: "Ordered", cell: (line) => count(line.quantity), numeric: true },
        {
            header: isUnpaid(order) ? "Cancelled" : "Refunded",
            cell: (line) => count(refundedUnits(order, line)),
            numeric: true,
        },
        { header: "Back on sale", cell: (line) => count(line.returned_quantity), numeric: true },
        { header: "To ship", cell: (line) => count(line.quantity_to_ship), numeric: true },
    ];
}

type DetailsProps = { order: Order; refunds: Refund[]; activity: Activity[]; onChange: () => void };

function OrderDetails({ order, refunds, activity, onChange }: DetailsProps): JSX.Element {
    const { canEdit, canSupport } = useSession();
    const { buyer_id, payment_id } = order;
    const metadata = otherMetadata(order.metadata);
    const actions = canSupport && (
        <>
            {canEdit && (
                <DialogButton label="Erase buyer" hidden={buyer_id === ERASED}>
                    {(close) => <EraseDialog buyer={buyer_id} onChange={onChange} onClose={close} />}
                </DialogButton>
            )}
            <DialogButton label="Correct" hidden={buyer_id === ERASED}>
                {(close) => <CorrectDialog order={order} onChange={onChange} onClose={close} />}
            </DialogButton>
        </>
    );
    return (
        <>
            <DoNotShipNotice order={order} />
            {order.capture === "failed" && (
                <Notice tone="danger">
                    The payment could not be captured, so the order is cancelled and its units are back on
                    sale. Do not ship it.
                </Notice>
            )}
            {order.sale_cancelled && (
                <Notice tone="warning">The sale was cancelled. Do not ship this order.</Notice>
            )}
            {order.withdrawal_requested_at && (
                <Notice tone="warning">
                    The buyer asked to withdraw from this order on {dateTime(order.withdrawal_requested_at)}.
                </Notice>
            )}
            {refunds
                .filter((refund) => refund.outcome_unknown)
                .map((refund) => (
                    <UnknownRefundNotice key={refund.id} refund={refund} onChange={onChange} />
                ))}
            {order.dispute && <DisputeDetails dispute={order.dispute} />}
            <div class="columns panels order-panels">
                <Section title="Summary">
                    <Amounts order={order} />
                    <p class="muted">{isUnpaid(order) ? "No payment" : CAPTURES[order.capture]}</p>
                </Section>
                <Section title="Buyer" actions={actions}>
                    <ContactDetails order={order} />
                </Section>
            </div>
            {/* An erasure changes the buyer and removes the note. */}
            <NotePanel key={buyer_id} id={order.id} canEdit={canSupport && buyer_id !== ERASED} />
            <Section title="Items">
                <Table
                    label="Items"
                    columns={lineColumns(order)}
                    rows={order.lines}
                    rowKey={(line) => line.product_id}
                />
            </Section>
            {order.exchanges && <Exchanges exchanges={order.exchanges} />}
            <Section title="Refunds">
                {refunds.length ? (
                    <Table
                        label="Refunds"
                        columns={refundColumns(order)}
                        rows={refunds}
                        rowKey={(refund) => refund.id}
                    />
                ) : (
                    <p class="muted">No refunds</p>
                )}
            </Section>
            {metadata.length > 0 && (
                <Section title="Other details" description="The buyer can see these.">
                    <Details items={metadata} />
                </Section>
            )}
            <Section title="Activity">
                {activity.length ? (
                    <Table
                        label="Activity"
                        columns={ACTIVITY_COLUMNS}
                        rows={activity}
                        rowKey={({ id }) => id}
                    />
                ) : (
                    <p class="muted">Staff have not changed this order</p>
                )}
            </Section>
            <MoreOptions title="Technical details">
                <Details
                    items={[
                        ["Order id", <code>{order.id}</code>],
                        ["Reservation id", <code>{order.reservation_id}</code>],
                        ["Buyer id", <code>{buyer_id}</code>],
                        ["Payment id", payment_id && <code>{payment_id}</code>],
                        ["Product ids", <code>{order.lines.map((line) => line.product_id).join("\n")}</code>],
                        refunds.length > 0 && [
                            "Refund ids",
                            <code>{refunds.map(({ id }) => id).join("\n")}</code>,
                        ],
                    ]}
                />
            </MoreOptions>
        </>
    );
}

function Amounts({ order }: { order: Order }): JSX.Element {
    const { amount, currency, refunded_amount, captured_amount } = order;
    const nameOf = useProductNames(order.lines);
    const charges = order.charges ?? [];
    const tax = unlistedTax(order);
    // A sale's cancellation drops the price of an unpaid order.
    const isWaived = isUnpaid(order) && order.status === "refunded";
    const captured = order.capture === "failed" ? 0 : (captured_amount ?? amount);
    const paid = isWaived ? refunded_amount : captured;
    const line = (term: string, value: number, isTotal = false): JSX.Element => (
        <div class={isTotal ? "total" : undefined}>
            <dt>{term}</dt>
            <dd>{money(value, currency)}</dd>
        </div>
    );
    return (
        <dl class="amounts">
            {order.lines.map(({ quantity, product_id, unit_amount }) =>
                line(`${count(quantity)} × ${nameOf(product_id)}`, quantity * unit_amount),
            )}
            {charges.map(({ type, amount, rate, included_amount }) =>
                line(
                    rate === undefined
                        ? label(type)
                        : `${included_amount ? "Included tax" : "Tax"} (${rate}%)`,
                    included_amount || amount,
                ),
            )}
            {tax !== undefined &&
                line(order.tax_rate ? `Included tax (${order.tax_rate}%)` : "Included tax", tax)}
            {line("Total", amount, true)}
            {paid !== amount && line(isWaived ? "Not collected" : "Not captured", paid - amount)}
            {refunded_amount > 0 && line("Refunded", -refunded_amount)}
            {paid - refunded_amount !== amount && line("Net", paid - refunded_amount, true)}
        </dl>
    );
}

function DisputeDetails({ dispute }: { dispute: Dispute }): JSX.Element {
    const { open, evidence_due_by } = dispute;
    return (
        <Section title="Dispute">
            {open && (
                <Notice tone="danger">
                    The buyer has disputed this payment. Respond in the provider's dashboard.
                </Notice>
            )}
            <Details
                items={[
                    ["Status", <StatusBadge status={dispute.status} />],
                    ["Reason", label(dispute.reason)],
                    ["Amount", money(dispute.amount, dispute.currency)],
                    ["Opened", dateTime(dispute.created_at)],
                    open && ["Evidence due", evidence_due_by && dateTime(evidence_due_by)],
                    ["Dispute id", <code>{dispute.id}</code>],
                ]}
            />
        </Section>
    );
}

function describeRestock({ restock, lines, status }: Refund, order: Order): string {
    if (!restock) return "No";
    if (status === "failed") {
        // The bank can send back a refund that has put its units on sale.
        const hasUnitsOnSale = order.lines.some((line) => line.returned_quantity > 0);
        return hasUnitsOnSale ? "No, unless it had succeeded first" : "No";
    }

    const units = lines.reduce((sum, line) => sum + (line.restock_quantity ?? 0), 0);
    const text = units > 0 ? plural(units, "unit") : "Yes";
    return status === "pending" ? `${text}, once it succeeds` : text;
}
