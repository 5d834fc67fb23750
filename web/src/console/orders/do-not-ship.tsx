// The reasons not to ship an order, as badges and as a notice.

import type { JSX } from "preact";
import type { Order } from "@flashsale/client";
import { Badge, Notice } from "../../shared/controls";
import { label } from "../../shared/format";

type Reason = NonNullable<Order["do_not_ship"]>[number];

const EXPLANATIONS: Record<Reason, string> = {
    test_mode: "It was paid in test mode, so no money was collected.",
    refund_pending: "All of its money is being refunded.",
    dispute: "The buyer has disputed the payment.",
    fraud_warning: "The card's issuer reports that the payment may be fraudulent.",
    in_review: "The payment is in review. Approve or refund it in the provider's dashboard.",
    capture_pending: "The payment is not collected yet.",
};

/** An order without units to ship needs no warning, but a test order should never look like a real one. */
function reasonsOf({ do_not_ship = [], lines }: Order): Reason[] {
    const hasUnits = lines.some((line) => line.quantity_to_ship > 0);
    return do_not_ship.filter((reason) => hasUnits || reason === "test_mode");
}

export function DoNotShipBadges({ order }: { order: Order }): JSX.Element {
    // A dispute has its own badges, which tell an open one from a lost one.
    const reasons = reasonsOf(order).filter((reason) => reason !== "dispute");
    return (
        <>
            {reasons.map((reason) => (
                <Badge key={reason} tone={reason === "capture_pending" ? "warning" : "danger"}>
                    {label(reason)}
                </Badge>
            ))}
        </>
    );
}

export function DoNotShipNotice({ order }: { order: Order }): JSX.Element | null {
    const reasons = reasonsOf(order);
    if (reasons.length === 0) return null;
    return (
        <Notice tone="danger">
            <p>
                <strong>Do not ship this order.</strong>
            </p>
            {reasons.map((reason) => (
                <p key={reason}>{EXPLANATIONS[reason]}</p>
            ))}
        </Notice>
    );
}
