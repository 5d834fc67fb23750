//! Live statistics of a running sale.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_model::{OutlookBuilder, has_ended};
use engine::access::{AccessModeKind, AccessView, DrawPhase};
use engine::view::{AlarmCounts, ProductView};
use engine::{GroupId, PaymentMode, ProductName, ProductStatus, SalesStats, Stock, UnixMillis};
use futures_util::future::BoxFuture;
use serde::Serialize;
use utoipa::ToSchema;

/// The source of live statistics. An implementation must work without a Raft quorum. Serving many callers
/// must cost little more than serving one.
pub trait StatsSource: Send + Sync + 'static {
    /// Returns the statistics. Their `sale` field covers the product group `group`, or all products if
    /// `group` is `None`. Returns `None` if the group has no products.
    fn read<'a>(&'a self, group: Option<&'a GroupId>) -> BoxFuture<'a, Option<LiveStats>>;

    /// Sums a group's products as this node has them now. The result has no `title` and no `access`.
    fn group<'a>(&'a self, group: &'a GroupId) -> BoxFuture<'a, Option<ProductGroupTotals>>;

    /// Returns the totals of all groups, in no particular order. They can be out of date, as the statistics can.
    fn groups(&self) -> BoxFuture<'_, Arc<[ProductGroupTotals]>>;
}

#[derive(Clone, Debug)]
pub struct LiveStats {
    pub responding_node: u64,
    pub attempt_counts: Arc<ClusterAttemptCounts>,
    pub sale: SaleTotals,
    /// The most active product groups, regardless of which group `sale` covers.
    pub most_active_groups: Arc<[ProductGroupTotals]>,
    pub payment_alarm_counts: AlarmCounts,
}

/// The counts of attempts on all nodes.
#[derive(Clone, Debug)]
pub struct ClusterAttemptCounts {
    pub read_at: UnixMillis,
    /// Each node's counters by node id, or `None` if the node did not respond.
    pub nodes: BTreeMap<u64, Option<AttemptCounts>>,
}

/// The reservation and purchase requests that one node has answered since it started.
#[derive(Clone, Debug)]
pub struct AttemptCounts {
    pub started_at: UnixMillis,
    /// Requests per outcome. Outcomes that have not occurred are omitted.
    pub outcomes: BTreeMap<String, u64>,
    /// Requests per latency bucket, not cumulative.
    pub latency_buckets: Vec<u64>,
}

/// Stock, sales and waiting buyers, summed over a set of products.
#[derive(Clone, Debug, Default)]
pub struct SaleTotals {
    pub read_at: UnixMillis,
    pub product_count: u64,
    pub stock: Stock,
    /// The available units for which quotas have no room. `None` without quotas.
    pub units_over_quota: Option<u64>,
    pub sales: SalesStats,
    /// `None` unless one of the product groups has a waiting-room queue.
    pub queue: Option<QueueTotals>,
    pub waitlisted_count: u64,
    /// `None` unless one of the product groups has a draw.
    pub draw: Option<DrawTotals>,
}

/// The counts of one waiting-room queue, or their sums over several queues.
#[derive(Clone, Copy, Debug, Default, Serialize, ToSchema)]
pub struct QueueTotals {
    /// The number of waiting buyers.
    pub waiting: u64,
    /// The number of admitted buyers who currently count against the queue's `max_active` limit.
    pub active: u64,
    /// The number of admissions so far, not counting those made manually by an operator.
    pub admitted_total: u64,
    /// The number of admitted buyers who neither reserved nor bought anything although units were available.
    pub no_show_total: u64,
}

/// The counts of a product group's latest draw, or their sums over several groups.
#[derive(Clone, Copy, Debug, Default, Serialize, ToSchema)]
pub struct DrawTotals {
    /// The number of entries.
    pub entries: u64,
    /// The number of entries that have won so far.
    pub winners: u64,
}

#[derive(Clone, Debug)]
pub struct ProductGroupTotals {
    pub group: GroupId,
    /// The name of the group's first product.
    pub first_product_name: ProductName,
    pub title: Option<ProductName>,
    pub created_at: UnixMillis,
    /// `None` for a group that has never had a queue, a draw or a waitlist.
    pub access: Option<Box<AccessView>>,
    pub status: ProductStatus,
    pub outlook: OutlookBuilder,
    pub product_count: u64,
    pub stock: Stock,
    /// The available units for which quotas have no room. `None` without quotas.
    pub units_over_quota: Option<u64>,
    pub sales: SalesStats,
    /// The most lanes of any product.
    pub lane_count: u16,
    /// The part of `stock.available` that belongs to archived products and drafts.
    pub unoffered_units: u64,
    /// The part that belongs to other products that have closed.
    pub closed_units: u64,
    pub unended: UnendedProducts,
}

