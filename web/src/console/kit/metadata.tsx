// Edits the metadata of a product or an order.

import type { JSX } from "preact";
import { Button } from "../../shared/controls";
import type { Binding } from "./form";
import { InputError } from "./parse";

type Metadata = Record<string, string>;

export type MetadataRow = [key: string, value: string];

export function parseMetadata(rows: MetadataRow[]): Metadata {
    const filled = rows
        .filter(([, value]) => value !== "")
        .map(([key, value]) => [key.trim(), value] as const);
    const keys = filled.map(([key]) => key);
    if (keys.includes("")) throw new InputError("Enter a key for each value.");
    const repeated = keys.find((key, index) => keys.indexOf(key) !== index);
    if (repeated) throw new InputError(`The key "${repeated}" occurs twice. Remove one.`);
    return Object.fromEntries(filled);
}

/** Returns the keys that differ, with null for those that were removed. */
export function metadataPatch(base: Metadata, wanted: Metadata): Record<string, string | null> {
    const [before, after] = [new Map(Object.entries(base)), new Map(Object.entries(wanted))];
    const keys = [...before.keys(), ...after.keys()].filter((key) => before.get(key) !== after.get(key));
    return Object.fromEntries(keys.map((key) => [key, after.get(key) ?? null]));
}

type Props = Binding<MetadataRow[]> & { hint: string };

export function MetadataFields({ value: rows, hint, error, onChange }: Props): JSX.Element {
    return (
        <div class="field" role="group" aria-label="Metadata">
            <h3>Metadata</h3>
            {rows.map(([key, value], index) => (
                <div key={index} class="metadata-row">
                    <input
                        aria-label={`Key ${index + 1}`}
                        aria-invalid={!!error}
                        placeholder="Key"
                        value={key}
                        onInput={(event) => onChange(rows.with(index, [event.currentTarget.value, value]))}
                    />
                    <textarea
                        rows={Math.min(value.split("\n").length, 6)}
                        aria-label={`Value ${index + 1}`}
                        placeholder="Value"
                        value={value}
                        onInput={(event) => onChange(rows.with(index, [key, event.currentTarget.value]))}
                    />
                    <Button variant="plain" onClick={() => onChange(rows.toSpliced(index, 1))}>
                        Remove<span class="visually-hidden"> entry {index + 1}</span>
                    </Button>
                </div>
            ))}
            <p class={error && "error"}>{error ?? hint}</p>
            <div>
                <Button onClick={() => onChange([...rows, ["", ""]])}>Add metadata</Button>
            </div>
        </div>
    );
}
