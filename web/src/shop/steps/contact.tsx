// The buyer's contact details. They are stored in the reservation's metadata.

import type { Contact, Reservation } from "@flashsale/client";
import type { InputHTMLAttributes, JSX } from "preact";
import { Field } from "../../shared/controls";
import type { Buyer } from "../buyer";
import { sale } from "../sale";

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
const STATE_LABELS: Record<string, string> = {
    US: "State",
    CA: "Province",
    AU: "State",
    BR: "State",
    IN: "State",
};

const regions = new Intl.DisplayNames("en", { type: "region" });
const COUNTRIES = [...WITH_POSTAL_CODE, ...WITHOUT_POSTAL_CODE]
    .map((code) => ({ code, name: regions.of(code) ?? code }))
    .sort((a, b) => a.name.localeCompare(b.name));

function fields(): readonly (keyof Contact)[] {
    return { shipping: SHIPPING_FIELDS, email: EMAIL_FIELDS, none: [] }[sale.page?.shop.contact ?? "none"];
}

export function needsContact({ metadata }: Reservation): boolean {
    const required = fields().filter((name) => name === "email" || name === "line1");
    return required.some((name) => !metadata[name]);
}

/** Returns the buyer's input, or else the details of their current or last order, or else those of their token. */
function valueOf(buyer: Buyer, name: keyof Contact): string {
    const known = [buyer.reservation, ...buyer.orders].find((source) => source?.metadata.email)?.metadata;
    const region = navigator.language.split("-").find((part) => COUNTRIES.some(({ code }) => code === part));
    const suggested = name === "country" ? region : buyer.identity.contact?.[name];
    return buyer.contact[name] ?? known?.[name] ?? suggested ?? "";
}

export function enteredContact(buyer: Buyer): Record<string, string> {
    const entries = fields().map((name) => [name, valueOf(buyer, name).trim()] as const);
    return Object.fromEntries(entries.filter(([, value]) => value));
}

export function address({ metadata }: Reservation): string {
    const { name, line1, line2, city, state, postal_code, country } = metadata;
    const place = (state ? [city, state, postal_code] : [postal_code, city]).filter(Boolean).join(" ");
    const countryName = COUNTRIES.find(({ code }) => code === country)?.name ?? country;
    return line1 ? [name, line1, line2, place, countryName].filter(Boolean).join("\n") : "";
}

export function ContactFields({ buyer }: { buyer: Buyer }): JSX.Element | null {
    if (fields().length === 0) return null;
    const bind = (name: keyof Contact) => ({
        name,
        value: valueOf(buyer, name),
        onInput: (event: { currentTarget: { value: string } }) => buyer.type(name, event.currentTarget.value),
    });
    type Completion = InputHTMLAttributes["autocomplete"];
    const input = (name: keyof Contact, label: string, autocomplete: Completion, required = true) => (
        <Field label={required ? label : `${label} (optional)`}>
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
    const email = input("email", "Email", "email");
    if (fields() === EMAIL_FIELDS) return email;

    const country = valueOf(buyer, "country");
    const stateLabel = STATE_LABELS[country];
    return (
        <div class="fields">
            {email}
            {input("name", "Full name", "shipping name")}
            <Field label="Country or region">
                {(attributes) => (
                    <select {...attributes} {...bind("country")} autocomplete="shipping country" required>
                        <option value="" disabled />
                        {COUNTRIES.map(({ code, name }) => (
                            <option key={code} value={code}>
                                {name}
                            </option>
                        ))}
                    </select>
                )}
            </Field>
            {input("line1", "Address", "shipping address-line1")}
            {input("line2", "Apartment or suite", "shipping address-line2", false)}
            <div class="pair">
                {input("city", "City", "shipping address-level2")}
                {input(
                    "postal_code",
                    "Postal code",
                    "shipping postal-code",
                    !WITHOUT_POSTAL_CODE.includes(country),
                )}
            </div>
            <div class="pair">
                {input("state", stateLabel ?? "Region", "shipping address-level1", stateLabel !== undefined)}
                {input("phone", "Phone", "tel", false)}
            </div>
        </div>
    );
}
