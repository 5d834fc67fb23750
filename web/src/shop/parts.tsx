// The parts that the steps are made of.

import type { ComponentChildren, JSX } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Button, Notice, type Tone } from "../shared/controls";
import { dateTime } from "../shared/format";
import type { Buyer } from "./buyer";
import { until } from "./clock";
import { type Key, language, t } from "./messages";
import { profile } from "./theme";

const ICONS = {
    check: "m5 12.5 4.5 4.5L19 7.5",
    clock: "M12 7.5V12l3 2M21 12a9 9 0 1 1-18 0 9 9 0 0 1 18 0",
    lock: "M8 11V8a4 4 0 0 1 8 0v3M6 11h12v9H6z",
    info: "M12 11v5.5M12 7.5v.1M21 12a9 9 0 1 1-18 0 9 9 0 0 1 18 0",
    people: "M3 19a6 6 0 0 1 12 0M12.5 8.5a3.5 3.5 0 1 1-7 0 3.5 3.5 0 0 1 7 0M16 5.3a3.5 3.5 0 0 1 0 6.4M18 14a6 6 0 0 1 3 5",
    ticket: "M3 6h18v4a2 2 0 0 0 0 4v4H3v-4a2 2 0 0 0 0-4zM14.5 6v2m0 3v2m0 3v2",
    bag: "M5 8h14l1 12H4zM9 11V7a3 3 0 0 1 6 0v4",
};

export function Icon({ name }: { name: keyof typeof ICONS }): JSX.Element {
    return (
        <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
            <path d={ICONS[name]} />
        </svg>
    );
}

export type Heading = {
    title: string;
    icon?: keyof typeof ICONS | "spinner";
    tone?: Tone;
    /** The text below the heading. */
    lead?: ComponentChildren;
    /** Scrolls past the photo even as the first step, because the buyer has come for this one. */
    isUrgent?: boolean;
};

type StepProps = Heading & {
    /** The buyer whose last failed action the step shows. */
    buyer?: Buyer | null;
    /** Whether the title is the heading of the whole page. */
    isPage?: boolean;
    children?: ComponentChildren;
};

let shownTitle: string | undefined;

export function Step({ title, icon, tone, lead, isUrgent, buyer, isPage, children }: StepProps): JSX.Element {
    const Title = isPage ? "h1" : "h2";
    const heading = useRef<HTMLHeadingElement>(null);
    useLayoutEffect(() => {
        // The title of a background tab tells the buyer when their turn has come.
        document.title = [title, profile?.name].filter(Boolean).join(" · ");
        // The first step leaves the focus at the top of the page. So does browsing through the variants.
        const isBrowsing = document.activeElement?.closest(".variants");
        // A sign-in removes the focused form, and can return to the same step.
        const needsFocus = shownTitle !== title || document.activeElement === document.body;
        const takesFocus = shownTitle !== undefined && needsFocus && !isBrowsing;
        if (takesFocus) heading.current?.focus();
        if (takesFocus || (isUrgent && !isBrowsing)) heading.current?.scrollIntoView({ block: "nearest" });
        shownTitle = title;
    }, [title, isUrgent]);
    return (
        <section class="step stack">
            <header>
                {icon && (
                    <span class="emblem" data-tone={tone}>
                        {icon === "spinner" ? <span class="spinner" /> : <Icon name={icon} />}
                    </span>
                )}
                <Title tabIndex={-1} ref={heading}>
                    {title}
                </Title>
                {lead && <p class="muted">{lead}</p>}
            </header>
            {buyer?.error && <Notice tone="danger">{buyer.error}</Notice>}
            {children}
        </section>
    );
}

/** Returns the days, hours, minutes and seconds until `time`. */
function remaining(time: string): [number, number, number, number] {
    const seconds = Math.max(0, Math.ceil(until(time) / 1000));
    const whole = (unit: number) => Math.floor(seconds / unit);
    return [whole(86_400), whole(3600) % 24, whole(60) % 60, seconds % 60];
}

const pad = (value: number) => String(value).padStart(2, "0");

export function countdownText(to: string): string {
    const [days, ...rest] = remaining(to);
    const time = rest.map(pad).join(":");
    return days ? t("time.days_and_time", { days, time }) : time;
}

