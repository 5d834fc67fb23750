// Says in a merchant's words what an import would change, and what could go wrong.

import type { ImportPreview, ImportProduct } from "@flashsale/client";
import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { count, dateTime, isolate, label, plural } from "../../shared/format";
import { errorMessage } from "../kit";
import { formatDuration } from "../kit/parse";
import { LABELS } from "./draft";
import { useProductNames } from "./names";

const NAMED_MAX = 5;

/** The form's names of the preview's query parameters. */
export const OPTION_LABELS = {
    currency: "Currency",
    payment: "Payment of new products",
    opens_at: "New products open",
    only_stock: "Change only stock",
    stock_is: "Existing products",
    stock: "Default stock",
    timezone: "Time zone of the file",
    decimal_separator: "Decimal separator",
    encoding: "Encoding",
    sheet: "Worksheet",
    location: "Locations",
    group: "One group",
    sku_ids: "Ids from SKUs alone",
    map: "Columns",
    ignore: "Ignore",
};

/** Rewrites the result of `errorMessage` so that it names options as the form does. */
export function withLabels(message: string): string {
    for (const [name, text] of Object.entries(OPTION_LABELS)) {
        message = message.replaceAll(`"${name}" option`, `"${text}" option`);
    }
    return message;
}

type Warning = ImportPreview["warnings"][number];

/** The warnings that can leave more units on sale than exist, by code. Without `advice`, the server's message follows. */
const RISKS: Record<string, { title: string; advice?: string }> = {
    shortfall_lowered: { title: "Units that were missing count as found." },
    shortfall_with_lanes: { title: "Units that do not exist may go on sale again." },
    sku_in_other_group: { title: "Two sales may sell the same units." },
    stock_doubtful: { title: "The file's stock may not exist." },
    draw_closed: {
        title: "Some rows will fail, and their products keep their stock.",
        advice: "A raffle fixes stock, prices and limits from the closing of its entries until its result. Import these rows afterwards.",
    },
    location_not_selling: { title: "Units at a location that does not sell may go on sale." },
    mapping_needed: { title: "A column may be misread, which can change what is sold." },
};

export function canOversell({ code }: Warning): boolean {
    return !!code && code in RISKS;
}

export function OversellNotices({ preview }: { preview: ImportPreview }): JSX.Element {
    return (
        <>
            {preview.warnings.filter(canOversell).map(({ code, message, rows }) => {
                const risk = RISKS[code ?? ""];
                const products = productsIn(preview, rows);
                return (
                    <Notice key={message} tone="danger">
                        <strong>{risk?.title}</strong> {risk?.advice ?? withLabels(errorMessage(message))}
                        {products.length > 0 && (
                            <p>
                                Check: <Names products={products} />
                            </p>
                        )}
                    </Notice>
                );
            })}
        </>
    );
}

export function productsIn({ products }: ImportPreview, rows: number[]): ImportProduct[] {
    const wanted = new Set(rows);
    return products.filter(({ row }) => wanted.has(row));
}

/** Names the first products. The preview has only the id of one that exists. */
export function Names({ products }: { products: Pick<ImportProduct, "id" | "product">[] }): JSX.Element {
    const listed = products.slice(0, NAMED_MAX);
    const existing = listed.filter(({ product }) => !product);
    const nameOf = useProductNames(existing.map(({ id }) => ({ product_id: id })));

    // Names often contain commas.
    const names = listed.map(({ id, product }) => (product ? isolate(product.name) : nameOf(id))).join("; ");
    const rest = products.length - listed.length;
    return <>{rest > 0 ? `${names} and ${count(rest)} more` : names}</>;
}

const FIELD_LABELS: Record<string, string> = { ...LABELS, opens_at: "Opening", closes_at: "Closing" };

/** Rewrites an item of a row's `changes`, such as `total: 5 -> 6`. */
export function describeChange(change: string): string {
    const [, field, from = "", to = ""] = /^(\w+): ("(?:[^"\\]|\\.)*"|.*?) -> (.*)$/s.exec(change) ?? [];
    if (!field) return change;

    if (field === "total") {
        // Held and sold units stay as they are, so the whole difference is in the available ones.
        const added = Number(to) - Number(from);
        const effect =
            added > 0 ? `Puts ${plural(added, "more unit")} on` : `Takes ${plural(-added, "unit")} off`;
        return `${effect} sale. The total, with held and sold units, becomes ${count(Number(to))}.`;
    }
    if (field === "available")
        return to === "0" ? "No unit will be for sale." : `${plural(Number(to), "unit")} will be for sale.`;
    if (field === "shortfall")
        return to === "0" ? "Ends the shortfall." : `Leaves a shortfall of ${plural(Number(to), "unit")}.`;
    if (field === "payments_protected") return "Buyers can start to pay only while a real unit is left.";

    const name = FIELD_LABELS[field] ?? label(field);
    return `${name} changes from ${describeValue(field, from)} to ${describeValue(field, to)}.`;
}

function describeValue(field: string, value: string): string {
    if (value === "(none)") return "none";
    if (value === "true" || value === "false") return value === "true" ? "on" : "off";
    if (field.endsWith("_at")) return dateTime(value.replaceAll('"', ""));
    return field.endsWith("_seconds") ? formatDuration(Number(value)) : isolate(value);
}
