//! Copies the views of queues, draws and waitlists from a replica on another node.

use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use engine::access::AccessView;
use engine::{GroupId, ShardId};
use futures_util::future::join_all;
use raft::peer::PeerRefusal;
use tokio::sync::{Mutex, watch};

use crate::base::peer_call::{Call, call};
use crate::reads::remote_cache::RemoteShardCache;
use crate::replica::Replica;
use crate::replica::access_views::refresh_views;
use crate::replica::product_cache::ProductCache;

/// Maximum number of views in one response to another node. Such a response is about a megabyte.
const GROUPS_PER_PAGE: usize = 4_096;

const FETCH_TIMEOUT: Duration = Duration::from_secs(1);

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

/// This node's copy of the views of a shard for which it has no voting replica.
#[derive(Default)]
pub(crate) struct RemoteAccessViews {
    views: watch::Sender<Arc<[AccessView]>>,
    /// The log index at which the views were read. Locked during a fetch.
    read_at_index: Mutex<u64>,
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

    /// Brings [`Self::access_views`] up to date for all shards. A shard without a reachable replica keeps its
    /// previous views.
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
