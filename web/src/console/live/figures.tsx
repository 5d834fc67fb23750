// The live page's headline figures and funnel.

import type { SaleStats } from "@flashsale/client";
import type { JSX } from "preact";
import { count, money } from "../../shared/format";
import { Tiles } from "../kit";
import { sum } from "./history";

function percent(part: number, whole: number): string {
    // Rounding must not show "100%" while a unit is left.
    const share = part < whole ? Math.min(part / whole, 0.999) : 1;
    return whole ? share.toLocaleString(undefined, { style: "percent", maximumFractionDigits: 1 }) : "—";
}

export function Figures({ sale }: { sale: SaleStats }): JSX.Element {
    const { stock, reservations, revenue, waitlisted } = sale;
    const abandoned = reservations.expired + reservations.cancelled;
    const ended = abandoned + reservations.paid;
    const revenues = revenue.map(({ currency, amount, refunded }) => ({
        label: revenue.length > 1 ? `Revenue in ${currency.toUpperCase()}` : "Revenue",
        value: money(amount - refunded, currency),
        note: refunded ? `After ${money(refunded, currency)} refunded` : "No refunds",
    }));
    return (
        <Tiles
            items={[
                ...(revenues.length ? revenues : [{ label: "Revenue", value: "—", note: "No orders yet" }]),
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
                    note: waitlisted > 0 && `${count(waitlisted)} on waitlists`,
                },
                {
                    label: "Abandonment",
                    value: percent(abandoned, ended),
                    note: ended ? `${count(abandoned)} of ${count(ended)} ended holds` : "No hold has ended",
                },
            ]}
        />
    );
}

type Step = { name: string; value: number; note?: string };

function steps({ queue, draw, reservations }: SaleStats): Step[] {
    const { held, paying, paid, expired, cancelled } = reservations;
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
        result.push({ name: "Entered the draw", value: draw.entries }, { name: "Won", value: draw.winners });
    return [
        ...result,
        {
            name: "Reserved",
            value: sum([held, paying, paid, expired, cancelled]),
            note: `${count(held)} held, ${count(expired)} expired, ${count(cancelled)} cancelled`,
        },
        { name: "Paying or paid", value: paying + paid, note: `${count(paying)} paying` },
        { name: "Paid", value: paid },
    ];
}

/** A step can exceed the previous one, as when only some groups have a queue. It then has no percentage. */
function conversion(value: number, previous = 0): string {
    return previous > 0 && value <= previous ? percent(value, previous) : "";
}

export function Funnel({ sale, group }: { sale: SaleStats; group: string }): JSX.Element {
    const all = steps(sale);
    const widest = Math.max(...all.map(({ value }) => value), 1);
    return (
        <figure class="card chart" aria-label="Funnel">
            <header>
                <h2>Funnel</h2>
                <span class="muted">{group || "All products"}</span>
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
                Percentages are of the previous step. A reservation counts until 24 hours after it ends.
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
