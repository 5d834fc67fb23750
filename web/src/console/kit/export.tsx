// Downloads a file that the server writes.

import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { EntryExportQuery, RequestOptions } from "@flashsale/client";
import { FormDialog } from "./dialog";
import { Checkbox, ChoiceField, SelectField, useForm } from "./form";
import { download } from "./layout";
import { localTime, TIME_ZONE } from "./parse";

const FORMATS = { xlsx: "Excel", csv: "CSV" };
const DELIMITERS = { ",": "Comma", ";": "Semicolon", tab: "Tab" };

export type FileOptions = Pick<EntryExportQuery, "format" | "timezone" | "delimiter" | "bom">;

type Props = {
    title: string;
    /** The start of the file's name. */
    name: string;
    request: (file: FileOptions, options: RequestOptions) => Promise<Blob>;
    onClose: () => void;
    children?: ComponentChildren;
};

type Values = { format: keyof typeof FORMATS; delimiter: keyof typeof DELIMITERS; bom: boolean };

export function ExportDialog({ title, name, request, onClose, children }: Props): JSX.Element {
    const { values, inputs } = useForm<Values>({ format: "xlsx", delimiter: ",", bom: false });
    const { format } = values;
    const [controller] = useState(() => new AbortController());
    useEffect(() => () => controller.abort(), [controller]);

    async function submit(): Promise<void> {
        // A workbook's dates have no offset, so they must be in the zone that the operator expects.
        const file = format === "csv" ? values : { format, timezone: TIME_ZONE };
        const blob = await request(file, { signal: controller.signal });
        download(`${name}-${localTime(Date.now()).slice(0, 10)}.${format}`, blob);
    }

    return (
        <FormDialog title={title} submitLabel="Export" cancellable onSubmit={submit} onClose={onClose}>
            {children}
            <ChoiceField label="Format" options={FORMATS} {...inputs.format} />
            {format === "csv" ? (
                <>
                    <SelectField label="Separator" options={DELIMITERS} {...inputs.delimiter} />
                    <Checkbox
                        label="Byte order mark"
                        hint="Makes Excel read the file as UTF-8."
                        {...inputs.bom}
                    />
                </>
            ) : (
                <p class="muted">Postal codes keep their leading zeros. Times are in {TIME_ZONE}.</p>
            )}
        </FormDialog>
    );
}
