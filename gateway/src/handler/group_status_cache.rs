//! A short-lived cache of each product group's public status: whether it is sold openly, by queue or by
//! draw, and the state of that queue or draw. However many clients poll a group, this node reads the status
//! from the group's shard only a few times per second.

use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use api_model::DrawJson;
use bytes::Bytes;
use engine::access::{AccessView, DrawView};
use engine::sale::SaleView;
use engine::{GroupId, ProductFilter, ProductId, ProductStatus, Query, ShardId, ShardResponse};
use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};
use tokio::time::timeout_at;

use super::context::{HandlerContext, with_deadline};
use super::queue_progress::queue_status_json;
use super::responses::{expect_access, expect_sale};
use crate::backend_api::SubmitError;
use crate::http::json::to_json_bytes;
use crate::http::problem::Problem;

/// The age at which a cached result is stale, so that the next request refreshes it.
const FRESH_AGE_MAX: Duration = Duration::from_millis(250);
/// Maximum age of a cached result that is served while another request refreshes it. Serving stale results
/// keeps requests from piling up behind a busy shard.
const STALE_AGE_MAX: Duration = Duration::from_secs(1);
/// How long other requests wait for a refresh before they fail, measured from the start of the refresh. They
/// wait only if no cached result is younger than [`STALE_AGE_MAX`].
const REFRESH_WAIT_MAX: Duration = Duration::from_millis(500);
const CACHED_GROUPS_MAX: usize = 16_384;
/// The units of a larger group are not counted, because that would occupy an HTTP thread.
const COUNTED_PRODUCTS_MAX: usize = 5_000;
/// The maximum rate at which this node queries shard leaders on behalf of anonymous clients.
const LEADER_READS_PER_SECOND: NonZeroU32 = NonZeroU32::new(20).expect("20 is not zero");

/// A product group's status, with the JSON response bodies already serialized.
pub(crate) struct PublicGroupStatus {
    pub(crate) access: AccessView,
    /// The defaults if the sale page is off.
    pub(crate) sale: SaleView,
    pub(crate) has_codes: bool,
    pub(crate) queue_status_json: Bytes,
    pub(crate) draw_view_and_json: Option<(DrawView, Bytes)>,
}

/// The result of reading a group's status. Errors are cached too; otherwise each waiting request would repeat
/// a read that fails.
type ReadResult = Result<Arc<PublicGroupStatus>, Problem>;

pub(crate) struct GroupStatusCache {
    /// Contains only groups that exist.
    groups: RwLock<HashMap<GroupId, Arc<CachedGroup>>>,
    /// Rate limit of [`HandlerContext::admit_anonymous_read`].
    leader_read_limiter: DefaultDirectRateLimiter,
}

#[derive(Default)]
struct CachedGroup {
    /// The time and result of the latest read.
    last_read: RwLock<Option<(tokio::time::Instant, ReadResult)>>,
    /// Held by the one request that is refreshing `last_read`.
    refresh_lock: tokio::sync::Mutex<()>,
    /// The time until which other requests wait for `refresh_lock`.
    wait_until: Mutex<Option<tokio::time::Instant>>,
    /// The time and result of the latest [`HandlerContext::unsold_units`].
    unsold_units: RwLock<Option<(tokio::time::Instant, u64)>>,
    /// A cancellation is final, so this does not expire.
    is_cancelled: AtomicBool,
}

impl Default for GroupStatusCache {
    fn default() -> GroupStatusCache {
        let leader_read_limiter = RateLimiter::direct(Quota::per_second(LEADER_READS_PER_SECOND));
        GroupStatusCache { groups: RwLock::default(), leader_read_limiter }
    }
}

impl GroupStatusCache {
    fn find(&self, group: &GroupId) -> Option<Arc<CachedGroup>> {
        self.groups.read().unwrap_or_else(PoisonError::into_inner).get(group).cloned()
    }

    fn insert(&self, group: &GroupId) -> Arc<CachedGroup> {
        let mut groups = self.groups.write().unwrap_or_else(PoisonError::into_inner);
        // Clear the whole cache: entries expire so soon that choosing which ones to keep would gain nothing.
        if groups.len() >= CACHED_GROUPS_MAX {
            groups.clear();
        }
        Arc::clone(groups.entry(group.clone()).or_default())
    }
}

