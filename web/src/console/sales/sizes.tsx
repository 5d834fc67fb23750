// Edits the sizes of a new sale, with their stock.

import type { JSX } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";
import { Button } from "../../shared/controls";
import type { Binding } from "../kit/form";
import { EMPTY_SIZE, type SizeRow } from "./plan";

/** A longer list belongs in an import. */
const SIZES_MAX = 100;

export function SizeFields({ value: rows, error, onChange }: Binding<SizeRow[]>): JSX.Element {
    const messageId = useId();
    const root = useRef<HTMLDivElement>(null);
    const shownCount = useRef(rows.length);

    // A new row is there to be filled in, and a removed one takes the focused button with it.
    useLayoutEffect(() => {
        const sizes = root.current?.querySelectorAll<HTMLElement>(".size-row > input:first-child");
        if (rows.length !== shownCount.current) sizes?.[rows.length - 1]?.focus();
        shownCount.current = rows.length;
    }, [rows.length]);

    const input = (row: SizeRow, index: number, name: keyof SizeRow) => ({
        value: row[name],
        autocomplete: "off",
        "aria-invalid": !!error,
        "aria-describedby": messageId,
        onInput: (event: { currentTarget: { value: string } }) =>
            onChange(rows.with(index, { ...row, [name]: event.currentTarget.value })),
    });
    return (
        <div ref={root} class="field" role="group" aria-label="Sizes and stock">
            <div class="size-row" aria-hidden="true">
                <h3>Size</h3>
                <h3>Stock</h3>
                <h3>SKU</h3>
            </div>
            {rows.map((row, index) => (
                <div key={index} class="size-row">
                    <input
                        aria-label={`Size ${index + 1}`}
                        placeholder="Such as M or 42"
                        {...input(row, index, "label")}
                    />
                    <input
                        aria-label={`Stock ${index + 1}`}
                        inputMode="numeric"
                        {...input(row, index, "stock")}
                    />
                    <input
                        aria-label={`SKU ${index + 1}`}
                        placeholder="Optional"
                        {...input(row, index, "sku")}
                    />
                    <Button
                        variant="plain"
                        disabled={rows.length === 1}
                        onClick={() => onChange(rows.toSpliced(index, 1))}
                    >
                        Remove<span class="visually-hidden"> size {index + 1}</span>
                    </Button>
                </div>
            ))}
            <p id={messageId} class={error && "error"}>
                {error ??
                    "Buyers see them in this order. If there is only one, you can leave its size empty. A count from your warehouse needs the SKUs."}
            </p>
            <div>
                <Button disabled={rows.length >= SIZES_MAX} onClick={() => onChange([...rows, EMPTY_SIZE])}>
                    Add a size
                </Button>
            </div>
        </div>
    );
}
