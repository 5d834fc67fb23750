// The live page: the sale as it happens, for all products or one group.

import "./live.css";

import type { GroupStats, Stats } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Badge, Notice } from "../../shared/controls";
import { count, isolate } from "../../shared/format";
import { nodeNames } from "../audit";
import { Placement } from "../health/placement";
import {
    client,
    Empty,
    errorMessage,
    ErrorState,
    href,
    IfCurrent,
    navigate,
    PageHeader,
    Section,
    Skeleton,
    Table,
    useLoad,
    useSession,
} from "../kit";
import { Available } from "../products/available";
import { SaleLink } from "../products/sale-link";
import { MODES, ProductBadge } from "../sales/state";
import { useSaleTitle, useSaleTitles } from "../sales/titles";
import { clock } from "./chart";
import { AttemptsChart, lastPeriod, LatencyChart, type Period, StockChart } from "./charts";
import { type Feed, isUnknownGroup } from "./feed";
import { Figures, Funnel } from "./figures";
import { HISTORY_SECONDS } from "./history";
import { TimelineCharts } from "./timeline";

const PERIOD_MINUTES = [1, 5, 15, HISTORY_SECONDS / 60];
const LISTED_GROUPS = 10;
/** For each group, so that more groups do not mean more requests. */
const REPORT_POLL_MS = 1000;

export function LivePage({ feed }: { feed: Feed }): JSX.Element {
    const { group, load, latest } = feed;
    const [minutes, setMinutes] = useState(5);
    const groups = latest?.groups ?? [];
    const selected = groups.find((one) => one.group === group);
    const titleOf = useSaleTitles([group, ...groups.slice(0, LISTED_GROUPS).map((one) => one.group)]);
    const linked = !group && groups.length === 1 ? groups[0] : selected;
    return (
        <>
            <PageHeader
                title="Live"
                badge={selected && <ProductBadge status={selected.status} />}
                description={linked && <Placement group={linked.group} />}
            >
                {selected && (
                    <>
                        <a class="button" href={href(["products", "report", group])}>
                            Report
                        </a>
                        <a class="button" href={href(["products", "groups", group])}>
                            Manage sale
                        </a>
                    </>
                )}
                <select
                    class="filter"
                    aria-label="Sale"
                    value={group}
                    onChange={(event) => navigate(href(["live"], { group: event.currentTarget.value }))}
                >
                    <option value="">All products</option>
                    {/* The response is ordered by activity, which would move the options under the pointer. */}
                    {[...new Set([group, ...groups.map((one) => one.group)])]
                        .filter(Boolean)
                        .sort()
                        .map((name) => (
                            <option key={name} value={name}>
                                {titleOf(name)}
                            </option>
                        ))}
                </select>
                <select
                    class="filter"
                    aria-label="Period of the charts"
                    value={minutes}
                    onChange={(event) => setMinutes(Number(event.currentTarget.value))}
                >
                    {PERIOD_MINUTES.map((value) => (
                        <option key={value} value={value}>
                            {value === 1 ? "Last minute" : `Last ${value} minutes`}
                        </option>
                    ))}
                </select>
            </PageHeader>
            {linked && <SaleLink key={linked.group} group={linked.group} />}
            {load.data && <Coverage stats={load.data} error={load.error} />}
            <Content feed={feed} seconds={minutes * 60} />
        </>
    );
}

/** Says what the figures leave out. The banner explains why. */
function Coverage({ stats, error }: { stats: Stats; error: unknown }): JSX.Element | null {
    if (error) {
        return (
            <Notice>
                These figures are from {clock(Date.parse(stats.now) / 1000)}. {errorMessage(error)}
            </Notice>
        );
    }
    if (!stats.not_reached.length) return null;
    return (
        <Notice>Attempts and latency leave out {nodeNames(stats.not_reached)}, which did not respond.</Notice>
    );
}

