//! The JSON representation of a group's report, which merges the parts of all lanes.

use std::collections::BTreeMap;

use engine::report::{Funnel, ProductReport, ProductReportExtension, ReportView, TaxRateTotal, TaxTotal};
use engine::sale::percent;
use engine::view::OrderStatus;
use engine::{GroupId, SalesStats, UnixMillis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{ApiEnum, schemas, time_text};

/// The results of a group's sale.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Report)]
pub struct ReportJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub since: Option<String>,
    /// False if the group has orders from a release without reports. The funnel, the timeline and the tax lack them.
    pub is_complete: bool,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub opened_at: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub sold_out_at: Option<String>,
    #[schema(required)]
    pub seconds_to_sell_out: Option<f64>,
    pub funnel: FunnelJson,
    pub units_sold: u64,
    pub revenue: Vec<RevenueJson>,
    pub products: Vec<ProductReportJson>,
    /// Totals over time, oldest first and unevenly spaced.
    pub timeline: Vec<TimelinePointJson>,
    /// `revenue` by the country and the rate of its tax.
    #[serde(default)]
    #[schema(required)]
    pub taxes: Vec<TaxJson>,
    #[serde(default)]
    #[schema(required)]
    pub sale_cancelled: bool,
}

/// The orders that were taxed in one country at one rate.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportTax)]
pub struct TaxJson {
    /// Null for orders without `tax_country`.
    #[schema(required)]
    pub country: Option<String>,
    /// In percent. Null for the orders whose tax the group's rates did not determine, and for those of earlier releases.
    #[schema(required)]
    pub rate: Option<f64>,
    #[serde(flatten)]
    pub revenue: RevenueJson,
}

/// A product's share of the orders' totals in one currency, including shipping and tax.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportProductRevenue)]
pub struct ProductRevenueJson {
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    pub amount: u64,
    pub refunded_amount: u64,
}

/// The attempts and reservations since the report's `since`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportFunnel)]
pub struct FunnelJson {
    /// Attempts that were refused as sold out. A buyer who retries counts each time.
    pub refused: u64,
    /// Reservations. Each is one of `ordered`, `expired`, `cancelled` and `open`.
    pub held: u64,
    /// Payment attempts.
    pub checkouts: u64,
    /// Reservations with at least one payment attempt.
    #[schema(value_type = u64)]
    pub started_paying: Option<u64>,
    pub ordered: u64,
    pub expired: u64,
    pub cancelled: u64,
    pub open: u64,
}

/// A sale's money in one currency, in its smallest unit.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportRevenue)]
pub struct RevenueJson {
    #[schema(schema_with = schemas::currency)]
    pub currency: String,
    /// What buyers paid, including shipping and tax.
    pub amount: u64,
    pub refunded_amount: u64,
    pub tax_amount: u64,
    /// Each refund counts in proportion to its order's tax.
    pub refunded_tax_amount: u64,
}

/// The results of one product.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportProduct)]
pub struct ProductReportJson {
    pub product_id: String,
    pub name: String,
    pub units_sold: u64,
    /// The units that are not sold, including held ones.
    pub units_available: u64,
    /// The held and sold units that a count has not found.
    #[serde(default)]
    #[schema(required)]
    pub shortfall: u64,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub sold_out_at: Option<String>,
    pub refused: u64,
    /// The buyers on the waitlist now.
    pub waitlisted: u64,
    /// `units_sold` without the units that were refunded or exchanged, but not restocked.
    #[serde(default)]
    #[schema(required)]
    pub units_kept: u64,
    #[serde(default)]
    #[schema(required)]
    pub revenue: Vec<ProductRevenueJson>,
}

/// The funnel's totals at one time.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = ReportPoint)]
pub struct TimelinePointJson {
    #[schema(schema_with = schemas::time)]
    pub at: String,
    pub refused: u64,
    pub held: u64,
    pub ordered: u64,
    pub expired: u64,
    pub cancelled: u64,
}

impl ReportJson {
    /// `lane_products` has each product once for each of its lanes.
    pub fn new(group: &GroupId, lanes: &[ReportView], mut lane_products: Vec<ProductReport>) -> ReportJson {
        lane_products.sort_by(|a, b| a.id.cmp(&b.id));
        let products = Vec::from_iter(lane_products.chunk_by(|a, b| a.id == b.id).map(merge_product));
        let mut stats = SalesStats::default();
        for lane in lanes.iter() {
            stats.add(&lane.stats);
        }
        let timeline = merge_timelines(lanes);
        let totals = timeline.last().map(|&(_, totals)| totals).unwrap_or_default();
        let Funnel { refused, held, checkouts, ordered, expired, extension: _, cancelled } = totals;
        let started_paying = Some(totals.started_paying());
        let order_count: u64 = OrderStatus::ALL.iter().map(|&status| stats.order_count(status)).sum();
        let is_complete = order_count <= ordered;

        // A presale can start before the opening, and a product without an opening time starts with its first buyer.
        let since = lanes.iter().filter_map(|lane| lane.since).min();
        let opens_at = products.iter().map(|product| product.opens_at).min().filter(|time| time.0 > 0);
        // A product whose quota was filled by others has no time of its own.
        let is_sold_out =
            products.iter().all(|product| product.sold_out_at.is_some() || product.unsold_units == 0);
        let sold_out_at =
            products.iter().filter_map(|product| product.sold_out_at).max().filter(|_| is_sold_out);
        let opened_at = opens_at
            .filter(|&time| sold_out_at.is_none_or(|end| time <= end))
            .or(since.filter(|_| is_complete));

        let revenue = stats.revenues().iter().map(|revenue| {
            let taxes =
                lanes.iter().flat_map(|lane| &lane.taxes).filter(|tax| tax.currency == revenue.currency);
            let sum = |part: fn(&TaxTotal) -> u64| taxes.clone().map(part).fold(0, u64::saturating_add);
            RevenueJson {
                currency: revenue.currency.to_string(),
                amount: revenue.ordered_amount,
                refunded_amount: revenue.refunded_amount,
                tax_amount: sum(|tax| tax.amount),
                refunded_tax_amount: sum(|tax| tax.refunded_amount),
            }
        });
        let revenue = Vec::from_iter(revenue);
        let point = |(at, Funnel { refused, held, ordered, expired, cancelled, .. })| TimelinePointJson {
            at: time_text(at),
            refused,
            held,
            ordered,
            expired,
            cancelled,
        };
        let open = held.saturating_sub(ordered + expired + cancelled);
        ReportJson {
            group: group.to_string(),
            since: since.map(time_text),
            is_complete,
            opened_at: opened_at.map(time_text),
            sold_out_at: sold_out_at.map(time_text),
            seconds_to_sell_out: sold_out_at
                .zip(opened_at)
                .map(|(end, start)| end.since(start).0 as f64 / 1e3),
            funnel: FunnelJson {
                refused,
                held,
                checkouts,
                started_paying,
                ordered,
                expired,
                cancelled,
                open,
            },
            units_sold: products.iter().map(|product| product.sold_units).sum(),
            taxes: split_by_tax_rate(&revenue, lanes),
            sale_cancelled: lanes.iter().any(|lane| lane.extension.is_sale_cancelled),
            revenue,
            products: products.into_iter().map(ProductReportJson::from).collect(),
            timeline: timeline.into_iter().map(point).collect(),
        }
    }
}

