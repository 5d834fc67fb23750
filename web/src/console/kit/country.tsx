// Countries by name. The API uses their ISO 3166-1 codes.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type Binding, SelectField } from "./form";

const LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZ".split("");
/** Regions that `Intl` names, but ISO has not assigned. XK for Kosovo stays, as on the sale page. */
const UNASSIGNED = "AC CP CQ DG EA EU EZ IC QO TA UN XA XB ZZ".split(" ");

/** `Intl` cannot list its regions, so this tries every code. */
function listCountries(): Map<string, string> {
    const names = new Intl.DisplayNames("en", { type: "region", fallback: "none" });
    const countries: [string, string][] = [];
    for (const code of LETTERS.flatMap((first) => LETTERS.map((second) => first + second))) {
        const name = names.of(code);
        const isAlias = new Intl.Locale(`en-${code}`).region !== code;
        if (name && !isAlias && !UNASSIGNED.includes(code)) countries.push([code, name]);
    }
    return new Map(countries.sort(([, a], [, b]) => a.localeCompare(b, "en")));
}

const COUNTRIES = listCountries();

/** Returns text that is no country code as it is. */
export function countryName(code: string): string {
    return COUNTRIES.get(code) ?? code;
}

/** A stored value that is no country code stays in the list, so that saving another field keeps it. */
export function CountryField(props: Binding<string> & { label: string; hint?: string }): JSX.Element {
    const [stored] = useState(props.value);
    const unknown = stored && !COUNTRIES.has(stored) ? { [stored]: `${stored} (as entered)` } : {};
    return <SelectField {...props} options={{ "": "None", ...unknown, ...Object.fromEntries(COUNTRIES) }} />;
}
