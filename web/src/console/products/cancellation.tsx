// Cancels a group's sale: the preview, the progress, and the orders that are left to the operator.

import type { Cancellation, UnrefundedOrder } from "@flashsale/client";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Badge, Notice } from "../../shared/controls";
import { count, dateTime, label, money, plural } from "../../shared/format";
import {
    client,
    type Column,
    FormDialog,
    href,
    Loaded,
    PagedTable,
    PageHeader,
    Section,
    Tiles,
    toast,
    useLoad,
    usePages,
    useSession,
} from "../kit";
import { DialogButton, TextField, useForm } from "../kit/form";
import { BuyerName } from "../orders/list";
import { SaleTitle, useBackToSale } from "../sales/titles";

const RUNNING_POLL_MS = 1000;
const IDLE_POLL_MS = 5000;

export function CancelledNotice({ group }: { group: string }): JSX.Element | null {
    const { data } = useLoad(group, (signal) => client.groups.retrieveCancellation(group, { signal }));
    if (!data?.cancelled_at) return null;
    return (
        <Notice tone="warning">
            This sale was cancelled on {dateTime(data.cancelled_at)}.{" "}
            <a href={href(["products", "cancellation", group])}>View the refunds</a>
        </Notice>
    );
}

export function CancellationPage({ group }: { group: string }): JSX.Element {
    const { canEdit } = useSession();
    const [pollMs, setPollMs] = useState(IDLE_POLL_MS);
    const load = useLoad(group, (signal) => client.groups.retrieveCancellation(group, { signal }), {
        pollMs,
    });
    const { data } = load;
    const back = useBackToSale(group);
    useEffect(() => setPollMs(data?.status === "running" ? RUNNING_POLL_MS : IDLE_POLL_MS), [data?.status]);
    return (
        <>
            <PageHeader
                title="Sale cancellation"
                back={back}
                badge={
                    data && (
                        <Badge tone={data.status === "running" ? "info" : "neutral"}>
                            {label(data.status)}
                        </Badge>
                    )
                }
                description={data?.cancelled_at && `Cancelled on ${dateTime(data.cancelled_at)}`}
            >
                {canEdit && data?.status === "not_cancelled" && (
                    <DialogButton label="Cancel the sale">
                        {(close) => (
                            <CancelDialog cancellation={data} onChange={load.reload} onClose={close} />
                        )}
                    </DialogButton>
                )}
            </PageHeader>
            <Loaded load={load}>
                {(cancellation) =>
                    cancellation.status === "not_cancelled" ? (
                        <Preview cancellation={cancellation} />
                    ) : (
                        <Progress cancellation={cancellation} onChange={load.reload} />
                    )
                }
            </Loaded>
        </>
    );
}

type Props = { cancellation: Cancellation; onChange: () => void };

function total({ amounts }: Cancellation, field: "refunded_amount" | "remaining_amount"): string {
    return amounts.map((amount) => money(amount[field], amount.currency)).join(" + ") || "0";
}

function Preview({ cancellation }: Pick<Props, "cancellation">): JSX.Element {
    const { holds, orders_remaining } = cancellation;
    return (
        <>
            <Tiles
                items={[
                    {
                        label: "Orders to cancel",
                        value: count(orders_remaining),
                    },
                    { label: "Amount to refund", value: total(cancellation, "remaining_amount") },
                    { label: "Holds to end", value: count(holds) },
                ]}
            />
            <p>
                Cancelling archives the sale's products, ends its holds, queue, raffle and waitlists, refunds
                every paid order and notifies the buyers. Orders without a payment are cancelled, and nothing
                is owed for them. Payments in progress are cancelled or refunded. Orders that are disputed,
                were paid to your shop or cannot be refunded are listed here for you. Buyers in a queue,
                raffle or waitlist are told only if they signed in by email. Export those lists first to tell
                the others.
            </p>
        </>
    );
}

