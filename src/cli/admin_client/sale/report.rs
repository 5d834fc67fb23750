//! Formats a sale's report.

use std::time::Duration;

use api_model::{FunnelJson, ProductReportJson, ReportJson, RevenueJson, TaxJson, TimelinePointJson};
use catalog::money::format_with_currency;

use crate::admin_client::table::{Table, render_labeled_values};

/// The most rows of the timeline. `--json` has all of it.
const TIMELINE_ROWS_MAX: usize = 12;

pub(super) fn format_report(report: ReportJson) -> String {
    let FunnelJson { refused, held, checkouts, started_paying, ordered, expired, cancelled, open } =
        report.funnel;
    let share = |count: u64| format!("{count} ({:.1}% of holds)", 100.0 * count as f64 / held.max(1) as f64);
    let duration = report.seconds_to_sell_out.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let after = duration.map(|time| match time.as_secs() {
        0..60 => format!(", after {:.1}s", time.as_secs_f64()),
        seconds => format!(", after {}", api_model::format_duration(Duration::from_secs(seconds))),
    });

    let short_products = report.products.iter().filter(|product| product.shortfall > 0);
    let shortfalls = Vec::from_iter(
        short_products.map(|product| format!("{} of {}", product.shortfall, product.product_id)),
    );

    let fields = [
        ("group", Some(report.group)),
        ("sale", report.sale_cancelled.then(|| "cancelled".to_owned())),
        ("opened", report.opened_at),
        (
            "sold out",
            Some(report.sold_out_at.map_or("no".to_owned(), |time| time + &after.unwrap_or_default())),
        ),
        ("units sold", Some(report.units_sold.to_string())),
        ("shortfall", (!shortfalls.is_empty()).then(|| shortfalls.join(", "))),
        ("counted since", report.since),
        (
            "incomplete",
            (!report.is_complete).then(|| "counts and tax lack the orders of an earlier release".to_owned()),
        ),
        ("refused", Some(format!("{refused} attempts, as sold out"))),
        ("holds", Some(held.to_string())),
        ("started paying", started_paying.map(share)),
        ("payment attempts", Some(checkouts.to_string())),
        ("ordered", Some(share(ordered))),
        ("expired", Some(share(expired))),
        ("cancelled", Some(share(cancelled))),
        ("open", Some(share(open))),
    ];
    let fields = render_labeled_values(fields.into_iter().filter_map(|(label, value)| Some((label, value?))));

    let mut revenue = Table::new(["revenue", "refunded", "after refunds", "tax", "refunded tax"]);
    for RevenueJson { currency, amount, refunded_amount, tax_amount, refunded_tax_amount } in &report.revenue
    {
        let net = amount.saturating_sub(*refunded_amount);
        let [amount, refunded, net, tax, refunded_tax] =
            [*amount, *refunded_amount, net, *tax_amount, *refunded_tax_amount]
                .map(|amount| format_with_currency(amount, currency));
        revenue.push_row([&amount, &refunded, &net, &tax, &refunded_tax]);
    }

    let taxes = report.taxes.iter().any(|row| row.rate.is_some()).then(|| format_taxes(&report.taxes));
    let headings =
        ["product", "name", "sold", "left", "refused", "waitlisted", "sold out", "kept", "after refunds"];
    let mut products = Table::new(headings);
    for ProductReportJson {
        product_id,
        name,
        units_sold,
        units_available,
        shortfall: _,
        sold_out_at,
        refused,
        waitlisted,
        units_kept,
        revenue,
    } in report.products
    {
        let sold_out_at = sold_out_at.unwrap_or_default();
        let net = revenue
            .iter()
            .map(|it| format_with_currency(it.amount.saturating_sub(it.refunded_amount), &it.currency));
        products.push_row([
            &product_id,
            &name,
            &units_sold,
            &units_available,
            &refused,
            &waitlisted,
            &sold_out_at,
            &units_kept,
            &Vec::from_iter(net).join(", "),
        ]);
    }

    let mut timeline = Table::new(["totals at", "refused", "holds", "ordered", "expired"]);
    let step = report.timeline.len().div_ceil(TIMELINE_ROWS_MAX).max(1);
    for TimelinePointJson { at, refused, held, ordered, expired, .. } in
        report.timeline.iter().rev().step_by(step).rev()
    {
        timeline.push_row([at, refused, held, ordered, expired]);
    }

    let parts =
        [fields, revenue.render()].into_iter().chain(taxes).chain([products.render(), timeline.render()]);
    Vec::from_iter(parts).join("\n\n")
}

fn format_taxes(taxes: &[TaxJson]) -> String {
    let mut table = Table::new(["taxed in", "rate", "revenue after refunds", "tax after refunds"]);
    for TaxJson { country, rate, revenue } in taxes {
        let net =
            |amount: u64, refunded| format_with_currency(amount.saturating_sub(refunded), &revenue.currency);
        table.push_row([
            &country.as_deref().unwrap_or(if rate.is_some() { "any" } else { "other" }),
            &rate.map(|rate| format!("{rate}%")).unwrap_or_default(),
            &net(revenue.amount, revenue.refunded_amount),
            &net(revenue.tax_amount, revenue.refunded_tax_amount),
        ]);
    }
    table.render()
}
