//! The JSON form of the live statistics.

use std::collections::BTreeMap;

use api_model::{AlarmCounts, ApiEnum, CurrencyRevenueJson, StockTotalsJson, schemas};
use engine::ProductStatus;
use engine::access::AccessModeKind;
use engine::view::{OrderStatus, ReservationStatus};
use serde::Serialize;
use utoipa::ToSchema;

use crate::backend_api::{AttemptCounts, DrawTotals, LiveStats, ProductGroupTotals, QueueTotals, SaleTotals};
use crate::handler::openapi::ResponseObject;
use crate::http::json::Timestamp;
use crate::reservations::attempt_counters::latency_bounds_ms;

/// The cluster's request counters and the figures of a sale. Compute rates from the difference between two
/// responses.
#[derive(Serialize, ToSchema)]
#[schema(as = Stats)]
pub(crate) struct StatsJson<'a> {
    /// The time at which the counters in `nodes` were read.
    #[schema(schema_with = schemas::time)]
    now: Timestamp,
    /// The ID of the node that answered.
    answered_by: u64,
    /// The IDs of the nodes that are missing from `nodes` because they are down, slow or on an older release.
    not_reached: Vec<u64>,
    /// The counters of each node, for all products.
    nodes: Vec<NodeStatsJson<'a>>,
    /// The inclusive upper bound of each latency bucket except the last, in milliseconds.
    latency_bounds_ms: &'a [f64],
    sale: SaleStatsJson,
    /// Up to 100 product groups, regardless of the `group` query parameter. Groups on sale come first, then
    /// scheduled groups. Each part is sorted by the number of stock changes.
    groups: Vec<GroupStatsJson<'a>>,
    alarms: AlarmCounts,
}

impl ResponseObject for StatsJson<'_> {}

/// The reservation and purchase requests that a node has answered since it started.
#[derive(Serialize, ToSchema)]
#[schema(as = NodeStats)]
struct NodeStatsJson<'a> {
    /// The node's ID.
    id: u64,
    /// The time at which the counters were zero. It changes when the node restarts.
    #[schema(schema_with = schemas::time)]
    started_at: Timestamp,
    /// The count of each outcome that has occurred: `granted`, `replayed` or an error code. Two keys cover
    /// requests of any route: `shed_before_routing` counts those refused because of overload, and
    /// `limited_before_routing` counts those refused by a rate limit.
    #[schema(value_type = BTreeMap<String, u64>)]
    attempts: &'a BTreeMap<String, u64>,
    /// The number of requests in each latency bucket, not cumulative. The last bucket has no upper bound.
    latency_buckets: &'a [u64],
}

/// The totals of one product group, or of all products, according to the node that answered.
#[derive(Serialize, ToSchema)]
#[schema(as = SaleStats)]
struct SaleStatsJson {
    /// The time at which these figures were read. Figures that cover more products are refreshed less often.
    #[schema(schema_with = schemas::time)]
    read_at: Timestamp,
    /// The number of products, including archived ones.
    products: u64,
    stock: StockTotalsJson,
    reservations: ReservationCountsJson,
    orders: OrderCountsJson,
    /// The revenue in each currency that has orders.
    revenue: Vec<CurrencyRevenueJson>,
    /// The totals of the waiting queues. Null unless a product group has a queue.
    #[schema(required)]
    queue: Option<QueueTotals>,
    /// The number of entries that wait on waitlists.
    waitlisted: u64,
    /// The totals of the draws. Null unless a product group has a draw.
    #[schema(required)]
    draw: Option<DrawTotals>,
}

/// The number of reservations in each status. A finished reservation stays in the count for one day.
#[derive(Serialize, ToSchema)]
#[schema(as = ReservationCounts)]
struct ReservationCountsJson {
    held: u64,
    paying: u64,
    paid: u64,
    expired: u64,
    cancelled: u64,
}

/// The number of orders in each status, including archived ones.
#[derive(Serialize, ToSchema)]
#[schema(as = OrderCounts)]
struct OrderCountsJson {
    confirmed: u64,
    partially_refunded: u64,
    refunded: u64,
    cancelled: u64,
}

/// The totals of one product group.
#[derive(Serialize, ToSchema)]
#[schema(as = GroupStats)]
struct GroupStatsJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    /// The name of the group's first product.
    name: &'a str,
    #[schema(schema_with = schemas::enum_of::<AccessModeKind>)]
    mode: &'static str,
    /// The highest-ranking status among the group's products. From highest to lowest, the ranking is `open`,
    /// `paused`, `frozen`, `sold_out`, `scheduled`, `closed`, `archived`.
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    status: &'static str,
    /// The number of products.
    products: u64,
    stock: StockTotalsJson,
}

impl<'a> From<&'a LiveStats> for StatsJson<'a> {
    fn from(stats: &'a LiveStats) -> StatsJson<'a> {
        let mut nodes = Vec::new();
        let mut not_reached = Vec::new();
        for (&id, counts) in &stats.attempt_counts.nodes {
            match counts {
                Some(AttemptCounts { started_at, outcomes, latency_buckets }) => {
                    nodes.push(NodeStatsJson {
                        id,
                        started_at: Timestamp(*started_at),
                        attempts: outcomes,
                        latency_buckets,
                    });
                }
                None => not_reached.push(id),
            }
        }
        StatsJson {
            now: Timestamp(stats.attempt_counts.read_at),
            answered_by: stats.responding_node,
            not_reached,
            nodes,
            latency_bounds_ms: latency_bounds_ms(),
            sale: SaleStatsJson::from(&stats.sale),
            groups: stats.most_active_groups.iter().map(GroupStatsJson::from).collect(),
            alarms: stats.payment_alarm_counts.into(),
        }
    }
}

impl From<&SaleTotals> for SaleStatsJson {
    fn from(totals: &SaleTotals) -> SaleStatsJson {
        let sales = &totals.sales;
        SaleStatsJson {
            read_at: Timestamp(totals.read_at),
            products: totals.product_count,
            stock: StockTotalsJson::new(totals.stock, totals.units_over_quota),
            reservations: ReservationCountsJson {
                held: sales.reservation_count(ReservationStatus::Held),
                paying: sales.reservation_count(ReservationStatus::Paying),
                paid: sales.reservation_count(ReservationStatus::Paid),
                expired: sales.reservation_count(ReservationStatus::Expired),
                cancelled: sales.reservation_count(ReservationStatus::Cancelled),
            },
            orders: OrderCountsJson {
                confirmed: sales.order_count(OrderStatus::Confirmed),
                partially_refunded: sales.order_count(OrderStatus::PartiallyRefunded),
                refunded: sales.order_count(OrderStatus::Refunded),
                cancelled: sales.order_count(OrderStatus::Cancelled),
            },
            revenue: sales.revenues().iter().map(CurrencyRevenueJson::from).collect(),
            queue: totals.queue,
            waitlisted: totals.waitlisted_count,
            draw: totals.draw,
        }
    }
}

impl<'a> From<&'a ProductGroupTotals> for GroupStatsJson<'a> {
    fn from(totals: &'a ProductGroupTotals) -> GroupStatsJson<'a> {
        GroupStatsJson {
            group: &totals.group,
            name: &totals.first_product_name,
            mode: totals.access_mode().api_name(),
            status: totals.status.api_name(),
            products: totals.product_count,
            stock: StockTotalsJson::new(totals.stock, totals.units_over_quota),
        }
    }
}
