// The parts of a page: header, sections, details, and the loading, empty and error states.

import type { ComponentChildren, JSX } from "preact";
import { useContext, useEffect } from "preact/hooks";
import { Badge, Button, Notice, type Tone } from "../../shared/controls";
import { isolate, label } from "../../shared/format";
import { FreshnessContext } from "./freshness";
import type { Load } from "./load";
import { errorMessage, statusOf } from "./session";

type PageHeaderProps = {
    title: string;
    /** A link to the parent page. */
    back?: { href: string; label: string };
    badge?: ComponentChildren;
    description?: ComponentChildren;
    /** The page's actions. */
    children?: ComponentChildren;
};

export function PageHeader({ title, back, badge, description, children }: PageHeaderProps): JSX.Element {
    const isStale = useContext(FreshnessContext) === "stale";
    useEffect(() => {
        document.title = `${isolate(title)} · flashsale`;
    }, [title]);
    return (
        <header class="page-header">
            <div>
                {back && (
                    <a class="back" href={back.href}>
                        {back.label}
                    </a>
                )}
                <div class="row">
                    <h1>{title}</h1>
                    {badge}
                    {isStale && <Badge tone="warning">May be out of date</Badge>}
                </div>
                {description && <p class="muted">{description}</p>}
            </div>
            {children && <div class="row">{children}</div>}
        </header>
    );
}

type SectionProps = {
    title: string;
    description?: ComponentChildren;
    actions?: ComponentChildren;
    children: ComponentChildren;
};

export function Section({ title, description, actions, children }: SectionProps): JSX.Element {
    return (
        <section class="section">
            <header>
                <div>
                    <h2>{title}</h2>
                    {description && <p class="muted">{description}</p>}
                </div>
                {actions && <div class="row">{actions}</div>}
            </header>
            {children}
        </section>
    );
}

/** Terms and their values. An empty value is shown as a dash, and a `false` item is left out. */
export function Details({ items }: { items: ([string, ComponentChildren] | false)[] }): JSX.Element {
    return (
        <dl class="details">
            {items.map(
                (item) =>
                    item && (
                        <div key={item[0]}>
                            <dt>{item[0]}</dt>
                            <dd>{orDash(item[1])}</dd>
                        </div>
                    ),
            )}
        </dl>
    );
}

export function orDash(value: ComponentChildren): ComponentChildren {
    return value || value === 0 ? value : <span class="muted">—</span>;
}

export type Tile = { label: string; value: ComponentChildren; note?: ComponentChildren };

/** A row of headline figures. */
export function Tiles({ items }: { items: Tile[] }): JSX.Element {
    return (
        <dl class="tiles">
            {items.map((item) => (
                <div key={item.label}>
                    <dt>{item.label}</dt>
                    <dd class="value">{item.value}</dd>
                    {item.note && <dd class="note">{item.note}</dd>}
                </div>
            ))}
        </dl>
    );
}

type EmptyProps = { title: string; action?: ComponentChildren; children?: ComponentChildren };

export function Empty({ title, action, children }: EmptyProps): JSX.Element {
    return (
        <div class="empty">
            <h2>{title}</h2>
            {children && <p class="muted">{children}</p>}
            {action && <div class="row">{action}</div>}
        </div>
    );
}

/** Wraps a claim that there is nothing, such as "No open alarms", which only current data can support. */
export function IfCurrent({ children }: { children: ComponentChildren }): JSX.Element {
    const freshness = useContext(FreshnessContext);
    if (freshness === "unknown") return <Skeleton rows={2} />;
    if (freshness === "current") return <>{children}</>;
    return (
        <Empty title="Cannot tell right now">
            The console has found nothing, but its data may be out of date or incomplete.
        </Empty>
    );
}

export function Skeleton({ rows = 5 }: { rows?: number }): JSX.Element {
    return (
        <div class="skeletons" role="status" aria-label="Loading">
            {Array.from({ length: rows }, (_, index) => (
                <div key={index} class="skeleton" />
            ))}
        </div>
    );
}

export function ErrorState({ load }: { load: Omit<Load<unknown>, "data"> }): JSX.Element {
    const retry = (
        <Button busy={load.loading} onClick={load.reload}>
            Try again
        </Button>
    );
    return (
        <div role="alert">
            <Empty
                title={statusOf(load.error) === 404 ? "Not found" : "Could not load the data"}
                action={retry}
            >
                {errorMessage(load.error)}
            </Empty>
        </div>
    );
}

type LoadedProps<T> = { load: Load<T>; rows?: number; children: (data: T) => ComponentChildren };

/** Renders a skeleton, an error with a retry, or the data. Data stays, with a warning, if a reload fails. */
export function Loaded<T>({ load, rows, children }: LoadedProps<T>): JSX.Element {
    if (load.data === undefined) return load.error ? <ErrorState load={load} /> : <Skeleton rows={rows} />;
    return (
        <>
            {!!load.error && (
                <Notice tone="warning">
                    <div class="row spread">
                        <span>This data may be out of date. {errorMessage(load.error)}</span>
                        <Button busy={load.loading} onClick={load.reload}>
                            Try again
                        </Button>
                    </div>
                </Notice>
            )}
            {children(load.data)}
        </>
    );
}

const STATUSES: [Tone, string][] = [
    [
        "success",
        "open on_sale entries_open drawn paid confirmed captured succeeded admitting done won admitted purchased",
    ],
    ["info", "scheduled drawing held paying pending shuffling committed allocating under_review offered"],
    ["warning", "paused sold_out partially_refunded waiting_for_stock"],
    ["danger", "frozen failed lost disputed needs_response"],
];

/** Shows a status of the API, such as `sold_out`, in its color. */
export function StatusBadge({ status }: { status: string }): JSX.Element {
    const tone = STATUSES.find(([, names]) => names.split(" ").includes(status))?.[0];
    return <Badge tone={tone}>{label(status)}</Badge>;
}

export function download(name: string, file: Blob): void {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(file);
    link.download = name;
    link.click();
    // Safari reads the URL after the click has returned.
    setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
