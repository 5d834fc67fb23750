// Dialogs that move the times of a whole sale, and end it.

import type { Draw, Queue, Schedule } from "@flashsale/client";
import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { count, dateTime, plural } from "../../shared/format";
import { checkSession, client, errorMessage, FormDialog, href, toast } from "../kit";
import { Checkbox, TimeField, useForm } from "../kit/form";
import { closingParser, InputError, localTime, parseText, timeParser, tryParse } from "../kit/parse";
import { isOpenNow } from "../products/model";
import { drawBeforeClosing, leadingProducts, type SaleDialogProps, timesOf } from "./model";

const API_TIME = /\d{4}-\d\d-\d\dT[\d:.]+Z/g;

const STILL_DRAWS = "The raffle's entries have closed, so it still picks winners, who can pay.";

/** Returns the local time at which entries close if they stay open as long as before, by the wall clock. */
function shiftedClosing(draw: Draw, opening: string): string {
    const wallTime = (local: string): number => Date.parse(`${local}Z`);
    const now = localTime(Math.floor(Date.now() / 60_000) * 60_000);
    const shift = wallTime(opening || now) - wallTime(localTime(draw.opens_at) || now);

    const closing = localTime(draw.closes_at);
    return Number.isNaN(shift) ? closing : localTime(wallTime(closing) + shift, "UTC");
}

function parseEntryClosing(text: string, opening: string, draw: Draw): string {
    const time = closingParser(opening, draw.closes_at)(parseText(text)) ?? draw.closes_at;
    if (Date.parse(time) <= Date.now()) throw new InputError("Choose a time in the future.");
    if (draw.entries > 0 && Date.parse(time) < Date.parse(draw.closes_at))
        throw new InputError("Buyers have entered, so choose the current time or a later one.");
    return time;
}

function unopened(queue: Queue | null | undefined): Queue | undefined {
    return queue?.opens_at && Date.parse(queue.opens_at) > Date.now() ? queue : undefined;
}

function setOpening(group: string, queue: Queue, opens_at: string | null | undefined): Promise<unknown> {
    const { max_active, admit_per_minute, admission_seconds, max_waiting, paused, message } = queue;
    const kept = { max_active, admit_per_minute, admission_seconds, max_waiting, paused, message };
    return client.groups.setAccess(group, { mode: "queue", ...kept, opens_at });
}

/** Overrules the server, which guesses from a presale whether a queue moves with its sale. Omit the time for that. */
async function moveQueue(group: string, opens_at?: string | null): Promise<void> {
    const queue = unopened((await client.groups.retrieveAccess(group)).queue);
    if (queue) await setOpening(group, queue, opens_at);
}

/** The first request lifts only the sale's own pause, if it has one. */
async function resume(group: string, idempotencyKey: string): Promise<void> {
    await client.groups.resume(group, { idempotencyKey });
    if ((await client.groups.retrieve(group)).paused)
        await client.groups.resume(group, { idempotencyKey: `${idempotencyKey}-products` });
}