/** A large countdown. Screen readers get the date instead of the digits. */
export function Countdown({ label, to }: { label: Key; to: string }): JSX.Element {
    const values = remaining(to);
    const units = (["time.days", "time.hours", "time.minutes", "time.seconds"] as const).map(
        (unit, index) => (
            <span key={unit}>
                <b>{pad(values[index] ?? 0)}</b>
                {t(unit)}
            </span>
        ),
    );
    return (
        <div class="panel">
            <div class="countdown number" aria-hidden="true">
                {units.slice(values[0] ? 0 : 1)}
            </div>
            <p class="muted">
                <time dateTime={to}>{t(label, { time: dateTime(to) })}</time>
            </p>
        </div>
    );
}

/** The time left for a step. Screen readers announce only the start of the last minute. */
export function Timer({ label, to }: { label: string; to: string }): JSX.Element {
    const [days, hours, minutes, seconds] = remaining(to);
    const isEnding = until(to) < 60_000;
    const long = days ? t("time.days_left", { days, hours }) : t("time.hours_left", { hours, minutes });
    return (
        <p class="timer" data-tone={isEnding ? "warning" : undefined}>
            <Icon name="clock" />
            <span>{label}</span>
            <b class="number" role="timer">
                {days || hours ? long : `${minutes}:${pad(seconds)}`}
            </b>
            <span class="visually-hidden" role="status">
                {isEnding && t("time.last_minute")}
            </span>
        </p>
    );
}

/** A number that is the subject of a step, such as the buyer's position. */
export function Figure(props: { label: string; value: string; note?: string }): JSX.Element {
    return (
        <div class="panel">
            <p class="muted">{props.label}</p>
            <p class="figure number">{props.value}</p>
            {props.note && <p>{props.note}</p>}
        </div>
    );
}

export function waitText(seconds: number | null | undefined): string | undefined {
    if (seconds === null || seconds === undefined) return undefined;
    const minutes = Math.round(seconds / 60);
    if (seconds < 60) return t("queue.wait_short");
    const [value, unit] = minutes < 90 ? [minutes, "minute"] : [Math.round(minutes / 60), "hour"];
    return t("queue.wait", {
        duration: value.toLocaleString(language, { style: "unit", unit, unitDisplay: "long" }),
    });
}

/** Labelled values. Rows without a value are left out. */
export function Facts({ rows }: { rows: Record<string, ComponentChildren> }): JSX.Element {
    return (
        <dl class="facts">
            {Object.entries(rows).map(
                ([name, value]) =>
                    value && (
                        <div key={name}>
                            <dt>{name}</dt>
                            <dd>{value}</dd>
                        </div>
                    ),
            )}
        </dl>
    );
}

/** The operator's message to buyers. */
export function Message({ text }: { text?: string | null }): JSX.Element | null {
    return text ? <Notice tone="info">{text}</Notice> : null;
}

type GiveUpProps = { buyer: Buyer; label: string; confirm?: string; warning: string; action: () => unknown };

/** An action that loses a place or a hold, and therefore asks first. */
export function GiveUp({ buyer, label, confirm = label, warning, action }: GiveUpProps): JSX.Element {
    const [isAsking, setAsking] = useState<boolean>();
    const element = useRef<HTMLDivElement>(null);
    useEffect(() => {
        if (isAsking !== undefined) element.current?.querySelector("button")?.focus();
    }, [isAsking]);
    return isAsking ? (
        <div class="question" role="group" aria-label={warning} ref={element}>
            <p>{warning}</p>
            <Button onClick={() => setAsking(false)}>{t("page.keep")}</Button>
            <Button variant="danger" busy={buyer.busy === "give-up"} onClick={action}>
                {confirm}
            </Button>
        </div>
    ) : (
        <div class="secondary" ref={element}>
            <Button variant="plain" onClick={() => setAsking(true)}>
                {label}
            </Button>
        </div>
    );
}

export function Form(props: { onSubmit: () => unknown; children: ComponentChildren }): JSX.Element {
    return (
        <form
            class="stack"
            onSubmit={(event) => {
                event.preventDefault();
                props.onSubmit();
            }}
        >
            {props.children}
        </form>
    );
}
