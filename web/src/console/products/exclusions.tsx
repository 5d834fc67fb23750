// Shows a draw's related entries, and excludes entrants.

import type { EntryCluster } from "@flashsale/client";
import type { JSX } from "preact";
import { Notice } from "../../shared/controls";
import { count } from "../../shared/format";
import { client, FormDialog, Loaded, toast, useLoad } from "../kit";
import { Checkbox, TextField, useForm } from "../kit/form";
import { parseText } from "../kit/parse";

const IDS_PER_REQUEST = 1000;

const splitIds = (text: string): string[] => text.split(/\s+/).filter(Boolean);

type Props = { group: string; onChange: () => void; onClose: () => void };

export function ExclusionDialog({ group, onChange, onClose }: Props): JSX.Element {
    const load = useLoad(group, (signal) => client.draws.clusters(group, { signal }));
    const form = useForm({ ids: "" });
    const chosen = new Set(splitIds(form.values.ids));

    function choose({ buyer_ids }: EntryCluster, isChosen: boolean): void {
        const others = [...chosen].filter((id) => !buyer_ids.includes(id));
        form.inputs.ids.onChange((isChosen ? [...others, ...buyer_ids] : others).join("\n"));
    }

    async function submit(): Promise<void> {
        const { ids } = form.parse({ ids: (text: string) => splitIds(parseText(text)) });

        let total = 0;
        for (let start = 0; start < ids.length; start += IDS_PER_REQUEST) {
            const { draw } = await client.draws.exclude(group, {
                buyer_ids: ids.slice(start, start + IDS_PER_REQUEST),
            });
            total = draw?.excluded ?? 0;
        }

        toast(`${count(total)} excluded so far`);
        onChange();
    }

    const choices = (kind: string, clusters: EntryCluster[]): JSX.Element[] =>
        clusters.map((cluster) => (
            <Checkbox
                key={cluster.name}
                label={`${kind} ${cluster.name}: ${count(cluster.entries)} entries`}
                value={cluster.buyer_ids.every((id) => chosen.has(id))}
                onChange={(isChosen) => choose(cluster, isChosen)}
            />
        ));
    return (
        <FormDialog title="Review entrants" submitLabel="Exclude" danger onSubmit={submit} onClose={onClose}>
            <Loaded load={load}>
                {({ mailboxes, domains, complete }) => (
                    <>
                        <p class="muted">
                            {domains.length
                                ? "Many entries from a mail provider's domain are normal."
                                : "No mailbox or domain has several entries."}
                            {!complete && " Only the first entries were compared. The export has all."}
                        </p>
                        {choices("Mailbox", mailboxes)}
                        {choices("Domain", domains)}
                    </>
                )}
            </Loaded>
            <TextField label="Buyer ids" hint="One per line." rows={4} {...form.inputs.ids} />
            <Notice tone="warning">
                These buyers cannot enter again, and the draw publishes how many you exclude. This cannot be
                undone.
            </Notice>
        </FormDialog>
    );
}
