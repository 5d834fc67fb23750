//! A short-lived cache of each product group's public access state: its mode, and the status of its queue or
//! draw (lottery). However many clients poll a group, its shard serves only a few local reads per second.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use engine::access::{AccessView, DrawView, ModeKind};
use engine::{GroupId, ProductFilter, ProductId, Query};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use tokio::time::timeout_at;

use crate::backend::Ports;
use crate::context::{Context, with_deadline};
use crate::json::to_json_bytes;
use crate::port::{Inventory, SubmitError};
use crate::problem::Problem;
use crate::responses::expect_access;
use crate::view::{DrawJson, QueueStatusJson};

/// The age at which a cached result is stale, so that the next request refreshes it.
const FRESH_FOR: Duration = Duration::from_millis(250);
/// Maximum age of a cached result that is served while another request refreshes it. Serving stale results
/// keeps requests from piling up behind a busy shard.
const STALE_AGE_MAX: Duration = Duration::from_secs(1);
/// How long after the start of a refresh other requests stop waiting for it and fail. They wait only if no
/// cached result is younger than [`STALE_AGE_MAX`].
const READ_WAIT_MAX: Duration = Duration::from_millis(500);
const GROUPS_MAX: usize = 16_384;
/// The rate at which this node asks leaders on behalf of anonymous clients.
const CONFIRMATIONS_PER_SECOND: NonZeroU32 = NonZeroU32::new(20).expect("20 is not zero");

/// A group's public response bodies.
pub(crate) struct PublicAccess {
    pub(crate) mode: ModeKind,
    pub(crate) queue_status: Bytes,
    pub(crate) draw: Option<(DrawView, Bytes)>,
}

/// The result of result a group's state. Errors are cached too; otherwise each waiting request would repeat
/// a read that fails.
type ReadResult = Result<Arc<PublicAccess>, Problem>;

pub(crate) struct AccessCache {
    /// Contains only groups that exist.
    groups: RwLock<HashMap<GroupId, Arc<CachedGroup>>>,
    /// Rate limit of [`Context::confirm_with_leader`].
    confirmations: DefaultDirectRateLimiter,
}

#[derive(Default)]
struct CachedGroup {
    /// The time and result of the latest read.
    last: Mutex<Option<(tokio::time::Instant, ReadResult)>>,
    /// Held by the one request that reads the group.
    reader: tokio::sync::Mutex<()>,
    /// The time until which other requests wait for `reader`.
    wait_until: Mutex<Option<tokio::time::Instant>>,
}

impl Default for AccessCache {
    fn default() -> AccessCache {
        let confirmations = RateLimiter::direct(Quota::per_second(CONFIRMATIONS_PER_SECOND));
        AccessCache { groups: RwLock::default(), confirmations }
    }
}

impl AccessCache {
    fn find(&self, group: &GroupId) -> Option<Arc<CachedGroup>> {
        self.groups.read().unwrap_or_else(PoisonError::into_inner).get(group).cloned()
    }

    fn insert(&self, group: &GroupId) -> Arc<CachedGroup> {
        let mut groups = self.groups.write().unwrap_or_else(PoisonError::into_inner);
        // Entries expire so soon that choosing which ones to keep would gain nothing.
        if groups.len() >= GROUPS_MAX {
            groups.clear();
        }
        Arc::clone(groups.entry(group.clone()).or_default())
    }
}

impl CachedGroup {
    fn last(&self) -> MutexGuard<'_, Option<(tokio::time::Instant, ReadResult)>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the caller the group's reader. If another request is the reader, returns the time until which to
    /// wait for it.
    fn try_start_read(&self) -> Result<tokio::sync::MutexGuard<'_, ()>, tokio::time::Instant> {
        let now = tokio::time::Instant::now();
        let mut wait_until = self.wait_until.lock().unwrap_or_else(PoisonError::into_inner);
        let reader = self.reader.try_lock().map_err(|_| wait_until.unwrap_or(now))?;
        *wait_until = Some(now + READ_WAIT_MAX);
        Ok(reader)
    }

    fn younger_than(&self, age: Duration) -> Option<ReadResult> {
        let last = self.last();
        last.as_ref().filter(|(read_at, _)| read_at.elapsed() < age).map(|(_, result)| result.clone())
    }
}

impl PublicAccess {
    fn render(view: AccessView) -> ReadResult {
        let queue_status = to_json_bytes(&QueueStatusJson::from(&view)).map_err(|_| Problem::internal())?;
        let draw = view.draw.map(|draw| to_json_bytes(&DrawJson::from(&draw)).map(|body| (draw, body)));
        let draw = draw.transpose().map_err(|_| Problem::internal())?;
        Ok(Arc::new(PublicAccess { mode: view.mode, queue_status, draw }))
    }
}

impl<P: Ports> Context<P> {
    /// Returns a group's public state, which can be about a second out of date.
    pub(crate) async fn public_access(&self, group: &GroupId, deadline: Instant) -> ReadResult {
        let cached = match self.access_cache.find(group) {
            Some(cached) => cached,
            None if self.knows_group(group) => self.access_cache.insert(group),
            None => return Box::pin(self.confirm_with_leader(group, deadline)).await,
        };
        if let Some(result) = cached.younger_than(FRESH_FOR) {
            return result;
        }
        let _reader = match (cached.try_start_read(), cached.younger_than(STALE_AGE_MAX)) {
            (Ok(reader), _) => reader,
            (Err(_), Some(result)) => return result,
            (Err(until), None) => Box::pin(timeout_at(until, cached.reader.lock()))
                .await
                .map_err(|_| SubmitError::Unavailable)?,
        };
        if let Some(result) = cached.younger_than(FRESH_FOR) {
            return result;
        }
        // Boxed, so that the future of a cache hit stays small.
        let result = Box::pin(self.read_access(group, deadline)).await.and_then(PublicAccess::render);
        *cached.last() = Some((tokio::time::Instant::now(), result.clone()));
        result
    }

    /// Reads a group's state from the leader. Use it if this node does not know a group, a draw or a draw's
    /// result, which may be too new to have reached this node. Anonymous clients can trigger the call, so
    /// above a fixed rate it returns `not_found`.
    pub(crate) async fn confirm_with_leader(&self, group: &GroupId, deadline: Instant) -> ReadResult {
        self.access_cache.confirmations.check().map_err(|_| Problem::not_found())?;
        PublicAccess::render(self.access_from_leader(group, deadline).await?)
    }

    pub(crate) async fn access_from_leader(
        &self,
        group: &GroupId,
        deadline: Instant,
    ) -> Result<AccessView, Problem> {
        let shard = self.shard_of(&ProductId::from(group));
        Ok(*expect_access(self.query(shard, Query::Access(group.clone()), deadline).await?)?)
    }

    fn knows_group(&self, group: &GroupId) -> bool {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        !self.ports.inventory().products(&filter, None, 1).is_empty()
    }

    async fn read_access(&self, group: &GroupId, deadline: Instant) -> Result<AccessView, Problem> {
        let shard = self.shard_of(&ProductId::from(group));
        let local = self.ports.access().local_query(shard, Query::Access(group.clone()));
        match with_deadline(deadline, local).await.flatten() {
            Some(Ok(response)) => Ok(*expect_access(response)?),
            Some(Err(_)) | None => self.access_from_leader(group, deadline).await,
        }
    }
}
