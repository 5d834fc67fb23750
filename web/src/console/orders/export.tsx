// Downloads the orders that match a filter as CSV.

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Order } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, plural } from "../../shared/format";
import { download, checkSession, errorMessage, FormDialog, toast } from "../kit";
import { Checkbox, SelectField, useForm } from "../kit/form";
import { localTime } from "../kit/parse";
import { type Filter, findOrders, newestFirst } from "./filter";
import { csvLines } from "./sheet";

// The browser holds the whole export in memory. Buyers choose the size of the metadata, so that is bounded too.
const ORDERS_MAX = 50_000;
const CHARACTERS_MAX = 64_000_000;

const DELIMITERS = { ",": "Comma", ";": "Semicolon", "\t": "Tab" };

export function ExportDialog({ filter, onClose }: { filter: Filter; onClose: () => void }): JSX.Element {
    const form = useForm<{ delimiter: keyof typeof DELIMITERS; bom: boolean }>({
        delimiter: ",",
        bom: false,
    });
    const [progress, setProgress] = useState<number>();
    const [controller] = useState(() => new AbortController());
    useEffect(() => () => controller.abort(), [controller]);

    async function submit(): Promise<void> {
        setProgress(0);
        try {
            const orders = await readAll(filter, controller.signal, setProgress);
            download(`orders-${localTime(Date.now()).slice(0, 10)}.csv`, [
                form.values.bom ? "\ufeff" : "",
                ...csvLines(orders, form.values.delimiter),
            ]);
            toast(`Exported ${plural(orders.length, "order")}`);
        } catch (error) {
            checkSession(error);
            throw new Error(`No file was saved. ${errorMessage(error)}`, { cause: error });
        } finally {
            setProgress(undefined);
        }
    }

    const isFiltered = Object.values(filter).some(Boolean);
    return (
        <FormDialog
            title="Export orders"
            submitLabel="Export"
            cancellable
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                The CSV file has{" "}
                {isFiltered ? "every order that matches the current search and filters" : "all orders"}, up to{" "}
                {count(ORDERS_MAX)}.{" "}
                {!filter.status &&
                    "It includes refunded and cancelled orders, so check the status before you ship."}
            </p>
            <SelectField label="Separator" options={DELIMITERS} {...form.inputs.delimiter} />
            <Checkbox
                label="For Excel"
                hint="Adds a byte order mark, so that Excel reads the file as UTF-8."
                {...form.inputs.bom}
            />
            {progress !== undefined && <Notice tone="info">Read {plural(progress, "order")} so far…</Notice>}
        </FormDialog>
    );
}

/** Reads every page consistently, because a load balancer can move the export to a node that lags. */
async function readAll(
    filter: Filter,
    signal: AbortSignal,
    onProgress: (count: number) => void,
): Promise<Order[]> {
    const source = findOrders(filter);
    // An order can match a search twice, by its reference and by its buyer.
    const orders = new Map<string, Order>();
    let characters = 0;
    let after: string | undefined;
    do {
        // A viewer's requests can be rate-limited, so this retries for longer than other pages do.
        const page = await source({ after, limit: 100, consistent: true }, { signal, maxRetries: 8 });
        for (const order of page.data) orders.set(order.id, order);
        characters += JSON.stringify(page.data).length;
        if (orders.size > ORDERS_MAX || characters > CHARACTERS_MAX) {
            throw new Error(
                "The export is too large for the browser. Narrow the filter, or use flashsale order export.",
            );
        }
        onProgress(orders.size);
        after = (page.has_more && page.next_cursor) || undefined;
    } while (after);
    signal.throwIfAborted();
    return [...orders.values()].sort(newestFirst);
}
