// The shop's logo and color.

import type { Brand } from "@flashsale/client";
import type { JSX } from "preact";
import { Field, Notice } from "../../shared/controls";
import {
    client,
    FormDialog,
    Loaded,
    PageHeader,
    Section,
    toast,
    useLoad,
    useSession,
    useSubmission,
} from "../kit";
import { DialogButton, TextField, useForm } from "../kit/form";
import { InputError, optional, tryParse } from "../kit/parse";
import { FileButton } from "./file-button";
import { prepareImage } from "./prepare";
import { StoragePanel } from "./storage";
import "./images.css";

/** `--accent` in base.css. */
const BUILT_IN_COLOR = "#4f46e5";

export function BrandPage(): JSX.Element {
    const load = useLoad("brand", (signal) => client.brand.retrieve({ signal }));
    const space = useLoad("space", (signal) => client.images.list({ signal }));
    function reload(): void {
        load.reload();
        space.reload();
    }
    return (
        <>
            <PageHeader
                title="Brand"
                description="Buyers see your logo and color on every page and in mail."
            />
            <Loaded load={load}>
                {(brand) => (
                    <div class="columns panels">
                        <LogoPanel brand={brand} onChange={reload} />
                        <ColorPanel brand={brand} onChange={reload} />
                    </div>
                )}
            </Loaded>
            <StoragePanel space={space} />
        </>
    );
}

type Props = { brand: Brand; onChange: () => void };

function LogoPanel({ brand, onChange }: Props): JSX.Element {
    const { canEdit } = useSession();
    const { busy, error, run } = useSubmission("Choose the file again.");
    async function save(file: File | null): Promise<void> {
        const image = file && (await client.images.upload(await prepareImage(file, "logo")));
        await client.brand.update({ logo: image?.id ?? null });
        toast(image ? "Logo saved" : "Logo removed");
        onChange();
    }
    const actions = canEdit && (
        <>
            <DialogButton label="Remove logo" hidden={!brand.logo}>
                {(close) => (
                    <FormDialog
                        title="Remove the logo?"
                        submitLabel="Remove"
                        danger
                        onSubmit={() => save(null)}
                        onClose={close}
                    >
                        <p>
                            Buyers then see{" "}
                            {brand.default_logo_url
                                ? "the logo from the configuration"
                                : "only the shop's name"}
                            .
                        </p>
                    </FormDialog>
                )}
            </DialogButton>
            <FileButton
                label="Upload logo"
                busy={busy}
                onChoose={([file]) => file && run(() => save(file))}
            />
        </>
    );
    const url = brand.logo ? `/assets/${brand.logo}` : brand.default_logo_url;
    return (
        <Section title="Logo" actions={actions}>
            {error && <Notice tone="danger">{error}</Notice>}
            {url ? (
                <img class="logo" src={url} alt="Your logo" />
            ) : (
                <p class="muted">No logo. Use a JPEG, PNG or WebP image that suits a light background.</p>
            )}
        </Section>
    );
}

function ColorPanel({ brand, onChange }: Props): JSX.Element {
    const { canEdit } = useSession();
    const color = brand.color ?? brand.default_color ?? BUILT_IN_COLOR;
    const actions = canEdit && (
        <DialogButton label="Change color">
            {(close) => <ColorDialog brand={brand} onChange={onChange} onClose={close} />}
        </DialogButton>
    );
    return (
        <Section title="Color" actions={actions}>
            <div class="row">
                <span class="color-sample" style={{ background: color }} />
                <p>
                    <code>{color}</code> {!brand.color && "(default)"}
                    <span class="subtitle">For buttons and links</span>
                </p>
            </div>
        </Section>
    );
}

function parseColor(text: string): string {
    const digits = /^#?([\da-f]{3}|[\da-f]{6})$/.exec(text.trim().toLowerCase())?.[1];
    if (!digits) throw new InputError("Enter a code such as #0a7d55, or pick a color.");
    return `#${digits.length === 3 ? digits.replace(/./g, "$&$&") : digits}`;
}

function ColorDialog({ brand, onChange, onClose }: Props & { onClose: () => void }): JSX.Element {
    const form = useForm({ color: brand.color ?? "" });
    const { color } = form.inputs;
    const fallback = brand.default_color ?? BUILT_IN_COLOR;
    async function submit(): Promise<void> {
        await client.brand.update(form.parse({ color: optional(parseColor) }));
        toast("Color saved");
        onChange();
    }
    return (
        <FormDialog title="Change the color" submitLabel="Save" onSubmit={submit} onClose={onClose}>
            <div class="columns">
                <TextField
                    label="Color code"
                    placeholder={fallback}
                    hint="Leave empty for the default."
                    {...color}
                />
                <Field label="Pick a color">
                    {(attributes) => (
                        <input
                            {...attributes}
                            type="color"
                            value={tryParse(() => parseColor(color.value)) ?? parseColor(fallback)}
                            onInput={(event) => color.onChange(event.currentTarget.value)}
                        />
                    )}
                </Field>
            </div>
        </FormDialog>
    );
}
