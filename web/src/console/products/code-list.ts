// Reads access codes that were typed, or pasted from a spreadsheet.

import { count } from "../../shared/format";
import { InputError } from "../kit/parse";

export const CODES_MAX = 100_000;

// As in catalog/src/lists/codes.rs.
const PLURAL_NOUNS = "codes|passwords|vouchers|coupons|gutscheine|codigos|cupones|codici";
const NOUNS = `${PLURAL_NOUNS}|code|voucher|coupon|gutschein|codigo|cupon|codice`;
const QUALIFIERS =
    "promotional|promotion|promocional|promo|discount|access|presale|invitation|invite|unique|" +
    "gift|ticket|liste|list|name|number|rabatt|aktions|zugangs|reduction|descuento|sconto|de|of";
const HEADER = new RegExp(`^(${QUALIFIERS})*(${NOUNS})(${NOUNS}|${QUALIFIERS})*$`);
const TITLE = new RegExp(`(^| )(${PLURAL_NOUNS})( |$)`);

/** A code can contain spaces, so only line breaks and list separators end one. */
function splitRows(text: string): string[][] {
    const cells = (line: string) => line.split(/[\t,;]/).map((cell) => cell.trim().replace(/^"(.*)"$/, "$1"));
    return text
        .split("\n")
        .map((line) => cells(line).filter(Boolean))
        .filter((row) => row.length > 0);
}

/** Returns the titles and headers above the codes. The last line is always a code. */
function headers(rows: string[][]): string[] {
    const found = [];
    for (const [cell = ""] of rows.slice(0, Math.min(2, rows.length - 1))) {
        const words = cell
            .normalize("NFD")
            .toLowerCase()
            .replace(/[^\p{L}\p{N} ]/gu, "");
        if (!HEADER.test(words.replaceAll(" ", "")) && !TITLE.test(words)) break;
        found.push(cell);
    }
    return found;
}

/** Says what `parseCodes` skips, or where the codes start, since any other header would become one. */
export function headerNote(text: string): string {
    const rows = splitRows(text);
    const skipped = headers(rows)
        .map((header) => `"${header}"`)
        .join(", ");
    if (skipped) return `Skipped as a header: ${skipped}. If that is a code, enter it alone.`;
    return rows.length > 1 ? `The first code is "${rows[0]?.[0] ?? ""}".` : "";
}

export function parseCodes(text: string): string[] {
    const rows = splitRows(text);
    // Each name, date and limit of a table would become a code.
    if (rows.length > 1 && rows.some((row) => row.length > 1))
        throw new InputError(
            "This has several columns. Enter only the codes, one per line. Their limits and dates come from the set.",
        );
    const codes = rows.slice(headers(rows).length).flat();
    if (codes.length === 0 || codes.length > CODES_MAX)
        throw new InputError(`Enter 1 to ${count(CODES_MAX)} codes, one per line.`);
    return codes;
}