export function ScheduleDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    const { settings, access, products } = sale;
    // If the entries close meanwhile, the server must refuse, instead of moving only the products.
    const [draw] = useState(drawBeforeClosing(access));
    const [stored] = useState({ ...timesOf(products), ...(draw && { opens_at: draw.opens_at }) });
    const [initial] = useState({
        opens_at: localTime(stored.opens_at),
        draw_closes_at: localTime(draw?.closes_at),
        closes_at: localTime(stored.closes_at),
    });
    const form = useForm(initial);
    const { values, inputs } = form;
    const followsOpening = useRef(true);
    const hasEntries = !!draw?.entries;
    const isChanged = (name: keyof typeof initial): boolean => values[name] !== initial[name];

    const [queue] = useState(unopened(access.queue));
    // A queue that opens after its products belongs to a presale.
    const [takesQueue, setTakesQueue] = useState(
        settings.state === "ended" || queue?.opens_at === stored.opens_at,
    );
    const asksAboutQueue = !!queue && isChanged("opens_at");
    const movesQueue = asksAboutQueue && takesQueue;

    function moveOpening(opening: string): void {
        inputs.opens_at.onChange(opening);
        if (draw && followsOpening.current) inputs.draw_closes_at.onChange(shiftedClosing(draw, opening));
    }

    function moveEntryClosing(closing: string): void {
        followsOpening.current = false;
        inputs.draw_closes_at.onChange(closing);
    }

    const parsers = {
        opens_at: (text: string) => (hasEntries ? undefined : timeParser(stored.opens_at)(text)),
        draw_closes_at: (text: string) => draw && parseEntryClosing(text, values.opens_at, draw),
        closes_at: (text: string) => {
            if (draw && text && text <= values.draw_closes_at)
                throw new InputError("Choose a time after the entries close.");
            if (settings.state === "ended" && text && !isChanged("closes_at"))
                throw new InputError("The sale has ended. To open it again, choose a later time or none.");
            return closingParser(values.opens_at, stored.closes_at)(text);
        },
    };

    async function submit(idempotencyKey: string): Promise<JSX.Element | null> {
        const parsed = form.parse(parsers);
        // The products can have different times, which an untouched field must not replace.
        const names = (Object.keys(initial) as (keyof typeof initial)[]).filter(isChanged);
        if (names.length === 0) return null;
        const times: Schedule = Object.fromEntries(names.map((name) => [name, parsed[name]]));
        if (draw) times.draw_closes_at = parsed.draw_closes_at;

        const { group } = settings;
        const keepsQueue = asksAboutQueue && !takesQueue;
        // A queue without its own time would open with the sale, which cannot be undone.
        if (keepsQueue) await moveQueue(group, queue.opens_at);
        const result = await client.groups.schedule(group, times, { idempotencyKey });
        if (asksAboutQueue) await moveQueue(group, keepsQueue ? queue.opens_at : undefined);
        if (opens && settings.paused) await resume(group, idempotencyKey);
        toast("Schedule saved");
        onChange();

        // The server's warning about the queue is from before its move.
        const { changed, warnings = [], warning_codes = [] } = result;
        const current = warnings.filter(
            (_, index) => !movesQueue || warning_codes[index] !== "queue_not_moved",
        );
        if (changed === 0 && !draw) current.push("no product has changed, because each has its own times");
        if (current.length === 0) return null;
        return (
            <>
                <p>The schedule is saved.</p>
                {current.map((warning) => (
                    <Notice key={warning} tone="warning">
                        {errorMessage(warning.replace(API_TIME, dateTime))}
                    </Notice>
                ))}
            </>
        );
    }

    const willBeOpen = tryParse(() =>
        isOpenNow({
            opens_at: parsers.opens_at(values.opens_at),
            closes_at: parsers.closes_at(values.closes_at),
        }),
    );
    const leading = leadingProducts(products);
    const isWaiting = draw ? draw.status === "scheduled" : !leading.some(isOpenNow);
    const isOpen = draw ? !isWaiting : settings.state !== "drawing" && !queue && leading.some(isOpenNow);
    const reopens = isChanged("closes_at") && !draw && !leading.some(isOpenNow);
    const opens = willBeOpen === true && (reopens || (isChanged("opens_at") && isWaiting));
    const hasOwnTimes = (["opens_at", "closes_at"] as const).some(
        (name) => isChanged(name) && new Set(products.map((product) => product[name])).size > 1,
    );
    return (
        <FormDialog
            title="Schedule the sale"
            submitLabel={opens && (!queue || movesQueue) ? "Open the sale now" : "Save schedule"}
            onSubmit={submit}
            onClose={onClose}
        >
            {hasEntries ? (
                <p>
                    Buyers have entered, so the raffle stays open and keeps its entries. It can only close
                    later.
                </p>
            ) : (
                <TimeField
                    label={draw ? "Entries open" : "Opens"}
                    hint="Leave empty to open now."
                    {...inputs.opens_at}
                    onChange={moveOpening}
                />
            )}
            {asksAboutQueue && (
                <Checkbox
                    label="The queue opens at the same time"
                    hint={`It is set to open on ${dateTime(queue.opens_at ?? "")}. Once it is open, it cannot be postponed.`}
                    value={takesQueue}
                    onChange={setTakesQueue}
                />
            )}
            {draw && (
                <TimeField
                    label="Entries close"
                    hint={!hasEntries && "Moves with the opening, until you change it."}
                    {...inputs.draw_closes_at}
                    onChange={moveEntryClosing}
                />
            )}
            <TimeField
                label={draw ? "Sale closes" : "Closes"}
                hint="Leave empty to stay open."
                {...inputs.closes_at}
            />
            {hasOwnTimes && (
                <Notice tone="info">
                    The products have different times. The first to open and the last to close move with the
                    sale, and the others keep their own.
                </Notice>
            )}
            {settings.state === "drawing" && <Notice tone="warning">{STILL_DRAWS}</Notice>}
            {opens && (
                <Notice tone="warning">
                    {settings.paused && "This also resumes the sale. "}
                    {draw ? "Buyers can enter" : "Buyers can reserve"} as soon as you save.{" "}
                    {queue && !movesQueue && "Until the queue opens, only the buyers of a presale can buy."}
                </Notice>
            )}
            {willBeOpen === false && isOpen && (
                <Notice tone="warning">The sale is open now. It stops as soon as you save.</Notice>
            )}
        </FormDialog>
    );
}

