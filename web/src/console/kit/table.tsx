// Tables. On a phone, each row becomes a list of labelled values.

import type { ComponentChildren, JSX } from "preact";
import { Button } from "../../shared/controls";
import { IfCurrent, Loaded, orDash } from "./layout";
import type { Pages } from "./load";
import { navigate } from "./router";

export type Column<T> = {
    header: string;
    cell: (row: T) => ComponentChildren;
    /** Aligns the column to the right. */
    numeric?: boolean;
    /** Hides the column on a phone. */
    secondary?: boolean;
};

type TableProps<T> = {
    /** The table's name for screen readers. */
    label: string;
    columns: Column<T>[];
    rows: T[];
    rowKey: (row: T) => string | number;
    /** Makes the first cell a link, which a click anywhere on the row follows. */
    rowHref?: (row: T) => string;
};

export function Table<T>({ label, columns, rows, rowKey, rowHref }: TableProps<T>): JSX.Element {
    const classes = ({ numeric, secondary }: Column<T>): string =>
        `${numeric ? "numeric" : ""} ${secondary ? "secondary" : ""}`;
    return (
        <table class="table" aria-label={label}>
            <thead>
                <tr>
                    {columns.map((column) => (
                        <th key={column.header} scope="col" class={classes(column)}>
                            {column.header}
                        </th>
                    ))}
                </tr>
            </thead>
            <tbody>
                {rows.map((row) => {
                    const link = rowHref?.(row);
                    return (
                        <tr
                            key={rowKey(row)}
                            class={link && "linked"}
                            onClick={(event) => follow(event, link)}
                        >
                            {columns.map((column, index) => {
                                const content = orDash(column.cell(row));
                                return (
                                    <td
                                        key={column.header}
                                        class={classes(column)}
                                        data-label={column.header}
                                    >
                                        {link && index === 0 ? (
                                            <a href={link}>{content}</a>
                                        ) : (
                                            <div>{content}</div>
                                        )}
                                    </td>
                                );
                            })}
                        </tr>
                    );
                })}
            </tbody>
        </table>
    );
}

function follow(event: MouseEvent, link: string | undefined): void {
    const onControl = event.target instanceof Element && event.target.closest("a, button, input, dialog");
    // Selecting text to copy it also ends with a click.
    if (link && !onControl && !getSelection()?.toString()) navigate(link);
}

type PagedTableProps<T> = Omit<TableProps<T>, "rows"> & { pages: Pages<T>; empty: ComponentChildren };

/** A table of the list that `usePages` loads, with its loading, empty and error states. */
export function PagedTable<T>({ pages, empty, ...table }: PagedTableProps<T>): JSX.Element {
    return (
        <>
            <Loaded load={pages}>
                {({ data }) =>
                    data.length ? <Table {...table} rows={data} /> : <IfCurrent>{empty}</IfCurrent>
                }
            </Loaded>
            {(pages.previous ?? pages.next) && (
                <nav class="row pager" aria-label={`Pages of ${table.label}`}>
                    <Button disabled={!pages.previous} onClick={pages.previous}>
                        Previous
                    </Button>
                    <Button disabled={!pages.next} onClick={pages.next}>
                        Next
                    </Button>
                </nav>
            )}
        </>
    );
}