/// Returns rows that add up to `revenue`. The last of each currency has what the stored totals lack.
fn split_by_tax_rate(revenue: &[RevenueJson], lanes: &[ReportView]) -> Vec<TaxJson> {
    let mut rows = Vec::new();
    for whole in revenue {
        // A sale with rates has no lanes, so no country and rate occur twice.
        let totals = lanes.iter().flat_map(|lane| &lane.extension.tax_rates);
        let mut rest = whole.clone();
        for total in totals.filter(|total| total.amount > 0 && total.currency.to_string() == whole.currency) {
            let &TaxRateTotal { amount, refunded_amount, tax_amount, refunded_tax_amount, .. } = total;
            rest.amount = rest.amount.saturating_sub(amount);
            rest.refunded_amount = rest.refunded_amount.saturating_sub(refunded_amount);
            rest.tax_amount = rest.tax_amount.saturating_sub(tax_amount);
            rest.refunded_tax_amount = rest.refunded_tax_amount.saturating_sub(refunded_tax_amount);

            let currency = whole.currency.clone();
            rows.push(TaxJson {
                country: total.country.code().map(String::from),
                rate: Some(percent(total.rate)),
                revenue: RevenueJson { currency, amount, refunded_amount, tax_amount, refunded_tax_amount },
            });
        }
        if rest.amount > 0 {
            rows.push(TaxJson { country: None, rate: None, revenue: rest });
        }
    }
    rows
}

impl From<ProductReport> for ProductReportJson {
    fn from(product: ProductReport) -> ProductReportJson {
        let revenues = product.extension.revenues.iter().map(|revenue| ProductRevenueJson {
            currency: revenue.currency.to_string(),
            amount: revenue.ordered_amount,
            refunded_amount: revenue.refunded_amount,
        });
        ProductReportJson {
            product_id: product.id.to_string(),
            name: product.name.to_string(),
            units_sold: product.sold_units,
            units_available: product.unsold_units,
            shortfall: product.extension.shortfall,
            sold_out_at: product.sold_out_at.map(time_text),
            refused: product.refused,
            waitlisted: product.waitlisted,
            units_kept: product.sold_units.saturating_sub(product.extension.given_up_units),
            revenue: revenues.collect(),
        }
    }
}

fn merge_product(lanes: &[ProductReport]) -> ProductReport {
    let sum = |part: fn(&ProductReport) -> u64| lanes.iter().map(part).fold(0, u64::saturating_add);
    let unsold_units = sum(|lane| lane.unsold_units);
    // One lane can run out and be refilled, so its time proves nothing while the product has units.
    let is_conclusive = lanes.len() == 1 || unsold_units == 0;
    let mut stats = SalesStats::default();
    for lane in lanes {
        stats.add_revenues(&lane.extension.revenues);
    }
    ProductReport {
        extension: ProductReportExtension {
            shortfall: lanes[0].extension.shortfall,
            given_up_units: sum(|lane| lane.extension.given_up_units),
            revenues: stats.revenues().to_vec(),
        },
        sold_units: sum(|lane| lane.sold_units),
        unsold_units,
        sold_out_at: lanes.iter().filter_map(|lane| lane.sold_out_at).max().filter(|_| is_conclusive),
        refused: sum(|lane| lane.refused),
        ..lanes[0].clone()
    }
}

/// Returns the totals of all lanes, with at most one point per second.
fn merge_timelines(lanes: &[ReportView]) -> Vec<(UnixMillis, Funnel)> {
    let mut added = BTreeMap::<u64, (UnixMillis, Funnel)>::new();
    for lane in lanes {
        let mut before = Funnel::default();
        for point in &lane.timeline {
            let (at, sum) = added.entry(point.at.0 / 1_000).or_default();
            let growth = point.totals.combine(before, u64::saturating_sub);
            *at = point.at.max(*at);
            *sum = sum.combine(growth, u64::saturating_add);
            before = point.totals;
        }
    }
    let accumulate = |totals: &mut Funnel, (at, added)| {
        *totals = totals.combine(added, u64::saturating_add);
        Some((at, *totals))
    };
    added.into_values().scan(Funnel::default(), accumulate).collect()
}
