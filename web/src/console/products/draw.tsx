// The live state of a group's draw.

import type { JSX } from "preact";
import type { Draw } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { count, dateTime } from "../../shared/format";
import { client, Details, FormDialog, href, Section, StatusBadge, Tiles, toast, useSession } from "../kit";
import { DialogButton, TextField, useForm } from "../kit/form";
import { formatDuration, parseSignature, TIME_ZONE } from "../kit/parse";

/** A leader normally has the round within seconds. */
const OVERDUE_MS = 30_000;

type PanelProps = { draw: Draw; isCurrent: boolean; onChange: () => void };

export function DrawPanel({ draw, isCurrent, onChange }: PanelProps): JSX.Element {
    const { canEdit } = useSession();
    const { group, status, commitment, offer_seconds } = draw;
    const time = (at: string): string => `${dateTime(at)} (${TIME_ZONE})`;
    const actions = canEdit && status === "committed" && (
        <DialogButton label="Submit beacon">
            {(close) => <BeaconDialog draw={draw} onChange={onChange} onClose={close} />}
        </DialogButton>
    );
    const proof = commitment && status !== "purged" && (
        <a href={`/v1/groups/${group}/draw/proof`} download={`${group}-proof.json`}>
            Download proof
        </a>
    );
    return (
        <Section title={isCurrent ? "Draw" : "Previous draw"} actions={actions}>
            {status === "committed" && Date.now() > Date.parse(draw.round_due_at) + OVERDUE_MS && (
                <Notice tone="warning">
                    The beacon's round is overdue, and the stock stays frozen until it arrives. If the cluster
                    cannot reach a relay, an admin can submit the round's signature.
                </Notice>
            )}
            {draw.late && (
                <Notice tone="warning">
                    The commitment was made after the round was due, so the result is unproven.
                </Notice>
            )}
            <Tiles
                items={[
                    { label: "Entries", value: count(draw.entries) },
                    { label: "Winners", value: count(draw.winners) },
                ]}
            />
            <Details
                items={[
                    ["State", <StatusBadge status={status} />],
                    ["Entries", <a href={href(["products", "draw", group])}>View draw entries</a>],
                    ["Entries open", draw.opens_at ? time(draw.opens_at) : "Immediately"],
                    ["Entries close", time(draw.closes_at)],
                    draw.earlier_closing_times.length > 0 && [
                        "Moved from",
                        draw.earlier_closing_times.map(time).join("; "),
                    ],
                    ["Drawn", `${time(draw.round_due_at)}, by beacon round ${draw.round}`],
                    [
                        "Time for winners to pay",
                        offer_seconds ? formatDuration(offer_seconds) : "Same as for a waitlist offer",
                    ],
                    ["Message to buyers", draw.message],
                    ["Commitment", commitment ? <code>{commitment}</code> : "Published when entries close"],
                    !!proof && ["Proof", proof],
                ]}
            />
        </Section>
    );
}

type BeaconProps = { draw: Draw; onChange: () => void; onClose: () => void };

function BeaconDialog({ draw, onChange, onClose }: BeaconProps): JSX.Element {
    const form = useForm({ signature: "" });
    async function submit(): Promise<void> {
        await client.draws.submitBeacon(draw.group, form.parse({ signature: parseSignature }));
        toast("Signature accepted");
        onChange();
    }
    return (
        <FormDialog
            title="Submit the beacon's signature"
            submitLabel="Submit"
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                This is needed only if the cluster cannot reach a relay. After {dateTime(draw.round_due_at)},
                get this path from any relay of the beacon:
            </p>
            <code class="path">
                /{draw.chain}/public/{draw.round}
            </code>
            <TextField
                label="Response or signature"
                rows={4}
                hint="The cluster verifies the signature and then draws the winners."
                {...form.inputs.signature}
            />
        </FormDialog>
    );
}
