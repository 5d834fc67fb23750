// The reasons not to ship an order, as badges and as a notice, and the dialog that clears one.

import type { JSX } from "preact";
import type { ClearanceRequest, Order } from "@flashsale/client";
import { Badge, Notice } from "../../shared/controls";
import { label } from "../../shared/format";
import { client, FormDialog } from "../kit";
import { DialogButton } from "../kit/form";
import { sendOnce } from "../kit/once";
import { isFinal } from "./model";

type Reason = NonNullable<Order["do_not_ship"]>[number];

const EXPLANATIONS: Record<Reason, string> = {
    test_mode: "It was paid in test mode, so no money was collected.",
    refund_pending: "All of its money is being refunded.",
    refund_failed:
        "A refund has failed, so the buyer has not been repaid. Refund again, or clear this reason.",
    dispute: "The buyer has disputed the payment.",
    fraud_warning: "The card's issuer reports that the payment may be fraudulent.",
    in_review: "The payment is in review. Approve or refund it in the provider's dashboard.",
    capture_pending: "The payment is not collected yet.",
};

const CLEARANCES: Record<ClearanceRequest["reason"], { action: string; effect: string }> = {
    refund_failed: {
        action: "Clear failed refund",
        effect: "Do this if the buyer gets the goods after all, or has been repaid in another way. It ends the alarm, and moves no money.",
    },
    fraud_warning: {
        action: "Clear fraud warning",
        effect: "Do this if you trust the buyer. If the card's owner disputes the payment, you can lose both the goods and the money.",
    },
};

/** An order without units needs no warning. But a test order should never look real, and a failed refund is still owed. */
function reasonsOf(order: Order): Reason[] {
    const hasUnits =
        !isFinal(order) &&
        !order.sale_cancelled &&
        order.lines.some((line) => line.quantity > Math.max(line.returned_quantity, line.refunded_quantity));
    return (order.do_not_ship ?? []).filter(
        (reason) => hasUnits || reason === "test_mode" || reason === "refund_failed",
    );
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
    if (order.possibly_shipped)
        return (
            <Notice tone="warning">This order was held back for a time. It may have shipped before.</Notice>
        );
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

type ClearProps = { order: Order; onChange: () => void };

export function ClearButtons({ order, onChange }: ClearProps): JSX.Element {
    const reasons = reasonsOf(order).filter(
        (reason) => reason === "refund_failed" || reason === "fraud_warning",
    );

    async function clear(reason: ClearanceRequest["reason"]): Promise<void> {
        await sendOnce({ name: `clear:${order.id}:${reason}`, shown: [] }, "Cleared", (options) =>
            client.orders.clear(order.id, { reason }, options),
        );
        onChange();
    }

    return (
        <>
            {reasons.map((reason) => (
                <DialogButton key={reason} label={CLEARANCES[reason].action}>
                    {(close) => (
                        <FormDialog
                            title={`${CLEARANCES[reason].action}?`}
                            submitLabel="Clear"
                            danger
                            onSubmit={() => clear(reason)}
                            onClose={close}
                        >
                            <p>{CLEARANCES[reason].effect}</p>
                            <p>
                                Any units that are due go back on the packing list, unless the order has
                                another reason.
                            </p>
                        </FormDialog>
                    )}
                </DialogButton>
            ))}
        </>
    );
}
