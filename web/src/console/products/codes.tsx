// The access codes of a group or gate. They are generated here, because the cluster stores only their hashes.

import type { CodeSet } from "@flashsale/client";
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { count, dateTime, plural } from "../../shared/format";
import {
    client,
    type Column,
    download,
    Empty,
    FormDialog,
    href,
    IfCurrent,
    Loaded,
    PageHeader,
    Table,
    toast,
    useLoad,
    useSession,
} from "../kit";
import { Checkbox, ChoiceField, DialogButton, TextField, TimeField, useForm } from "../kit/form";
import {
    closingParser,
    InputError,
    localTime,
    optional,
    parseCount,
    parseName,
    timeParser,
} from "../kit/parse";
import { useSaleTitles } from "../sales/titles";
import { CODES_MAX, headerNote, parseCodes } from "./code-list";
import { LIST_POLL_MS } from "./list";
import { ProductLines } from "./names";
import { ProductPicker } from "./picker";

// As in src/cli/admin_client/code.rs.
const ALPHABET = "23456789ABCDEFGHJKLMNPQRSTUVWXYZ";
const CODES_PER_REQUEST = 1000;

type Props = { group: string; isGate: boolean; onChange: () => void; onClose: () => void };

function generate(): string {
    const block = () =>
        Array.from(crypto.getRandomValues(new Uint8Array(4)), (byte) => ALPHABET[byte % 32]).join("");
    return [block(), block(), block()].join("-");
}

/** Returns the number of changed codes. Repeating it after a failure is safe. */
async function inChunks(
    codes: string[],
    send: (body: { codes: string[] }) => Promise<{ changed: number }>,
): Promise<number> {
    let changed = 0;
    for (let start = 0; start < codes.length; start += CODES_PER_REQUEST)
        changed += (await send({ codes: codes.slice(start, start + CODES_PER_REQUEST) })).changed;
    return changed;
}

export function CodesPage({ group, isGate = false }: { group: string; isGate?: boolean }): JSX.Element {
    const { canEdit } = useSession();
    const load = useLoad(group, (signal) => client.codes.listSets(group, { signal }), {
        pollMs: LIST_POLL_MS,
    });
    const props = { group, isGate, onChange: load.reload };
    const names = load.data?.data.map(({ name }) => name) ?? [];
    const columns: Column<CodeSet>[] = [
        { header: "Set", cell: ({ name }) => name },
        {
            header: "Allows",
            cell: ({ skips_queue, trial, unlocks }) => (
                <>
                    {skips_queue && <div>Skipping the queue</div>}
                    {trial && <div>Trying the sale</div>}
                    <ProductLines items={unlocks.map((product_id) => ({ product_id }))} />
                </>
            ),
        },
        {
            header: "Valid",
            cell: ({ valid_from, valid_until }) =>
                [
                    valid_from && `From ${dateTime(valid_from)}`,
                    valid_until && `Until ${dateTime(valid_until)}`,
                ]
                    .filter(Boolean)
                    .join(". ") || "Always",
        },
        {
            header: "Uses per code",
            cell: ({ max_uses, reusable_after_refund }) => (
                <>
                    {max_uses ?? "No limit"}{" "}
                    {reusable_after_refund && <span class="subtitle">Reusable after a refund</span>}
                </>
            ),
            numeric: true,
        },
        { header: "Codes", cell: ({ counts }) => count(counts.codes), numeric: true },
        { header: "Revoked", cell: ({ counts }) => count(counts.revoked), numeric: true },
        { header: "Uses", cell: ({ counts }) => count(counts.uses), numeric: true },
    ];
    const titleOf = useSaleTitles(isGate ? [] : [group]);
    const actions = (set: CodeSet) => (
        <div class="row">
            <DialogButton label="Add codes">
                {(close) => <AddDialog {...props} set={set} onClose={close} />}
            </DialogButton>
            <DialogButton label="Change">
                {(close) => <SetDialog {...props} set={set} names={[]} onClose={close} />}
            </DialogButton>
            <DialogButton label="Delete">
                {(close) => <DeleteDialog {...props} set={set} onClose={close} />}
            </DialogButton>
        </div>
    );
    if (canEdit) columns.push({ header: "Actions", cell: actions });
    return (
        <>
            <PageHeader
                title="Access codes"
                back={{
                    href: href(isGate ? ["gates", group] : ["products", "groups", group]),
                    label: isGate ? group : titleOf(group),
                }}
                description={`A link can carry a code: ${isGate ? "/any/protected/page" : `/shop/${group}`}#code=CODE`}
            >
                {canEdit && names.length > 0 && (
                    <DialogButton label="Revoke codes">
                        {(close) => <RevokeDialog {...props} onClose={close} />}
                    </DialogButton>
                )}
                {canEdit && (
                    <DialogButton label="New set" variant="primary">
                        {(close) => <SetDialog {...props} names={names} onClose={close} />}
                    </DialogButton>
                )}
            </PageHeader>
            <Loaded load={load}>
                {({ data }) =>
                    data.length > 0 ? (
                        <Table
                            label="Sets of codes"
                            columns={columns}
                            rows={data}
                            rowKey={({ name }) => name}
                        />
                    ) : (
                        <IfCurrent>
                            <Empty title="No access codes">
                                A code admits its holder ahead of the queue
                                {!isGate && ", or unlocks hidden products"}. Codes with the same terms form a
                                set.
                            </Empty>
                        </IfCurrent>
                    )
                }
            </Loaded>
        </>
    );
}

