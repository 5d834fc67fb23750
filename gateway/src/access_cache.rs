//! A short-lived cache of each group's public access state. Any number of clients cost a shard a few local
//! reads per second and group.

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

/// The age at which the next request reads a group again.
const FRESH_FOR: Duration = Duration::from_millis(250);
/// The greatest age that is served during that read. It keeps requests from piling up behind a busy shard.
const STALE_FOR: Duration = Duration::from_secs(1);
/// Without such a reading, requests wait for the read until it has taken this long, and then fail.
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

/// Errors are cached too. Otherwise each waiting request would repeat a read that fails.
type Reading = Result<Arc<PublicAccess>, Problem>;

pub(crate) struct AccessCache {
    /// Has only groups that exist.
    groups: RwLock<HashMap<GroupId, Arc<CachedGroup>>>,
    confirmations: DefaultDirectRateLimiter,
}

#[derive(Default)]
struct CachedGroup {
    last: Mutex<Option<(tokio::time::Instant, Reading)>>,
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
    fn last(&self) -> MutexGuard<'_, Option<(tokio::time::Instant, Reading)>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the caller the group's reader, or returns the time until which to wait for the current one.
    fn try_start_read(&self) -> Result<tokio::sync::MutexGuard<'_, ()>, tokio::time::Instant> {
        let now = tokio::time::Instant::now();
        let mut wait_until = self.wait_until.lock().unwrap_or_else(PoisonError::into_inner);
        let reader = self.reader.try_lock().map_err(|_| wait_until.unwrap_or(now))?;
        *wait_until = Some(now + READ_WAIT_MAX);
        Ok(reader)
    }

    fn younger_than(&self, age: Duration) -> Option<Reading> {
        let last = self.last();
        last.as_ref().filter(|(read_at, _)| read_at.elapsed() < age).map(|(_, reading)| reading.clone())
    }
}

impl PublicAccess {
    fn render(view: AccessView) -> Reading {
        let queue_status = to_json_bytes(&QueueStatusJson::from(&view)).map_err(|_| Problem::internal())?;
        let draw = view.draw.map(|draw| to_json_bytes(&DrawJson::from(&draw)).map(|body| (draw, body)));
        let draw = draw.transpose().map_err(|_| Problem::internal())?;
        Ok(Arc::new(PublicAccess { mode: view.mode, queue_status, draw }))
    }
}

impl<P: Ports> Context<P> {
    /// Returns a group's public state, which can be about a second out of date.
    pub(crate) async fn public_access(&self, group: &GroupId, deadline: Instant) -> Reading {
        let cached = match self.access_cache.find(group) {
            Some(cached) => cached,
            None if self.knows_group(group) => self.access_cache.insert(group),
            None => return Box::pin(self.confirm_with_leader(group, deadline)).await,
        };
        if let Some(reading) = cached.younger_than(FRESH_FOR) {
            return reading;
        }
        let _reader = match (cached.try_start_read(), cached.younger_than(STALE_FOR)) {
            (Ok(reader), _) => reader,
            (Err(_), Some(reading)) => return reading,
            (Err(until), None) => Box::pin(timeout_at(until, cached.reader.lock()))
                .await
                .map_err(|_| SubmitError::Unavailable)?,
        };
        if let Some(reading) = cached.younger_than(FRESH_FOR) {
            return reading;
        }
        // Boxed, so that the future of a cache hit stays small.
        let reading = Box::pin(self.read_access(group, deadline)).await.and_then(PublicAccess::render);
        *cached.last() = Some((tokio::time::Instant::now(), reading.clone()));
        reading
    }

    /// Asks the leader about a group, draw or result that this node does not know, because it may be new. Anonymous
    /// clients can cause this, so above a fixed rate the result is `not_found`.
    pub(crate) async fn confirm_with_leader(&self, group: &GroupId, deadline: Instant) -> Reading {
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
