//! Fake statistics for the gateway's tests. Node 1 has granted two reservation requests, and node 2 is down.

use std::sync::Arc;

use engine::view::AlarmCounts;
use engine::{GroupId, UnixMillis};
use futures_util::future::BoxFuture;
use gateway::backend_api::{AttemptCounts, ClusterAttemptCounts, LiveStats, SaleTotals, StatsSource};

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
}
