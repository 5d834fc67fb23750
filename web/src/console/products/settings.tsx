// A group's settings: how its sale is shown, its shipping and tax, and its limits.

import type { Group } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { money } from "../../shared/format";
import { client, Details, FormDialog, Section, toast, useSession } from "../kit";
import { CountryField, countryName } from "../kit/country";
import { Checkbox, DialogButton, SelectField, TextField, useForm } from "../kit/form";
import { InputError, majorUnits, optional, parseAmount, parseCount } from "../kit/parse";
import { titleChanged } from "../sales/titles";

const TAX_MODES = { "": "Choose…", included: "Included in prices and shipping", added: "Added at checkout" };

/** Returns a line for each distinct value, after its countries. */
function byValue(values: Record<string, number>, format: (value: number) => string): string {
    const countries = new Map<number, string[]>();
    for (const [country, value] of Object.entries(values))
        countries.set(value, [...(countries.get(value) ?? []), country]);
    return [...countries].map(([value, codes]) => `${codes.join(" ")}: ${format(value)}`).join("\n");
}

/** Parses lines such as `DE AT: 4.90`. A stored country that is no longer named gets null, which removes it. */
function parseByCountry<T>(
    text: string,
    stored: object,
    parse: (text: string) => T,
): Record<string, T | null> {
    const values = new Map<string, T | null>();
    for (const line of text.split(/[\n;]/).filter((line) => line.trim())) {
        const [, codes, value] =
            /^\s*((?:(?:[a-z]{2}|\*)[\s,]*)+?)[\s:=]+([^a-z\s:=].*)$/i.exec(line.trimEnd()) ?? [];
        if (!codes || !value)
            throw new InputError(`Write "${line.trim()}" as country codes, a colon and a number.`);
        for (const code of codes
            .toUpperCase()
            .split(/[\s,]+/)
            .filter(Boolean)) {
            if (values.has(code)) throw new InputError(`${code} appears twice.`);
            values.set(code, parse(value));
        }
    }
    const removed = Object.keys(stored).filter(
        (code) =>
            !values.has(code) && !(values.has("EU") && EU.includes(code)) && !values.has(ALIASES[code] ?? ""),
    );
    return Object.fromEntries([...removed.map((code) => [code, null] as const), ...values]);
}

// As in gateway/src/groups/settings_body.rs.
const EU = "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IT LT LU LV MT NL PL PT RO SE SI SK".split(" ");
const ALIASES: Record<string, string> = { GB: "UK", GR: "EL" };

type PanelProps = { settings: Group; currency: string | undefined; onChange: () => void };

export function SettingsPanel({ settings, currency, onChange }: PanelProps): JSX.Element {
    const { canEdit } = useSession();
    const [warnings, setWarnings] = useState<string[]>();
    function onSaved(saved: Group): void {
        setWarnings(saved.warnings);
        onChange();
    }
    const actions = canEdit && currency && (
        <DialogButton label="Edit settings">
            {(close) => (
                <SettingsDialog
                    settings={settings}
                    currency={settings.currency ?? currency}
                    onChange={onSaved}
                    onClose={close}
                />
            )}
        </DialogButton>
    );
    return (
        <Section title="Sale settings" actions={actions}>
            {warnings?.map((warning) => (
                <Notice key={warning} tone="warning">
                    {warning}
                </Notice>
            ))}
            <Summary settings={settings} />
        </Section>
    );
}

function Summary({ settings }: { settings: Group }): JSX.Element {
    const { shipping, free_shipping_from, pickup, tax_rates, tax_included, max_orders_per_card } = settings;
    const price = (amount: number) => money(amount, settings.currency ?? "");
    const lines = (text: string) => text && text.split("\n").map((line) => <div key={line}>{line}</div>);
    return (
        <Details
            items={[
                ["Title", settings.title],
                !!settings.description && ["Description", settings.description],
                ["Front page", settings.listed ? "Listed" : "Not listed"],
                settings.language !== null && ["Language", settings.language],
                [
                    "Shipping",
                    lines(byValue(shipping, price)) ||
                        (settings.no_delivery ? "Nothing is delivered" : "None"),
                ],
                free_shipping_from !== null && ["Free shipping from", price(free_shipping_from)],
                pickup !== null && ["Pickup", `${pickup.country}: ${pickup.instructions}`],
                [
                    "Tax",
                    lines(byValue(tax_rates, (rate) => `${rate}% ${tax_included ? "included" : "added"}`)) ||
                        "None",
                ],
                !!settings.tax_country && ["Tax country", countryName(settings.tax_country)],
                ["Carts", settings.carts ? "Allowed" : "Off"],
                [
                    "Free orders",
                    `Buyers ${settings.buyers_cancel_free_orders ? "can" : "cannot"} cancel them`,
                ],
                [
                    "Products’ own limits",
                    settings.limit_per_article ? "For each article" : "For each variant",
                ],
                ["Orders per card", max_orders_per_card ?? "No limit"],
            ]}
        />
    );
}

type DialogProps = {
    settings: Group;
    currency: string;
    onChange: (saved: Group) => void;
    onClose: () => void;
};

