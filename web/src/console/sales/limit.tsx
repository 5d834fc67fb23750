// How many units of a sale one customer may buy in all.

import type { JSX } from "preact";
import { plural } from "../../shared/format";
import { client, FormDialog, toast } from "../kit";
import { TextField, useForm } from "../kit/form";
import { optional, parseCount } from "../kit/parse";
import { type Sale, type SaleDialogProps, updateProducts } from "./model";

export const LIMIT_LABEL = "Limit per customer";

/**
 * Returns the limit over all products, or null. Products can carry it too. The highest of theirs counts, because a
 * customer who buys that product last passes all others.
 */
function limitOf({ settings, products }: Sale): number | null {
    const ofProducts = Math.max(...products.map((product) => product.max_per_buyer_in_group ?? Infinity));
    const limit = Math.min(settings.max_per_buyer ?? Infinity, ofProducts);
    return Number.isFinite(limit) ? limit : null;
}

export function describeLimit(sale: Sale): string {
    const limit = limitOf(sale);
    if (!limit) return "None for the whole sale. Each product has its own.";

    const lower = sale.products.filter(({ max_per_buyer }) => max_per_buyer < limit).length;
    const note = lower > 0 ? `. A lower limit applies to ${plural(lower, "product")}.` : "";
    return `${plural(limit, "unit")} in all${note}`;
}

export function LimitDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    const { group, max_per_buyer } = sale.settings;
    const form = useForm({ limit: String(limitOf(sale) ?? "") });

    async function submit(): Promise<void> {
        const { limit } = form.parse({ limit: optional(parseCount) });

        // The sale's limit comes first, so that it covers the products when they lose theirs.
        if (limit ?? max_per_buyer) await client.groups.update(group, { max_per_buyer: limit });
        await updateProducts(group, (product) =>
            product.max_per_buyer_in_group ? { max_per_buyer_in_group: null } : null,
        );

        toast("Limit saved");
        onChange();
    }

    return (
        <FormDialog title="Change the limit" submitLabel="Save" onSubmit={submit} onClose={onClose}>
            <TextField
                label={LIMIT_LABEL}
                inputMode="numeric"
                placeholder="No limit"
                hint="How many units one customer may buy in all, also of sizes that you add later. Existing holds and orders count, and stay."
                {...form.inputs.limit}
            />
        </FormDialog>
    );
}