function CancelDialog({ cancellation, onChange, onClose }: Props & { onClose: () => void }): JSX.Element {
    const { group } = cancellation;
    const form = useForm({ name: "" });
    async function submit(): Promise<void> {
        if (form.values.name.trim() !== group) form.reject({ name: `Type ${group} to cancel this sale.` });
        await client.groups.cancel(group);
        toast("Sale cancelled");
        onChange();
    }
    return (
        <FormDialog
            title="Cancel this sale?"
            submitLabel="End sale and refund"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                This ends the sale of{" "}
                <strong>
                    <SaleTitle group={group} />
                </strong>
                , and refunds <strong>{total(cancellation, "remaining_amount")}</strong> for{" "}
                {plural(cancellation.orders_remaining, "order")}, and any that are placed meanwhile.
            </p>
            <Notice tone="warning">
                It cannot be stopped or undone. To stop the sale for a while, pause it.
            </Notice>
            <TextField label="Id of the sale" hint={`Type ${group} to confirm.`} {...form.inputs.name} />
        </FormDialog>
    );
}

function Progress({ cancellation, onChange }: Props): JSX.Element {
    const { status, holds, orders, orders_remaining, orders_refunded, needs_attention } = cancellation;
    return (
        <>
            {status === "running" ? (
                <>
                    <progress
                        class="progress"
                        aria-label="Refunds"
                        max={orders}
                        value={orders - orders_remaining}
                    />
                    <p class="muted">The cluster continues if you close this page.</p>
                </>
            ) : (
                needs_attention === 0 && (
                    <Notice tone="success">Every order is cancelled, and nothing is left to refund.</Notice>
                )
            )}
            <Tiles
                items={[
                    {
                        label: "Refunded",
                        value: `${count(orders_refunded)} of ${count(orders)}`,
                        note: total(cancellation, "refunded_amount"),
                    },
                    {
                        label: "In progress",
                        value: count(orders_remaining),
                        note: holds > 0 && `And ${plural(holds, "open hold")}`,
                    },
                    { label: "Need attention", value: count(needs_attention) },
                    { label: "Not refunded yet", value: total(cancellation, "remaining_amount") },
                ]}
            />
            {needs_attention > 0 && <Attention cancellation={cancellation} onChange={onChange} />}
        </>
    );
}

const REASONS: Record<UnrefundedOrder["reason"], [name: string, remedy: string]> = {
    disputed: [
        "Disputed",
        "Respond in the provider's dashboard. If you win, the cluster refunds it. If you lose, the bank has refunded the disputed amount, and you owe any remainder.",
    ],
    paid_externally: [
        "Paid to your shop",
        "Send the money back yourself, then record a refund on the order.",
    ],
    refund_failed: [
        "Refund failed",
        "The order shows the provider's reason. Remove the cause, then try again.",
    ],
};

const COLUMNS: Column<UnrefundedOrder>[] = [
    { header: "Order", cell: ({ order }) => <span class="order-number">{order.number}</span> },
    { header: "Buyer", cell: ({ order }) => <BuyerName order={order} /> },
    {
        header: "Reason",
        cell: ({ reason }) => (
            <>
                {REASONS[reason][0]} <span class="subtitle">{REASONS[reason][1]}</span>
            </>
        ),
    },
    {
        header: "Not refunded",
        cell: ({ order }) =>
            money((order.captured_amount ?? order.amount) - order.refunded_amount, order.currency),
        numeric: true,
    },
];

function Attention({ cancellation: { group, needs_attention }, onChange }: Props): JSX.Element {
    const { canEdit } = useSession();
    const pages = usePages(
        `${group} ${needs_attention}`,
        (after, signal) => client.groups.listUnrefundedOrders(group, { after, limit: 25 }, { signal }),
        { pollMs: IDLE_POLL_MS },
    );
    async function retry(): Promise<void> {
        await client.groups.retryRefunds(group);
        toast("Trying the refunds again");
        onChange();
        pages.reload();
    }
    const actions = canEdit && (
        <DialogButton label="Try again">
            {(close) => (
                <FormDialog
                    title="Try the refunds again?"
                    submitLabel="Try again"
                    onSubmit={retry}
                    onClose={close}
                >
                    <p>
                        The cluster repeats every refund that failed. If you have paid one of these buyers
                        another way, refund the other orders one by one instead.
                    </p>
                </FormDialog>
            )}
        </DialogButton>
    );
    return (
        <Section title="Orders that need attention" actions={actions}>
            <PagedTable
                label="Orders that need attention"
                pages={pages}
                empty={<p class="muted">No more orders</p>}
                columns={COLUMNS}
                rowKey={({ order }) => order.id}
                rowHref={({ order }) => href(["orders", order.id])}
            />
        </Section>
    );
}
