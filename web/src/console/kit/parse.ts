// Converts between the API's values and the text that operators type.

import { exponent } from "../../shared/format";

/** Text that cannot be converted. The message names the remedy. */
export class InputError extends Error {}

/** Wraps a parser so that blank text gives null. */
export function optional<T>(parse: (text: string) => T): (text: string) => T | null {
    return (text) => (text.trim() === "" ? null : parse(text));
}

/** Returns the parsed value, or undefined if the text is invalid. For previews of incomplete input. */
export function tryParse<T>(parse: () => T): T | undefined {
    try {
        return parse();
    } catch (error) {
        if (error instanceof InputError) return undefined;
        throw error;
    }
}

export function parseText(text: string): string {
    if (text.trim() === "") throw new InputError("Enter a value.");
    return text.trim();
}

export function parseProductId(text: string): string {
    const id = text.trim();
    if (/^[\w-][\w.-]{0,63}$/.test(id)) return id;
    throw new InputError("Use 1 to 64 letters, digits, dots, hyphens or underscores, such as sneaker.42.");
}

/** Parses the name of a new quota or set of codes. Saving under a `taken` name would replace the other one. */
export function parseName(text: string, taken: string[]): string {
    const name = text.trim();
    if (taken.includes(name)) throw new InputError("This name is in use. Choose another.");
    if (/^[\w-]{1,64}$/.test(name)) return name;
    throw new InputError("Use 1 to 64 letters, digits, hyphens or underscores.");
}

export function parseCurrency(text: string): string {
    const code = text.trim().toUpperCase();
    if (Intl.supportedValuesOf("currency").includes(code)) return code.toLowerCase();
    throw new InputError("Enter a currency code, such as EUR or USD.");
}

/** Formats minor units as a plain decimal number, such as `0.99`. */
export function majorUnits(amount: number, currency: string): string {
    const decimals = exponent(currency);
    const digits = String(amount).padStart(decimals + 1, "0");
    return decimals ? `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}` : digits;
}

/** Converts a price in major units, such as `19,99` or `€1,299.00`, to minor units. Never rounds. */
export function parseAmount(text: string, currency: string): number {
    const match = /^([^\d.,−-]*)(.*\d)(?:[.,][-–]?)?(\D*)$/.exec(text.trim());
    if (!match) throw new InputError(`Enter an amount, such as ${majorUnits(1999, currency)}.`);
    const [, before = "", number = "", after = ""] = match;
    const symbols = ["", currency.toUpperCase(), ...currencySymbols(currency)];
    for (const symbol of [before.trim(), after.trim()]) {
        if (!symbols.includes(symbol.toUpperCase()))
            throw new InputError(`The amount is in ${currency.toUpperCase()}. Remove "${symbol}".`);
    }
    return parseDecimal(number, exponent(currency));
}

function currencySymbols(currency: string): string[] {
    return (["symbol", "narrowSymbol"] as const).flatMap((currencyDisplay) =>
        new Intl.NumberFormat("en", { style: "currency", currency, currencyDisplay })
            .formatToParts(0)
            .flatMap((part) => (part.type === "currency" ? part.value.toUpperCase() : [])),
    );
}

/** Parses a whole number, with or without thousands separators. */
export function parseCount(text: string, min = 1, max = 1_000_000_000): number {
    const value = parseDecimal(parseText(text), 0);
    if (value >= min && value <= max) return value;
    throw new InputError(`Enter a number from ${min} to ${max.toLocaleString()}.`);
}

