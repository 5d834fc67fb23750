//! Fake statistics for the gateway's tests. Node 1 has granted two reservation requests, and node 2 is down.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::view::AlarmCounts;
use engine::{GroupId, UnixMillis};
use futures_util::future::BoxFuture;
use gateway::backend_api::{
    AttemptCounts, ClusterAttemptCounts, LiveStats, ProductGroupTotals, SaleTotals, StatsSource,
};

use super::FakeBackend;

impl StatsSource for FakeBackend {
    fn read<'a>(&'a self, group: Option<&'a GroupId>) -> BoxFuture<'a, Option<LiveStats>> {
        let mut sale_totals = SaleTotals::default();
        for shard in &self.state().shards {
            let in_group = |id: &str| group.is_none_or(|group| id == &**group);
            sale_totals.product_count +=
                shard.products().filter(|product| in_group(product.id.group())).count() as u64;
            let views = shard.all_group_access();
            views.iter().filter(|view| in_group(&view.group)).for_each(|view| sale_totals.add_access(view));
        }
        let outcomes = [("granted".to_owned(), 2)].into();
        let counts = AttemptCounts { started_at: UnixMillis(1_000), outcomes, latency_buckets: vec![2, 0] };
        let attempts =
            ClusterAttemptCounts { read_at: UnixMillis(2_000), nodes: [(1, Some(counts)), (2, None)].into() };
        let stats = (group.is_none() || sale_totals.product_count > 0).then(|| LiveStats {
            responding_node: 1,
            attempt_counts: Arc::new(attempts),
            sale: sale_totals,
            most_active_groups: Arc::new([]),
            payment_alarm_counts: AlarmCounts { unsettled: 3, ..AlarmCounts::default() },
        });
        Box::pin(async move { stats })
    }

    fn group<'a>(&'a self, group: &'a GroupId) -> BoxFuture<'a, Option<ProductGroupTotals>> {
        Box::pin(async move { self.groups().await.iter().find(|totals| totals.group == *group).cloned() })
    }

    fn groups(&self) -> BoxFuture<'_, Arc<[ProductGroupTotals]>> {
        let mut groups = BTreeMap::new();
        for shard in &self.state().shards {
            for product in shard.products() {
                let Ok(group) = GroupId::new(product.id.group()) else { continue };
                let totals = groups.entry(group).or_insert_with_key(|group| ProductGroupTotals {
                    title: shard.sale(group).ok().and_then(|sale| sale.settings.title),
                    access: shard.group_access(group).ok().map(Box::new),
                    ..ProductGroupTotals::new(group.clone(), &product)
                });
                totals.add(&product, None, shard.now());
            }
        }
        let groups = groups.into_values().collect();
        Box::pin(async move { groups })
    }
}
