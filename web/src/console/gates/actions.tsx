// Pausing a gate, changing its message, evicting an address and deleting the gate.

import type { Gate } from "@flashsale/client";
import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { plural } from "../../shared/format";
import { client, FormDialog, href, navigate, toast } from "../kit";
import { Checkbox, TextField, useForm } from "../kit/form";
import { optional, parseText } from "../kit/parse";
import { rejectField } from "./editor";

type Props = { gate: Gate; onChange: () => void; onClose: () => void };

/** Reads the gate first, to keep what another operator has changed. */
async function update(name: string, changes: Partial<Gate>): Promise<void> {
    const current = await client.gates.retrieve(name);
    await client.gates.put(name, { ...current, ...changes });
}

export function PauseDialog({ gate, onChange, onClose }: Props): JSX.Element {
    const paused = !gate.paused;
    async function submit(): Promise<void> {
        await update(gate.name, { paused });
        toast(paused ? "Gate paused" : "Gate resumed");
        onChange();
    }
    const verb = paused ? "Pause" : "Resume";
    return (
        <FormDialog
            title={`${verb} the gate?`}
            submitLabel={verb}
            danger={paused}
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                {paused
                    ? "The line stops until you resume the gate. Visitors can still join it, and passes stay valid."
                    : "Waiting visitors are admitted again, in order."}
            </p>
        </FormDialog>
    );
}

export function MessageDialog({ gate, onChange, onClose }: Props): JSX.Element {
    const form = useForm({ message: gate.message ?? "" });
    async function submit(): Promise<void> {
        const changes = form.parse({ message: optional(parseText) });
        await update(gate.name, changes).catch((error: unknown) => rejectField(form, error));
        toast("Message saved");
        onChange();
    }
    return (
        <FormDialog title="Message to visitors" submitLabel="Save" onSubmit={submit} onClose={onClose}>
            <TextField
                label="Message"
                rows={3}
                hint="The waiting page shows it. Leave empty for none."
                {...form.inputs.message}
            />
        </FormDialog>
    );
}

export function EvictDialog({ gate, address, onChange, onClose }: Props & { address: string }): JSX.Element {
    const form = useForm({ block: false });
    async function submit(idempotencyKey: string): Promise<void> {
        if (form.values.block)
            await update(gate.name, { block_networks: [...(gate.block_networks ?? []), address] });
        await client.gates.evict(gate.name, { address }, { idempotencyKey });
        toast("Address evicted");
        onChange();
    }
    return (
        <FormDialog
            title={`Evict ${address}?`}
            submitLabel="Evict"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>Everyone at this address loses their place or pass.</p>
            <Checkbox
                label="Also block it"
                hint="Otherwise they can join again at the back."
                {...form.inputs.block}
            />
        </FormDialog>
    );
}

export function DeleteDialog({ gate, onClose }: Props): JSX.Element {
    async function submit(idempotencyKey: string): Promise<void> {
        await client.gates.delete(gate.name, { idempotencyKey });
        toast("Gate deleted");
        navigate(href(["gates"]), { replace: true });
    }
    const { waiting } = gate.status;
    return (
        <FormDialog
            title={`Delete the gate ${gate.name}?`}
            submitLabel="Delete gate"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>The site opens to everyone. Remove the gate from the proxy's configuration as well.</p>
            {waiting > 0 && (
                <Notice tone="warning">{plural(waiting, "waiting visitor")} will enter at once.</Notice>
            )}
        </FormDialog>
    );
}
