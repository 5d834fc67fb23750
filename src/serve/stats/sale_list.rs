//! Lists the sales for the cluster's status. It reads only this node's copies, so it works without a quorum.

use std::sync::Arc;
use std::time::Duration;

use api_model::{SaleShard, SaleStatus, ShardStatus};
use engine::{GroupId, ProductId, Query, ShardResponse};
use futures_util::future::join_all;
use node::Node;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::cached_value::CachedValue;
use super::product_scan::{self, GroupScan};

/// A replica that is stuck must not hold up the status.
const TITLE_WAIT_MAX: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(crate) struct SaleListReader {
    all_groups: CachedValue<Arc<SaleList>>,
}

pub(crate) struct SaleList {
    scan: GroupScan,
    /// The title of each listed group.
    titles: Vec<Option<String>>,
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
    pub(crate) fn group_count(&self) -> usize {
        self.scan.group_count
    }

    pub(crate) fn statuses(&self, shards: &[ShardStatus]) -> Vec<SaleStatus> {
        let statuses = self.scan.listed.iter().zip(&self.titles).map(|(totals, title)| {
            let lane_count = self.scan.lane_counts.get(&*totals.group).copied().unwrap_or(1);
            SaleStatus {
                group: totals.group.to_string(),
                title: title.clone(),
                name: totals.first_product_name.to_string(),
                status: totals.status.into(),
                shards: SaleShard::of_lanes(&ProductId::from(&totals.group), lane_count, shards),
            }
        });
        statuses.collect()
    }
}

async fn read_list(node: Arc<Node>, group: Option<GroupId>) -> (Arc<SaleList>, Duration) {
    let cache = Arc::clone(&node.product_cache);
    let scan = spawn_blocking(move || product_scan::scan_groups(&cache, group));
    let scan = scan.await.expect("a scan does not panic");

    let titles = join_all(scan.listed.iter().map(|totals| read_title(&node, totals.group.clone()))).await;
    let ttl = super::cache_ttl(&scan.totals);
    (Arc::new(SaleList { scan, titles }), ttl)
}

async fn read_title(node: &Node, group: GroupId) -> Option<String> {
    let shard = ProductId::from(&group).shard(node.config.shard_count);
    let response = node.replicas.inspect_shard(shard, move |engine| engine.query(&Query::Sale(group)));
    match timeout(TITLE_WAIT_MAX, response).await {
        Ok(Some(Ok(ShardResponse::Sale(sale)))) => sale.settings.title.as_deref().map(String::from),
        _ => None,
    }
}
