// Lets the operator say which column of an imported file holds which field.

import type { JSX } from "preact";
import type { ImportColumn } from "@flashsale/client";
import { label } from "../../shared/format";
import { SelectField } from "../kit/form";

const IGNORE = "ignore";
const FIELDS =
    `sku name price sale_price sale_starts sale_ends currency stock on_hand committed location bin group option1
    option2 option3 parent description image_url published paused opens_at closes_at max_per_buyer
    expected_sold`.split(/\s+/);

/** The operator's choice for each header: a field, `IGNORE`, or "" for the detected one. */
export type Mapping = Map<string, string>;

export function toQuery(mapping: Mapping): { map: string | null; ignore: string | null } {
    const entries = Array.from(mapping, ([header, field]) => [header.replace(/\s+/g, " "), field] as const);
    const mapped = entries.filter(([, field]) => field && field !== IGNORE).map((entry) => entry.join("="));
    const ignored = entries.filter(([, field]) => field === IGNORE).map(([header]) => header);
    return { map: mapped.join("\n") || null, ignore: ignored.join("\n") || null };
}

type Props = { columns: ImportColumn[]; mapping: Mapping; onChange: (mapping: Mapping) => void };

export function Columns({ columns, mapping, onChange }: Props): JSX.Element {
    const name = (field: string) => (field === "sku" ? "SKU" : label(field));
    const fields = Object.fromEntries(FIELDS.map((field) => [field, name(field)]));
    const undecidedFirst = [...columns].sort((a, b) => Number(b.undecided) - Number(a.undecided));
    return (
        <fieldset class="mapping">
            <legend>Columns</legend>
            <div class="columns">
                {undecidedFirst.map(({ header, field, undecided }) => {
                    const value = mapping.get(header) ?? "";
                    const detected = undecided
                        ? "Choose"
                        : field
                          ? `${name(field)} (detected)`
                          : "Not imported";
                    return (
                        <SelectField<string>
                            key={header}
                            label={header}
                            options={{ "": value ? "Detect" : detected, [IGNORE]: "Ignore", ...fields }}
                            value={value}
                            error={undecided && !value ? "This column can change what is sold." : undefined}
                            onChange={(field) => onChange(new Map(mapping).set(header, field))}
                        />
                    );
                })}
            </div>
        </fieldset>
    );
}
