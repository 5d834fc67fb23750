// Sets a group's mode and the settings of its queue or draw.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import {
    type Access,
    type AccessDescription,
    FlashsaleError,
    type Product,
    type QueuePatch,
} from "@flashsale/client";
import { Notice } from "../../shared/controls";
import { DRAW_OFFER_SECONDS, drawOfferSeconds } from "../../shared/draws";
import { count, plural } from "../../shared/format";
import { client, FormDialog, toast } from "../kit";
import { type Binding, Checkbox, ChoiceField, type Form, TextField, TimeField, useForm } from "../kit/form";
import {
    closingParser,
    formatDuration,
    localTime,
    optional,
    parseCount,
    parseDuration,
    parseText,
    timeParser,
} from "../kit/parse";
import { updateProducts } from "../sales/model";
import { MODE_SUMMARIES, MODES } from "../sales/state";
import { SaleTitle } from "../sales/titles";

const LIST_MAX = 2_000_000;

export const QUEUE_PARSERS = {
    max_active: (text: string) => parseCount(text, 1, LIST_MAX),
    admit_per_minute: optional(parseCount),
    admission_seconds: parseDuration,
    max_waiting: optional((text) => parseCount(text, 1, LIST_MAX)),
    message: optional(parseText),
};

function undecidedDraw({ draw }: Access): Access["draw"] {
    return draw?.status === "done" || draw?.status === "purged" ? null : draw;
}

function toValues(access: Access, products: Product[]) {
    const { mode, queue } = access;
    const draw = mode === "draw" ? access.draw : null;
    const running = undecidedDraw(access);
    const product = products.find(({ status }) => status !== "archived");
    const offerSeconds = running
        ? (running.offer_seconds ?? (product && drawOfferSeconds(product)))
        : DRAW_OFFER_SECONDS;

    return {
        mode,
        opens_at: localTime((queue ?? draw)?.opens_at),
        message: (queue ?? draw)?.message ?? "",
        max_active: String(queue?.max_active ?? ""),
        admit_per_minute: String(queue?.admit_per_minute ?? ""),
        admission_seconds: formatDuration(queue?.admission_seconds ?? 300),
        max_waiting: queue && queue.max_waiting < LIST_MAX ? String(queue.max_waiting) : "",
        closes_at: localTime(draw?.closes_at),
        draw_delay_seconds: formatDuration(draw?.draw_delay_seconds ?? 300),
        offer_seconds: formatDuration(offerSeconds ?? 0),
        one_entry_per_mailbox: running?.one_entry_per_mailbox ?? true,
        limits_cards: !running,
    };
}

type Values = ReturnType<typeof toValues>;

/** Returns the earliest opening, if nothing is on sale before it. */
function firstOpening(products: Product[]): string | undefined {
    const unended = products.filter(({ status }) => !["closed", "archived", "draft"].includes(status));
    const first = unended.map(({ opens_at }) => opens_at ?? "").sort()[0];
    return first && Date.parse(first) > Date.now() ? first : undefined;
}

function toBody(
    form: Form<Values>,
    base: Access,
    isPaused: boolean | undefined,
    opening?: string,
): AccessDescription {
    const { mode } = form.values;
    if (mode === "open") return { mode };
    const opens_at = timeParser(opening ?? (base.queue ?? base.draw)?.opens_at);
    if (mode === "queue") return { mode, paused: isPaused, ...form.parse({ ...QUEUE_PARSERS, opens_at }) };
    const closing = closingParser(form.values.opens_at, base.draw?.closes_at);
    const settings = form.parse({
        opens_at,
        closes_at: (text: string) => closing(parseText(text)),
        draw_delay_seconds: parseDuration,
        offer_seconds: optional(parseDuration),
        message: optional(parseText),
    });
    return { mode, ...settings, one_entry_per_mailbox: form.values.one_entry_per_mailbox };
}

/** The products' time to pay covers winners and runners-up, whereas the draw's covers only winners. */
function setTimeToPay(group: string, offer_seconds: number): Promise<void> {
    return updateProducts(group, (product) =>
        product.offer_seconds === offer_seconds ? null : { offer_seconds },
    );
}

async function limitCards(group: string): Promise<void> {
    const { max_orders_per_card } = await client.groups.retrieve(group);
    if (!max_orders_per_card) await client.groups.update(group, { max_orders_per_card: 1 });
}

type Props = {
    access: Access;
    products?: Product[];
    title?: string;
    onChange: () => void;
    onClose: () => void;
};

