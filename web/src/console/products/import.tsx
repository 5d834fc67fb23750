// Imports a product file: its options, then a preview, then the result.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { FlashsaleError, type ImportColumn } from "@flashsale/client";
import { Button, Field, Notice } from "../../shared/controls";
import { client, Empty, href, PageHeader, useSession, useStore, useSubmission } from "../kit";
import { Checkbox, type Form, MoreOptions, SelectField, TextField, TimeField, useForm } from "../kit/form";
import {
    InputError,
    optional,
    parseCount,
    parseCurrency,
    parseText,
    TIME_ZONE,
    timeParser,
} from "../kit/parse";
import { LIMIT_LABEL } from "../sales/limit";
import { Columns, type Mapping, toQuery } from "./import-columns";
import { withLimit } from "./import-limit";
import { Preview, Result } from "./import-report";
import { type ImportPlan, importRun } from "./import-run";
import { OPTION_LABELS, withLabels } from "./import-warnings";
import { defaultPayment, NO_PROVIDER, NO_PROVIDER_CODE, PAYMENT_MODES, rememberPayment } from "./model";

const FILE_BYTES_MAX = 16 * 2 ** 20;

const SETTING_STOCK = {
    total: "Set their stock: the file includes the sold units",
    on_hand: "Set their stock: the file leaves out the sold units",
};

const COUNT_MEANINGS = { "": "Ask if units are sold", ...SETTING_STOCK };

const STOCK_MEANINGS = { "": "Ask if their stock differs", keep: "Keep their stock", ...SETTING_STOCK };

const SOLD_UNITS_QUESTION =
    "Units of these products are sold. Choose whether you counted them too, for example because they have not shipped. If only some have shipped, add their number in a column expected_sold.";

const COUNT_QUESTION = `The file's stock differs from that of existing products. If it is a count, turn on “${OPTION_LABELS.only_stock}”. If it is a catalog, choose what happens to their stock.`;

const ENCODINGS = {
    "": "Unicode (UTF-8)",
    "windows-1252": "Western European (Windows-1252)",
    macintosh: "Western European (Mac)",
    "windows-1250": "Central European (Windows-1250)",
    "windows-1251": "Cyrillic (Windows-1251)",
    "windows-1253": "Greek (Windows-1253)",
    "windows-1254": "Turkish (Windows-1254)",
    "windows-1255": "Hebrew (Windows-1255)",
    "windows-1256": "Arabic (Windows-1256)",
    "windows-1257": "Baltic (Windows-1257)",
    shift_jis: "Japanese (Shift JIS)",
    gbk: "Simplified Chinese (GBK)",
    big5: "Traditional Chinese (Big5)",
    "euc-kr": "Korean (EUC-KR)",
    "utf-16le": "Unicode (UTF-16)",
};

const DECIMAL_SEPARATORS = { "": "Detect", point: "Point: 1,299.00", comma: "Comma: 1.299,00" };

const DEFAULTS = {
    file: null as File | null,
    only_stock: false,
    count_is: "" as keyof typeof COUNT_MEANINGS,
    currency: "",
    payment: "provider" as keyof typeof PAYMENT_MODES,
    opens_at: "",
    limit: "",
    stock_is: "" as keyof typeof STOCK_MEANINGS,
    stock: "",
    timezone: TIME_ZONE,
    decimal_separator: "" as keyof typeof DECIMAL_SEPARATORS,
    encoding: "",
    sheet: "",
    location: "",
    group: "",
    sku_ids: false,
};

export function ImportPage(): JSX.Element {
    const { canEdit, canCount } = useSession();
    const form = useForm({ ...DEFAULTS, only_stock: !canEdit, payment: defaultPayment() });
    const [preview, setPreview] = useState<ImportPlan>();
    const run = useStore(importRun);
    function restart(): void {
        setPreview(undefined);
        importRun.set(null);
    }
    return (
        <>
            <PageHeader
                title={canCount && !canEdit ? "Import a count" : "Import products"}
                back={{ href: href(["products"]), label: "Products" }}
                description={
                    (preview ?? run)
                        ? form.values.file?.name
                        : "From a spreadsheet, or a shop's product export."
                }
            />
            {!canCount && (
                <Empty title="Only an admin can import products">
                    Sign in with an admin token. A stock token can import a count.
                </Empty>
            )}
            {canCount && run && <Result run={run} onRestart={restart} />}
            {canCount && !run && preview && <Preview preview={preview} onBack={restart} />}
            {canCount && <Options form={form} hidden={!!(preview ?? run)} onPreview={setPreview} />}
        </>
    );
}

