// The live state of a group's draw.

import type { JSX } from "preact";
import type { Access, Draw, Product } from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { drawOfferSeconds } from "../../shared/draws";
import { count, dateTime, plural } from "../../shared/format";
import { client, Details, FormDialog, href, Section, StatusBadge, Tiles, toast, useSession } from "../kit";
import { DialogButton, TextField, useForm } from "../kit/form";
import { formatDuration, parseSignature, TIME_ZONE } from "../kit/parse";
import type { SaleDialogProps, SaleProps } from "../sales/model";
import { ExclusionDialog } from "./exclusions";

/** A leader normally has the round within seconds. */
const OVERDUE_MS = 30_000;

const AS_SALE_STATE: Partial<Record<Draw["status"], string>> = {
    open: "entries_open",
    closed: "drawing",
    committed: "drawing",
    allocating: "drawing",
    done: "drawn",
    purged: "drawn",
};

/** Returns the units that a finished draw has left, and that its mode keeps from buyers. */
export function unsoldUnits({ mode, draw }: Access, products: Product[]): number {
    if (mode !== "draw" || (draw?.status !== "done" && draw?.status !== "purged")) return 0;

    const onSale = products.filter(({ status }) => status === "open");
    return onSale.reduce((sum, product) => sum + product.current_stock.available, 0);
}

export function DrawPanel({
    draw,
    sale: { access, products },
    onChange,
}: SaleProps & { draw: Draw }): JSX.Element {
    const { canEdit } = useSession();
    const { group, status, commitment, offer_seconds } = draw;
    const time = (at: string): string => `${dateTime(at)} (${TIME_ZONE})`;
    const unsold = unsoldUnits(access, products);
    const actions = canEdit && (
        <>
            {status === "open" && (
                <DialogButton label="Review entrants">
                    {(close) => <ExclusionDialog group={group} onChange={onChange} onClose={close} />}
                </DialogButton>
            )}
            {status === "committed" && (
                <DialogButton label="Submit beacon">
                    {(close) => <BeaconDialog draw={draw} onChange={onChange} onClose={close} />}
                </DialogButton>
            )}
        </>
    );
    const proof = commitment && status !== "purged" && (
        <a href={`/v1/groups/${group}/draw/proof`} download={`${group}-proof.json`}>
            Download proof
        </a>
    );
    return (
        <Section title={access.mode === "draw" ? "Raffle" : "Previous raffle"} actions={actions}>
            {status === "committed" && Date.now() > Date.parse(draw.round_due_at) + OVERDUE_MS && (
                <Notice tone="warning">
                    The beacon's round is overdue, and the stock stays frozen until it arrives. If the cluster
                    cannot reach a relay, an admin can submit the round's signature.
                </Notice>
            )}
            {unsold > 0 && (
                <Notice tone="warning">
                    The raffle left {plural(unsold, "unit")}, which buyers cannot reserve until you choose
                    “Sell the rest”.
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
                    { label: "Excluded", value: count(draw.excluded) },
                    { label: "Winners", value: count(draw.winners) },
                ]}
            />
            <Details
                items={[
                    ["State", <StatusBadge status={AS_SALE_STATE[status] ?? status} />],
                    ["Entries", <a href={href(["products", "draw", group])}>View raffle entries</a>],
                    ["Entries open", draw.opens_at ? time(draw.opens_at) : "Immediately"],
                    ["Entries close", time(draw.closes_at)],
                    draw.earlier_closing_times.length > 0 && [
                        "Moved from",
                        draw.earlier_closing_times.map(time).join("; "),
                    ],
                    ["Drawn", `${time(draw.round_due_at)}, by beacon round ${draw.round}`],
                    [
                        "Time for winners to pay",
                        offer_seconds ? formatDuration(offer_seconds) : offerTime(products),
                    ],
                    ["Time for runners-up to pay", offerTime(products)],
                    ["Limit per mailbox", draw.one_entry_per_mailbox ? "One entry" : "None"],
                    ["Message to buyers", draw.message],
                    ["Commitment", commitment ? <code>{commitment}</code> : "Published when entries close"],
                    !!proof && ["Proof", proof],
                ]}
            />
        </Section>
    );
}

/** Returns how long the products' offers last, as a range if they differ. */
function offerTime(products: Product[]): string {
    const times = products.filter(({ status }) => status !== "archived").map(drawOfferSeconds);
    if (times.length === 0) return "";

    const range = new Set([Math.min(...times), Math.max(...times)]);
    return [...range].map(formatDuration).join(" to ");
}

export function SellRestDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    async function submit(): Promise<void> {
        await client.groups.setAccess(sale.access.group, { mode: "open" });
        toast("The rest is on sale");
        onChange();
    }
    return (
        <FormDialog title="Sell the rest?" submitLabel="Open the sale" onSubmit={submit} onClose={onClose}>
            <p>
                Any buyer can then reserve the free units, even one whom you excluded. Winners keep their
                holds, runners-up keep their places, and the proof stays.
            </p>
        </FormDialog>
    );
}

type DialogProps = { draw: Draw; onChange: () => void; onClose: () => void };

function BeaconDialog({ draw, onChange, onClose }: DialogProps): JSX.Element {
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
