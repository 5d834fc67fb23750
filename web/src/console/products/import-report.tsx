// Shows what an import would do, and what it did.

import type { JSX } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import type { ImportPreview, ImportProduct } from "@flashsale/client";
import { Badge, Button, Notice } from "../../shared/controls";
import { count, dateTime, label, money, plural } from "../../shared/format";
import { type Column, errorMessage, href, Section, Table, Tiles } from "../kit";
import { Checkbox } from "../kit/form";
import { LimitNotices } from "./import-limit";
import { type ImportPlan, type ImportRun, isCount, runImport, stopImport } from "./import-run";
import {
    canOversell,
    describeChange,
    Names,
    OversellNotices,
    productsIn,
    withLabels,
} from "./import-warnings";
import { isOpenNow } from "./model";
import { ProductLines } from "./names";
import { SaleLink } from "./sale-link";

const PAGE_SIZE = 25;
const LISTED_ROWS_MAX = 10;
const LISTED_GROUPS_MAX = 5;

export function Preview({ preview, onBack }: { preview: ImportPlan; onBack: () => void }): JSX.Element {
    const [skipsInvalid, setSkipsInvalid] = useState(false);
    const { products, invalid, ignored_columns } = preview;
    const changes = products.filter(({ action }) => action !== "unchanged");
    const created = changes.filter(({ product }) => product).length;
    const opening = changes.filter(({ product }) => product && describeOpening(product) === OPENS_NOW).length;
    const invalidRows = new Set(invalid.map(({ row }) => row)).size;
    const problems = useMemo(() => groupInvalid(invalid), [invalid]);
    const countsStock = isCount(preview);
    const missing = useMemo(() => (preview.missing_products ?? []).map((id) => ({ id })), [preview]);
    // The form's button is at its end, so the first warnings would otherwise be above the screen.
    useLayoutEffect(() => void scrollTo(0, 0), []);

    const warnings = preview.warnings.filter((warning) => !canOversell(warning));
    const warned: Column<Message> = {
        header: "Products",
        cell: ({ rows }) => <Names products={productsIn(preview, rows)} />,
    };
    return (
        <>
            <OversellNotices preview={preview} />
            <Tiles
                items={[
                    countsStock
                        ? { label: "Unknown rows", value: count(preview.unknown_rows ?? 0) }
                        : { label: "To create", value: count(created) },
                    { label: "To update", value: count(changes.length - created) },
                    { label: "Unchanged", value: count(products.length - changes.length) },
                    { label: "Invalid rows", value: count(invalidRows) },
                ]}
            />
            {countsStock && invalidRows > 0 && (
                <Notice tone="danger">
                    <strong>{plural(invalidRows, "row")} of existing products cannot be counted.</strong>{" "}
                    Those products may have the wrong stock until you correct the rows and import the file
                    again.
                </Notice>
            )}
            {missing.length > 0 && (
                <Notice tone="warning">
                    The file has no count for {plural(missing.length, "product")}, whose stock stays as it is.
                </Notice>
            )}
            {opening > 0 && (
                <Notice tone="warning">
                    <strong>{plural(opening, "new product")} will go on sale immediately.</strong> To prevent
                    that, go back and set an opening time.
                </Notice>
            )}
            <LimitNotices rows={products} />
            {changes.length === 0 && (
                <Notice tone={invalidRows || products.length === 0 ? "danger" : "info"}>
                    There is nothing to import.{" "}
                    {invalidRows
                        ? "Correct the invalid rows or the options."
                        : products.length === 0 && countsStock
                          ? "No row matches an existing product. Check that the products have the file's SKUs."
                          : "The products already match the file."}
                </Notice>
            )}
            <Rows title="Warnings" rows={warnings} columns={MESSAGE_COLUMNS.toSpliced(1, 0, warned)} />
            {invalidRows > 0 && changes.length > 0 && !countsStock && (
                <Checkbox
                    label={`Skip ${plural(invalidRows, "invalid row")} and import the rest`}
                    value={skipsInvalid}
                    onChange={setSkipsInvalid}
                />
            )}
            <div class="row">
                <Button onClick={onBack}>Back</Button>
                {changes.length > 0 && (
                    <Button
                        variant="primary"
                        disabled={invalidRows > 0 && !skipsInvalid && !countsStock}
                        onClick={() => runImport(preview, invalidRows)}
                    >
                        Import {plural(changes.length, "product")}
                    </Button>
                )}
            </div>
            <Rows title="Invalid rows" rows={problems} columns={MESSAGE_COLUMNS} />
            <Rows title="Changes" rows={changes} columns={CHANGE_COLUMNS} />
            <Rows title="Not in the file" rows={missing} columns={MISSING_COLUMNS} />
            <p class="muted">
                Layout: {label(preview.layout)} ({preview.encoding ?? "XLSX"}).{" "}
                {ignored_columns.length > 0 && `Ignored columns: ${ignored_columns.join(", ")}.`} Go back to
                change how a column is read.
            </p>
        </>
    );
}