/** Parses a non-negative number and multiplies it by 10^`decimals`, without floating point. */
function parseDecimal(text: string, decimals: number): number {
    if (/^[−-]/.test(text)) throw new InputError("Enter a number that is not negative.");
    const [, beforeMark = text, mark, afterMark = ""] = /^(.*)([.,])(\d+)$/.exec(text) ?? [];
    let [whole, fraction] = [beforeMark, afterMark];
    const mayBeThousands = /^[1-9]\d{0,2}[.,]\d{3}$/.test(text);
    if (mark && (whole.includes(mark) || (mayBeThousands && decimals === 0))) {
        [whole, fraction] = [text, ""];
    } else if (mayBeThousands && !(decimals >= 3 && mark === ".")) {
        const smaller = `${whole}.${fraction.slice(0, decimals)}`;
        throw new InputError(`${text} is ambiguous. Write ${whole}${fraction} or ${smaller}.`);
    }
    // Indian notation has two-digit inner groups: 1,29,900.
    const isGrouped = /^[1-9]\d{0,2}([\s.,'’])(\d{2,3}\1)*\d{3}$/.test(whole);
    if (!isGrouped && !/^\d*$/.test(whole))
        throw new InputError(`Enter a number, such as ${decimals ? "1299.50" : "1299"}.`);
    fraction = fraction.replace(/0+$/, "");
    if (fraction.length > decimals)
        throw new InputError(decimals ? `Use at most ${decimals} decimals.` : "Enter a whole number.");
    const value = Number(whole.replace(/\D/g, "") + fraction.padEnd(decimals, "0"));
    if (!Number.isSafeInteger(value)) throw new InputError("Enter a smaller number.");
    return value;
}

const UNITS = [
    { name: "day", seconds: 86_400, pattern: /^d(ays?)?$/ },
    { name: "hour", seconds: 3_600, pattern: /^h(rs?|ours?)?$/ },
    { name: "minute", seconds: 60, pattern: /^m(ins?|inutes?)?$/ },
    { name: "second", seconds: 1, pattern: /^s(ecs?|econds?)?$/ },
];

/** Converts a duration such as `10 minutes` or `1h 30m` to seconds. A bare number could mean either unit. */
export function parseDuration(text: string): number {
    const term = /(\d+(?:[.,]\d{1,2})?)\s*([a-z]+)[\s,]*/g;
    const input = text.trim().toLowerCase();
    let total = input.replace(term, "") === "" ? 0 : NaN;
    for (const [, number = "", name = ""] of input.matchAll(term)) {
        const unit = UNITS.find(({ pattern }) => pattern.test(name));
        total += Number(number.replace(",", ".")) * (unit?.seconds ?? NaN);
    }
    if (total >= 1) return Math.round(total);
    throw new InputError("Enter a duration with a unit, such as 90 seconds, 10 minutes or 1h 30m.");
}

export function formatDuration(seconds: number): string {
    const terms = UNITS.flatMap((unit) => {
        const number = Math.floor(seconds / unit.seconds);
        seconds %= unit.seconds;
        return number ? `${number} ${unit.name}${number === 1 ? "" : "s"}` : [];
    });
    return terms.join(" ");
}

export const TIME_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Returns the value of a `datetime-local` input that shows `time`. */
export function localTime(time: string | number | null | undefined, zone = TIME_ZONE): string {
    if (time == null) return "";
    // The Swedish format is ISO 8601 with a space.
    return new Date(time).toLocaleString("sv-SE", { timeZone: zone }).replace(" ", "T").replace(/:00$/, "");
}

/** Converts the value of a `datetime-local` input to UTC. `Date` would shift a skipped or repeated time. */
export function parseLocalTime(text: string, zone = TIME_ZONE): string {
    const asUtc = Date.parse(`${text}Z`);
    if (!/^[2-9]\d{3}-\d\d-\d\dT\d\d:\d\d(:\d\d)?$/.test(text) || Number.isNaN(asUtc))
        throw new InputError("Enter a complete date and time, with a four-digit year.");
    const offsetAt = (time: number): number => Date.parse(`${localTime(time, zone)}Z`) - time;
    const offsets = new Set([offsetAt(asUtc - 86_400_000), offsetAt(asUtc + 86_400_000)]);
    const [offset, other] = [...offsets].filter((offset) => offsetAt(asUtc - offset) === offset);
    if (offset === undefined)
        throw new InputError(`The clocks in ${zone} skip this time. Choose an earlier or later one.`);
    if (other !== undefined)
        throw new InputError(`This time occurs twice in ${zone}. Choose an earlier or later one.`);
    return new Date(asUtc - offset).toISOString();
}

/** Returns a parser for an optional time. Unchanged text keeps `stored`, which can be more precise. */
export function timeParser(stored?: string | null): (text: string) => string | null {
    return optional((text) => (stored && text === localTime(stored) ? stored : parseLocalTime(text)));
}

/** Like `timeParser`, for a time that must follow the local time `opening`. */
export function closingParser(opening: string, stored?: string | null): (text: string) => string | null {
    return (text) => {
        if (text && text <= opening) throw new InputError("Choose a time after the opening.");
        return timeParser(stored)(text);
    };
}

/** The number of ids that one request for admissions takes. */
const BUYER_IDS_MAX = 1_000;

/** Splits ids at whitespace, and at commas or semicolons if they are all on one line. */
export function parseBuyerIds(text: string): string[] {
    const separator = text.trim().includes("\n") ? /[,;]?\s+|[,;]$/ : /[\s,;]+/;
    const ids = [...new Set(text.split(separator).filter(Boolean))];
    if (ids.length === 0) throw new InputError("Enter at least one buyer id.");
    if (ids.length > BUYER_IDS_MAX)
        throw new InputError("Enter at most 1,000 ids at a time, or use flashsale queue admit --file.");
    return ids.map(parseBuyerId);
}

export function isBuyerId(text: string): boolean {
    return /^[!-~]{1,255}$/.test(text);
}

export function parseBuyerId(text: string): string {
    const id = parseText(text);
    if (/^\d([.,]\d+)?E\+\d+$/.test(id))
        throw new InputError(`A spreadsheet has replaced an id with ${id}. Format its column as text.`);
    if (isBuyerId(id)) return id;
    throw new InputError(
        `"${id.slice(0, 40)}" is not a buyer id, which has 1 to 255 visible ASCII characters.`,
    );
}

/** Reads a beacon signature in hexadecimal, alone or in a relay's JSON response. */
export function parseSignature(text: string): string {
    const signature = /(?:^|"signature"\s*:\s*")([\da-f]{96})(?:$|")/i.exec(text.trim())?.[1];
    if (signature) return signature;
    throw new InputError("Paste the relay's JSON response, or its signature of 96 hexadecimal digits.");
}