function Content({ feed: { group, load, samples }, seconds }: { feed: Feed; seconds: number }): JSX.Element {
    const stats = load.data;
    if (isUnknownGroup(load)) {
        const all = (
            <a class="button" href={href(["live"])}>
                Show all products
            </a>
        );
        return (
            <Empty title="Sale not found" action={all}>
                No product belongs to the sale “{group}”.
            </Empty>
        );
    }
    if (!stats) return load.error ? <ErrorState load={load} /> : <Placeholder />;
    if (!stats.sale.products)
        return (
            <IfCurrent>
                <NoProducts />
            </IfCurrent>
        );
    return <Sale key={group} stats={stats} group={group} period={lastPeriod(samples, seconds)} />;
}

/** The statistics count only the reservations that are still in memory, so the totals come from the reports. */
function Sale({ stats, group, period }: { stats: Stats; group: string; period: Period }): JSX.Element {
    const names = group ? [group] : stats.groups.slice(0, LISTED_GROUPS).map((one) => one.group);
    const title = useSaleTitle(group);
    const scope =
        title ||
        (stats.groups.length > LISTED_GROUPS ? `${LISTED_GROUPS} most active sales` : "All products");
    const load = useLoad(
        group,
        (signal) => Promise.all(names.map((name) => client.groups.report(name, { signal, maxRetries: 0 }))),
        { pollMs: REPORT_POLL_MS * Math.max(names.length, 1) },
    );
    const reports = load.data;
    return (
        <>
            <Figures sale={stats.sale} reports={reports} />
            <div class="charts">
                <StockChart period={period} group={group} />
                <AttemptsChart period={period} />
                {reports ? <Funnel reports={reports} scope={scope} sale={stats.sale} /> : <Skeleton />}
                <LatencyChart period={period} bounds={stats.latency_bounds_ms} />
                {reports && <TimelineCharts reports={reports} scope={scope} />}
            </div>
            {!!load.error && (
                <Notice tone="warning">
                    Abandonment, the funnel and the totals are not up to date. {errorMessage(load.error)}
                </Notice>
            )}
            {!group && <Groups groups={stats.groups} />}
        </>
    );
}

function Placeholder(): JSX.Element {
    return (
        <div class="charts placeholder" role="status" aria-label="Loading">
            {[0, 1, 2, 3, 4].map((index) => (
                <div key={index} class="skeleton" />
            ))}
        </div>
    );
}

function NoProducts(): JSX.Element {
    const actions = useSession().canEdit && (
        <>
            <a class="button primary" href={href(["sales", "new"])}>
                New sale
            </a>
            <a class="button" href={href(["products", "import"])}>
                Import a file
            </a>
        </>
    );
    return (
        <Empty title="Nothing is on sale yet" action={actions}>
            Once there is a product, this page shows its stock, revenue and buyers every second.
        </Empty>
    );
}

function Groups({ groups }: { groups: GroupStats[] }): JSX.Element {
    const titleOf = useSaleTitles(groups.slice(0, LISTED_GROUPS).map(({ group }) => group));
    return (
        <Section title="Most active sales">
            <Table
                label="Most active sales"
                rows={groups.slice(0, LISTED_GROUPS)}
                rowKey={({ group }) => group}
                rowHref={({ group }) => href(["live"], { group })}
                columns={[
                    { header: "Sale", cell: ({ group }) => titleOf(group) },
                    {
                        header: "Products",
                        cell: ({ name, products }) =>
                            products > 1 ? `${isolate(name)} and ${count(products - 1)} more` : name,
                        secondary: true,
                    },
                    {
                        header: "Status",
                        cell: ({ status, mode }) => (
                            <>
                                <ProductBadge status={status} />{" "}
                                {mode !== "open" && <Badge>{MODES[mode]}</Badge>}
                            </>
                        ),
                    },
                    { header: "Available", cell: ({ stock }) => <Available stock={stock} />, numeric: true },
                    { header: "Held", cell: ({ stock }) => count(stock.held), numeric: true },
                    { header: "Sold", cell: ({ stock }) => count(stock.sold), numeric: true },
                ]}
            />
        </Section>
    );
}
