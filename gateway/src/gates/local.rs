//! A node's copy of each gate and its passes, and the use of those passes that the shard does not know yet.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use axum::http::HeaderMap;
use engine::access::QueueState;
use engine::types::gate::{GateView, PASSES_MAX, Visit};
use engine::{DurationMillis, GroupId, ProductId, Query, ShardId, ShardResponse, UnixMillis};
use tokio::time::Instant;

use super::cookie::{CookieSigner, Pass, Visitor, VisitorId};
use super::paths::PathRules;
use super::waiting_page::WaitingPages;
use crate::backend_api::SubmitError;
use crate::handler::context::HandlerContext;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

/// The age at which a copy means that this node has no quorum. It outlasts an election.
const OUTAGE_MIN: Duration = Duration::from_secs(10);
/// The most passes from failing open whose rate is limited. The shard bounds the others.
const TRACKED_PASSES_MAX: usize = 4 * PASSES_MAX as usize;
/// A pass can spend the requests of this period at once.
const RATE_PERIOD: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(crate) struct LocalGates {
    by_name: RwLock<BTreeMap<GroupId, Arc<LocalGate>>>,
    pub(super) waiting_pages: WaitingPages,
}

/// One reading of a gate.
pub(super) struct LocalGate {
    pub(super) view: GateView,
    pub(super) shard: ShardId,
    pub(super) paths: PathRules,
    pub(super) cookie: CookieSigner,
    /// Each pass's number and deadline, sorted.
    passes: Vec<(u32, UnixMillis)>,
    requested_at: Instant,
    /// Shared by all readings.
    pub(super) usage: Arc<Usage>,
}

#[derive(Default)]
pub(super) struct Usage {
    passes: Mutex<HashMap<VisitorId, PassUsage>>,
    pub(super) unreported_failed_open: AtomicU64,
}

struct PassUsage {
    pass: Pass,
    used_at: Instant,
    is_unreported: bool,
    has_exited: bool,
    /// When the pass has its whole allowance of requests again.
    refilled_at: Instant,
}

pub(super) fn no_such_gate() -> Problem {
    Problem::not_found().with_detail("no gate has this name; create it with `flashsale gate set`")
}

impl LocalGates {
    pub(super) fn get(&self, name: &str) -> Option<Arc<LocalGate>> {
        self.by_name.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    pub(super) fn names(&self) -> Vec<GroupId> {
        self.by_name.read().unwrap_or_else(PoisonError::into_inner).keys().cloned().collect()
    }

    /// Returns this node's copy. Only a new gate needs the leader.
    pub(super) async fn gate(
        &self,
        context: &HandlerContext,
        name: &GroupId,
        deadline: std::time::Instant,
    ) -> Result<Arc<LocalGate>, Problem> {
        if let Some(gate) = self.get(name) {
            return Ok(gate);
        }
        let _permit = context
            .limiter
            .poll_limits
            .acquire_leader_query_permit(context.shard_of(&ProductId::from(name)))?;
        self.read_gate(context, name, deadline).await
    }

    /// Reads a gate linearizably, and replaces this node's copy.
    pub(super) async fn read_gate(
        &self,
        context: &HandlerContext,
        name: &GroupId,
        deadline: std::time::Instant,
    ) -> Result<Arc<LocalGate>, Problem> {
        let shard = context.shard_of(&ProductId::from(name));
        let requested_at = Instant::now();
        let gates = || self.by_name.write().unwrap_or_else(PoisonError::into_inner);
        let (view, mut passes) = match context.query(shard, Query::Gate(name.clone()), deadline).await {
            Ok(ShardResponse::Gate(view, passes)) => (*view, passes),
            Ok(response) => return Err(Problem::unexpected_response(&response)),
            Err(problem) if problem.code() == ErrorCode::NotFound => {
                gates().remove(name);
                return Err(no_such_gate());
            }
            Err(problem) => return Err(problem),
        };
        passes.sort_unstable();
        let key = context.backend.shard_client.access_code_key(shard).ok_or(SubmitError::Unavailable)?;
        let paths = PathRules::new(&view.settings);
        let cookie = CookieSigner::new(name, &key);

        let mut gates = gates();
        let old = gates.get(name);
        if let Some(newer) = old.filter(|old| old.requested_at > requested_at) {
            return Ok(Arc::clone(newer));
        }
        let usage = old.map(|old| Arc::clone(&old.usage)).unwrap_or_default();
        let gate = Arc::new(LocalGate { view, shard, paths, cookie, passes, requested_at, usage });
        gates.insert(name.clone(), Arc::clone(&gate));
        Ok(gate)
    }
}

impl LocalGate {
    pub(super) fn is_off(&self) -> bool {
        self.view.is_deleted || self.view.settings.protected_paths.is_empty()
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.requested_at.elapsed() >= OUTAGE_MIN
    }

