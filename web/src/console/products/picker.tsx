// Chooses some products of a group.

import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { Loaded, useLoad } from "../kit";
import { type Binding, Checkbox } from "../kit/form";
import { distinctName, listGroup } from "./model";

type Props = Binding<string[]> & { label: string; group: string; onlyHidden?: boolean };

export function ProductPicker({ label, group, onlyHidden, value, error, onChange }: Props): JSX.Element {
    const load = useLoad(group, (signal) => listGroup(group, signal));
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
                    return shown.map((product) => (
                        <Checkbox
                            key={product.id}
                            label={distinctName(product, shown)}
                            value={value.includes(product.id)}
                            onChange={(isOn) => toggle(product.id, isOn)}
                        />
                    ));
                }}
            </Loaded>
        </fieldset>
    );
}
