// The live state of a group's queue, and its controls.

import type { JSX } from "preact";
import type { Access, Queue } from "@flashsale/client";
import { count, dateTime, plural } from "../../shared/format";
import {
    client,
    Details,
    FormDialog,
    href,
    Section,
    StatusBadge,
    statusOf,
    Tiles,
    toast,
    useSession,
} from "../kit";
import { DialogButton, TextField, TimeField, useForm } from "../kit/form";
import { formatDuration, parseBuyerId, parseBuyerIds, TIME_ZONE, timeParser } from "../kit/parse";
import { AccessDialog } from "./access";

type PanelProps = { access: Access; queue: Queue; onChange: () => void };

export function QueuePanel({ access, queue, onChange }: PanelProps): JSX.Element {
    const { canEdit } = useSession();
    const props = { group: access.group, onChange };
    const actions = canEdit && (
        <>
            <DialogButton label="Remove a buyer">
                {(close) => <RemoveDialog {...props} onClose={close} />}
            </DialogButton>
            <DialogButton label="Admit buyers">
                {(close) => <AdmitDialog {...props} onClose={close} />}
            </DialogButton>
            <DialogButton label={queue.paused ? "Resume queue" : "Pause queue"}>
                {(close) => <PauseDialog {...props} paused={!queue.paused} onClose={close} />}
            </DialogButton>
            <DialogButton label="Edit queue">
                {(close) => (
                    <AccessDialog title="Edit queue" access={access} onChange={onChange} onClose={close} />
                )}
            </DialogButton>
        </>
    );
    return (
        <Section title="Queue" actions={actions}>
            <Tiles
                items={[
                    { label: "Waiting", value: count(queue.waiting) },
                    { label: "Slots in use", value: `${count(queue.active)} of ${count(queue.max_active)}` },
                    { label: "Admitted in turn", value: count(queue.admitted_total) },
                    { label: "No-shows", value: count(queue.no_show_total) },
                ]}
            />
            <Details
                items={[
                    ["State", <StatusBadge status={queue.state} />],
                    ["Entries", <a href={href(["products", "queue", access.group])}>View queue entries</a>],
                    [
                        "Admission starts",
                        queue.opens_at ? `${dateTime(queue.opens_at)} (${TIME_ZONE})` : "Immediately",
                    ],
                    [
                        "Rate",
                        queue.admit_per_minute ? `${count(queue.admit_per_minute)} per minute` : "No limit",
                    ],
                    ["Time to reserve", formatDuration(queue.admission_seconds)],
                    ["Size limit", count(queue.max_waiting)],
                    ["Message to buyers", queue.message],
                ]}
            />
        </Section>
    );
}

type DialogProps = { group: string; onChange: () => void; onClose: () => void };

function PauseDialog({ group, paused, onChange, onClose }: DialogProps & { paused: boolean }): JSX.Element {
    async function submit(): Promise<void> {
        await client.queue.update(group, { paused });
        toast(paused ? "Queue paused" : "Queue resumed");
        onChange();
    }
    const verb = paused ? "Pause" : "Resume";
    return (
        <FormDialog
            title={`${verb} the queue?`}
            submitLabel={verb}
            danger={paused}
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                {paused
                    ? "No buyer is admitted until you resume the queue. Buyers can still join, and admitted buyers can still reserve."
                    : "Waiting buyers are admitted again, in order."}
            </p>
        </FormDialog>
    );
}

function AdmitDialog({ group, onChange, onClose }: DialogProps): JSX.Element {
    const form = useForm({ buyer_ids: "", expires_at: "" });
    async function submit(): Promise<void> {
        const body = form.parse({ buyer_ids: parseBuyerIds, expires_at: timeParser() });
        await client.queue.admit(group, body);
        toast(`Admitted ${plural(body.buyer_ids.length, "buyer")}`);
        onChange();
    }
    return (
        <FormDialog
            title="Admit buyers"
            submitLabel="Admit"
            retryAdvice="Check the result first: submitting again gives another turn to buyers who have used theirs."
            onSubmit={submit}
            onClose={onClose}
        >
            <p>These buyers skip the queue, even before it opens, and take no slot.</p>
            <TextField
                label="Buyer ids"
                rows={5}
                hint="One per line, up to 1,000."
                {...form.inputs.buyer_ids}
            />
            <TimeField
                label="Admission ends"
                hint="Leave empty for the queue's time to reserve."
                {...form.inputs.expires_at}
            />
        </FormDialog>
    );
}

function RemoveDialog({ group, onChange, onClose }: DialogProps): JSX.Element {
    const form = useForm({ buyer: "" });
    async function submit(): Promise<void> {
        const { buyer } = form.parse({ buyer: parseBuyerId });
        try {
            await client.queue.remove(group, buyer);
        } catch (error) {
            if (statusOf(error) !== 404) throw error;
            throw new Error("This buyer has no place in the queue. Ids are case-sensitive.", {
                cause: error,
            });
        }
        toast("Buyer removed");
        onChange();
    }
    return (
        <FormDialog title="Remove a buyer?" submitLabel="Remove" danger onSubmit={submit} onClose={onClose}>
            <TextField label="Buyer id" {...form.inputs.buyer} />
            <p>
                The buyer loses their place or admission. They keep their holds, and can join again at the
                back.
            </p>
        </FormDialog>
    );
}