    /// An outage does not open a gate that the operator or the stock has closed.
    pub(super) fn may_fail_open(&self) -> bool {
        let GateView { settings, queue, slot_count, .. } = &self.view;
        let is_closed = queue.settings.paused
            || queue.settings.opens_at > Some(time::now())
            || *slot_count == 0
            || matches!(queue.state, QueueState::Paused | QueueState::WaitingForStock);
        settings.fails_open && !is_closed
    }

    /// Returns the configured origin that a request was sent to, or else the first. The scheme only breaks ties,
    /// because a proxy behind a CDN can see another one than the visitor.
    pub(super) fn origin(&self, headers: &HeaderMap) -> &str {
        let header = |name| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let host = header("x-forwarded-host").trim_end_matches(":443").trim_end_matches(":80");
        let mismatch = |origin: &&str| {
            let (scheme, authority) = origin.split_once("://").unwrap_or_default();
            (!authority.eq_ignore_ascii_case(host), scheme != header("x-forwarded-proto"))
        };
        self.view.settings.origins.iter().map(|origin| &**origin).min_by_key(mismatch).unwrap_or_default()
    }

    fn deadline(&self, number: u32) -> Option<UnixMillis> {
        self.passes
            .binary_search_by_key(&number, |&(number, _)| number)
            .ok()
            .map(|index| self.passes[index].1)
    }

    /// Ignores the deadline, so that only the shard ends a pass, and an outage ends none.
    pub(super) fn is_valid(&self, pass: Pass) -> bool {
        let own = self.view.clock;
        match pass {
            Pass::Admitted { number, clock } => {
                clock.epoch == own.epoch
                    && (clock.issued_total > own.issued_total || self.deadline(number).is_some())
            }
            Pass::FailedOpen { expires_at } => time::now() < expires_at,
        }
    }

    fn used_passes(&self) -> MutexGuard<'_, HashMap<VisitorId, PassUsage>> {
        self.usage.passes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a request. Returns whether it is within the rate limit, or `None` without a valid pass.
    pub(super) fn use_pass(&self, visitor: Visitor, is_exit: bool) -> Option<bool> {
        let pass = visitor.pass.filter(|&pass| self.is_valid(pass))?;
        let now = Instant::now();
        let mut passes = self.used_passes();
        if matches!(pass, Pass::FailedOpen { .. }) && passes.len() >= TRACKED_PASSES_MAX {
            return Some(true);
        }
        let unused =
            PassUsage { pass, used_at: now, is_unreported: true, has_exited: false, refilled_at: now };
        let usage = passes.entry(visitor.id).or_insert(unused);
        usage.has_exited = is_exit || (usage.has_exited && usage.pass == pass);
        usage.pass = pass;
        usage.used_at = now;
        usage.is_unreported = true;
        let refilled_at =
            usage.refilled_at.max(now) + RATE_PERIOD / self.view.settings.requests_per_minute.max(1);
        let is_allowed = refilled_at <= now + RATE_PERIOD;
        if is_allowed {
            usage.refilled_at = refilled_at;
        }
        Some(is_allowed)
    }

    /// Returns all unreported uses, once one of them is an exit or its pass is halfway to being idle. Waiting that long
    /// keeps the log entries few.
    pub(super) fn take_visits(&self) -> Vec<(VisitorId, Visit)> {
        let idle = self.view.queue.settings.admission_duration;
        let soon = time::now().after(DurationMillis(idle.0 / 2));
        let mut passes = self.used_passes();
        passes.retain(|_, usage| self.is_valid(usage.pass));
        let is_due = |usage: &PassUsage| match usage.pass {
            Pass::Admitted { number, .. } if usage.is_unreported => {
                usage.has_exited || self.deadline(number).is_some_and(|deadline| deadline <= soon)
            }
            Pass::FailedOpen { expires_at } if usage.is_unreported => usage.has_exited || expires_at <= soon,
            _ => false,
        };
        if !passes.values().any(is_due) {
            return Vec::new();
        }
        let now = Instant::now();
        let mut visits = Vec::new();
        for (&id, usage) in passes.iter_mut() {
            if take(&mut usage.is_unreported) {
                let number = usage.pass.number();
                let age = DurationMillis((now - usage.used_at).as_millis().try_into().unwrap_or(u64::MAX));
                visits.push((
                    id,
                    Visit { visitor: id.into(), number, age, is_exit: take(&mut usage.has_exited) },
                ));
            }
        }
        visits
    }

    /// Keeps visits whose report failed for the next one.
    pub(super) fn put_back(&self, visits: &[(VisitorId, Visit)]) {
        let mut passes = self.used_passes();
        for (id, visit) in visits {
            if let Some(usage) = passes.get_mut(id)
                && usage.pass.number() == visit.number
            {
                usage.is_unreported = true;
                usage.has_exited |= visit.is_exit;
            }
        }
    }
}
