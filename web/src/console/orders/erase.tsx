// Erases a buyer's data.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { client, FormDialog, toast } from "../kit";
import { Checkbox, TextField, useForm } from "../kit/form";
import { parseBuyerId } from "../kit/parse";

/** The buyer id of an erased buyer's orders. */
export const ERASED = "[erased]";

type Props = { buyer?: string; onChange: () => void; onClose: () => void };

export function EraseDialog({ onChange, onClose, ...props }: Props): JSX.Element {
    // The order's buyer changes while the dialog is open.
    const [buyer] = useState(props.buyer);
    const form = useForm({ buyer: "", force: false });
    async function submit(): Promise<void> {
        const id = buyer ?? form.parse({ buyer: parseBuyerId }).buyer;
        const erasure = await client.buyers.erase(id, { force: form.values.force });
        onChange();
        // Requests for erasure come with an email address, which is often only in the metadata of another buyer id.
        const left = id.includes("@") ? (await client.orders.list({ search: id, limit: 100 })).data : [];
        const others = [...new Set(left.map((order) => order.buyer_id))];
        const nodes = erasure.nodes_with_retired_files ?? [];

        const leftovers: string[] = [];
        if (nodes.length > 0) {
            leftovers.push(
                "The buyer is erased, but files from before a rejoin may still have them. " +
                    `Delete "retired" in the data directory of node ${nodes.join(" and node ")}.`,
            );
        }
        if (others.length > 0) {
            leftovers.push(
                `Orders of other buyer ids still have this address. Erase those too: ${others.join(", ")}`,
            );
        }
        if (leftovers.length > 0) throw new Error(leftovers.join(" "));
        toast("Buyer erased");
    }
    return (
        <FormDialog title="Erase a buyer?" submitLabel="Erase" danger onSubmit={submit} onClose={onClose}>
            {!buyer && (
                <TextField
                    label="Buyer id"
                    hint="As on the buyer's orders. An unknown id erases nothing, and is not reported."
                    {...form.inputs.buyer}
                />
            )}
            <p>
                Every order of {buyer ? <strong>{buyer}</strong> : "this buyer"} loses the buyer's id, the
                address, any other metadata and the staff note. Amounts, references and payment ids stay.
            </p>
            <Checkbox
                label="Force, although a sale is still running"
                hint="The buyer's units no longer count against their limit, so they can buy again."
                {...form.inputs.force}
            />
            <Notice tone="warning">
                This cannot be undone. Erase the buyer separately in your shop, backups and the payment
                provider.
            </Notice>
        </FormDialog>
    );
}
