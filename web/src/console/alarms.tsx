// Payments that need an operator, and what to do about each kind.

import type { AlarmKind, Alarms, AuditReport, OpenAlarm } from "@flashsale/client";
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { Button, Notice } from "../shared/controls";
import { count } from "../shared/format";
import { lastAudit, nodeNames, runAudit } from "./audit";
import {
    client,
    type Column,
    Empty,
    errorMessage,
    href,
    IfCurrent,
    Loaded,
    navigate,
    PageHeader,
    type Route,
    Section,
    Skeleton,
    statusOf,
    Table,
    useLoad,
    useStore,
} from "./kit";
import type { Feed } from "./live/feed";
import { ProductLink } from "./products/names";

const MAX_SEARCHED_ORDERS = 20_000;

type Guide = { title: string; meaning: string; steps: string[]; hasOrder: boolean };

/** The most urgent kind is first. The steps are those of "Open payment alarm" in docs/operate/alerts.md. */
const GUIDES: Record<AlarmKind, Guide> = {
    disputed: {
        title: "Disputes",
        meaning: "The buyer disputes the payment with their bank. The order keeps its status and its units.",
        steps: [
            "Hold the shipment if it has not left.",
            "Submit evidence or accept the dispute in the provider's dashboard before the deadline, which the order shows.",
            "Do not refund a chargeback: the bank has already taken the money.",
            "If you lose the dispute and still have the units, record a return to put them back on sale.",
        ],
        hasOrder: true,
    },
    refund_returned: {
        title: "Failed refunds",
        meaning:
            "The provider refused a refund or the bank returned it, so the buyer has not been repaid. The order does not ship until you decide.",
        steps: [
            "Refund the order or the same units again.",
            "If you repay the buyer in another way or ship after all, clear the failed refund on the order's page.",
        ],
        hasOrder: true,
    },
    refund_unknown: {
        title: "Refunds of unknown outcome",
        meaning:
            "The provider has neither made nor refused a refund, and may still make it. Sending it again could pay the buyer twice.",
        steps: [
            "Wait: the alarm clears if the provider makes the refund.",
            "If the alarm stays, ask the provider's support whether the refund will be made.",
            "If it will not, abandon the refund on the order's page, and refund the order again.",
        ],
        hasOrder: true,
    },
    capture_failed: {
        title: "Failed captures",
        meaning:
            "The payment was authorized but could not be captured, so the order is cancelled and restocked.",
        steps: ["Do not ship the order.", "Notify the buyer. The alarm clears after a day."],
        hasOrder: true,
    },
    compensating: {
        title: "Payments without an order",
        meaning: "Money was captured without an order, and is being refunded automatically.",
        steps: [
            "Wait some days for the refund to complete.",
            "If the provider's dashboard shows that the refund failed, return the money another way.",
        ],
        hasOrder: false,
    },
    unsettled: {
        title: "Unsettled payments",
        meaning: "The units are back on sale, but the buyer's card may still be authorized.",
        steps: [
            "Wait: the cluster cancels the payment once the provider responds.",
            "If the alarm stays, cancel the payment in the provider's dashboard.",
        ],
        hasOrder: false,
    },
};
const KINDS = Object.keys(GUIDES) as AlarmKind[];

export function alarmTotal(alarms: Alarms): number {
    return KINDS.reduce((total, kind) => total + alarms[kind], 0);
}

export function AlarmsSection({ route, feed }: { route: Route; feed: Feed }): JSX.Element {
    const [product, reservation] = route.path;
    if (product && reservation) return <OrderRedirect product={product} reservation={reservation} />;
    return (
        <>
            <PageHeader title="Alarms" description="Disputes and payments that need your attention" />
            <Loaded load={{ ...feed.load, data: feed.latest }}>
                {({ alarms }) =>
                    alarmTotal(alarms) ? (
                        <OpenAlarms alarms={alarms} />
                    ) : (
                        <IfCurrent>
                            <Empty title="No open alarms">
                                Disputes, returned refunds and payments that did not complete properly appear
                                here, with what to do about each.
                            </Empty>
                        </IfCurrent>
                    )
                }
            </Loaded>
        </>
    );
}

