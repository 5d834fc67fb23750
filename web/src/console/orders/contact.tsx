// The buyer's contact details and consent, which the sale page stores in an order's metadata.

import type { Order } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { dateTime } from "../../shared/format";
import { client, Details, FormDialog, href, toast } from "../kit";
import { CountryField, countryName } from "../kit/country";
import { MoreOptions, TextField, useForm } from "../kit/form";
import { MetadataFields, metadataPatch, type MetadataRow, parseMetadata } from "../kit/metadata";
import { InputError } from "../kit/parse";

type Metadata = Order["metadata"];

const LABELS = {
    name: "Name",
    email: "Email",
    phone: "Phone",
    line1: "Address",
    line2: "Address line 2",
    postal_code: "Postal code",
    city: "City",
    state: "State or region",
    country: "Country",
};
type Key = keyof typeof LABELS;

const CONTACT_KEYS = Object.keys(LABELS) as Key[];
const ADDRESS_KEYS: Key[] = ["line1", "city", "country"];
const CONSENT_KEYS = ["terms_url", "terms_accepted_at"];

/** Returns the entries that are neither contact details nor consent. */
export function otherMetadata(metadata: Metadata): MetadataRow[] {
    return Object.entries(metadata).filter(
        ([key]) => !Object.hasOwn(LABELS, key) && !CONSENT_KEYS.includes(key),
    );
}

/** The id of a buyer who signs in by email is their address with a prefix. */
export function buyerLabel(buyerId: string): string {
    return buyerId.replace(/^email:/, "");
}

function formatAddress({ name, line1, line2, city, state, postal_code, country }: Metadata): string {
    const place = (state ? [city, state, postal_code] : [postal_code, city]).filter(Boolean).join(" ");
    return [name, line1, line2, place, country && countryName(country)].filter(Boolean).join("\n");
}

function Consent({ metadata: { terms_url, terms_accepted_at } }: { metadata: Metadata }): JSX.Element {
    // A shop's backend can store any text under these keys.
    const isTime = /^\d{4}-\d\d-\d\dT/.test(terms_accepted_at ?? "");
    const time = isTime ? Date.parse(terms_accepted_at ?? "") : NaN;
    return (
        <>
            {Number.isNaN(time) ? terms_accepted_at : dateTime(time)}{" "}
            <span class="subtitle">{terms_url}</span>
        </>
    );
}

function consentItem(metadata: Metadata): [string, JSX.Element] | false {
    return CONSENT_KEYS.some((key) => metadata[key]) && ["Terms accepted", <Consent metadata={metadata} />];
}

export function ContactDetails({ order }: { order: Order }): JSX.Element {
    const { buyer_id, metadata, reference, code_set } = order;
    const address = formatAddress(metadata);
    return (
        <Details
            items={[
                [address === metadata.name ? "Name" : "Address", address],
                metadata.delivery === "pickup" && ["Delivery", "Pickup"],
                ["Email", metadata.email],
                !!metadata.phone && ["Phone", metadata.phone],
                ["Account", <a href={href(["orders"], { q: buyer_id })}>{buyerLabel(buyer_id)}</a>],
                !!reference && ["Reference", reference],
                !!code_set && ["Code set", code_set],
                consentItem(metadata),
            ]}
        />
    );
}

function parseOtherMetadata(rows: MetadataRow[]): Metadata {
    const metadata = parseMetadata(rows);
    const contactKey = CONTACT_KEYS.find((key) => key in metadata);
    if (contactKey)
        throw new InputError(`Remove "${contactKey}" here, and use the field “${LABELS[contactKey]}” above.`);
    const consentKey = CONSENT_KEYS.find((key) => key in metadata);
    if (consentKey) throw new InputError(`Remove "${consentKey}". Only the buyer can accept the terms.`);
    return metadata;
}

type DialogProps = { order: Order; onChange: () => void; onClose: () => void };

export function CorrectDialog({ order, onChange, onClose }: DialogProps): JSX.Element {
    // Only the keys that this operator changed are sent, so a colleague's correction of another key stays.
    const [base] = useState(order.metadata);
    const contact = Object.fromEntries(CONTACT_KEYS.map((key) => [key, base[key] ?? ""])) as Record<
        Key,
        string
    >;
    const form = useForm({ ...contact, rows: otherMetadata(base) });
    async function submit(idempotencyKey: string): Promise<void> {
        const { rows } = form.parse({ rows: parseOtherMetadata });
        const metadata = metadataPatch(Object.fromEntries(otherMetadata(base)), rows);
        for (const key of CONTACT_KEYS) {
            if (form.values[key] !== contact[key]) metadata[key] = form.values[key].trim() || null;
        }
        if (metadata.email && !/^[^\s@]+@[^\s@]+\.[^\s@]+$/.test(metadata.email))
            form.reject({ email: "Enter one address, such as ann@example.org." });
        const cleared = ADDRESS_KEYS.find((key) => metadata[key] === null);
        if (cleared && ADDRESS_KEYS.some((key) => form.values[key].trim()))
            form.reject({ [cleared]: "An address needs this. Fill it in, or clear the whole address." });
        if (Object.keys(metadata).length === 0) return;
        await client.orders.update(order.id, { metadata }, { idempotencyKey });
        toast("Order corrected");
        onChange();
    }
    // A field of one line would drop the line breaks of a stored value.
    const field = (key: Key) => (
        <TextField
            label={LABELS[key]}
            rows={contact[key].includes("\n") ? 2 : undefined}
            {...form.inputs[key]}
        />
    );
    const consent = consentItem(base);
    return (
        <FormDialog title="Correct this order" submitLabel="Save" wide onSubmit={submit} onClose={onClose}>
            <p class="muted">
                Shipping and tax stay as they were charged. If the order is being packed, tell the warehouse.
            </p>
            {field("name")}
            <div class="columns">
                {field("line1")}
                {field("line2")}
            </div>
            <div class="columns">
                {field("postal_code")}
                {field("city")}
            </div>
            <div class="columns">
                {field("state")}
                <CountryField label={LABELS.country} {...form.inputs.country} />
            </div>
            <div class="columns">
                {field("email")}
                {field("phone")}
            </div>
            {consent && <Details items={[consent]} />}
            <MoreOptions title="Other details">
                <MetadataFields
                    hint="The buyer can see these. Use the staff note for anything private."
                    {...form.inputs.rows}
                />
            </MoreOptions>
        </FormDialog>
    );
}
