// Refunds an order, some of its units or only an amount. A refund of nothing reads as a cancellation.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { FlashsaleError, type Order, type RefundPreview, type RefundRequest } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, money, plural } from "../../shared/format";
import { isUnpaid } from "../../shared/order";
import { client, errorMessage, FormDialog, useLoad } from "../kit";
import { type Binding, Checkbox, ChoiceField, TextField, useForm } from "../kit/form";
import { sendOnce } from "../kit/once";
import { InputError, majorUnits, parseAmount, parseCount, tryParse } from "../kit/parse";
import { ProductLines, useProductNames } from "../products/names";
import { refundableUnits, totalQuantity, type Units } from "./model";

type Values = {
    scope: string;
    /** One for each line that has units left. */
    quantities: string[];
    /** Null until the operator types an amount. */
    amount: string | null;
    restock: boolean;
    /** By product id. A line without an entry has the server's suggestion. */
    restockQuantities: Map<string, string>;
};

type PreviewLine = NonNullable<RefundPreview["lines"]>[number];

type Props = { order: Order; refundable: number; onChange: () => void; onClose: () => void };

export function RefundDialog(props: Props): JSX.Element {
    // Fixed while the dialog is open, so that a second submission repeats the first one exactly.
    const [{ order, refundable }] = useState(props);
    const { currency } = order;
    const left = refundableUnits(order);
    const form = useForm<Values>({
        scope: "all",
        quantities: left.map(() => ""),
        amount: null,
        restock: false,
        restockQuantities: new Map(),
    });
    const { values, inputs } = form;
    const { scope } = values;

    function parseUnits(texts: string[]): Units[] {
        if (scope === "units") return parseQuantities(left, texts);
        return scope === "all" ? left : [];
    }
    const units = tryParse(() => parseUnits(values.quantities)) ?? [];
    const lines = units.map(({ line, quantity }) => ({ product_id: line.product_id, quantity }));
    const requestPreview = async (signal?: AbortSignal) =>
        lines.length > 0 ? client.refunds.preview(order.id, { lines, restock: true }, { signal }) : undefined;
    const preview = useLoad(JSON.stringify(lines), requestPreview);
    const share = scope === "all" ? refundable : preview.data?.amount;

    function parseRefund(text: string | null): number {
        if (text === null && share !== undefined) return share;
        const amount = parseAmount(text ?? "", currency);
        const min = scope === "amount" ? 1 : 0;
        if (amount >= min && amount <= refundable) return amount;
        throw new InputError(
            `Enter an amount from ${money(min, currency)} to ${money(refundable, currency)}.`,
        );
    }
    const amount = tryParse(() => parseRefund(values.amount));
    // A cluster that is being upgraded sends no lines, and accepts only `restock`.
    const previewLines = preview.data?.lines;
    const restockable = previewLines?.filter((line) => line.restockable_quantity > 0) ?? [];
    const parseRestock = (texts: Values["restockQuantities"]) =>
        new Map(
            values.restock ? restockable.map((line) => [line.product_id, parseRestocked(line, texts)]) : [],
        );
    const restockCount = previewLines
        ? restockable.reduce(
              (sum, line) => sum + (tryParse(() => parseRestocked(line, values.restockQuantities)) ?? 0),
              0,
          )
        : (preview.data?.restocked_quantity ?? 0);
    const isCancellation = refundable === 0 || amount === 0;
    const unitsText = units.length > 0 ? plural(totalQuantity(units), "unit") : "units";

    function describeUnits(restocked: Map<string, number>): RefundRequest {
        const restock = values.restock && restockCount > 0;
        if (!previewLines) return scope === "units" ? { lines, restock } : { restock };

        // For a whole order, `restock` is exact too, and the refund stays one that names no lines.
        const restocksAll =
            order.lines.every((line) => line.refunded_quantity === 0) &&
            restockable.every((line) => restocked.get(line.product_id) === line.restockable_quantity);
        if (scope !== "units" && (!restock || restocksAll)) return { restock };
        return {
            lines: lines.map((line) => ({ ...line, restock_quantity: restocked.get(line.product_id) ?? 0 })),
        };
    }

    async function submit(): Promise<void> {
        form.parse({ quantities: parseUnits });
        if (lines.length > 0 && !preview.data && (scope === "units" || values.restock)) {
            preview.reload();
            throw new Error("The refund is not calculated yet. Check it, and submit again.");
        }

        const { amount, restockQuantities } = form.parse({
            amount: parseRefund,
            restockQuantities: parseRestock,
        });
        const body = describeUnits(restockQuantities);
        // Another refund can change the server's default while the dialog is open.
        const isDefault = amount === (body.lines ? preview.data?.amount : share);
        body[isDefault ? "expected_amount" : "amount"] = amount;
        const outcome = order.capture === "external" ? "recorded" : "started";
        const success = isCancellation
            ? `Cancelled ${unitsText}`
            : `Refund of ${money(amount, currency)} ${outcome}`;
        const change = { name: `refund:${order.id}`, shown: [refundable, totalQuantity(left)] };
        try {
            await sendOnce(change, success, (options) => client.refunds.create(order.id, body, options));
        } catch (error) {
            if (!(error instanceof FlashsaleError && error.code === "precondition_failed")) throw error;
            props.onChange();
            throw new Error(
                "The order has changed, so nothing was refunded. Close this, and check the order.",
                {
                    cause: error,
                },
            );
        }
        props.onChange();
    }

    /** Numbers that were typed for another selection must not apply to this one. */
    function resettingNumbers<T>(input: Binding<T>): Binding<T> {
        function onChange(value: T): void {
            input.onChange(value);
            inputs.amount.onChange(null);
            inputs.restockQuantities.onChange(new Map());
        }
        return { ...input, onChange };
    }

    const scopes: Record<string, string> = { all: "Everything" };
    if (totalQuantity(left) > (refundable > 0 ? 0 : 1)) scopes.units = "Some units";
    if (refundable > 0) scopes.amount = "Only an amount";
    const refundLabel = amount === undefined ? "Refund" : `Refund ${money(amount, currency)}`;
    return (
        <FormDialog
            title={refundable > 0 ? "Refund this order?" : "Cancel this order?"}
            submitLabel={isCancellation ? `Cancel ${unitsText}` : refundLabel}
            closeLabel="Close"
            danger
            onSubmit={submit}
            onClose={props.onClose}
        >
            {Object.keys(scopes).length > 1 && (
                <ChoiceField label="Scope" options={scopes} {...resettingNumbers(inputs.scope)} />
            )}
            {scope === "all" && left.length > 0 && (
                <ProductLines items={left.map(({ line, quantity }) => ({ ...line, quantity }))} />
            )}
            {scope === "units" && (
                <QuantityFields left={left} currency={currency} {...resettingNumbers(inputs.quantities)} />
            )}
            {scope !== "all" && refundable > 0 && (
                <TextField
                    label={`Amount (${currency.toUpperCase()})`}
                    inputMode="decimal"
                    hint={
                        scope === "amount"
                            ? `The units are still shipped, unless you refund all ${money(refundable, currency)}.`
                            : `The units' share with tax and discounts is ${money(share ?? 0, currency)}. Shipping and fees go with the last unit.`
                    }
                    {...inputs.amount}
                    value={values.amount ?? (share === undefined ? "" : majorUnits(share, currency))}
                />
            )}
            {!!preview.error && <Notice tone="danger">{errorMessage(preview.error)}</Notice>}
            {(restockable.length > 0 || restockCount > 0) && (
                <Checkbox
                    label={`Put ${restockCount > 0 ? plural(restockCount, "unit") : "units"} back on sale`}
                    {...inputs.restock}
                />
            )}
            {values.restock && restockable.length > 0 && (
                <RestockFields order={order} lines={restockable} {...inputs.restockQuantities} />
            )}
            <Notice tone="warning">
                {scope !== "amount" && "The units leave the packing list. "}
                {isCancellation ? "No money moves." : describeRepayment(order)} This cannot be undone.
            </Notice>
        </FormDialog>
    );
}

