//! Computes live sale statistics for the HTTP gateway. They are computed only when a client polls, and each
//! result is cached for all clients.

mod cached_value;
mod product_scan;
pub(crate) mod sale_list;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api_model::has_ended;
use cached_value::CachedValue;
use engine::ProductStatus;
use engine::access::AccessView;
use engine::limits::SALE_TITLES_PER_PAGE;
use engine::types::quota::units_over_quota;
use engine::view::AlarmCounts;
use engine::view::ProductView;
use engine::{GroupId, ProductFilter, ProductId, ProductName, Query, ShardId, ShardResponse, UnixMillis};
use futures_util::future::{BoxFuture, join_all};
use gateway::ReservationAttemptCounters;
use gateway::backend_api::{
    AttemptCounts, ClusterAttemptCounts, LiveStats, ProductGroupTotals, SaleTotals, StatsSource,
};
use node::Node;
use node::cluster::reservation_attempt_counts;
use product_scan::GroupScan;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Minimum time for which a result is cached. It is shorter than the usual poll interval of one second, so
/// that a lone client gets a new result at each poll.
const CACHE_TTL_MIN: Duration = Duration::from_millis(400);
/// Cache lifetime per product that a result covers. Summing the totals takes about a microsecond per product,
/// so refreshing the cache uses about 1% of a CPU however large the catalog is.
const CACHE_TTL_PER_PRODUCT: Duration = Duration::from_micros(100);
const CACHED_GROUPS_MAX: usize = 256;
const CONCURRENT_READS_MAX: usize = 100;
/// A replica that is stuck must not hold up a list for the sake of its titles.
const REPLICA_WAIT_MAX: Duration = Duration::from_millis(250);

pub(super) struct SaleStatsReader {
    node: Arc<Node>,
    attempt_counts: CachedValue<Arc<ClusterAttemptCounts>>,
    all_product_totals: CachedValue<(SaleTotals, Arc<[ProductGroupTotals]>)>,
    all_groups: CachedValue<Arc<[ProductGroupTotals]>>,
    /// The cached totals of each requested product group. Groups without products get no entry.
    totals_by_product_group: Mutex<HashMap<GroupId, Arc<CachedValue<SaleTotals>>>>,
}

/// Lets this node and its peers read the gateway's counts of reservation requests.
pub(super) fn share_attempt_counters(node: &Node, counters: ReservationAttemptCounters) {
    node.attempt_counts.set(move || {
        let AttemptCounts { started_at, outcomes: counts_by_outcome, latency_buckets } = counters.read();
        reservation_attempt_counts::AttemptCounts { started_at, counts_by_outcome, latency_buckets }
    });
}

impl SaleStatsReader {
    pub(super) fn new(node: &Arc<Node>) -> SaleStatsReader {
        SaleStatsReader {
            node: Arc::clone(node),
            attempt_counts: CachedValue::default(),
            all_product_totals: CachedValue::default(),
            all_groups: CachedValue::default(),
            totals_by_product_group: Mutex::default(),
        }
    }

    /// Returns the cache entry of `group`, or `None` if the group has no products.
    fn group_cache(&self, group: &GroupId) -> Option<Arc<CachedValue<SaleTotals>>> {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        self.node.product_cache.search(&filter, None, 1).first()?;
        let mut groups = self.totals_by_product_group.lock().unwrap_or_else(PoisonError::into_inner);
        if groups.len() >= CACHED_GROUPS_MAX {
            groups.clear();
        }
        Some(Arc::clone(groups.entry(group.clone()).or_default()))
    }

    async fn stats(&self, group: Option<&GroupId>) -> Option<LiveStats> {
        let node = || Arc::clone(&self.node);
        let cache_and_group = match group {
            Some(group) => Some((self.group_cache(group)?, group.clone())),
            None => None,
        };
        let read_group_totals = async {
            let (cached, group) = cache_and_group?;
            Some(cached.get_or_refresh(read_product_group_totals(node(), group)).await)
        };

        let (attempt_counts, (overall_totals, most_active_groups), group_totals) = tokio::join!(
            self.attempt_counts.get_or_refresh(read_attempt_counts(node())),
            self.all_product_totals.get_or_refresh(read_all_product_totals(node())),
            read_group_totals
        );

        let alarms = (0..self.node.config.shard_count)
            .map(|shard| self.node.product_cache.payment_alarm_counts(ShardId(shard)));
        Some(LiveStats {
            responding_node: self.node.config.node,
            attempt_counts,
            sale: group_totals.unwrap_or(overall_totals),
            most_active_groups,
            payment_alarm_counts: alarms.fold(AlarmCounts::default(), AlarmCounts::saturating_add),
        })
    }
}

impl StatsSource for SaleStatsReader {
    fn read<'a>(&'a self, group: Option<&'a GroupId>) -> BoxFuture<'a, Option<LiveStats>> {
        Box::pin(self.stats(group))
    }

    fn group<'a>(&'a self, group: &'a GroupId) -> BoxFuture<'a, Option<ProductGroupTotals>> {
        Box::pin(async {
            let mut groups = scan_groups(&self.node, Some(group.clone()), Vec::new()).await.groups;
            add_units_over_quota(&self.node, &mut groups).await;
            groups.pop()
        })
    }

    fn groups(&self) -> BoxFuture<'_, Arc<[ProductGroupTotals]>> {
        Box::pin(self.all_groups.get_or_refresh(read_all_groups(Arc::clone(&self.node))))
    }
}