function parseFile(file: File | null): File {
    if (!file) throw new InputError("Choose a file.");
    if (file.size > FILE_BYTES_MAX)
        throw new InputError("The file is larger than 16 MiB. Split it, or use flashsale product import.");
    return file;
}

/** Reads the file now. `fetch` would report a file that has changed on disk as a network failure. */
async function read(file: File): Promise<Blob> {
    try {
        return new Blob([await file.arrayBuffer()]);
    } catch (cause) {
        throw new Error("The file has changed or moved since you chose it. Choose it again.", { cause });
    }
}

type OptionsProps = {
    form: Form<typeof DEFAULTS>;
    /** A file input loses its file when it is removed, so the form is only hidden. */
    hidden: boolean;
    onPreview: (preview: ImportPlan) => void;
};

function Options({ form, hidden, onPreview }: OptionsProps): JSX.Element {
    const { busy, error, run } = useSubmission();
    const { canEdit } = useSession();
    const { inputs, values } = form;
    const isCount = values.only_stock;
    const stockMeaning = isCount ? values.count_is : values.stock_is;
    const [asksEncoding, setAsksEncoding] = useState(false);
    const [columns, setColumns] = useState<ImportColumn[]>([]);
    const [mapping, setMapping] = useState<Mapping>(new Map());

    async function submit(): Promise<void> {
        // A count hides the fields for new products, so a mistake in one of them must not stop it.
        const forCatalog = <T,>(parse: (text: string) => T) => (isCount ? () => null : parse);
        const { file, limit, ...parsed } = form.parse({
            file: parseFile,
            limit: forCatalog(optional(parseCount)),
            currency: forCatalog(optional(parseCurrency)),
            opens_at: forCatalog(timeParser()),
            stock: forCatalog(optional((text) => parseCount(text, 0))),
            timezone: optional(parseText),
            encoding: optional(parseText),
            sheet: optional(parseText),
            location: optional(parseText),
            group: optional(parseText),
        });
        const query = {
            ...parsed,
            ...toQuery(mapping),
            payment: values.payment,
            sku_ids: values.sku_ids,
            only_stock: isCount || null,
            keep_stock: stockMeaning === "keep" || null,
            stock_is: stockMeaning === "" || stockMeaning === "keep" ? null : stockMeaning,
            decimal_separator: values.decimal_separator || null,
        };
        const preview = await client.products
            .previewImport(await read(file), query)
            .catch((error: unknown) => {
                const problem = error instanceof FlashsaleError ? error.problem : undefined;
                if (problem?.reason === "count_or_catalog") form.reject({ stock_is: COUNT_QUESTION });
                if (problem?.reason === "wrong_encoding") setAsksEncoding(true);
                if (problem?.columns) setColumns(problem.columns);
                throw error;
            });
        setColumns(preview.columns);
        if (preview.invalid.some(({ code }) => code === "sold_units_ambiguous"))
            form.reject({ count_is: SOLD_UNITS_QUESTION });
        if (values.payment === "provider" && preview.invalid.some(({ code }) => code === NO_PROVIDER_CODE))
            form.reject({ payment: NO_PROVIDER });
        rememberPayment(values.payment);
        onPreview({ ...preview, limit, products: withLimit(preview.products, limit) });
    }

    const file = inputs.file;
    return (
        <form
            class="stack import-options"
            hidden={hidden}
            onSubmit={(event) => {
                event.preventDefault();
                void run(submit);
            }}
        >
            <Field
                label="File"
                hint={`CSV, XLSX or JSON Lines, up to 16 MiB and 20,000 rows. A plain sheet needs the columns ${isCount ? "sku and stock" : "sku, name, price and stock"}.`}
                error={file.error}
            >
                {(attributes) => (
                    <input
                        {...attributes}
                        type="file"
                        // Otherwise choosing the same file again, after correcting it, fires no event.
                        onClick={(event) => {
                            event.currentTarget.value = "";
                            file.onChange(null);
                        }}
                        onChange={(event) => {
                            file.onChange(event.currentTarget.files?.[0] ?? null);
                            inputs.encoding.onChange("");
                            setAsksEncoding(false);
                            setColumns([]);
                            setMapping(new Map());
                        }}
                    />
                )}
            </Field>
            {asksEncoding && (
                <SelectField
                    label={OPTION_LABELS.encoding}
                    hint="Check the accents in the preview, because a wrong choice garbles them."
                    options={ENCODINGS}
                    {...inputs.encoding}
                />
            )}
            {canEdit && (
                <Checkbox
                    label={OPTION_LABELS.only_stock}
                    hint="For a count from your warehouse. No price or name changes, and nothing is created."
                    {...inputs.only_stock}
                />
            )}
            {isCount ? (
                <SelectField label={OPTION_LABELS.stock_is} options={COUNT_MEANINGS} {...inputs.count_is} />
            ) : (
                <>
                    <div class="columns times">
                        <TextField
                            label={OPTION_LABELS.currency}
                            hint="For prices that have none, such as EUR."
                            {...inputs.currency}
                        />
                        <SelectField
                            label={OPTION_LABELS.payment}
                            options={PAYMENT_MODES}
                            {...inputs.payment}
                        />
                    </div>
                    <div class="columns times">
                        <TimeField
                            label={OPTION_LABELS.opens_at}
                            hint="Without a time here or in the file, they go on sale immediately."
                            {...inputs.opens_at}
                        />
                        <SelectField
                            label={OPTION_LABELS.stock_is}
                            options={STOCK_MEANINGS}
                            {...inputs.stock_is}
                        />
                    </div>
                </>
            )}
            {!isCount && (
                <TextField
                    label={LIMIT_LABEL}
                    inputMode="numeric"
                    placeholder="No limit"
                    hint="How many units of a sale one customer may buy in all, whatever their sizes. For new products that have no such limit in the file."
                    {...inputs.limit}
                />
            )}
            <MoreOptions>
                <div class="columns">
                    {!isCount && (
                        <TextField
                            label={OPTION_LABELS.stock}
                            inputMode="numeric"
                            hint="For new products that have none."
                            {...inputs.stock}
                        />
                    )}
                    <TextField
                        label={OPTION_LABELS.group}
                        hint={
                            isCount
                                ? "Counts only the products of this group."
                                : "Puts all products into this group, as the articles of one sale."
                        }
                        {...inputs.group}
                    />
                    {!isCount && <TextField label={OPTION_LABELS.timezone} {...inputs.timezone} />}
                    <SelectField
                        label={OPTION_LABELS.decimal_separator}
                        options={DECIMAL_SEPARATORS}
                        {...inputs.decimal_separator}
                    />
                    <TextField
                        label={OPTION_LABELS.sheet}
                        hint="If several have products."
                        {...inputs.sheet}
                    />
                    <TextField
                        label={OPTION_LABELS.location}
                        hint="Whose stock to sell, if the file has several. One per line."
                        rows={2}
                        {...inputs.location}
                    />
                </div>
                <Checkbox
                    label={OPTION_LABELS.sku_ids}
                    hint="Rows with the same name and different options are then sold separately."
                    {...inputs.sku_ids}
                />
            </MoreOptions>
            {error && <Notice tone="danger">{withLabels(error)}</Notice>}
            {columns.length > 0 && <Columns columns={columns} mapping={mapping} onChange={setMapping} />}
            <div class="row">
                <Button type="submit" variant="primary" busy={busy}>
                    Preview
                </Button>
                <span class="muted">The preview changes nothing.</span>
            </div>
        </form>
    );
}
