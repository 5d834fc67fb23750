//! The gateway's backend for live statistics. It computes them only when clients poll, and caches each result
//! for all clients.

mod cached;
mod scan;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cached::Cached;
use engine::view::Alarms;
use engine::{GroupId, LogTime, ProductFilter, ProductId, Query, ShardId, ShardResponse};
use futures_util::future::BoxFuture;
use gateway::AttemptCounters;
use gateway::port::{AttemptCounts, ClusterAttempts, GroupTotals, SaleTotals, Statistics, Stats};
use node::{Node, attempt_counts};
use tokio::task::spawn_blocking;

/// Minimum time for which a result is cached. It is below the usual poll interval of a second.
const LIFETIME_MIN: Duration = Duration::from_millis(400);
/// Cache time per scanned product. A scan takes about a microsecond per product, so scans use 1% of a CPU
/// however large the catalog is.
const LIFETIME_PER_PRODUCT: Duration = Duration::from_micros(100);
const CACHED_GROUPS_MAX: usize = 256;

pub(super) struct NodeStatistics {
    node: Arc<Node>,
    attempts: Cached<Arc<ClusterAttempts>>,
    all_products: Cached<(SaleTotals, Arc<[GroupTotals]>)>,
    /// The cached totals of each requested group. Groups without products get no entry.
    groups: Mutex<HashMap<GroupId, Arc<Cached<SaleTotals>>>>,
}

/// Makes the gateway's counters available to this node and its peers.
pub(super) fn share_counters(node: &Node, counters: AttemptCounters) {
    node.set_attempt_source(move || {
        let AttemptCounts { started_at, outcomes, latency_buckets } = counters.read();
        attempt_counts::AttemptCounts { started_at, outcomes, latency_buckets }
    });
}

impl NodeStatistics {
    pub(super) fn new(node: &Arc<Node>) -> NodeStatistics {
        let (attempts, all_products, groups) = Default::default();
        NodeStatistics { node: Arc::clone(node), attempts, all_products, groups }
    }

    /// Returns the cache entry of `group`, or `None` if the group has no products.
    fn cache_of(&self, group: &GroupId) -> Option<Arc<Cached<SaleTotals>>> {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        self.node.product_cache().search(&filter, None, 1).first()?;
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        if groups.len() >= CACHED_GROUPS_MAX {
            groups.clear();
        }
        Some(Arc::clone(groups.entry(group.clone()).or_default()))
    }

    async fn stats(&self, group: Option<&GroupId>) -> Option<Stats> {
        let node = || Arc::clone(&self.node);
        let of_group = match group {
            Some(group) => Some((self.cache_of(group)?, group.clone())),
            None => None,
        };
        let of_group = async {
            let (cached, group) = of_group?;
            Some(cached.get(read_group(node(), group)).await)
        };
        let (attempts, (of_all, groups), of_group) = tokio::join!(
            self.attempts.get(read_attempts(node())),
            self.all_products.get(read_all_products(node())),
            of_group
        );
        let alarms = (0..self.node.config().shards).map(|shard| self.node.alarms(ShardId(shard)));
        Some(Stats {
            answered_by: self.node.config().node,
            attempts,
            sale: of_group.unwrap_or(of_all),
            groups,
            alarms: alarms.fold(Alarms::default(), Alarms::saturating_add),
        })
    }
}

impl Statistics for NodeStatistics {
    fn read<'a>(&'a self, group: Option<&'a GroupId>) -> BoxFuture<'a, Option<Stats>> {
        Box::pin(self.stats(group))
    }
}

async fn read_attempts(node: Arc<Node>) -> (Arc<ClusterAttempts>, Duration) {
    let convert = |counts| {
        let attempt_counts::AttemptCounts { started_at, outcomes, latency_buckets } = counts;
        AttemptCounts { started_at, outcomes, latency_buckets }
    };
    let read_at = now();
    let nodes = node.attempt_counts().await.into_iter().map(|(id, counts)| (id, counts.map(convert)));
    (Arc::new(ClusterAttempts { read_at, nodes: nodes.collect() }), LIFETIME_MIN)
}

async fn read_all_products(node: Arc<Node>) -> ((SaleTotals, Arc<[GroupTotals]>), Duration) {
    node.update_access_views().await;
    let access: Vec<_> = (0..node.config().shards).map(|shard| node.access_views(ShardId(shard))).collect();
    let scan = spawn_blocking(move || scan::all(node.product_cache(), &access));
    let (totals, groups) = scan.await.expect("a scan does not panic");
    let lifetime = lifetime(&totals);
    ((totals, groups.into()), lifetime)
}

async fn read_group(node: Arc<Node>, group: GroupId) -> (SaleTotals, Duration) {
    let (shard, name) = (ProductId::from(&group).shard(node.config().shards), group.clone());
    let access = if node.serves_shard(shard) {
        node.inspect(shard, move |engine| engine.access(&name).ok()).await.flatten()
    } else if let Some(Ok(ShardResponse::Access(access))) = node.local_query(shard, Query::Access(name)).await
    {
        Some(*access)
    } else {
        None
    };
    let scan = spawn_blocking(move || scan::group(node.product_cache(), group, access.as_ref()));
    let totals = scan.await.expect("a scan does not panic");
    let lifetime = lifetime(&totals);
    (totals, lifetime)
}

fn lifetime(totals: &SaleTotals) -> Duration {
    LIFETIME_PER_PRODUCT.saturating_mul(totals.products.try_into().unwrap_or(u32::MAX)).max(LIFETIME_MIN)
}

fn now() -> LogTime {
    LogTime(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX))
}
