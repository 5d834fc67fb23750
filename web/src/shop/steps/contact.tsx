// The buyer's contact details. They are stored in the reservation's metadata.

import type { Reservation } from "@flashsale/client";
import type { InputHTMLAttributes, JSX } from "preact";
import { useMemo } from "preact/hooks";
import { Field } from "../../shared/controls";
import type { Buyer } from "../buyer";
import { now } from "../clock";
import { LinkedText } from "../linked-text";
import { type Key, language, rich, t } from "../messages";
import { sale } from "../sale";
import type { Details } from "../storage";

type Name = keyof Details;

const EMAIL_FIELDS = ["email"] as const;
const SHIPPING_FIELDS = [
    "email",
    "name",
    "line1",
    "line2",
    "city",
    "state",
    "postal_code",
    "country",
    "phone",
] as const;

// ISO 3166-1 codes of inhabited territories, and XK for Kosovo. `Intl` has their names but cannot list them.
const WITHOUT_POSTAL_CODE =
    `AE AG AO AW BF BI BJ BO BQ BS BW BZ CD CF CG CI CK CM CW DJ DM ER FJ GA GD GH GM GQ GY HK IE
    JM KI KM KN KP LY ML MO MR NR NU PA QA RW SB SC SL SR SS ST SX SY TD TG TK TL TO TV UG VU YE ZW`.split(
        /\s+/,
    );
const WITH_POSTAL_CODE =
    `AD AF AI AL AM AR AS AT AU AX AZ BA BB BD BE BG BH BL BM BN BR BT BY CA CC CH CL CN CO CR CU
    CV CX CY CZ DE DK DO DZ EC EE EG EH ES ET FI FK FM FO FR GB GE GF GG GI GL GN GP GR GT GU GW HN HR HT HU ID IL IM IN
    IQ IR IS IT JE JO JP KE KG KH KR KW KY KZ LA LB LC LI LK LR LS LT LU LV MA MC MD ME MF MG MH MK MM MN MP MQ MS MT MU
    MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NZ OM PE PF PG PH PK PL PM PN PR PS PT PW PY RE RO RS RU SA SD SE SG SH SI
    SJ SK SM SN SO SV SZ TC TH TJ TM TN TR TT TW TZ UA US UY UZ VA VC VE VG VI VN WF WS XK YT ZA ZM`.split(
        /\s+/,
    );
const STATE_LABELS: Record<string, Key> = {
    US: "contact.state",
    CA: "contact.province",
    AU: "contact.state",
    BR: "contact.state",
    IN: "contact.state",
};

const countryName = (code: string) =>
    /^[A-Z]{2}$/.test(code) ? (new Intl.DisplayNames(language, { type: "region" }).of(code) ?? code) : code;

function servedCountries(): string[] {
    const served = Object.keys(sale.rates?.shipping ?? {});
    return served.length > 0 && !served.includes("*")
        ? served
        : [...WITH_POSTAL_CODE, ...WITHOUT_POSTAL_CODE];
}

const ships = () => Object.keys(sale.rates?.shipping ?? {}).length > 0;
const isPickup = (delivery?: string) => !!sale.rates?.pickup && (delivery === "pickup" || !ships());

/** Returns the fields to ask for. The sale's rates may need more than `shop.contact` does. */
function fields(delivery?: string): readonly Name[] {
    const contact = sale.page?.shop.contact ?? "none";
    if (sale.settings?.no_delivery || isPickup(delivery))
        return contact === "shipping" ? ["email", "name"] : contact === "email" ? EMAIL_FIELDS : [];
    if (ships() || contact === "shipping") return SHIPPING_FIELDS;
    const needsCountry = Object.keys(sale.rates?.tax_rates ?? {}).some((country) => country !== "*");
    return [...(contact === "email" ? EMAIL_FIELDS : []), ...(needsCountry ? (["country"] as const) : [])];
}

/** Whether the checkout has a form before the payment. */
export function hasContactForm(): boolean {
    return fields().length > 0 || !!sale.page?.shop.terms_url;
}

export function contactTitle(): string {
    return t(fields().includes("line1") ? "contact.shipping_title" : "contact.title");
}

export function needsContact({ metadata, charges }: Reservation): boolean {
    const required = fields(metadata.delivery).filter((name) => name === "email" || name === "line1");
    const needsConsent = !!sale.page?.shop.terms_url && !metadata.terms_accepted_at;
    return required.some((name) => !metadata[name]) || needsConsent || (!!sale.rates && !charges);
}

/** Returns the buyer's input, or else the details of their current or last order, or else those of their token. */
function valueOf(buyer: Buyer, name: Name): string {
    const known = [buyer.reservation, ...buyer.orders].find((source) => source?.metadata.email)?.metadata;
    const value = buyer.contact[name] ?? known?.[name];
    // A state means nothing in another country.
    if (name === "state" && buyer.contact.state === undefined && known?.country !== valueOf(buyer, "country"))
        return "";
    if (name !== "country") return value ?? buyer.identity.contact?.[name] ?? "";
    const served = servedCountries();
    const candidates = [value, ...navigator.language.split("-"), served.length === 1 ? served[0] : ""];
    return candidates.find((code) => code && served.includes(code)) ?? "";
}

export function enteredContact(buyer: Buyer): Record<string, string> {
    const delivery = valueOf(buyer, "delivery");
    const entries = fields(delivery).map((name) => [name, valueOf(buyer, name).trim()] as const);
    return {
        ...Object.fromEntries(entries.filter(([, value]) => value)),
        ...(isPickup(delivery) && { delivery: "pickup" }),
    };
}

