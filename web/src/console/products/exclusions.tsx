// Shows a draw's related entries, and excludes entrants.

import type { EntryCluster } from "@flashsale/client";
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { count, plural } from "../../shared/format";
import { client, FormDialog, Loaded, toast, useLoad } from "../kit";
import { Checkbox, TextField, useForm } from "../kit/form";
import { parseText } from "../kit/parse";

const IDS_PER_REQUEST = 1000;
const NOT_FOUND = "The cluster found no entry left to exclude for";
const ADVICE = "Check their status under “View raffle entries”.";

const splitIds = (text: string): string[] => text.split(/\s+/).filter(Boolean);

/** A line such as `@example.org` names a whole domain. */
const isDomain = (line: string): boolean => line.startsWith("@");

type Props = { group: string; onChange: () => void; onClose: () => void };

export function ExclusionDialog({ group, onChange, onClose }: Props): JSX.Element {
    const load = useLoad(group, (signal) => client.draws.clusters(group, { signal }));
    const form = useForm({ ids: "" });
    // Kept across submissions, so that one whose response was lost still counts.
    const excludedBefore = useRef<number>(undefined);
    const chosen = new Set(splitIds(form.values.ids));
    const chosenDomains = [...chosen].filter(isDomain);

    function choose(lines: string[], isChosen: boolean): void {
        const others = [...chosen].filter((line) => !lines.includes(line));
        form.inputs.ids.onChange((isChosen ? [...others, ...lines] : others).join("\n"));
    }

    async function submit(): Promise<JSX.Element | null> {
        const lines = [...form.parse({ ids: (text: string) => new Set(splitIds(parseText(text))) }).ids];
        const domains = lines.filter(isDomain);
        const ids = lines.filter((line) => !isDomain(line));
        excludedBefore.current ??= (await client.groups.retrieveAccess(group)).draw?.excluded ?? 0;

        let total = excludedBefore.current;
        for (let start = 0; start < ids.length; start += IDS_PER_REQUEST) {
            const { draw } = await client.draws.exclude(group, {
                buyer_ids: ids.slice(start, start + IDS_PER_REQUEST),
            });
            total = draw?.excluded ?? 0;
        }

        // The API skips an id for which it finds no entry, and still succeeds. The domains come second, so that their
        // entrants do not hide that.
        const excluded = total - excludedBefore.current;
        if (domains.length) total = (await client.draws.exclude(group, { domains })).draw?.excluded ?? 0;
        onChange();

        if (excluded <= 0 && !domains.length)
            throw new Error(`Nobody was excluded. ${NOT_FOUND} these ids. ${ADVICE}`);
        if (excluded < ids.length) {
            return (
                <Notice tone="warning">
                    Excluded {count(excluded)} of {plural(ids.length, "buyer")}. {NOT_FOUND} the others.{" "}
                    {ADVICE}
                </Notice>
            );
        }
        const ofDomains = domains.length ? ` and ${plural(domains.length, "domain")}` : "";
        toast(`Excluded ${plural(total - excludedBefore.current, "entrant")}${ofDomains}`);
        return null;
    }

    const choices = (kind: "Mailbox" | "Domain", clusters: EntryCluster[]): JSX.Element[] =>
        clusters.map(({ name, entries, buyer_ids }) => {
            const lines = kind === "Domain" ? [`@${name}`] : buyer_ids;
            return (
                <Checkbox
                    key={name}
                    label={`${kind} ${name}: ${count(entries)} entries`}
                    value={lines.every((line) => chosen.has(line))}
                    onChange={(isChosen) => choose(lines, isChosen)}
                />
            );
        });
    return (
        <FormDialog title="Review entrants" submitLabel="Exclude" danger onSubmit={submit} onClose={onClose}>
            <Loaded load={load}>
                {({ mailboxes, domains, excluded_domains, complete }) => (
                    <>
                        <p class="muted">
                            {domains.length
                                ? "Many entries from a mail provider's domain are normal."
                                : "No mailbox or domain has several entries."}
                            {!complete && " Only the first entries were compared. The export has all."}
                        </p>
                        {choices("Mailbox", mailboxes)}
                        {choices("Domain", domains)}
                        {excluded_domains.length > 0 && (
                            <p class="muted">Excluded domains: {excluded_domains.join(", ")}</p>
                        )}
                    </>
                )}
            </Loaded>
            <TextField
                label="Buyer ids"
                hint="Ids or email addresses, one per line. @example.org excludes that whole domain, also later entries."
                rows={4}
                {...form.inputs.ids}
            />
            {chosenDomains.length > 0 && (
                <Notice tone="danger">
                    Nobody with an address {chosenDomains.join(" or ")} will be able to enter this raffle. Do
                    not exclude a mail provider that ordinary buyers use.
                </Notice>
            )}
            <Notice tone="warning">
                These buyers cannot enter again, and the raffle publishes how many you exclude. This cannot be
                undone.
            </Notice>
        </FormDialog>
    );
}