function describeRepayment(order: Order): string {
    if (isUnpaid(order)) return "The order has no payment, so this only records the refund.";
    if (order.capture === "external")
        return "This only records the refund. Your shop must send the money back.";
    if (order.dispute?.open) return "The provider can refuse the refund, because the payment is disputed.";
    return "The provider sends the money back to the buyer.";
}

function parseQuantity(text: string | undefined, max: number): number {
    return text?.trim() ? parseCount(text, 0, max) : 0;
}

function parseQuantities(left: Units[], texts: string[]): Units[] {
    const units = left
        .map(({ line, quantity }, index) => ({ line, quantity: parseQuantity(texts[index], quantity) }))
        .filter(({ quantity }) => quantity > 0);
    if (units.length === 0) throw new InputError("Enter the units of at least one product.");
    return units;
}

type QuantityProps = Binding<string[]> & { left: Units[]; currency: string };

function QuantityFields({ left, currency, value, error, onChange }: QuantityProps): JSX.Element {
    const nameOf = useProductNames(left.map(({ line }) => line));
    const firstInvalid = left.findIndex(
        ({ quantity }, index) => tryParse(() => parseQuantity(value[index], quantity)) === undefined,
    );
    return (
        <div class="columns refund-units">
            {left.map(({ line, quantity }, index) => (
                <TextField
                    key={line.product_id}
                    label={nameOf(line.product_id)}
                    inputMode="numeric"
                    placeholder="0"
                    hint={`Up to ${count(quantity)} at ${money(line.unit_amount, currency)}`}
                    value={value[index] ?? ""}
                    error={index === Math.max(firstInvalid, 0) ? error : undefined}
                    onChange={(text) => onChange(value.with(index, text))}
                />
            ))}
        </div>
    );
}

function restockText(line: PreviewLine, texts: Values["restockQuantities"]): string {
    return texts.get(line.product_id) ?? String(Math.min(line.restocked_quantity, line.restockable_quantity));
}

function parseRestocked(line: PreviewLine, texts: Values["restockQuantities"]): number {
    return parseQuantity(restockText(line, texts), line.restockable_quantity);
}

type RestockProps = Binding<Values["restockQuantities"]> & { order: Order; lines: PreviewLine[] };

function RestockFields({ order, lines, value, error, onChange }: RestockProps): JSX.Element {
    const nameOf = useProductNames(order.lines);
    const firstInvalid = lines.find((line) => tryParse(() => parseRestocked(line, value)) === undefined);

    function hint({ product_id, restockable_quantity }: PreviewLine): string {
        const returned = order.lines.find((line) => line.product_id === product_id)?.returned_quantity ?? 0;
        const limit = `Up to ${count(restockable_quantity)}`;
        return returned > 0
            ? `${limit}. Do not count the ${plural(returned, "unit")} already back on sale.`
            : limit;
    }

    return (
        <div class="columns refund-units">
            {lines.map((line) => (
                <TextField
                    key={line.product_id}
                    label={`Restock ${nameOf(line.product_id)}`}
                    inputMode="numeric"
                    placeholder="0"
                    hint={hint(line)}
                    value={restockText(line, value)}
                    error={line === firstInvalid ? error : undefined}
                    onChange={(text) => onChange(new Map(value).set(line.product_id, text))}
                />
            ))}
        </div>
    );
}