/** The record of consent for an order without a checkout, where the server does not write it. */
export function consent(): Record<string, string> {
    const terms_url = sale.page?.shop.terms_url;
    return terms_url ? { terms_url, terms_accepted_at: new Date(now()).toISOString() } : {};
}

export function contactFacts(
    { metadata }: Pick<Reservation, "metadata">,
    separator = "\n",
): Record<string, string | undefined> {
    const { email, name, line1, line2, city, state, postal_code, country, delivery } = metadata;
    const place = (state ? [city, state, postal_code] : [postal_code, city]).filter(Boolean).join(" ");
    const address = [name, line1, line2, place, countryName(country ?? "")].filter(Boolean).join(separator);
    return {
        [t("contact.email")]: email,
        [t("contact.ship_to")]: sale.settings?.no_delivery ? undefined : line1 && address,
        [t("contact.pickup")]: !line1 && isPickup(delivery) ? sale.rates?.pickup?.instructions : undefined,
    };
}

function Delivery({ buyer }: { buyer: Buyer }): JSX.Element | null {
    const pickup = sale.rates?.pickup;
    if (!pickup) return null;
    const chosen = isPickup(valueOf(buyer, "delivery")) ? "pickup" : "shipping";
    const options = [
        ["shipping", "contact.ship"],
        ["pickup", "contact.pickup"],
    ] as const;
    return (
        <fieldset>
            <legend>{t("contact.delivery")}</legend>
            <div class="options">
                {options.slice(ships() ? 0 : 1).map(([value, key]) => (
                    <label key={value}>
                        <input
                            type="radio"
                            name="delivery"
                            checked={value === chosen}
                            onChange={() => buyer.type("delivery", value)}
                        />
                        <span>{t(key)}</span>
                    </label>
                ))}
                {chosen === "pickup" && <LinkedText text={pickup.instructions} />}
            </div>
        </fieldset>
    );
}

function Consent({ buyer }: { buyer: Buyer }): JSX.Element | null {
    const url = sale.page?.shop.terms_url;
    if (!url) return null;
    const terms = (
        <a href={url} target="_blank" rel="noreferrer">
            {t("legal.accept_link")}
        </a>
    );
    return (
        <label class="consent">
            <input type="checkbox" required defaultChecked={!!buyer.current?.metadata.terms_accepted_at} />
            <span>{rich("legal.accept", { terms })}</span>
        </label>
    );
}

export function ContactFields({ buyer }: { buyer: Buyer }): JSX.Element {
    return (
        <>
            <Delivery buyer={buyer} />
            <Inputs buyer={buyer} names={fields(valueOf(buyer, "delivery"))} />
            <Consent buyer={buyer} />
        </>
    );
}

function Inputs({ buyer, names }: { buyer: Buyer; names: readonly Name[] }): JSX.Element | null {
    const served = servedCountries().join();
    const countries = useMemo(
        () =>
            served
                .split(",")
                .map((code) => ({ code, name: countryName(code) }))
                .sort((a, b) => a.name.localeCompare(b.name, language)),
        [served],
    );
    if (names.length === 0) return null;
    const bind = (name: Name) => ({
        name,
        value: valueOf(buyer, name),
        onInput: ({ currentTarget: { value } }: { currentTarget: { value: string } }) => {
            if (name === "country" && value !== valueOf(buyer, "country")) buyer.type("state", "");
            buyer.type(name, value);
        },
    });
    type Completion = InputHTMLAttributes["autocomplete"];
    const input = (name: Name, label: string, autocomplete: Completion, required = true) =>
        names.includes(name) && (
            <Field label={required ? label : t("contact.optional", { label })}>
                {(attributes) => (
                    <input
                        {...attributes}
                        {...bind(name)}
                        // The types of `input` are a union, which a computed `type` does not narrow.
                        type={({ email: "email", phone: "tel" }[name as string] ?? "text") as "text"}
                        autocomplete={autocomplete}
                        required={required}
                        pattern={name === "email" ? String.raw`.+@.+\..+` : String.raw`.*\S.*`}
                        maxLength={200}
                    />
                )}
            </Field>
        );
    const country = valueOf(buyer, "country");
    const stateLabel = STATE_LABELS[country];
    return (
        <div class="fields">
            {input("email", t("contact.email"), "email")}
            {input("name", t("contact.name"), names.includes("line1") ? "shipping name" : "name")}
            {names.includes("country") && (
                <Field label={t("contact.country")}>
                    {(attributes) => (
                        <select {...attributes} {...bind("country")} autocomplete="shipping country" required>
                            <option value="" disabled />
                            {countries.map(({ code, name }) => (
                                <option key={code} value={code}>
                                    {name}
                                </option>
                            ))}
                        </select>
                    )}
                </Field>
            )}
            {input("line1", t("contact.line1"), "shipping address-line1")}
            {input("line2", t("contact.line2"), "shipping address-line2", false)}
            {names.includes("city") && (
                <>
                    <div class="pair">
                        {input("city", t("contact.city"), "shipping address-level2")}
                        {input(
                            "postal_code",
                            t("contact.postal_code"),
                            "shipping postal-code",
                            !WITHOUT_POSTAL_CODE.includes(country),
                        )}
                    </div>
                    <div class="pair">
                        {input(
                            "state",
                            t(stateLabel ?? "contact.region"),
                            "shipping address-level1",
                            stateLabel !== undefined,
                        )}
                        {input("phone", t("contact.phone"), "tel", false)}
                    </div>
                </>
            )}
        </div>
    );
}
