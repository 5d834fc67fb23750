//! Live statistics in JSON.

use std::collections::BTreeMap;

use engine::access::ModeKind;
use engine::view::{OrderStatus, ReservationStatus};
use engine::{Currency, ProductStatus, Revenue, Stock};
use serde::Serialize;
use utoipa::ToSchema;

use crate::api_enum::ApiEnum;
use crate::json::{AsString, Timestamp};
use crate::openapi::ResponseObject;
use crate::port::{Alarms, AttemptCounts, DrawTotals, GroupTotals, QueueTotals, SaleTotals, Stats};
use crate::{attempt_counters, schemas};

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
    /// The IDs of the members that are missing from `nodes`, because they are down, slow or of an older release.
    not_reached: Vec<u64>,
    /// The counters of each node, for all products.
    nodes: Vec<NodeJson<'a>>,
    /// The inclusive upper bound of each latency bucket except the last, in milliseconds.
    latency_bounds_ms: &'a [f64],
    sale: SaleJson<'a>,
    /// Up to 100 groups, whatever the `group` parameter: first those on sale, then the scheduled ones, each by
    /// their number of stock changes.
    groups: Vec<GroupJson<'a>>,
    alarms: Alarms,
}

impl ResponseObject for StatsJson<'_> {}

/// The reservation and purchase requests that a node has answered since it started.
#[derive(Serialize, ToSchema)]
#[schema(as = NodeStats)]
struct NodeJson<'a> {
    /// The node's ID.
    id: u64,
    /// The time at which the counters were zero. It changes when the node restarts.
    #[schema(schema_with = schemas::time)]
    started_at: Timestamp,
    /// The count of each outcome that has occurred: `granted`, `replayed` or an error code.
    /// `shed_before_routing` and `limited_before_routing` count refused requests of any route.
    #[schema(value_type = BTreeMap<String, u64>)]
    attempts: &'a BTreeMap<String, u64>,
    /// The number of requests in each latency bucket, not cumulative. The last is above the last bound.
    latency_buckets: &'a [u64],
}

/// The sum over the products of a group, or over all products, as the answering node has applied them.
#[derive(Serialize, ToSchema)]
#[schema(as = SaleStats)]
struct SaleJson<'a> {
    /// The time at which these figures were read. The more products they cover, the less often they are read.
    #[schema(schema_with = schemas::time)]
    read_at: Timestamp,
    /// The number of products, including archived ones.
    products: u64,
    stock: StockJson,
    reservations: ReservationsJson,
    orders: OrdersJson,
    /// The revenue in each currency that has orders.
    revenue: Vec<RevenueJson<'a>>,
    /// Null unless a group has a queue.
    #[schema(required)]
    queue: Option<QueueTotals>,
    /// The number of entries that wait on waitlists.
    waitlisted: u64,
    /// Null unless a group has a draw.
    #[schema(required)]
    draw: Option<DrawTotals>,
}

/// The units of several products. `available + held + sold` equals `total`.
#[derive(Serialize, ToSchema)]
#[schema(as = StockTotals)]
struct StockJson {
    total: u64,
    available: u64,
    held: u64,
    sold: u64,
}

/// The number of reservations in each status. Finished ones are counted for one day.
#[derive(Serialize, ToSchema)]
#[schema(as = ReservationCounts)]
struct ReservationsJson {
    held: u64,
    paying: u64,
    paid: u64,
    expired: u64,
    cancelled: u64,
}

/// The number of orders in each status, including archived ones.
#[derive(Serialize, ToSchema)]
#[schema(as = OrderCounts)]
struct OrdersJson {
    confirmed: u64,
    partially_refunded: u64,
    refunded: u64,
    cancelled: u64,
}

/// The revenue in one currency, in its smallest unit.
#[derive(Serialize, ToSchema)]
#[schema(as = Revenue)]
struct RevenueJson<'a> {
    #[schema(schema_with = schemas::currency)]
    currency: AsString<'a, Currency>,
    /// The total of all orders that were not cancelled.
    amount: u64,
    /// The refunded part of `amount`.
    refunded: u64,
}

/// The sum over a group's products.
#[derive(Serialize, ToSchema)]
#[schema(as = GroupStats)]
struct GroupJson<'a> {
    #[schema(schema_with = schemas::group)]
    group: &'a str,
    /// The name of the group's first product.
    name: &'a str,
    #[schema(schema_with = schemas::enum_of::<ModeKind>)]
    mode: &'static str,
    /// The first of `open`, `paused`, `frozen`, `sold_out`, `scheduled`, `closed` and `archived` that a product
    /// of the group has.
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    status: &'static str,
    /// The number of products.
    products: u64,
    stock: StockJson,
}

impl<'a> From<&'a Stats> for StatsJson<'a> {
    fn from(stats: &'a Stats) -> StatsJson<'a> {
        let (mut nodes, mut not_reached) = (Vec::new(), Vec::new());
        for (&id, counts) in &stats.attempts.nodes {
            match counts {
                Some(AttemptCounts { started_at, outcomes, latency_buckets }) => {
                    nodes.push(NodeJson {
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
            now: Timestamp(stats.attempts.read_at),
            answered_by: stats.answered_by,
            not_reached,
            nodes,
            latency_bounds_ms: attempt_counters::latency_bounds_ms(),
            sale: SaleJson::from(&stats.sale),
            groups: stats.groups.iter().map(GroupJson::from).collect(),
            alarms: stats.alarms.into(),
        }
    }
}

impl<'a> From<&'a SaleTotals> for SaleJson<'a> {
    fn from(totals: &'a SaleTotals) -> SaleJson<'a> {
        let sales = &totals.sales;
        SaleJson {
            read_at: Timestamp(totals.read_at),
            products: totals.products,
            stock: totals.stock.into(),
            reservations: ReservationsJson {
                held: sales.reservations(ReservationStatus::Held),
                paying: sales.reservations(ReservationStatus::Paying),
                paid: sales.reservations(ReservationStatus::Paid),
                expired: sales.reservations(ReservationStatus::Expired),
                cancelled: sales.reservations(ReservationStatus::Cancelled),
            },
            orders: OrdersJson {
                confirmed: sales.orders(OrderStatus::Confirmed),
                partially_refunded: sales.orders(OrderStatus::PartiallyRefunded),
                refunded: sales.orders(OrderStatus::Refunded),
                cancelled: sales.orders(OrderStatus::Cancelled),
            },
            revenue: sales.revenues().iter().map(RevenueJson::from).collect(),
            queue: totals.queue,
            waitlisted: totals.waitlisted,
            draw: totals.draw,
        }
    }
}

impl From<Stock> for StockJson {
    fn from(Stock { total, available, held, sold, .. }: Stock) -> StockJson {
        StockJson { total, available, held, sold }
    }
}

impl<'a> From<&'a Revenue> for RevenueJson<'a> {
    fn from(revenue: &'a Revenue) -> RevenueJson<'a> {
        RevenueJson {
            currency: AsString(&revenue.currency),
            amount: revenue.ordered,
            refunded: revenue.refunded,
        }
    }
}

impl<'a> From<&'a GroupTotals> for GroupJson<'a> {
    fn from(totals: &'a GroupTotals) -> GroupJson<'a> {
        GroupJson {
            group: &totals.group,
            name: &totals.name,
            mode: totals.mode.api_name(),
            status: totals.status.api_name(),
            products: totals.products,
            stock: totals.stock.into(),
        }
    }
}