type Message = { message: string; rows: number[] };

/** Lists each distinct message once. One mistake, such as a missing currency, can affect every row. */
function groupInvalid(invalid: ImportPreview["invalid"]): Message[] {
    const groups = new Map<string, number[]>();
    for (const { row, column, message } of invalid) {
        const text = column ? `Column "${column}": ${message}` : message;
        if (!groups.get(text)?.push(row)) groups.set(text, [row]);
    }
    return Array.from(groups, ([message, rows]) => ({ message, rows }));
}

const MESSAGE_COLUMNS: Column<Message>[] = [
    {
        header: "Rows",
        cell: ({ rows }) => {
            const rest = rows.length - LISTED_ROWS_MAX;
            const listed = rows.slice(0, LISTED_ROWS_MAX).join(", ");
            return `${rows.length > 1 ? "Rows" : "Row"} ${listed}${rest > 0 ? ` and ${count(rest)} more` : ""}`;
        },
    },
    { header: "Message", cell: ({ message }) => withLabels(errorMessage(message)) },
];

const MISSING_COLUMNS: Column<{ id: string }>[] = [
    {
        header: "Product",
        cell: ({ id }) => (
            <>
                <ProductLines items={[{ product_id: id }]} /> <span class="subtitle">{id}</span>
            </>
        ),
    },
];

const CHANGE_COLUMNS: Column<ImportProduct>[] = [
    { header: "Row", cell: ({ row }) => `Row ${row}` },
    {
        header: "Product",
        cell: ({ id, product }) => (
            <>
                {product?.name ?? <ProductLines items={[{ product_id: id }]} />}{" "}
                <span class="subtitle">{id}</span>
            </>
        ),
    },
    {
        header: "Action",
        cell: ({ action }) => <Badge tone={action === "create" ? "success" : "info"}>{label(action)}</Badge>,
    },
    { header: "Details", cell: (step) => describe(step).map((line) => <div key={line}>{line}</div>) },
];

const OPENS_NOW = "on sale immediately";

function describeOpening(product: NonNullable<ImportProduct["product"]>): string {
    const { draft, paused, opens_at } = product;
    if (draft) return "draft";
    if (paused) return "paused";
    if (opens_at === undefined) return "opens with its sale";
    if (opens_at && Date.parse(opens_at) > Date.now()) return `opens ${dateTime(opens_at)}`;
    return isOpenNow(product) ? OPENS_NOW : "closed";
}

function describe({ product, changes }: ImportProduct): string[] {
    if (!product) return changes.map(describeChange);
    const { price, stock, max_per_buyer_in_group: limit } = product;
    let sale = describeOpening(product);
    if (limit) sale += `, ${count(limit)} per customer`;
    return [`${plural(stock, "unit")} at ${money(price.amount, price.currency)}, ${sale}`];
}