function OpenAlarms({ alarms }: { alarms: Alarms }): JSX.Element {
    const { running, result, error } = useStore(lastAudit);
    const payments = result?.report.payments;
    const outdated = KINDS.some((kind) => alarms[kind] !== payments?.alarms[kind]);
    // Only an audit lists the payments. It runs once per visit at most, unless the operator asks for another.
    // eslint-disable-next-line react-hooks/exhaustive-deps
    useEffect(() => void (outdated && runAudit()), []);

    const failed = error ? `Could not list the payments. ${errorMessage(error)}` : undefined;
    const age = result && `Listed by the audit of ${new Date(result.time).toLocaleTimeString()}.`;
    const status = running ? "Running an audit to list the payments." : (failed ?? age);
    return (
        <>
            <Notice tone={failed ? "danger" : outdated && result && !running ? "warning" : "neutral"}>
                <div class="row spread">
                    <span>
                        {status} {outdated && result && !running && "The alarms have changed since."}
                    </span>
                    <Button busy={running} onClick={runAudit}>
                        Refresh
                    </Button>
                </div>
            </Notice>
            {result && !running && <AuditProblems report={result.report} />}
            {KINDS.filter((kind) => alarms[kind] > 0).map((kind) => {
                const { title, meaning, steps, hasOrder } = GUIDES[kind];
                const rows = payments?.open_alarms.filter(({ alarm }) => alarm === kind) ?? [];
                return (
                    <Section key={kind} title={`${title} (${count(alarms[kind])})`} description={meaning}>
                        <div class="remedy">
                            <h3>What to do</h3>
                            <ol>
                                {steps.map((step) => (
                                    <li key={step}>{step}</li>
                                ))}
                            </ol>
                        </div>
                        {rows.length ? (
                            <Table
                                label={title}
                                rows={rows}
                                rowKey={(row) => `${row.reservation_id}/${row.try}`}
                                columns={hasOrder ? [...COLUMNS, ORDER_COLUMN] : COLUMNS}
                            />
                        ) : (
                            running && <Skeleton rows={2} />
                        )}
                        {rows.length > 0 && rows.length < (payments?.alarms[kind] ?? 0) && (
                            <p class="muted">The audit lists the first {rows.length}.</p>
                        )}
                    </Section>
                );
            })}
        </>
    );
}

function AuditProblems({ report: { ok, not_reached } }: { report: AuditReport }): JSX.Element | null {
    if (ok && !not_reached.length) return null;
    return (
        <Notice tone={ok ? "warning" : "danger"}>
            {!ok && <b>The audit failed, so these lists may be incomplete. </b>}
            {not_reached.length > 0 && `The audit could not check ${nodeNames(not_reached)}. `}
            <a href={href(["cluster"])}>View the cluster</a>
        </Notice>
    );
}

const COLUMNS: Column<OpenAlarm>[] = [
    { header: "Payment at the provider", cell: ({ payment_id }) => payment_id && <code>{payment_id}</code> },
    {
        header: "Product",
        cell: ({ product_id }) => <ProductLink id={product_id} />,
    },
    { header: "Reservation", cell: ({ reservation_id }) => <code>{reservation_id}</code> },
];

const ORDER_COLUMN: Column<OpenAlarm> = {
    header: "Order",
    cell: (alarm) => <a href={href(["alarms", alarm.product_id, alarm.reservation_id])}>View order</a>,
    numeric: true,
};

/** Opens the order of an alarm, which names only the reservation. */
function OrderRedirect({ product, reservation }: { product: string; reservation: string }): JSX.Element {
    const load = useLoad(`${product}/${reservation}`, (signal) => findOrder(product, reservation, signal));
    useEffect(() => {
        if (load.data) navigate(href(["orders", load.data]), { replace: true });
    }, [load.data]);
    return (
        <>
            <PageHeader title="Order" back={{ href: href(["alarms"]), label: "Alarms" }} />
            <Loaded load={load}>
                {(order) =>
                    order ? (
                        <Skeleton />
                    ) : (
                        <Empty title="Order not found">
                            <a href={href(["orders"], { product })}>Export the product's orders</a> and look
                            for the payment's id.
                        </Empty>
                    )
                }
            </Loaded>
        </>
    );
}

async function findOrder(product: string, reservation: string, signal: AbortSignal): Promise<string | null> {
    try {
        return (await client.reservations.retrieve(reservation, { signal })).order_id ?? null;
    } catch (error) {
        if (statusOf(error) !== 404) throw error;
    }
    // A reservation is retained for a day, and most disputes come later.
    let searched = 0;
    for await (const order of client.products.listOrders(product, { limit: 100 }, { signal })) {
        if (order.reservation_id === reservation) return order.id;
        if (++searched >= MAX_SEARCHED_ORDERS) break;
    }
    return null;
}
