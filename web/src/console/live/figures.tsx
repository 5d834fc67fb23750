// The live page's headline figures and funnel.

import type { SaleReport, SaleStats } from "@flashsale/client";
import type { JSX } from "preact";
import { count, money, plural } from "../../shared/format";
import { type Tile, Tiles } from "../kit";
import { quotaNote } from "../products/available";
import { sum } from "./history";

function percent(part: number, whole: number): string {
    // Rounding must not show "100%" while a unit is left.
    const share = part < whole ? Math.min(part / whole, 0.999) : 1;
    return whole ? share.toLocaleString(undefined, { style: "percent", maximumFractionDigits: 1 }) : "—";
}

/** Returns a function that adds up one figure of the reports' funnels. */
function totals(reports: SaleReport[]): (name: keyof SaleReport["funnel"]) => number {
    return (name) => sum(reports.map(({ funnel }) => funnel[name] ?? 0));
}

export function revenueTiles(revenue: { currency: string; amount: number; refunded: number }[]): Tile[] {
    if (revenue.length === 0) return [{ label: "Revenue", value: "—", note: "No orders yet" }];
    return revenue.map(({ currency, amount, refunded }) => ({
        label: revenue.length > 1 ? `Revenue in ${currency.toUpperCase()}` : "Revenue",
        value: money(amount - refunded, currency),
        note: refunded ? `After ${money(refunded, currency)} refunded` : "No refunds",
    }));
}

export function abandonmentTile(reports: SaleReport[]): Tile {
    const total = totals(reports);
    const abandoned = total("expired") + total("cancelled");
    const ended = abandoned + total("ordered");
    return {
        label: "Abandonment",
        value: percent(abandoned, ended),
        note: ended ? `${count(abandoned)} of ${count(ended)} ended holds` : "No hold has ended",
    };
}

export function Figures({ sale, reports }: { sale: SaleStats; reports?: SaleReport[] }): JSX.Element {
    const { stock, reservations, revenue, waitlisted } = sale;
    return (
        <Tiles
            items={[
                ...revenueTiles(revenue),
                {
                    label: "Sold",
                    value: count(stock.sold),
                    note: stock.total
                        ? `${percent(stock.sold, stock.total)} of ${count(stock.total)}`
                        : "No stock",
                },
                { label: "Held", value: count(stock.held), note: `${count(reservations.paying)} paying now` },
                {
                    label: "Available",
                    value: count(stock.available),
                    note: [
                        quotaNote(stock),
                        stock.shortfall && `shortfall of ${count(stock.shortfall)}`,
                        waitlisted > 0 && `${count(waitlisted)} on waitlists`,
                    ]
                        .filter(Boolean)
                        .join(", "),
                },
                reports ? abandonmentTile(reports) : { label: "Abandonment", value: "—" },
            ]}
        />
    );
}

type Step = { name: string; value: number; note?: string };

function steps(reports: SaleReport[], sale: SaleStats | undefined): Step[] {
    const { queue, draw } = sale ?? {};
    const result: Step[] = [];
    if (queue) {
        const { waiting, active, admitted_total, no_show_total } = queue;
        result.push(
            { name: "Queued", value: waiting + admitted_total, note: `${count(waiting)} waiting` },
            {
                name: "Admitted",
                value: admitted_total,
                note: `${count(active)} now, ${count(no_show_total)} unused`,
            },
        );
    }
    if (draw)
        result.push(
            { name: "Entered the raffle", value: draw.entries },
            { name: "Won", value: draw.winners },
        );
    const total = totals(reports);
    result.push({
        name: "Reserved",
        value: total("held"),
        note: `${count(total("open"))} open, ${count(total("expired"))} expired, ${count(total("cancelled"))} cancelled`,
    });

    // A product without payment has no such step.
    const paying = total("started_paying");
    if (paying > 0)
        result.push({ name: "Started paying", value: paying, note: plural(total("checkouts"), "attempt") });
    return [...result, { name: "Ordered", value: total("ordered") }];
}

/** A step can exceed the previous one, as when only some groups have a queue. It then has no percentage. */
function conversion(value: number, previous = 0): string {
    return previous > 0 && value <= previous ? percent(value, previous) : "";
}

type FunnelProps = {
    reports: SaleReport[];
    scope: string;
    /** Adds the steps of a current queue or draw. */
    sale?: SaleStats;
};

export function Funnel({ reports, scope, sale }: FunnelProps): JSX.Element {
    const all = steps(reports, sale);
    const widest = Math.max(...all.map(({ value }) => value), 1);
    return (
        <figure class="card chart" aria-label="Funnel">
            <header>
                <h2>Funnel</h2>
                <span class="muted">{scope}</span>
            </header>
            <ol class="funnel">
                {all.map(({ name, value, note }, index) => (
                    <li key={name}>
                        <span>
                            {name} {note && <small class="muted">{note}</small>}
                        </span>{" "}
                        <span class="number">
                            <small class="muted">{conversion(value, all[index - 1]?.value)}</small>{" "}
                            <b>{count(value)}</b>
                        </span>
                        <Bar share={value / widest} />
                    </li>
                ))}
            </ol>
            <figcaption class="muted">
                Percentages are of the previous step.{" "}
                {reports.every((report) => report.is_complete)
                    ? ""
                    : "Orders from before the cluster kept reports are left out."}
            </figcaption>
        </figure>
    );
}

function Bar({ share }: { share: number }): JSX.Element {
    return (
        <div class="bar">
            <div style={{ width: `${share * 100}%` }} />
        </div>
    );
}
