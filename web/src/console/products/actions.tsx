// Dialogs that pause, resume, archive and restock a product.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Product } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, plural } from "../../shared/format";
import { client, FormDialog, toast } from "../kit";
import { Checkbox, ChoiceField, TextField, useForm } from "../kit/form";
import { sendOnce } from "../kit/once";
import { InputError, parseCount, tryParse } from "../kit/parse";
import { isOpenNow } from "./model";

export type ProductDialogProps = { product: Product; onChange: () => void; onClose: () => void };

export function PauseDialog({ product, onChange, onClose }: ProductDialogProps): JSX.Element {
    async function submit(idempotencyKey: string): Promise<void> {
        await client.products.pause(product.id, { idempotencyKey });
        toast("Product paused");
        onChange();
    }
    return (
        <FormDialog
            title="Pause this product?"
            submitLabel="Pause"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                Buyers cannot reserve <strong>{product.name}</strong> until you resume it, and its waitlist
                gets no offers. Existing holds and payments continue.
            </p>
        </FormDialog>
    );
}

export function ResumeDialog({ product, onChange, onClose }: ProductDialogProps): JSX.Element {
    const [verb] = useState(product.draft ? "Publish" : "Resume");
    async function submit(idempotencyKey: string): Promise<JSX.Element | null> {
        const { status } = await client.products.resume(product.id, { idempotencyKey });
        onChange();
        if (status === "paused")
            return (
                <Notice tone="warning">Its sale is paused. Choose “Resume sale” on the sale's page.</Notice>
            );

        toast(verb === "Publish" ? "Product published" : "Product resumed");
        return null;
    }
    return (
        <FormDialog title={`${verb} this product?`} submitLabel={verb} onSubmit={submit} onClose={onClose}>
            <p>
                <strong>{product.name}</strong>{" "}
                {isOpenNow(product)
                    ? "goes on sale now."
                    : "follows its schedule again. It is not on sale now."}
            </p>
        </FormDialog>
    );
}

export function ArchiveDialog({ product, onChange, onClose }: ProductDialogProps): JSX.Element {
    async function submit(idempotencyKey: string): Promise<void> {
        await client.products.archive(product.id, { idempotencyKey });
        toast("Product archived");
        onChange();
    }
    return (
        <FormDialog
            title="Archive this product?"
            submitLabel="Archive"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                <strong>{product.name}</strong> goes off sale permanently. You cannot edit it or reuse its id
                afterwards. Its orders stay.
            </p>
            {product.current_stock.held > 0 && (
                <Notice tone="warning">
                    Buyers hold {plural(product.current_stock.held, "unit")}, and can still pay until their
                    holds expire.
                </Notice>
            )}
            <Notice tone="warning">
                This cannot be undone. To stop the sale for a while, pause the product.
            </Notice>
        </FormDialog>
    );
}

const DIRECTIONS = { add: "Add units", remove: "Remove units" };

type StockChange = {
    direction: keyof typeof DIRECTIONS;
    units: string;
    allowShortfall: boolean;
    reason: string;
};

export function StockDialog({ product, onChange, onClose }: ProductDialogProps): JSX.Element {
    const form = useForm<StockChange>({
        direction: "add",
        units: "",
        allowShortfall: false,
        reason: "",
    });
    const removes = form.values.direction === "remove";
    const { available, total, shortfall } = product.current_stock;
    const allowsShortfall = removes && form.values.allowShortfall;
    const defaultReason = removes ? "Removed in the console" : "Restocked in the console";

    function parseUnits(text: string): number {
        const units = parseCount(text);
        if (allowsShortfall) return parseCount(text, 1, total - shortfall);
        if (removes && units > available)
            throw new InputError(`Enter at most ${count(available)}. The other units are held or sold.`);
        return units;
    }

    async function submit(): Promise<void> {
        const { units } = form.parse({ units: parseUnits });
        const body = {
            delta: removes ? -units : units,
            reason: form.values.reason.trim() || defaultReason,
            ...(allowsShortfall && { allow_shortfall: true, protect_payments: true }),
        };
        const success = `${removes ? "Removed" : "Added"} ${plural(units, "unit")}`;
        await sendOnce({ name: `stock:${product.id}`, shown: [total - shortfall] }, success, (options) =>
            client.products.adjustStock(product.id, body, options),
        );
        onChange();
    }

    const units = tryParse(() => parseUnits(form.values.units));
    const balance = available - shortfall + (removes ? -1 : 1) * (units ?? 0);
    return (
        <FormDialog
            title="Adjust stock"
            submitLabel={`${removes ? "Remove" : "Add"} ${units ? plural(units, "unit") : "units"}`}
            danger={removes}
            onSubmit={submit}
            onClose={onClose}
        >
            <ChoiceField label="Change" options={DIRECTIONS} {...form.inputs.direction} />
            <TextField
                label="Units"
                inputMode="numeric"
                hint={`${count(available)} available now`}
                {...form.inputs.units}
            />
            {removes && product.lanes === 1 && (
                <Checkbox
                    label="Allow a shortfall"
                    hint="If held or sold units do not exist. A buyer can then start to pay only while a real unit is left."
                    {...form.inputs.allowShortfall}
                />
            )}
            <TextField
                label="Reason"
                placeholder={defaultReason}
                hint="Recorded in the adjustment event."
                {...form.inputs.reason}
            />
            {units !== undefined && (
                <Notice tone={removes ? "warning" : "info"}>
                    {balance < 0
                        ? `This leaves none available, and a shortfall of ${count(-balance)}.`
                        : removes
                          ? `This takes ${plural(units, "unit")} off sale and leaves ${count(balance)} available.`
                          : `Available stock rises to ${count(balance)}. Buyers on a waitlist are served first.`}
                </Notice>
            )}
        </FormDialog>
    );
}
