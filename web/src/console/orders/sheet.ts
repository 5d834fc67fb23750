// Writes orders as CSV, byte for byte as src/cli/admin_client/order/csv_writer.rs does.

import type { Order } from "@flashsale/client";
import { majorUnits } from "../kit/parse";

const METADATA_COLUMNS_MAX = 100;

type Columns = Record<string, (order: Order) => string | number | null | undefined>;

const COLUMNS: Columns = {
    id: (order) => order.id,
    created_at: (order) => order.created_at,
    status: (order) => order.status,
    product_id: (order) => order.product_id,
    sku: (order) => order.sku,
    quantity: (order) => order.quantity,
    amount: (order) => majorUnits(order.amount, order.currency),
    refunded_amount: (order) => majorUnits(order.refunded_amount, order.currency),
    currency: (order) => order.currency.toUpperCase(),
    capture: (order) => order.capture,
    buyer_id: (order) => order.buyer_id,
    reference: (order) => order.reference,
    reservation_id: (order) => order.reservation_id,
    payment_id: (order) => order.payment_id,
    returned_quantity: (order) => order.returned_quantity,
    captured_amount: ({ captured_amount, currency }) =>
        captured_amount == null ? null : majorUnits(captured_amount, currency),
    shipping_amount: (order) => chargeTotal(order, "shipping"),
    tax_amount: (order) => chargeTotal(order, "tax"),
    fee_amount: (order) => chargeTotal(order, "fee"),
    discount_amount: (order) => chargeTotal(order, "discount"),
    dispute_status: (order) => order.dispute?.status,
    metadata: (order) => sortedJson(order.metadata),
};

/** These follow the metadata columns. */
const LAST_COLUMNS: Columns = {
    tax_rate: ({ charges }) => charges?.find(({ rate }) => rate !== undefined)?.rate,
    included_tax_amount: ({ charges, currency }) =>
        majorUnits(charges?.find((charge) => charge.included_amount)?.included_amount ?? 0, currency),
    withdrawal_requested_at: (order) => order.withdrawal_requested_at,
    lines: ({ lines }) => lines.map(({ quantity, product_id }) => `${quantity} x ${product_id}`).join(", "),
    unit_amount: ({ lines, currency }) => majorUnits(lines[0]?.unit_amount ?? 0, currency),
};

/** Returns the lines of the file, each with its line break. */
export function csvLines(orders: Order[], delimiter: string): string[] {
    const keys = mostFrequentKeys(orders);
    const line = (cells: string[]): string => `${cells.map(quote).join(delimiter)}\n`;
    const rows = orders.map((order) => {
        const metadata = new Map(Object.entries(order.metadata));
        const cells = (columns: Columns) => Object.values(columns).map((cell) => String(cell(order) ?? ""));
        return line([
            ...cells(COLUMNS),
            ...keys.map((key) => metadata.get(key) ?? ""),
            ...cells(LAST_COLUMNS),
        ]);
    });
    return [
        line([
            ...Object.keys(COLUMNS),
            ...keys.map((key) => `metadata.${key}`),
            ...Object.keys(LAST_COLUMNS),
        ]),
        ...rows,
    ];
}

/** Quotes a cell, and prefixes an apostrophe to text that a spreadsheet could evaluate as a formula. */
function quote(text: string): string {
    const isFormula = /^[\s\p{Cc}]*[=+\-@＝＋－＠]/u.test(text);
    return `"${isFormula ? "'" : ""}${text.replaceAll('"', '""')}"`;
}

/** A discount has no sign, because `quote` would turn a negative number into text. */
function chargeTotal({ charges, currency }: Order, type: string): string {
    const matching = (charges ?? []).filter((charge) => charge.type === type);
    const total = matching.reduce((sum, charge) => sum + Math.abs(charge.amount), 0);
    return majorUnits(total, currency);
}

function mostFrequentKeys(orders: Order[]): string[] {
    const counts = new Map<string, number>();
    for (const order of orders) {
        for (const key of Object.keys(order.metadata)) counts.set(key, (counts.get(key) ?? 0) + 1);
    }
    const sorted = [...counts].sort((a, b) => b[1] - a[1] || compareCodePoints(a[0], b[0]));
    return sorted.slice(0, METADATA_COLUMNS_MAX).map(([key]) => key);
}

/** `JSON.stringify` would put numeric keys first. */
function sortedJson(metadata: Record<string, string>): string {
    const entries = Object.entries(metadata).sort((a, b) => compareCodePoints(a[0], b[0]));
    return `{${entries.map((entry) => entry.map((text) => JSON.stringify(text)).join(":")).join(",")}}`;
}

/** Orders strings as Rust does. The `<` operator compares UTF-16 code units. */
function compareCodePoints(a: string, b: string): number {
    let index = 0;
    while (index < a.length && a[index] === b[index]) index++;
    return (a.codePointAt(index) ?? -1) - (b.codePointAt(index) ?? -1);
}
