//! Lists the sales for the cluster's status. It reads only this node's copies, so it works without a quorum.

use std::sync::Arc;
use std::time::Duration;

use api_model::{SaleShard, SaleStatus, ShardStatus};
use engine::lanes::lane_shard;
use engine::{GroupId, ProductId, ProductName, Query, ShardResponse};
use futures_util::future::join_all;
use gateway::backend_api::ProductGroupTotals;
use node::Node;
use tokio::time::timeout;

use super::cached_value::CachedValue;
use super::product_scan::{self, GroupScan};

#[derive(Default)]
pub(crate) struct SaleListReader {
    all_groups: CachedValue<Arc<SaleList>>,
}

pub(crate) struct SaleList {
    listed: Vec<ProductGroupTotals>,
    pub(crate) group_count: usize,
    /// For each shard, the groups with stock on it that have not ended.
    pub(crate) sales_per_shard: Vec<u64>,
}

impl SaleListReader {
    pub(crate) async fn read(&self, node: &Arc<Node>, group: Option<GroupId>) -> Arc<SaleList> {
        match group {
            Some(_) => read_list(Arc::clone(node), group).await.0,
            None => self.all_groups.get_or_refresh(read_list(Arc::clone(node), None)).await,
        }
    }
}

impl SaleList {
    pub(crate) fn statuses(&self, shards: &[ShardStatus]) -> Vec<SaleStatus> {
        let statuses = self.listed.iter().map(|totals| SaleStatus {
            group: totals.group.to_string(),
            title: totals.title.as_deref().map(String::from),
            name: totals.first_product_name.to_string(),
            status: totals.status.into(),
            shards: SaleShard::of_lanes(&ProductId::from(&totals.group), totals.lane_count, shards),
        });
        statuses.collect()
    }
}

async fn read_list(node: Arc<Node>, group: Option<GroupId>) -> (Arc<SaleList>, Duration) {
    let GroupScan { totals, groups } = super::scan_groups(&node, group, Vec::new()).await;

    let shard_count = node.config.shard_count;
    let mut sales_per_shard = vec![0; shard_count.into()];
    for group in groups.iter().filter(|group| group.unended.all > 0) {
        let product = ProductId::from(&group.group);
        for lane in 0..group.lane_count.min(shard_count) {
            sales_per_shard[usize::from(lane_shard(&product, lane, shard_count).0)] += 1;
        }
    }

    let group_count = groups.len();
    let mut listed = product_scan::most_active_groups(groups);
    join_all(listed.iter_mut().map(|it| async { it.title = read_title(&node, it.group.clone()).await }))
        .await;
    (Arc::new(SaleList { listed, group_count, sales_per_shard }), super::cache_ttl(&totals))
}

async fn read_title(node: &Node, group: GroupId) -> Option<ProductName> {
    let shard = ProductId::from(&group).shard(node.config.shard_count);
    let response = node.replicas.inspect_shard(shard, move |engine| engine.query(&Query::Sale(group)));
    match timeout(super::REPLICA_WAIT_MAX, response).await {
        Ok(Some(Ok(ShardResponse::Sale(sale)))) => sale.settings.title,
        _ => None,
    }
}