impl CachedGroup {
    /// Takes `refresh_lock`. If another request holds the lock, returns the time at which to stop waiting.
    fn try_start_refresh(&self) -> Result<tokio::sync::MutexGuard<'_, ()>, tokio::time::Instant> {
        let now = tokio::time::Instant::now();
        let mut wait_until = self.wait_until.lock().unwrap_or_else(PoisonError::into_inner);
        let refresh_guard = self.refresh_lock.try_lock().map_err(|_| wait_until.unwrap_or(now))?;
        *wait_until = Some(now + REFRESH_WAIT_MAX);
        Ok(refresh_guard)
    }

    fn result_if_younger_than(&self, age: Duration) -> Option<ReadResult> {
        let last = self.last_read.read().unwrap_or_else(PoisonError::into_inner);
        last.as_ref().filter(|(read_at, _)| read_at.elapsed() < age).map(|(_, result)| result.clone())
    }
}

impl PublicGroupStatus {
    fn render(view: AccessView, sale: Option<(SaleView, bool)>, context: &HandlerContext) -> ReadResult {
        let (sale, has_codes) = sale.unwrap_or_else(|| (SaleView::unset(&view.group), false));
        let units = if view.queue.is_some() { context.unsold_units(&view.group) } else { 0 };
        let queue_status_json =
            to_json_bytes(&queue_status_json(&view, units)).map_err(|_| Problem::internal())?;
        let draw =
            view.draw.clone().map(|draw| to_json_bytes(&DrawJson::from(&draw)).map(|body| (draw, body)));
        let draw_view_and_json = draw.transpose().map_err(|_| Problem::internal())?;
        Ok(Arc::new(PublicGroupStatus {
            access: view,
            sale,
            has_codes,
            queue_status_json,
            draw_view_and_json,
        }))
    }
}

impl HandlerContext {
    /// Returns a group's public status, which can be about a second out of date.
    pub(crate) async fn public_group_status(&self, group: &GroupId, deadline: Instant) -> ReadResult {
        let cached = match self.group_status_cache.find(group) {
            Some(cached) => cached,
            None if self.has_group_locally(group) => self.group_status_cache.insert(group),
            None => return Box::pin(self.group_status_from_leader(group, deadline)).await,
        };
        if let Some(result) = cached.result_if_younger_than(FRESH_AGE_MAX) {
            return result;
        }
        let _refresh_guard = match (cached.try_start_refresh(), cached.result_if_younger_than(STALE_AGE_MAX))
        {
            (Ok(refresh_guard), _) => refresh_guard,
            (Err(_), Some(result)) => return result,
            (Err(until), None) => Box::pin(timeout_at(until, cached.refresh_lock.lock()))
                .await
                .map_err(|_| SubmitError::Unavailable)?,
        };
        if let Some(result) = cached.result_if_younger_than(FRESH_AGE_MAX) {
            return result;
        }
        // Boxed, so that the future of a cache hit stays small.
        let previous = cached.result_if_younger_than(Duration::MAX).and_then(Result::ok);
        let result = Box::pin(self.read_status(group, previous, deadline)).await;
        *cached.last_read.write().unwrap_or_else(PoisonError::into_inner) =
            Some((tokio::time::Instant::now(), result.clone()));
        result
    }

    /// Reads a group's status from the shard's leader. Use it if this node lacks a group, a draw or a draw's
    /// result, because the data may not have been replicated here yet. The call is rate limited, because
    /// anonymous clients can trigger it. Calls beyond [`LEADER_READS_PER_SECOND`] fail with `not_found`.
    pub(crate) async fn group_status_from_leader(&self, group: &GroupId, deadline: Instant) -> ReadResult {
        if !self.admit_anonymous_read() {
            return Err(Problem::not_found());
        }
        let view = self.access_from_leader(group, deadline).await?;
        PublicGroupStatus::render(view, self.read_sale(group, deadline).await, self)
    }

    /// Returns whether this node may now ask a leader on behalf of an anonymous client.
    pub(crate) fn admit_anonymous_read(&self) -> bool {
        self.group_status_cache.leader_read_limiter.check().is_ok()
    }

