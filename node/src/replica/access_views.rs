//! The state of a shard's queues, draws and waitlists, for metrics and statistics. There is one view per
//! product group. A read blocks the shard, so the views are read in steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::GroupId;
use engine::access::{AccessModeKind, AccessView};
use raft::types::LogId;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

use crate::replica::Replica;
use crate::replica::product_cache::ProductCache;
use crate::replica::replicas::Replicas;

/// Maximum product groups read in one step. A full step blocks the shard for under a millisecond.
const GROUPS_PER_STEP: usize = 1_024;
/// Bounds on the interval between updates of the views. The interval is the minimum plus one millisecond for
/// each product group that the last update read.
const UPDATE_INTERVAL_MIN: Duration = Duration::from_millis(500);
const UPDATE_INTERVAL_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The views of a local replica, sorted by group id. Only product groups that have a queue, a draw or a
/// waitlist are included.
#[derive(Default)]
pub(crate) struct AccessViews {
    pub(crate) views: watch::Sender<Arc<[AccessView]>>,
    /// Locked during an update.
    pub(crate) last_update: Mutex<Option<LastUpdate>>,
}

#[derive(Clone, Copy)]
pub(crate) struct LastUpdate {
    pub(crate) applied_log_id: Option<LogId>,
    fresh_until: Instant,
}

/// Updates the views of the shards that this node leads.
pub(crate) async fn run_view_updates(replicas: Replicas, product_cache: Arc<ProductCache>, shard_count: u16) {
    loop {
        sleep(POLL_INTERVAL).await;
        for replica in replicas.open_replicas() {
            if replica.leader_info.borrow().is_some() {
                refresh_views(&replica, &product_cache, shard_count).await;
            }
        }
    }
}

/// Reads the views again, unless they are recent or the shard has not changed. Returns `None` during
/// shutdown.
pub(crate) async fn refresh_views(
    replica: &Replica,
    product_cache: &ProductCache,
    shard_count: u16,
) -> Option<()> {
    let AccessViews { views: published_views, last_update } = &replica.access_views;
    let mut last_update = last_update.lock().await;
    let applied_log_id = replica.inbox.inspect(|core| core.last_applied()).await?;
    if last_update
        .is_some_and(|last| last.applied_log_id == applied_log_id || Instant::now() < last.fresh_until)
    {
        return Some(());
    }
    // If the previous update found few views, read them all in one call. That call skips the groups without a
    // queue, draw or waitlist, but it blocks the shard until it ends. Many views are therefore read in steps.
    let (views, groups_read) = if last_update.is_some() && published_views.borrow().len() <= GROUPS_PER_STEP {
        let mut views = replica.inbox.inspect(|core| core.engine().all_group_access()).await?;
        views.sort_unstable_by(|one, other| one.group.cmp(&other.group));
        let groups_read = views.len();
        (views, groups_read)
    } else {
        read_views_in_steps(replica, product_cache, shard_count).await?
    };
    let interval = (UPDATE_INTERVAL_MIN + Duration::from_millis(groups_read as u64)).min(UPDATE_INTERVAL_MAX);
    *last_update = Some(LastUpdate { applied_log_id, fresh_until: Instant::now() + interval });
    published_views.send_replace(views.into());
    Some(())
}

/// Visits every group of the shard. Returns the views, and the number of groups visited.
async fn read_views_in_steps(
    replica: &Replica,
    product_cache: &ProductCache,
    shard_count: u16,
) -> Option<(Vec<AccessView>, usize)> {
    let mut views = BTreeMap::new();
    let mut groups_read = 0;
    let mut after_product = None;
    loop {
        let page = product_cache.products(after_product.as_ref(), GROUPS_PER_STEP);
        let Some(last) = page.last() else { return Some((views.into_values().collect(), groups_read)) };
        after_product = Some(last.id.clone());
        let shard_products = page.iter().filter(|product| product.id.shard(shard_count) == replica.shard);
        let mut groups: Vec<GroupId> =
            shard_products.filter_map(|product| product.id.group().parse().ok()).collect();
        groups.dedup();
        groups_read += groups.len();
        let step_views = replica.inbox.inspect(move |core| {
            let views = groups.iter().filter_map(|group| core.engine().group_access(group).ok());
            let is_in_use = |view: &AccessView| {
                view.mode != AccessModeKind::Open || view.draw.is_some() || view.waitlisted_count > 0
            };
            views.filter(is_in_use).collect::<Vec<_>>()
        });
        // Keyed by group, because a group's products can be on several pages.
        views.extend(step_views.await?.into_iter().map(|view| (view.group.clone(), view)));
    }
}