export function AccessDialog({
    access,
    products = [],
    title = "Change mode",
    onChange,
    onClose,
}: Props): JSX.Element {
    const [base] = useState(access);
    const [initial] = useState(() => toValues(base, products));
    const running = undecidedDraw(base);
    const form = useForm(initial);
    const [refused, setRefused] = useState<{ body: AccessDescription; waiting: number }>();
    const { values, inputs } = form;

    const opening = base.mode === "open" ? firstOpening(products) : undefined;
    function chooseMode(mode: Values["mode"]): void {
        inputs.mode.onChange(mode);
        if (opening && base.mode === values.mode) inputs.opens_at.onChange(localTime(opening));
    }

    async function save(request: Promise<unknown>): Promise<void> {
        await request;
        toast("Access saved");
        onChange();
        onClose();
    }

    async function setAccess({ offer_seconds, ...body }: AccessDescription): Promise<void> {
        const keepsTime = body.mode === "draw" && running && values.offer_seconds === initial.offer_seconds;
        // The mode comes first, so that nothing has changed if it is refused.
        await client.groups.setAccess(
            base.group,
            keepsTime ? { ...body, offer_seconds: running.offer_seconds } : body,
        );

        if (offer_seconds && !keepsTime) await setTimeToPay(base.group, offer_seconds);
        if (body.mode === "draw" && values.limits_cards) await limitCards(base.group);
    }

    async function submit(): Promise<void> {
        const body = toBody(form, base, access.queue?.paused, opening);
        // Without a time of its own, a new queue or raffle follows the sale.
        if (base.mode === "open" && (body.opens_at ?? undefined) === opening) delete body.opens_at;
        if (base.queue && values.mode === "queue" && values.opens_at === initial.opens_at) {
            // A patch keeps what another operator has changed meanwhile.
            const names = Object.keys(QUEUE_PARSERS) as (keyof typeof QUEUE_PARSERS)[];
            const changed = names.filter((name) => values[name] !== initial[name]);
            const patch: QueuePatch = Object.fromEntries(changed.map((name) => [name, body[name]]));
            return changed.length ? save(client.queue.update(base.group, patch)) : undefined;
        }
        try {
            await save(setAccess(body));
        } catch (error) {
            if (!(error instanceof FlashsaleError && error.code === "buyers_waiting")) throw error;
            setRefused({ body, waiting: error.problem.waiting ?? 0 });
            throw new Error("Nothing was changed, because buyers would lose their places.", { cause: error });
        }
    }

    const message = (
        <TextField label="Message to buyers" placeholder="Optional" rows={2} {...inputs.message} />
    );
    return (
        <>
            <FormDialog title={title} submitLabel="Save" wide onSubmit={submit} onClose={onClose}>
                <ChoiceField label="Mode" options={MODES} {...inputs.mode} onChange={chooseMode} />
                <p class="muted">{MODE_SUMMARIES[values.mode]}</p>
                {values.mode === "queue" && <QueueFields form={form} />}
                {values.mode === "draw" && <DrawFields form={form} isNew={!running} />}
                {values.mode !== "open" && message}
                {values.mode === "open" && base.mode !== "open" && (
                    <Notice tone="warning">
                        As soon as you save, any buyer can reserve the products that are on sale.
                    </Notice>
                )}
                {values.mode === "draw" && base.draw && (
                    <Notice tone="warning">
                        {base.mode === "draw"
                            ? "A later closing time keeps the entries while they are open. Any other change to the closing time or the delay starts a new raffle. "
                            : ""}
                        A new raffle deletes the previous one and its proof.
                    </Notice>
                )}
            </FormDialog>
            {refused && (
                <FormDialog
                    title={`Discard ${plural(refused.waiting, "waiting buyer")}?`}
                    submitLabel="Discard and save"
                    danger
                    onSubmit={() => save(setAccess({ ...refused.body, force: true }))}
                    onClose={() => setRefused(undefined)}
                >
                    <p>
                        This change ends the current {discardedLists(access, refused.body)} of{" "}
                        <strong>
                            <SaleTitle group={base.group} />
                        </strong>
                        . The waiting buyers lose their places, as does anyone who joins before you confirm.
                        Holds and orders stay.
                    </p>
                    <Notice tone="warning">This cannot be undone.</Notice>
                </FormDialog>
            )}
        </>
    );
}

function discardedLists({ mode, waitlisted }: Access, wanted: AccessDescription): string {
    const lists = [
        mode !== "open" && MODES[mode].toLowerCase(),
        waitlisted > 0 && wanted.mode !== "open" && "waitlists",
    ];
    return lists.filter(Boolean).join(" and ") || "lists";
}

function QueueFields({ form: { inputs } }: { form: Form<Values> }): JSX.Element {
    return (
        <>
            <div class="columns">
                <TextField label="Buyers admitted at once" inputMode="numeric" {...inputs.max_active} />
                <TextField
                    label="Admissions per minute"
                    inputMode="numeric"
                    placeholder="No limit"
                    {...inputs.admit_per_minute}
                />
                <TextField label="Time to reserve" {...inputs.admission_seconds} />
            </div>
            <div class="columns times">
                <TimeField
                    label="Admission starts"
                    hint="Buyers who join earlier are shuffled. Leave empty to start now."
                    {...inputs.opens_at}
                />
                <TextField
                    label="Size limit"
                    placeholder={count(LIST_MAX)}
                    inputMode="numeric"
                    {...inputs.max_waiting}
                />
            </div>
        </>
    );
}

function DrawFields({ form: { inputs }, isNew }: { form: Form<Values>; isNew: boolean }): JSX.Element {
    return (
        <>
            <div class="columns times">
                <TimeField label="Entries open" hint="Leave empty to open now." {...inputs.opens_at} />
                <TimeField label="Entries close" {...inputs.closes_at} />
            </div>
            <div class="columns times">
                <TextField
                    label="Delay before the draw"
                    hint="In this time, entrants can save the commitment."
                    {...inputs.draw_delay_seconds}
                />
                <TextField
                    label="Time to pay"
                    hint="For winners and runners-up. It is saved in each product."
                    placeholder="Keep each product's time"
                    {...inputs.offer_seconds}
                />
            </div>
            <ResellerFields mailbox={inputs.one_entry_per_mailbox} cards={isNew && inputs.limits_cards} />
        </>
    );
}

type ResellerProps = { mailbox: Binding<boolean>; cards: Binding<boolean> | false };

export function ResellerFields({ mailbox, cards }: ResellerProps): JSX.Element {
    return (
        <>
            <Checkbox
                label="One entry per mailbox"
                hint="sam+1@ and sam+2@ count as one. Someone with many mailboxes still gets many entries."
                {...mailbox}
            />
            {cards && (
                <Checkbox
                    label="Limit orders per card"
                    hint="To one, unless the sale already has a limit. Someone with many cards can use each."
                    {...cards}
                />
            )}
        </>
    );
}