export function Result({ run, onRestart }: { run: ImportRun; onRestart: () => void }): JSX.Element {
    const { state, total, created, updated, skipped, failed, shortfalls } = run;
    const written = created + updated;
    // An incomplete sale is not ready to be posted.
    const groups = written === total && !run.isCount ? run.groups : [];
    if (state !== "ended") {
        return (
            <div class="card stack">
                <div class="row spread">
                    <h2>
                        Importing: {count(written + failed.length)} of {count(total)}
                    </h2>
                    <Button busy={state === "stopping"} onClick={stopImport}>
                        Stop
                    </Button>
                </div>
                <progress class="progress" aria-label="Import" max={total} value={written + failed.length} />
                <p class="muted">Keep this tab open. If you stop, the products written so far stay.</p>
            </div>
        );
    }
    return (
        <>
            {run.isCount && skipped > 0 && (
                <Notice tone="danger">
                    The count is incomplete: {plural(skipped, "row")} of existing products could not be
                    counted. Correct the file and import it again.
                </Notice>
            )}
            <Notice tone={written === total ? "success" : "danger"}>
                {written === total
                    ? `Imported ${plural(total, "product")}.`
                    : `The import is incomplete: ${count(written)} of ${plural(total, "product")} written. Import the file again to finish.`}
            </Notice>
            {run.limitError && (
                <Notice tone="warning">
                    The limit per customer covers the imported products, but no later ones. {run.limitError}{" "}
                    Save it again under “Change limit” on the sale's page.
                </Notice>
            )}
            {shortfalls.length > 0 && (
                <Notice tone="warning">
                    {plural(shortfalls.length, "product")} ended with a shortfall:{" "}
                    <Names products={shortfalls.map((id) => ({ id }))} />. Fewer units exist than are held or
                    sold.
                </Notice>
            )}
            <Tiles
                items={[
                    { label: "Created", value: count(created) },
                    { label: "Updated", value: count(updated) },
                    { label: "Failed", value: count(failed.length) },
                    { label: "Skipped", value: count(skipped + total - written - failed.length) },
                ]}
            />
            <div class="row">
                <Button onClick={onRestart}>Start another import</Button>
                <a class="button primary" href={href(["products"])} onClick={onRestart}>
                    View products
                </a>
            </div>
            <Rows
                title="Failed rows"
                rows={failed}
                columns={[
                    { header: "Row", cell: ({ row }) => `Row ${row}` },
                    { header: "Product", cell: ({ id }) => id },
                    { header: "Message", cell: ({ message }) => message },
                ]}
            />
            {groups.slice(0, LISTED_GROUPS_MAX).map((group) => (
                <SaleLink key={group} group={group}>
                    <a class="button" href={href(["products", "photos", group])}>
                        Add photos
                    </a>
                </SaleLink>
            ))}
            {groups.length > LISTED_GROUPS_MAX && (
                <p class="muted">The file has {count(groups.length)} sales. Find the others under Sales.</p>
            )}
        </>
    );
}

type RowsProps<T> = { title: string; rows: T[]; columns: Column<T>[] };

/** A section that pages through rows in memory. Without rows, it renders nothing. */
function Rows<T>({ title, rows, columns }: RowsProps<T>): JSX.Element | null {
    const [start, setStart] = useState(0);
    if (rows.length === 0) return null;
    const page = rows.slice(start, start + PAGE_SIZE);
    const end = start + page.length;
    return (
        <div class="import-rows">
            <Section title={title}>
                <Table label={title} columns={columns} rows={page} rowKey={(row) => page.indexOf(row)} />
                {rows.length > PAGE_SIZE && (
                    <nav class="row pager" aria-label={`Pages of ${title}`}>
                        <span class="muted">
                            {count(start + 1)}–{count(end)} of {count(rows.length)}
                        </span>
                        <Button disabled={start === 0} onClick={() => setStart(start - PAGE_SIZE)}>
                            Previous
                        </Button>
                        <Button disabled={end === rows.length} onClick={() => setStart(end)}>
                            Next
                        </Button>
                    </nav>
                )}
            </Section>
        </div>
    );
}