    pub(crate) async fn access_from_leader(
        &self,
        group: &GroupId,
        deadline: Instant,
    ) -> Result<AccessView, Problem> {
        let shard = self.shard_of(&ProductId::from(group));
        Ok(*expect_access(self.query(shard, Query::Access(group.clone()), deadline).await?)?)
    }

    /// Returns a recent upper bound on the available and held units that the group's sale can still hand out, or
    /// `u64::MAX` if this node cannot tell.
    pub(crate) fn unsold_units(&self, group: &GroupId) -> u64 {
        let cached =
            self.group_status_cache.find(group).unwrap_or_else(|| self.group_status_cache.insert(group));
        let is_fresh = |(counted_at, _): &(tokio::time::Instant, u64)| counted_at.elapsed() < FRESH_AGE_MAX;
        let last = *cached.unsold_units.read().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, units)) = last.filter(is_fresh) {
            return units;
        }

        // Another thread may have counted meanwhile.
        let mut last = cached.unsold_units.write().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, units)) = last.filter(is_fresh) {
            return units;
        }

        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        let products = self.backend.shard_client.cached_products(&filter, None, COUNTED_PRODUCTS_MAX);
        let on_sale = products.iter().filter(|it| {
            it.details.is_public() && !matches!(it.status, ProductStatus::Closed | ProductStatus::Archived)
        });
        let units = on_sale.map(|product| product.room().unsold).fold(0, u64::saturating_add);
        let is_complete = (1..COUNTED_PRODUCTS_MAX).contains(&products.len());
        last.insert((tokio::time::Instant::now(), if is_complete { units } else { u64::MAX })).1
    }

    /// Returns whether the sale of a group whose status was just read is known to be cancelled.
    pub(crate) async fn is_sale_cancelled(&self, group: &GroupId, deadline: Instant) -> bool {
        let Some(cached) = self.group_status_cache.find(group) else { return false };
        let shard = self.shard_of(&ProductId::from(group));
        if !cached.is_cancelled.load(Ordering::Relaxed)
            && self.admit_anonymous_read()
            && let Ok(ShardResponse::Cancellation(view)) =
                self.query_nearest(shard, Query::Cancellation(group.clone()), deadline).await
        {
            cached.is_cancelled.fetch_or(view.cancelled_at.is_some(), Ordering::Relaxed);
        }
        cached.is_cancelled.load(Ordering::Relaxed)
    }

    fn has_group_locally(&self, group: &GroupId) -> bool {
        let filter = ProductFilter { sku: None, group: Some(group.clone()) };
        !self.backend.shard_client.cached_products(&filter, None, 1).is_empty()
    }

    async fn read_status(
        &self,
        group: &GroupId,
        previous: Option<Arc<PublicGroupStatus>>,
        deadline: Instant,
    ) -> ReadResult {
        let shard = self.shard_of(&ProductId::from(group));
        let view = expect_access(self.query_nearest(shard, Query::Access(group.clone()), deadline).await?)?;
        let sale = self.read_sale(group, deadline).await;
        PublicGroupStatus::render(
            *view,
            sale.or_else(|| previous.map(|it| (it.sale.clone(), it.has_codes))),
            self,
        )
    }

    /// Returns the settings, and whether the group has access codes. Returns `None` on any failure, because a shard
    /// has neither during a rolling upgrade, and its sale must go on.
    async fn read_sale(&self, group: &GroupId, deadline: Instant) -> Option<(SaleView, bool)> {
        self.sale_page.as_ref()?;
        let shard = self.shard_of(&ProductId::from(group));
        let sale =
            expect_sale(self.query_nearest(shard, Query::Sale(group.clone()), deadline).await.ok()?).ok()?;
        let sets = self.query_nearest(shard, Query::CodeSets(group.clone()), deadline).await.ok()?;
        Some((sale, sets != ShardResponse::CodeSets(Vec::new())))
    }

    /// Answers `query` from this node's replica, which may lag, or else from the leader.
    pub(crate) async fn query_nearest(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> Result<ShardResponse, Problem> {
        match with_deadline(deadline, self.backend.access.local_query(shard, query.clone())).await.flatten() {
            Some(Ok(response)) => Ok(response),
            Some(Err(_)) | None => self.query(shard, query, deadline).await,
        }
    }
}