async fn read_attempt_counts(node: Arc<Node>) -> (Arc<ClusterAttemptCounts>, Duration) {
    let convert = |counts| {
        let reservation_attempt_counts::AttemptCounts { started_at, counts_by_outcome, latency_buckets } =
            counts;
        AttemptCounts { started_at, outcomes: counts_by_outcome, latency_buckets }
    };
    let read_at = now();
    let counts_by_node = node.attempt_counts.collect(&node.cluster_view).await;
    let nodes = counts_by_node.into_iter().map(|(id, counts)| (id, counts.map(convert)));
    (Arc::new(ClusterAttemptCounts { read_at, nodes: nodes.collect() }), CACHE_TTL_MIN)
}

async fn read_all_product_totals(node: Arc<Node>) -> ((SaleTotals, Arc<[ProductGroupTotals]>), Duration) {
    let GroupScan { mut totals, groups } = scan_groups(&node, None, access_views(&node).await).await;
    let mut groups = product_scan::most_active_groups(groups);
    add_units_over_quota(&node, &mut groups).await;
    totals.units_over_quota =
        groups.iter().filter_map(|group| group.units_over_quota).reduce(u64::saturating_add);
    let ttl = cache_ttl(&totals);
    ((totals, groups.into()), ttl)
}

async fn read_all_groups(node: Arc<Node>) -> (Arc<[ProductGroupTotals]>, Duration) {
    let GroupScan { totals, mut groups } = scan_groups(&node, None, access_views(&node).await).await;
    add_units_over_quota(&node, &mut groups).await;

    let shards = (0..node.config.shard_count).map(|shard| read_titles(&node, ShardId(shard)));
    let mut titles: HashMap<_, _> = join_all(shards).await.into_iter().flatten().collect();
    for group in &mut groups {
        group.title = titles.remove(&group.group);
    }
    (groups.into(), cache_ttl(&totals))
}

/// Returns as many titles as a replica tells in time. The list of sales has product names for the others.
async fn read_titles(node: &Node, shard: ShardId) -> Vec<(GroupId, ProductName)> {
    let mut titles: Vec<(GroupId, ProductName)> = Vec::new();
    while titles.len().is_multiple_of(SALE_TITLES_PER_PAGE) {
        let query = Query::SaleTitles(titles.last().map(|(group, _)| group.clone()));
        match timeout(REPLICA_WAIT_MAX, node.remote_cache.local_query(shard, query)).await {
            Ok(Some(Ok(ShardResponse::SaleTitles(page)))) if !page.is_empty() => titles.extend(page),
            _ => break,
        }
    }
    titles
}

async fn access_views(node: &Node) -> Vec<Arc<[AccessView]>> {
    node.remote_cache.update_access_views().await;
    (0..node.config.shard_count).map(|shard| node.remote_cache.access_views(ShardId(shard))).collect()
}

async fn scan_groups(node: &Node, group: Option<GroupId>, access_views: Vec<Arc<[AccessView]>>) -> GroupScan {
    let cache = Arc::clone(&node.product_cache);
    let scan = spawn_blocking(move || product_scan::scan_groups(&cache, group, &access_views));
    scan.await.expect("a scan does not panic")
}

async fn add_units_over_quota(node: &Node, groups: &mut [ProductGroupTotals]) {
    let mut with_quotas = Vec::from_iter(groups.iter_mut().filter(|group| group.units_over_quota.is_some()));
    for groups in with_quotas.chunks_mut(CONCURRENT_READS_MAX) {
        let reads = groups.iter_mut().map(|it| async {
            // A product that is off sale takes no room in a quota, and none of its units can be bought.
            let now = now();
            let is_offered =
                |product: &ProductView| !has_ended(product, now) && product.status != ProductStatus::Draft;
            let units = read_units_over_quota(node, &it.group, is_offered).await;
            it.units_over_quota = units.map(|units| units + it.unoffered_units + it.closed_units);
        });
        join_all(reads).await;
    }
}

async fn read_product_group_totals(node: Arc<Node>, group: GroupId) -> (SaleTotals, Duration) {
    let shard = ProductId::from(&group).shard(node.config.shard_count);
    let units_over_quota = read_units_over_quota(&node, &group, |_| true).await;
    let queried_group = group.clone();
    let access_view = if node.replicas.serves_shard(shard) {
        node.replicas
            .inspect_shard(shard, move |engine| engine.group_access(&queried_group).ok())
            .await
            .flatten()
    } else if let Some(Ok(ShardResponse::Access(access))) =
        node.remote_cache.local_query(shard, Query::Access(queried_group)).await
    {
        Some(*access)
    } else {
        None
    };

    let scan =
        spawn_blocking(move || product_scan::sum_group(&node.product_cache, group, access_view.as_ref()));
    let totals = SaleTotals { units_over_quota, ..scan.await.expect("a scan does not panic") };
    let ttl = cache_ttl(&totals);
    (totals, ttl)
}

async fn read_units_over_quota(
    node: &Node,
    group: &GroupId,
    counts: impl Fn(&ProductView) -> bool,
) -> Option<u64> {
    let shard = ProductId::from(group).shard(node.config.shard_count);
    let Ok(ShardResponse::Quotas(quotas)) =
        node.remote_cache.local_query(shard, Query::Quotas(group.clone())).await?
    else {
        return None;
    };
    let available_of = |id: &ProductId| {
        node.product_cache.product(id).filter(|it| counts(it)).map_or(0, |product| product.stock.available)
    };
    (!quotas.is_empty()).then(|| units_over_quota(&quotas, &available_of))
}

fn cache_ttl(totals: &SaleTotals) -> Duration {
    CACHE_TTL_PER_PRODUCT
        .saturating_mul(totals.product_count.try_into().unwrap_or(u32::MAX))
        .max(CACHE_TTL_MIN)
}

fn now() -> UnixMillis {
    UnixMillis(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX))
}