/// Counts those of a group's products that buyers may still come for.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnendedProducts {
    pub all: u64,
    pub paused: u64,
    pub without_group_limit: u64,
    pub paid_by_provider: u64,
    pub paid_externally: u64,
}

/// The status of a product group is the first status in this list that any of its products has.
const STATUS_PRECEDENCE: [ProductStatus; 8] = [
    ProductStatus::Open,
    ProductStatus::Paused,
    ProductStatus::Frozen,
    ProductStatus::SoldOut,
    ProductStatus::Scheduled,
    ProductStatus::Closed,
    ProductStatus::Draft,
    ProductStatus::Archived,
];

pub fn status_rank(status: ProductStatus) -> Option<usize> {
    STATUS_PRECEDENCE.iter().position(|listed| *listed == status)
}

pub fn add_stock(sum: &mut Stock, stock: Stock) {
    sum.total = sum.total.saturating_add(stock.total);
    sum.available = sum.available.saturating_add(stock.available);
    sum.held = sum.held.saturating_add(stock.held);
    sum.sold = sum.sold.saturating_add(stock.sold);
    sum.extension.shortfall = sum.shortfall().saturating_add(stock.shortfall());
    sum.version = sum.version.saturating_add(stock.version);
}

impl ProductGroupTotals {
    /// Starts the totals of a group. `first` must still be added.
    pub fn new(group: GroupId, first: &ProductView) -> ProductGroupTotals {
        ProductGroupTotals {
            group,
            first_product_name: first.terms.name.clone(),
            title: None,
            created_at: first.created_at,
            access: None,
            status: first.status,
            outlook: OutlookBuilder::default(),
            product_count: 0,
            stock: Stock::default(),
            units_over_quota: None,
            sales: SalesStats::default(),
            lane_count: 1,
            unoffered_units: 0,
            closed_units: 0,
            unended: UnendedProducts::default(),
        }
    }

    /// For a product in a quota, it sets `units_over_quota` to 0, because only the quotas have the number.
    pub fn add(&mut self, product: &ProductView, sales: Option<&SalesStats>, now: UnixMillis) {
        self.product_count += 1;
        self.created_at = self.created_at.min(product.created_at);
        self.lane_count = self.lane_count.max(product.terms.lane_count);
        if status_rank(product.status) < status_rank(self.status) {
            self.status = product.status;
        }
        self.outlook.add(product, now);

        add_stock(&mut self.stock, product.stock);
        if matches!(product.status, ProductStatus::Archived | ProductStatus::Draft) {
            self.unoffered_units = self.unoffered_units.saturating_add(product.stock.available);
        } else if has_ended(product, now) {
            self.closed_units = self.closed_units.saturating_add(product.stock.available);
        }
        if product.quota_room.is_some() {
            self.units_over_quota = Some(0);
        }
        if let Some(sales) = sales {
            self.sales.add(sales);
        }

        if !has_ended(product, now) && product.status != ProductStatus::Draft {
            let terms = &product.terms;
            let counts = &mut self.unended;
            counts.all += 1;
            counts.paused += u64::from(product.status == ProductStatus::Paused);
            counts.without_group_limit += u64::from(terms.max_per_buyer_in_group.is_none());
            counts.paid_by_provider += u64::from(terms.payment_mode == PaymentMode::Provider);
            counts.paid_externally += u64::from(terms.payment_mode == PaymentMode::External);
        }
    }

    pub fn access_mode(&self) -> AccessModeKind {
        self.access.as_ref().map_or(AccessModeKind::Open, |access| access.mode)
    }
}

impl SaleTotals {
    /// Adds the counts of a product group's queue, draw and waitlists to these totals.
    pub fn add_access(&mut self, access: &AccessView) {
        self.waitlisted_count += access.waitlisted_count;
        if let Some(queue) = &access.queue {
            let sum = self.queue.get_or_insert_default();
            sum.waiting += u64::from(queue.waiting_count);
            sum.active += u64::from(queue.active_count);
            sum.admitted_total += queue.admitted_total;
            sum.no_show_total += queue.no_show_total;
        }
        if let Some(draw) = access.draw.as_ref().filter(|draw| draw.progress.phase != DrawPhase::Purged) {
            let sum = self.draw.get_or_insert_default();
            sum.entries += u64::from(draw.entry_count);
            sum.winners += u64::from(draw.progress.winner_count);
        }
    }
}
