// An order's note, which only staff can read.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { count, plural } from "../../shared/format";
import { client, FormDialog, Loaded, Section, toast, useLoad } from "../kit";
import { DialogButton, TextField, useForm } from "../kit/form";

const POLL_MS = 10_000;
const CHARACTERS_MAX = 1000;

export function NotePanel({ id, canEdit }: { id: string; canEdit: boolean }): JSX.Element {
    const load = useLoad(id, (signal) => client.orders.retrieveNote(id, { signal }), { pollMs: POLL_MS });
    const note = load.data?.note ?? "";
    const actions = canEdit && load.data && (
        <DialogButton label="Edit note">
            {(close) => <NoteDialog id={id} note={note} onChange={load.reload} onClose={close} />}
        </DialogButton>
    );
    return (
        <Section title="Staff note" actions={actions}>
            <Loaded load={load} rows={1}>
                {() => <p class={note ? "staff-note" : "muted"}>{note || "No note"}</p>}
            </Loaded>
        </Section>
    );
}

type DialogProps = { id: string; note: string; onChange: () => void; onClose: () => void };

function NoteDialog({ id, note, onChange, onClose }: DialogProps): JSX.Element {
    const [seen, setSeen] = useState(note);
    const form = useForm({ note });
    async function submit(): Promise<void> {
        const wanted = form.values.note.trim();
        const excess = Array.from(wanted).length - CHARACTERS_MAX;
        if (excess > 0) form.reject({ note: `The note is too long. Remove ${plural(excess, "character")}.` });
        const stored = (await client.orders.retrieveNote(id)).note ?? "";
        if (stored !== seen && stored !== wanted) {
            setSeen(stored);
            form.reject({ note: `Someone has changed the note to “${stored}”. Save again to replace it.` });
        }
        await client.orders.putNote(id, { note: wanted || null });
        toast(wanted ? "Note saved" : "Note removed");
        onChange();
    }
    return (
        <FormDialog title="Staff note" submitLabel="Save" onSubmit={submit} onClose={onClose}>
            <TextField
                label="Note"
                rows={6}
                hint={`Up to ${count(CHARACTERS_MAX)} characters. The buyer cannot see it, and exports leave it out.`}
                {...form.inputs.note}
            />
        </FormDialog>
    );
}