/** A browser's clock that is ahead would leave the sale open for that long. */
async function readServerTime(group: string): Promise<number> {
    let date = NaN;
    const onResponse = ({ headers }: Response): void => {
        date = Date.parse(headers.get("Date") ?? "");
    };
    await client.groups.retrieve(group, { onResponse });
    return date || Date.now();
}

export function EndDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    const { settings, access, products } = sale;
    const { group, totals } = settings;
    const draw = drawBeforeClosing(access);
    // A repeat with the same key must have the same body.
    const closing = useRef<Schedule>(undefined);

    async function closeProducts(idempotencyKey: string): Promise<void> {
        const now = await readServerTime(group);
        const opensLater = Date.parse(timesOf(products).opens_at ?? "") >= now;
        closing.current ??= { closes_at: new Date(now).toISOString(), ...(opensLater && { opens_at: null }) };
        await client.groups.schedule(group, closing.current, { idempotencyKey });
    }

    async function callOffDraw(): Promise<void> {
        try {
            await client.groups.setAccess(group, { mode: "open", force: true });
        } catch (cause) {
            checkSession(cause);
            const effect = "The products are closed, but the raffle may still pick winners.";
            throw new Error(`${effect} ${errorMessage(cause)}`, { cause });
        }
    }

    async function submit(idempotencyKey: string): Promise<void> {
        // The products close first, because without the draw anyone could reserve them.
        await closeProducts(idempotencyKey);
        if (draw) await callOffDraw();

        toast("Sale ended");
        onChange();
    }

    const held = totals?.stock.held ?? 0;
    return (
        <FormDialog title="End the sale?" submitLabel="End sale" danger onSubmit={submit} onClose={onClose}>
            <p>
                Buyers can no longer reserve. Orders stay, and nothing is refunded.{" "}
                {held > 0 && `Buyers hold ${plural(held, "unit")}, and can still pay. `}
                To open the sale again, choose “Schedule”.
            </p>
            {draw && (
                <Notice tone="warning">
                    This calls off the raffle for good: nobody wins, and the mode becomes “First come”.{" "}
                    {draw.entries > 0 && (
                        <>
                            Its entries ({count(draw.entries)}) are discarded. To tell the entrants,{" "}
                            <a href={href(["products", "draw", group])}>export them</a> first.
                        </>
                    )}
                </Notice>
            )}
            {settings.state === "drawing" && (
                <Notice tone="warning">{STILL_DRAWS} To prevent that, choose “Cancel sale” instead.</Notice>
            )}
        </FormDialog>
    );
}