function SettingsDialog({ settings: latest, currency, onChange, onClose }: DialogProps): JSX.Element {
    // The page polls the settings. A country that a colleague adds meanwhile must not count as removed.
    const [settings] = useState(latest);
    const { shipping, free_shipping_from, pickup, tax_rates, tax_included } = settings;
    const amount = (text: string) => parseAmount(text, currency);
    const form = useForm({
        title: settings.title ?? "",
        description: settings.description ?? "",
        image_url: settings.image_url ?? "",
        listed: settings.listed,
        carts: settings.carts,
        limit_per_article: settings.limit_per_article,
        buyers_cancel_free_orders: settings.buyers_cancel_free_orders,
        language: settings.language ?? "",
        no_delivery: settings.no_delivery,
        tax_country: settings.tax_country ?? "",
        shipping: byValue(shipping, (value) => majorUnits(value, currency)),
        free_shipping_from: free_shipping_from === null ? "" : majorUnits(free_shipping_from, currency),
        instructions: pickup?.instructions ?? "",
        country: pickup?.country ?? "",
        tax_rates: byValue(tax_rates, (rate) => `${rate}%`),
        mode: tax_included === null ? "" : tax_included ? "included" : "added",
        max_orders_per_card: String(settings.max_orders_per_card ?? ""),
    });
    const { no_delivery, tax_country } = form.values;
    async function submit(): Promise<void> {
        const { title, description, image_url, listed, language, instructions, country, mode } = form.values;
        const parsed = form.parse({
            shipping: (text) => parseByCountry(no_delivery ? "" : text, shipping, amount),
            free_shipping_from: (text) => (no_delivery ? null : optional(amount)(text)),
            tax_rates: (text) => parseByCountry(text, tax_rates, String),
            max_orders_per_card: optional(parseCount),
        });
        if (form.values.tax_rates.trim() && !mode)
            form.reject({ mode: "Say whether prices include the tax." });
        const taxed = Object.keys(parsed.tax_rates).filter((code) => parsed.tax_rates[code] !== null);
        if (no_delivery && !tax_country && taxed.some((code) => code !== "*"))
            form.reject({ tax_country: "Choose the country whose rate every buyer pays." });
        if (no_delivery && tax_country && taxed.length === 0)
            form.reject({ tax_rates: `Enter a rate for ${tax_country}, or choose no tax country.` });
        const hasPickup = !no_delivery && instructions.trim() !== "";
        if (hasPickup && !country.trim()) form.reject({ country: "Choose the country of the pickup." });
        const saved = await client.groups.update(settings.group, {
            ...parsed,
            title: title.trim(),
            description,
            image_url: image_url.trim(),
            listed,
            carts: form.values.carts,
            limit_per_article: form.values.limit_per_article,
            buyers_cancel_free_orders: form.values.buyers_cancel_free_orders,
            language,
            no_delivery,
            tax_country: no_delivery && tax_country ? tax_country : null,
            pickup: hasPickup ? { country, instructions } : null,
            tax_included: mode === "included",
        });
        titleChanged(settings.group);
        toast("Settings saved");
        onChange(saved);
    }
    const { inputs } = form;
    return (
        <FormDialog title="Sale settings" submitLabel="Save" wide onSubmit={submit} onClose={onClose}>
            <TextField
                label="Title"
                hint="Shown on the sale page, in link previews and in mail."
                {...inputs.title}
            />
            <TextField label="Description" rows={3} {...inputs.description} />
            <div class="columns">
                <TextField label="Image URL" inputMode="url" {...inputs.image_url} />
                <TextField label="Language" placeholder="The shop's language" {...inputs.language} />
            </div>
            <Checkbox label="List on the front page" {...inputs.listed} />
            <Checkbox
                label="Allow carts"
                hint="One order can have several products. Whatever ships your orders must read their lines, or it ships only the first."
                {...inputs.carts}
            />
            <Checkbox
                label="Limit per article"
                hint="A product's limit per customer counts all variants of its article: one hoodie, not one in each size."
                {...inputs.limit_per_article}
            />
            <Checkbox
                label="Let buyers cancel free orders"
                hint="The units go back on sale."
                {...inputs.buyers_cancel_free_orders}
            />
            <Checkbox
                label="No delivery"
                hint="For something that is neither shipped nor picked up. Buyers enter no address, and saving removes any shipping rates and pickup."
                {...inputs.no_delivery}
            />
            {!no_delivery && (
                <div class="columns times">
                    <TextField
                        label={`Shipping (${currency.toUpperCase()})`}
                        rows={3}
                        placeholder={"Such as\nDE: 4.90\nEU: 9.90"}
                        hint="Countries served, one rate per line. EU stands for its members, and * for all others."
                        {...inputs.shipping}
                    />
                    <TextField
                        label="Free shipping from"
                        inputMode="decimal"
                        {...inputs.free_shipping_from}
                    />
                    <TextField
                        label="Pickup instructions"
                        rows={2}
                        hint="Leave empty to offer no pickup."
                        {...inputs.instructions}
                    />
                    <CountryField label="Pickup country" {...inputs.country} />
                </div>
            )}
            <div class="columns">
                <TextField
                    label="Tax rates"
                    rows={3}
                    placeholder={"Such as\nDE: 19%\nAT: 20%"}
                    hint={!no_delivery && "Countries without a rate are not taxed."}
                    {...inputs.tax_rates}
                />
                <div class="stack">
                    <SelectField label="The tax is" options={TAX_MODES} {...inputs.mode} />
                    {no_delivery && (
                        <CountryField
                            label="Tax country"
                            hint="Every buyer pays this country's rate."
                            {...inputs.tax_country}
                        />
                    )}
                </div>
            </div>
            <TextField
                label="Orders per card"
                inputMode="numeric"
                placeholder="No limit"
                {...inputs.max_orders_per_card}
            />
        </FormDialog>
    );
}
