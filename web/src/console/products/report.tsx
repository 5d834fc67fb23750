// The results of a group's sale, from the totals that the cluster stores.

import type { SaleReport } from "@flashsale/client";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "../../shared/controls";
import { count, dateTime, money } from "../../shared/format";
import { client, type Column, href, Loaded, PageHeader, Section, Table, Tiles, useLoad } from "../kit";
import { formatDuration } from "../kit/parse";
import { abandonmentTile, Funnel, revenueTiles } from "../live/figures";
import { TimelineCharts } from "../live/timeline";
import { useBackToSale, useSaleTitle } from "../sales/titles";
import { distinctName } from "./model";

const POLL_MS = 5000;
const PERIODS = new Map([
    [Infinity, "Whole sale"],
    [60, "First minute"],
    [600, "First 10 minutes"],
    [3600, "First hour"],
    [86_400, "First day"],
]);

export function ReportPage({ group }: { group: string }): JSX.Element {
    const load = useLoad(group, (signal) => client.groups.report(group, { signal }), { pollMs: POLL_MS });
    const [period, setPeriod] = useState(Infinity);
    const back = useBackToSale(group);
    const since = load.data?.since;
    return (
        <>
            <PageHeader title="Sale report" back={back} description={since && `Since ${dateTime(since)}`}>
                <select
                    class="filter"
                    aria-label="Period of the charts"
                    value={period}
                    onChange={(event) => setPeriod(Number(event.currentTarget.value))}
                >
                    {[...PERIODS].map(([value, name]) => (
                        <option key={value} value={value}>
                            {name}
                        </option>
                    ))}
                </select>
            </PageHeader>
            <Loaded load={load}>{(report) => <Results report={report} period={period} />}</Loaded>
        </>
    );
}

const REVENUE_COLUMNS: Column<SaleReport["revenue"][number]>[] = [
    { header: "Currency", cell: ({ currency }) => currency.toUpperCase() },
    { header: "Ordered", cell: (row) => money(row.amount, row.currency), numeric: true },
    { header: "Tax in orders", cell: (row) => money(row.tax_amount, row.currency), numeric: true },
    { header: "Refunded", cell: (row) => money(row.refunded_amount, row.currency), numeric: true },
    { header: "Tax in refunds", cell: (row) => money(row.refunded_tax_amount, row.currency), numeric: true },
];

type Amounts = { currency: string; amount: number; refunded_amount: number };
const afterRefunds = (row: Amounts): string => money(row.amount - row.refunded_amount, row.currency);

const TAX_COLUMNS: Column<SaleReport["taxes"][number]>[] = [
    { header: "Country", cell: ({ country, rate }) => country ?? (rate === null ? "Other orders" : "Any") },
    { header: "Rate", cell: ({ rate }) => rate !== null && `${rate}%`, numeric: true },
    { header: "Revenue", cell: afterRefunds, numeric: true },
    {
        header: "Tax",
        cell: (row) => money(row.tax_amount - row.refunded_tax_amount, row.currency),
        numeric: true,
    },
];

const PRODUCT_COLUMNS: Column<SaleReport["products"][number]>[] = [
    { header: "Sold out", cell: ({ sold_out_at }) => sold_out_at && dateTime(sold_out_at) },
    { header: "Sold", cell: (product) => count(product.units_sold), numeric: true },
    { header: "Unsold", cell: (product) => count(product.units_available), numeric: true },
    { header: "Refused", cell: (product) => count(product.refused), numeric: true },
    { header: "On the waitlist", cell: (product) => count(product.waitlisted), numeric: true },
];

function Results({ report, period }: { report: SaleReport; period: number }): JSX.Element {
    const { group, revenue, sold_out_at, seconds_to_sell_out: seconds } = report;
    const title = useSaleTitle(group);
    const products = report.products.map((product) => ({ ...product, id: product.product_id }));
    const shortProducts = products.filter(({ shortfall }) => shortfall > 0);
    return (
        <>
            {report.sale_cancelled && <Notice tone="warning">This sale was cancelled.</Notice>}
            {!report.is_complete && (
                <Notice tone="info">
                    This sale has orders from before the cluster kept reports. The funnel, the charts and the
                    tax leave them out.
                </Notice>
            )}
            {shortProducts.length > 0 && (
                <Notice tone="warning">
                    A count found fewer units than are held and sold. Missing:{" "}
                    {shortProducts
                        .map((product) => `${count(product.shortfall)} × ${distinctName(product, products)}`)
                        .join(", ")}
                    .
                </Notice>
            )}
            <Tiles
                items={[
                    ...revenueTiles(revenue.map((row) => ({ ...row, refunded: row.refunded_amount }))),
                    { label: "Units sold", value: count(report.units_sold) },
                    {
                        label: "Sold out after",
                        value: seconds === null ? "—" : roughDuration(seconds),
                        note: sold_out_at ? dateTime(sold_out_at) : "Not sold out",
                    },
                    abandonmentTile([report]),
                ]}
            />
            <div class="charts">
                <TimelineCharts reports={[report]} scope={title} seconds={period} />
            </div>
            <Funnel reports={[report]} scope={title} />
            {revenue.length > 0 && (
                <Section title="Revenue and tax">
                    <Table
                        label="Revenue and tax"
                        columns={REVENUE_COLUMNS}
                        rows={revenue}
                        rowKey={({ currency }) => currency}
                    />
                </Section>
            )}
            {report.taxes.some(({ rate }) => rate !== null) && (
                <Section title="Tax by country" description="After refunds. The revenue includes the tax.">
                    <Table
                        label="Tax by country"
                        columns={TAX_COLUMNS}
                        rows={report.taxes}
                        rowKey={({ currency, country, rate }) => [currency, country, rate].join()}
                    />
                </Section>
            )}
            {products.some((product) => product.revenue.length > 0) && (
                <Section
                    title="Results by product"
                    description="After refunds, with a share of shipping and tax."
                >
                    <Table
                        label="Results by product"
                        columns={[
                            { header: "Product", cell: (product) => distinctName(product, products) },
                            {
                                header: "Units kept",
                                cell: (product) => count(product.units_kept),
                                numeric: true,
                            },
                            {
                                header: "Revenue",
                                cell: (product) => product.revenue.map(afterRefunds).join(", "),
                                numeric: true,
                            },
                        ]}
                        rows={products}
                        rowKey={({ product_id }) => product_id}
                    />
                </Section>
            )}
            <Section
                title="Demand by product"
                description="A buyer who tries a sold-out product twice is refused twice."
            >
                <Table
                    label="Demand by product"
                    columns={[
                        { header: "Product", cell: (product) => distinctName(product, products) },
                        ...PRODUCT_COLUMNS,
                    ]}
                    rows={products}
                    rowKey={({ product_id }) => product_id}
                    rowHref={({ product_id }) => href(["products", "items", product_id])}
                />
            </Section>
        </>
    );
}

/** Returns the two largest units, such as "3 hours 5 minutes". */
function roughDuration(seconds: number): string {
    return formatDuration(Math.floor(seconds)).split(" ", 4).join(" ") || "Under a second";
}