function SetDialog({
    group,
    isGate,
    set,
    names,
    onChange,
    onClose,
}: Props & { set?: CodeSet; names: string[] }): JSX.Element {
    const form = useForm({
        name: set?.name ?? "",
        skips_queue: set?.skips_queue ?? isGate,
        trial: set?.trial ?? false,
        unlocks: set?.unlocks ?? [],
        max_uses: String(set ? (set.max_uses ?? "") : 1),
        reusable_after_refund: set?.reusable_after_refund ?? false,
        valid_from: localTime(set?.valid_from),
        valid_until: localTime(set?.valid_until),
    });
    const { inputs, values } = form;
    async function submit(idempotencyKey: string): Promise<void> {
        const { name, ...terms } = form.parse({
            name: (text) => parseName(text, names),
            skips_queue: Boolean,
            trial: Boolean,
            unlocks: (ids) => {
                if (ids.length === 0 && !values.skips_queue && !values.trial)
                    throw new InputError("Choose a product, or let the codes skip the queue.");
                return ids;
            },
            max_uses: optional(parseCount),
            reusable_after_refund: Boolean,
            valid_from: timeParser(set?.valid_from),
            valid_until: closingParser(values.valid_from, set?.valid_until),
        });
        await client.codes.putSet(group, name, terms, { idempotencyKey });
        toast("Set saved");
        onChange();
    }
    return (
        <FormDialog
            title={set ? `Terms of ${set.name}` : "New set of codes"}
            submitLabel="Save"
            onSubmit={submit}
            onClose={onClose}
        >
            {!set && <TextField label="Name" placeholder="Such as fan-club" {...inputs.name} />}
            <Checkbox
                label="Skip the queue"
                disabled={isGate && values.unlocks.length === 0}
                {...inputs.skips_queue}
            />
            {!isGate && (
                <Checkbox
                    label="Try the sale before it opens"
                    hint="For staff. The units of an order in test mode go back on sale."
                    {...inputs.trial}
                />
            )}
            {!isGate && <ProductPicker label="Unlock" group={group} onlyHidden {...inputs.unlocks} />}
            <TextField
                label="Uses per code"
                inputMode="numeric"
                placeholder="No limit"
                {...inputs.max_uses}
            />
            {!isGate && (
                <Checkbox
                    label="Reusable after a refund"
                    hint="A use returns once its order is refunded in full and its units are back on sale."
                    {...inputs.reusable_after_refund}
                />
            )}
            <TimeField label="Valid from" {...inputs.valid_from} />
            <TimeField label="Valid until" {...inputs.valid_until} />
        </FormDialog>
    );
}

function AddDialog({ group, set, onChange, onClose }: Props & { set: CodeSet }): JSX.Element {
    const form = useForm({ source: "generate", count: "100", codes: "" });
    const generated = useRef<string[]>([]);
    const isGenerating = form.values.source === "generate";
    function generateOnce(): string[] {
        const length = form.parse({ count: (text) => parseCount(text, 1, CODES_MAX) }).count;
        // A second submission sends the same codes. They are saved first, so that a failure loses none that work.
        if (generated.current.length !== length) {
            generated.current = Array.from({ length }, generate);
            download(
                `codes-${group}-${set.name}.csv`,
                new Blob(
                    generated.current.map((code) => `${code}\n`),
                    { type: "text/csv" },
                ),
            );
        }
        return generated.current;
    }
    async function submit(): Promise<void> {
        const codes = isGenerating ? generateOnce() : form.parse({ codes: parseCodes }).codes;
        toast(
            `Added ${plural(await inChunks(codes, (body) => client.codes.add(group, set.name, body)), "code")}`,
        );
        onChange();
    }
    return (
        <FormDialog
            title={`Add codes to ${set.name}`}
            submitLabel={isGenerating ? "Generate and download" : "Add"}
            onSubmit={submit}
            onClose={onClose}
        >
            <ChoiceField
                label="Source"
                options={{ generate: "Generate", own: "Enter my own" }}
                {...form.inputs.source}
            />
            {isGenerating ? (
                <TextField label="Number of codes" inputMode="numeric" {...form.inputs.count} />
            ) : (
                <TextField
                    label="Codes"
                    rows={6}
                    hint={`One per line. Short codes are easy to guess. ${headerNote(form.values.codes)}`}
                    {...form.inputs.codes}
                />
            )}
            <Notice tone="warning">Keep the codes. The cluster cannot show them again.</Notice>
        </FormDialog>
    );
}

function RevokeDialog({ group, isGate, onChange, onClose }: Props): JSX.Element {
    const form = useForm({ codes: "" });
    async function submit(): Promise<void> {
        const { codes } = form.parse({ codes: parseCodes });
        toast(`Revoked ${plural(await inChunks(codes, (body) => client.codes.revoke(group, body)), "code")}`);
        onChange();
    }
    return (
        <FormDialog title="Revoke codes?" submitLabel="Revoke" danger onSubmit={submit} onClose={onClose}>
            <TextField
                label="Codes"
                rows={6}
                hint={`One per line. ${isGate ? "Passes" : "Holds and orders"} stay. ${headerNote(form.values.codes)}`}
                {...form.inputs.codes}
            />
        </FormDialog>
    );
}

function DeleteDialog({ group, isGate, set, onChange, onClose }: Props & { set: CodeSet }): JSX.Element {
    const submit = (idempotencyKey: string) =>
        client.codes.deleteSet(group, set.name, { idempotencyKey }).then(onChange);
    return (
        <FormDialog
            title={`Delete the set ${set.name}?`}
            submitLabel="Delete set"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                Its codes stop working, and their uses are forgotten. {isGate ? "Passes" : "Holds and orders"}{" "}
                stay.
            </p>
        </FormDialog>
    );
}
