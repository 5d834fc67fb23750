//! The state of a shard's queues, draws and waitlists, for metrics and statistics. There is one view per
//! product group. A read blocks the shard, so the views are read in steps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::access::{AccessModeKind, AccessView};
use engine::{GroupId, ShardId};
use futures_util::future::join_all;
use raft::peer::PeerRefusal;
use raft::types::LogId;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::peer_call::{Call, call};
use crate::product_cache::ProductCache;
use crate::remote_cache::RemoteShardCache;
use crate::replica::Replica;
use crate::replicas::Replicas;

/// Maximum product groups read in one step. A full step blocks the shard for under a millisecond.
const GROUPS_PER_STEP: usize = 1_024;
/// Bounds on the interval between updates of the views. The interval is the minimum plus one millisecond for
/// each product group that the last update read.
const UPDATE_INTERVAL_MIN: Duration = Duration::from_millis(500);
const UPDATE_INTERVAL_MAX: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of views in one response to another node. Such a response is about a megabyte.
const GROUPS_PER_PAGE: usize = 4_096;
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);

/// The views of a local replica, sorted by group id. Only product groups that have a queue, a draw or a
/// waitlist are included.
#[derive(Default)]
pub(crate) struct AccessViews {
    views: watch::Sender<Arc<[AccessView]>>,
    /// Locked during an update.
    last_update: Mutex<Option<LastUpdate>>,
}

#[derive(Clone, Copy)]
struct LastUpdate {
    applied_log_id: Option<LogId>,
    fresh_until: Instant,
}

/// This node's copy of the views of a shard for which it has no voting replica.
#[derive(Default)]
pub(crate) struct RemoteAccessViews {
    views: watch::Sender<Arc<[AccessView]>>,
    /// The log index at which the views were read. Locked during a fetch.
    read_at_index: Mutex<u64>,
}

// Fetches a page of the state of the replica's waiting rooms, draws and waitlists.
call!(pub(crate) AccessViewsCall = 28: AccessViewsRequest => AccessViewsPage);

#[derive(Encode, Decode)]
pub(crate) struct AccessViewsRequest {
    /// The log index at which the caller's copy of the views was read.
    since_index: u64,
    after_group: Option<GroupId>,
}

#[derive(Encode, Decode)]
pub(crate) struct AccessViewsPage {
    read_at_index: u64,
    /// Sorted by group id. Empty unless `read_at_index` is greater than the request's `since_index`.
    views: Vec<AccessView>,
}

impl RemoteShardCache {
    /// Returns a view of each of the shard's product groups that has a queue, a draw or a waitlist. The views
    /// can be seconds out of date, and much older for a shard that this node does not lead.
    pub fn access_views(&self, shard: ShardId) -> Arc<[AccessView]> {
        let views = match self.replicas.get_serving(shard) {
            Some(replica) => Some(Arc::clone(&replica.access_views.views.borrow())),
            None => self.shard(shard).map(|state| Arc::clone(&state.access_views.views.borrow())),
        };
        views.unwrap_or_default()
    }

    /// Brings [`Self::access_views`] up to date for all shards. A shard without a reachable replica
    /// keeps its previous views.
    pub async fn update_access_views(&self) {
        let shard_count = self.shard_count;
        let updates = (0..shard_count).map(ShardId).map(|shard| async move {
            match self.replicas.get_serving(shard) {
                Some(replica) => refresh_views(&replica, &self.product_cache, shard_count).await,
                None => fetch_remote_views(self, shard).await,
            }
        });
        join_all(updates).await;
    }
}

/// Updates the views of the shards that this node leads, until `stop` is cancelled.
pub(crate) async fn run_view_updates(
    replicas: Replicas,
    product_cache: Arc<ProductCache>,
    shard_count: u16,
    stop: CancellationToken,
) {
    let updates = async {
        loop {
            sleep(POLL_INTERVAL).await;
            for replica in replicas.open_replicas() {
                if replica.leader_info.borrow().is_some() {
                    refresh_views(&replica, &product_cache, shard_count).await;
                }
            }
        }
    };
    stop.run_until_cancelled(updates).await;
}

/// Copies the views from a replica on another node, if they are newer there.
async fn fetch_remote_views(remote_cache: &RemoteShardCache, shard: ShardId) -> Option<()> {
    let cached_views = &remote_cache.shard(shard)?.access_views;
    let mut read_at_index = cached_views.read_at_index.lock().await;
    let mut views = Vec::<AccessView>::new();
    let mut oldest_index = u64::MAX;
    loop {
        let request = AccessViewsRequest {
            since_index: *read_at_index,
            after_group: views.last().map(|view| view.group.clone()),
        };
        let page = remote_cache.call_replica::<AccessViewsCall>(shard, &request, FETCH_TIMEOUT).await?;
        oldest_index = oldest_index.min(page.read_at_index);
        if oldest_index <= *read_at_index {
            return Some(());
        }
        let is_last = page.views.len() < GROUPS_PER_PAGE;
        views.extend(page.views);
        if is_last {
            *read_at_index = oldest_index;
            cached_views.views.send_replace(views.into());
            return Some(());
        }
    }
}

/// Answers another node's request for one page of views ([`AccessViewsCall`]).
pub(crate) async fn handle_views_request(
    replica: &Replica,
    product_cache: &ProductCache,
    shard_count: u16,
    body: &[u8],
) -> Result<Bytes, PeerRefusal> {
    let request = AccessViewsCall::request(body)?;
    if request.after_group.is_none() {
        refresh_views(replica, product_cache, shard_count).await.ok_or(PeerRefusal::Stopping)?;
    }
    let last_update = replica.access_views.last_update.lock().await;
    let read_at_index = last_update.and_then(|last| last.applied_log_id).map_or(0, |applied| applied.index);
    let views = Arc::clone(&replica.access_views.views.borrow());
    let start = views.partition_point(|view| Some(&view.group) <= request.after_group.as_ref());
    let limit = if read_at_index > request.since_index { GROUPS_PER_PAGE } else { 0 };
    let views = views[start..].iter().take(limit).cloned().collect();
    AccessViewsCall::respond(&AccessViewsPage { read_at_index, views })
}

/// Reads the views again, unless they are recent or the shard has not changed. Returns `None` during
/// shutdown.
async fn refresh_views(replica: &Replica, product_cache: &ProductCache, shard_count: u16) -> Option<()> {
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
