// The top of a sale's page: its state, and the actions that change it.

import type { Group } from "@flashsale/client";
import type { JSX } from "preact";
import { count, dateTime, label, plural } from "../../shared/format";
import { client, FormDialog, href, toast, useLoad, useSession } from "../kit";
import { DialogButton } from "../kit/form";
import { SellRestDialog, unsoldUnits } from "../products/draw";
import { SalePhoto } from "./list";
import { drawBeforeClosing, type Sale, type SaleDialogProps, type SaleProps, timesOf } from "./model";
import { EndDialog, ScheduleDialog } from "./schedule";
import { MODES } from "./state";
import { SaleTitle } from "./titles";

type Action = "Schedule" | "Pause sale" | "Resume sale" | "Sell the rest" | "End sale" | "Report";

const MAIN_ACTIONS: Record<NonNullable<Group["state"]>, Action> = {
    scheduled: "Schedule",
    on_sale: "Pause sale",
    entries_open: "Schedule",
    drawing: "Report",
    drawn: "Report",
    paused: "Resume sale",
    sold_out: "Report",
    ended: "Report",
};

/** The `state` of a raffle does not show a pause. */
const stateOf = ({ state, paused }: Group): Group["state"] => (paused ? "paused" : state);

export function Overview({ sale, onChange }: SaleProps): JSX.Element {
    const { group, image_url } = sale.settings;
    const state = stateOf(sale.settings);
    const images = useLoad("images", (signal) => client.images.list({ signal }));
    return (
        <section class="card sale-overview" aria-label="State">
            <SalePhoto group={group} images={images.data} fallback={image_url} />
            <div class="sale-state" data-state={state}>
                <h2>{state ? label(state) : "State unknown"}</h2>
                <p>
                    {MODES[sale.access.mode]}. {describe(sale)}
                </p>
            </div>
            <Actions sale={sale} onChange={onChange} />
        </section>
    );
}

function describe(sale: Sale): string {
    const { settings, access } = sale;
    const { state, opens_at, closes_at, totals } = settings;
    const { mode, draw } = access;
    const isAhead = (time: string | undefined): time is string => !!time && Date.parse(time) > Date.now();
    const [opens, closes] = mode === "draw" ? ["Entries open", "Entries close"] : ["Opens", "Closes"];
    const opening = isAhead(opens_at) ? `${opens} on ${dateTime(opens_at)}. ` : "";
    const closing = isAhead(closes_at) ? `${closes} on ${dateTime(closes_at)}.` : "";

    if (settings.paused && mode === "draw")
        return `The raffle goes on, but runners-up get no offers until you resume the sale. ${describe({ ...sale, settings: { ...settings, paused: false } })}`;

    switch (state) {
        case "scheduled":
            return opening + closing;
        case "entries_open":
            return `Entries so far: ${count(draw?.entries ?? 0)}. ${closing}`;
        case "on_sale":
            return closing || "No closing time is set.";
        case "paused":
            return `Nobody can buy until you resume the sale. ${opening}`;
        case "sold_out":
            return totals?.stock.held
                ? "Held units are offered again unless they are paid."
                : "To sell more, adjust the stock or add a size.";
        case "drawing":
            return draw
                ? `Entries have closed. The winners are drawn on ${dateTime(draw.round_due_at)}.`
                : "";
        case "drawn":
            return draw ? `The draw picked ${plural(draw.winners, "winner")}.` : "";
        case "ended":
            if (drawBeforeClosing(access))
                return "The raffle still picks winners, unless you choose “End sale”.";
            return closes_at && !isAhead(closes_at) ? `Closed on ${dateTime(closes_at)}.` : "";
        default:
            return "This node lags behind.";
    }
}

function Actions(props: SaleProps): JSX.Element {
    const { settings, access, products } = props.sale;
    const { group } = settings;
    const state = stateOf(settings);
    const canChange = useSession().canEdit && products.length > 0;
    const isRunning = canChange && state !== "ended";
    const isPaused = state === "paused" || products.every(({ status }) => status === "paused");
    const hasRest = unsoldUnits(access, products) > 0;

    const main = hasRest ? "Sell the rest" : state && MAIN_ACTIONS[state];
    // A button is only hidden, because its dialog must outlast the change of state that it causes.
    const button = (name: Action, isShown: boolean, Dialog: (props: SaleDialogProps) => JSX.Element) => (
        <DialogButton label={name} variant={name === main ? "primary" : undefined} hidden={!isShown}>
            {(close) => <Dialog {...props} onClose={close} />}
        </DialogButton>
    );
    return (
        <div class="row">
            {button("Sell the rest", isRunning && hasRest, SellRestDialog)}
            {button("Resume sale", isRunning && isPaused, ResumeDialog)}
            {button("Pause sale", isRunning && !isPaused, PauseDialog)}
            {button("Schedule", canChange, ScheduleDialog)}
            {button("End sale", isRunning || (canChange && !!drawBeforeClosing(access)), EndDialog)}
            <a
                class={main === "Report" ? "button primary" : "button"}
                href={href(["products", "report", group])}
            >
                Report
            </a>
        </div>
    );
}

function PauseDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    const { group } = sale.settings;
    async function submit(idempotencyKey: string): Promise<void> {
        await client.groups.pause(group, { idempotencyKey });
        toast("Sale paused");
        onChange();
    }
    return (
        <FormDialog
            title="Pause the sale?"
            submitLabel="Pause sale"
            danger
            onSubmit={submit}
            onClose={onClose}
        >
            <p>
                Buyers cannot reserve any product of{" "}
                <strong>
                    <SaleTitle group={group} />
                </strong>{" "}
                until you resume it. Existing holds and payments continue.
            </p>
            {drawBeforeClosing(sale.access) && (
                <p>The raffle still takes entries and picks winners. To postpone it, choose “Schedule”.</p>
            )}
        </FormDialog>
    );
}

export function ResumeDialog({ sale, onChange, onClose }: SaleDialogProps): JSX.Element {
    const { group } = sale.settings;
    const { opens_at } = timesOf(sale.products);
    const isEarly = opens_at && Date.parse(opens_at) > Date.now();
    async function submit(idempotencyKey: string): Promise<void> {
        await client.groups.resume(group, { idempotencyKey });
        toast("Sale resumed");
        onChange();
    }
    return (
        <FormDialog title="Resume the sale?" submitLabel="Resume sale" onSubmit={submit} onClose={onClose}>
            <p>
                <strong>
                    <SaleTitle group={group} />
                </strong>{" "}
                goes on sale {isEarly ? `on ${dateTime(opens_at)}` : "now"}, except for drafts. After “Pause
                sale”, the products that were paused by themselves stay paused.
            </p>
        </FormDialog>
    );
}
