// Downloads the orders that match a filter.

import type { JSX } from "preact";
import type { RequestOptions } from "@flashsale/client";
import { plural } from "../../shared/format";
import { client, Loaded, toast, useLoad } from "../kit";
import { ExportDialog, type FileOptions } from "../kit/export";
import { Checkbox, SelectField, TextField, TimeField, useForm } from "../kit/form";
import { optional, parseLocalTime, parseText } from "../kit/parse";
import { type Filter, listOrders, type Match, matchesOf } from "./filter";

const CONTENTS = {
    all: "All columns",
    packing: "Packing list",
    chosen: "Chosen columns",
    refunds: "Refunds",
};

type Values = {
    match: string;
    content: keyof typeof CONTENTS;
    columns: string;
    per_line: boolean;
    since: string;
    before: string;
};

const FILE_NAMES = { all: "orders", packing: "packing-list", chosen: "orders", refunds: "refunds" };

/** Returns the readings of the search text that find an order. An export takes only one of them. */
async function fruitfulMatches(filter: Filter, signal?: AbortSignal): Promise<Match[]> {
    if (!filter.q) return [{}];
    const matches = await matchesOf(filter.q, { signal });
    const pages = await Promise.all(
        matches.map((match) => listOrders(filter, match)({ limit: 1, consistent: true }, { signal })),
    );
    return matches.filter((_, index) => pages[index]?.data.length);
}

function describe({ reference, buyer_id }: Match): string {
    return reference ? "Reference" : buyer_id ? "Buyer id" : "Email, name, number or payment id";
}

function reportHeldBack({ headers }: Response): void {
    const heldBack = Number(headers.get("Held-Back-Orders"));
    if (heldBack > 0) toast(`Held back ${plural(heldBack, "order")} that must not ship`);
}

function describeFile(filter: Filter, content: Values["content"]): string {
    if (content === "refunds")
        return `The file has a row for each refund of ${filter.group ? "the chosen sale" : "any sale"}, with its date and tax.`;

    const isFiltered = Object.values(filter).some(Boolean);
    const scope = isFiltered ? "every order that matches the current search and filters" : "all orders";
    return content === "packing"
        ? `The file covers ${scope}. It has a row for each product to ship, with the address. It leaves out the orders that must not ship.`
        : `The file covers ${scope}. It can include orders that must not be shipped. Use the packing list for that.`;
}

export function OrderExportDialog({ filter, onClose }: { filter: Filter; onClose: () => void }): JSX.Element {
    const matches = useLoad(JSON.stringify(filter), (signal) => fruitfulMatches(filter, signal));
    const form = useForm<Values>({
        match: "0",
        content: "all",
        columns: "id, status, product_name, quantity, amount, currency, metadata.name, metadata.email",
        per_line: false,
        since: "",
        before: "",
    });
    const { content, per_line } = form.values;
    const isPacking = content === "packing";

    async function request(file: FileOptions, options: RequestOptions): Promise<Blob> {
        const period = form.parse({ since: optional(parseLocalTime), before: optional(parseLocalTime) });
        if (content === "refunds")
            return client.refunds.export({ ...file, ...period, group: filter.group }, options);

        const columns = content === "chosen" ? form.parse({ columns: parseText }).columns : null;
        const match = (matches.data ?? (await fruitfulMatches(filter, options.signal)))[
            Number(form.values.match)
        ];
        if (!match) throw new Error("No order matches the search.");
        return client.orders.export(
            {
                ...file,
                ...period,
                ...match,
                status: filter.status,
                ...(filter.product ? { product_id: filter.product } : { group: filter.group }),
                ...(isPacking ? { preset: "packing-list" } : { per_line }),
                columns: columns
                    ?.split(/\s*[,\n]\s*/)
                    .filter(Boolean)
                    .join(),
            },
            { ...options, onResponse: reportHeldBack },
        );
    }

    return (
        <ExportDialog title="Export orders" name={FILE_NAMES[content]} request={request} onClose={onClose}>
            <p>{describeFile(filter, content)}</p>
            <Loaded load={matches} rows={1}>
                {(found) =>
                    found.length > 1 && (
                        <SelectField
                            label="Search by"
                            hint="The text matches orders in several ways. A file covers one of them."
                            options={Object.fromEntries(found.map(describe).entries())}
                            {...form.inputs.match}
                        />
                    )
                }
            </Loaded>
            <SelectField label="Content" options={CONTENTS} {...form.inputs.content} />
            {content === "chosen" && (
                <TextField
                    label="Columns"
                    rows={3}
                    hint="Headings of the full export, in the order that you want, separated by commas."
                    {...form.inputs.columns}
                />
            )}
            <TimeField label="From" hint="Leave empty to start with the first." {...form.inputs.since} />
            <TimeField label="Before" hint="Leave empty to end with the last." {...form.inputs.before} />
            {!isPacking && content !== "refunds" && (
                <Checkbox label="A row for each product of a cart" {...form.inputs.per_line} />
            )}
        </ExportDialog>
    );
}
