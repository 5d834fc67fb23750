// An order's actions, with the dialogs for returns, confirmations and syncs.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Order, Refund, Return } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, plural } from "../../shared/format";
import { client, FormDialog, toast } from "../kit";
import { Checkbox, DialogButton, SelectField, TextField, useForm } from "../kit/form";
import { sendOnce } from "../kit/once";
import { parseCount, tryParse } from "../kit/parse";
import { useProductNames } from "../products/names";
import { ClearButtons } from "./do-not-ship";
import { canExchange, ExchangeDialog } from "./exchange";
import { canRefund, isFinal, refundableAmount } from "./model";
import { RefundDialog } from "./refund";

type Props = { order: Order; refunds: Refund[]; onChange: () => void };
type DialogProps = Props & { onClose: () => void };

export function OrderActions(props: Props): JSX.Element {
    const { order, refunds } = props;
    const refundable = refundableAmount(order, refunds);
    return (
        <>
            {(order.capture === "captured" || order.capture === "pending") && (
                <DialogButton label="Check payment">
                    {(close) => <SyncDialog {...props} onClose={close} />}
                </DialogButton>
            )}
            {!isFinal(order) && !order.sale_cancelled && order.capture !== "pending" && (
                <DialogButton label="Send again">
                    {(close) => <ResendDialog {...props} onClose={close} />}
                </DialogButton>
            )}
            <ClearButtons order={order} onChange={props.onChange} />
            {canExchange(order) && (
                <DialogButton label="Exchange">
                    {(close) => <ExchangeDialog {...props} onClose={close} />}
                </DialogButton>
            )}
            {returnableUnits(order).size > 0 && order.capture !== "pending" && (
                <DialogButton label="Return">
                    {(close) => <ReturnDialog {...props} onClose={close} />}
                </DialogButton>
            )}
            {canRefund(order, refunds) && (
                <DialogButton label={refundable > 0 ? "Refund" : "Cancel order"} variant="primary">
                    {(close) => <RefundDialog {...props} refundable={refundable} onClose={close} />}
                </DialogButton>
            )}
        </>
    );
}

/** Counts the sold units by product. Exchanged ones come first, because staff expect them. */
function returnableUnits({ lines, exchanges = [] }: Order): Map<string, number> {
    const units = new Map<string, number>();
    for (const part of [...exchanges, ...lines]) {
        const id = "from_product_id" in part ? part.from_product_id : part.product_id;
        const sold = part.quantity - part.returned_quantity;
        if (sold > 0) units.set(id, (units.get(id) ?? 0) + sold);
    }
    return units;
}

const OTHER_UNITS_LABEL = "These are not the refunded units";

function describeReturn({ quantity, already_restocked_quantity: matched }: Return): string {
    if (!matched) return `Returned ${plural(quantity, "unit")}`;
    return `Put ${plural(quantity, "unit")} on sale, because a refund has restocked ${count(matched)}. If those are others, return them with “${OTHER_UNITS_LABEL}”.`;
}

function ReturnDialog({ order, onChange, onClose }: DialogProps): JSX.Element {
    const [returnable] = useState(returnableUnits(order));
    const ids = [...returnable.keys()];
    const nameOf = useProductNames([...order.lines, ...ids.map((product_id) => ({ product_id }))]);
    const unitsOf = (id: string) => returnable.get(id) ?? 0;
    const valuesFor = (id: string) => {
        const exchange = order.exchanges?.find(
            (it) => it.from_product_id === id && it.returned_quantity < it.quantity,
        );
        const quantity = exchange ? exchange.quantity - exchange.returned_quantity : unitsOf(id);
        return { product_id: id, quantity: String(quantity), restock_all: false };
    };
    const form = useForm(valuesFor(ids[0] ?? ""));
    const units = unitsOf(form.values.product_id);
    const isCart = order.lines.length > 1 || !!order.exchanges;
    const hasRefund = order.lines.some(
        (line) => line.product_id === form.values.product_id && line.refunded_quantity > 0,
    );
    const parseQuantity = (text: string): number => parseCount(text, 1, units);

    async function submit(): Promise<void> {
        const body = {
            ...form.parse({ quantity: parseQuantity }),
            ...(isCart && { product_id: form.values.product_id }),
            ...(form.values.restock_all && { restock_all: true }),
        };
        const change = { name: `return:${order.id}`, shown: [...returnable.values()] };
        await sendOnce(change, describeReturn, (options) => client.returns.create(order.id, body, options));
        onChange();
    }

    const quantity = tryParse(() => parseQuantity(form.values.quantity));
    return (
        <FormDialog
            title="Record a return?"
            submitLabel={`Return ${quantity ? plural(quantity, "unit") : "units"}`}
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            {isCart && (
                <SelectField
                    label="Product"
                    options={Object.fromEntries(ids.map((id) => [id, nameOf(id)]))}
                    value={form.values.product_id}
                    onChange={(id) => form.reset(valuesFor(id))}
                />
            )}
            <TextField
                label="Units"
                inputMode="numeric"
                hint={`The buyer has ${plural(units, "unit")}.`}
                {...form.inputs.quantity}
            />
            {hasRefund && (
                <Checkbox
                    label={OTHER_UNITS_LABEL}
                    hint="Otherwise, units that a refund has put back on sale are taken to be among them, and are not put on sale again."
                    {...form.inputs.restock_all}
                />
            )}
            <Notice tone="warning">
                The units go back on sale at once, and the buyer can buy again. A return moves no money, so
                use Refund to do both in one step. It cannot be undone.
            </Notice>
        </FormDialog>
    );
}

function ResendDialog({ order, onChange, onClose }: DialogProps): JSX.Element {
    async function submit(): Promise<void> {
        await sendOnce(
            { name: `resend:${order.id}`, shown: [] },
            "The confirmation is on its way",
            (options) => client.orders.resendConfirmation(order.id, options),
        );
        onChange();
    }
    return (
        <FormDialog
            title="Send the confirmation again?"
            submitLabel="Send"
            onSubmit={submit}
            onClose={onClose}
        >
            <p>It goes to {order.metadata.email ?? "the address with which the buyer signed in"}.</p>
        </FormDialog>
    );
}

function SyncDialog({ order, onChange, onClose }: DialogProps): JSX.Element {
    async function submit(): Promise<void> {
        await client.orders.sync(order.id);
        toast("Check started. Any changes appear here shortly.");
        onChange();
    }
    return (
        <FormDialog title="Check the payment" submitLabel="Check" onSubmit={submit} onClose={onClose}>
            <p>
                This reads the order's payment, refunds and disputes from the payment provider again. It moves
                no money.
            </p>
        </FormDialog>
    );
}
