// Formats values in the browser's locale and time zone.

// The exponents of ISO 4217 with Stripe's exceptions, as in catalog/src/values/money.rs. Those of `Intl` differ.
const ZERO_DECIMALS = "bif clp djf gnf jpy kmf krw mga pyg rwf uyi vnd vuv xaf xof xpf";
const THREE_DECIMALS = "bhd iqd jod kwd lyd omr tnd";

/** Undefined for the browser's locale. */
let locale: string | undefined;

export function setLocale(tag: string | undefined): void {
    locale = tag;
}

/** Returns the number of decimal places in the currency's minor unit. */
export function exponent(currency: string): number {
    const code = currency.toLowerCase();
    if (ZERO_DECIMALS.includes(code)) return 0;
    if (THREE_DECIMALS.includes(code)) return 3;
    return code === "clf" || code === "uyw" ? 4 : 2;
}

/** Formats an amount in minor units. */
export function money(amount: number, currency: string): string {
    const digits = exponent(currency);
    const options = { style: "currency", currency, maximumFractionDigits: digits } as const;
    return (amount / 10 ** digits).toLocaleString(locale, options);
}

export function count(value: number): string {
    return value.toLocaleString(locale);
}

/** Formats a count with its noun, such as "2 units". */
export function plural(value: number, noun: string): string {
    return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function dateTime(time: string | number): string {
    return new Date(time).toLocaleString(locale, { dateStyle: "medium", timeStyle: "short" });
}

/** Like `dateTime`, with the seconds. */
export function exactTime(time: string): string {
    return new Date(time).toLocaleString(locale, { dateStyle: "medium", timeStyle: "medium" });
}

/** Turns an API value such as `sold_out` into "Sold out". */
export function label(value: string): string {
    return value.charAt(0).toUpperCase() + value.slice(1).replaceAll("_", " ");
}

const DIRECTION_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;
const RIGHT_TO_LEFT =
    /[\u0590-\u08ff\u200f\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]/u;

/** Prepares a name for a line with other text, which its direction would otherwise reorder. */
export function isolate(name: string): string {
    // The name's own controls could end the isolation early.
    const text = name.replace(DIRECTION_CONTROLS, "");
    return RIGHT_TO_LEFT.test(text) ? `\u2068${text}\u2069` : text;
}
