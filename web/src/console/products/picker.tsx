// Chooses some products of a group.

import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { client, Loaded, useLoad } from "../kit";
import { type Binding, Checkbox } from "../kit/form";

/** The most that a group's quotas or sets can list. */
const PRODUCTS_MAX = 1000;

type Props = Binding<string[]> & { label: string; group: string; onlyHidden?: boolean };

export function ProductPicker({ label, group, onlyHidden, value, error, onChange }: Props): JSX.Element {
    const load = useLoad(group, (signal) =>
        client.products.list({ group, limit: 100 }, { signal }).toArray(PRODUCTS_MAX),
    );
    const toggle = (id: string, isOn: boolean) =>
        onChange(isOn ? [...value, id] : value.filter((other) => other !== id));
    return (
        <fieldset class="stack picker">
            <legend>{label}</legend>
            {error && <Notice tone="danger">{error}</Notice>}
            <Loaded load={load} rows={2}>
                {(products) => {
                    const shown = products.filter(
                        ({ id, status, requires_code }) =>
                            value.includes(id) || (status !== "archived" && (requires_code || !onlyHidden)),
                    );
                    if (shown.length === 0)
                        return <p class="muted">No product of this group requires a code.</p>;
                    return shown.map(({ id, name }) => (
                        <Checkbox
                            key={id}
                            label={name}
                            hint={id}
                            value={value.includes(id)}
                            onChange={(isOn) => toggle(id, isOn)}
                        />
                    ));
                }}
            </Loaded>
        </fieldset>
    );
}
