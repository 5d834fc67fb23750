//! A node's copy of each gate and its passes, and the visitors' activity that it has not yet reported to the
//! shard.

use std::collections::{BTreeMap, HashMap};
use std::mem::take;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use axum::http::HeaderMap;
use engine::access::QueueState;
use engine::types::gate::{GateView, PASSES_MAX, Visit};
use engine::types::text::UrlPart;
use engine::{DurationMillis, GroupId, ProductId, Query, ShardId, ShardResponse, UnixMillis};
use ipnet::IpNet;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::cookie::{CookieSigner, Pass, Visitor, VisitorId};
use super::history::History;
use super::paths::PathRules;
use super::request_budget::RequestBudget;
use super::waiting_page::WaitingPages;
use crate::backend_api::SubmitError;
use crate::handler::context::HandlerContext;
use crate::http::limits::any_network_contains;
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

/// If its copy of a gate is this old, a node assumes that it is cut off from the shard's quorum. The time is
/// longer than an election, so that a failover does not count as an outage.
const OUTAGE_MIN: Duration = Duration::from_secs(10);
/// Once the node tracks this many passes of a gate, it stops counting the requests of passes from failing
/// open. Their number has no bound by default, whereas the shard bounds the passes that it issues.
const TRACKED_PASSES_MAX: usize = 4 * PASSES_MAX as usize;
/// The period of a pass's rate limit. A pass can make all the requests of one period in a single burst.
const RATE_PERIOD: Duration = Duration::from_secs(60);
/// The tables of visitors are split into this many parts, so that concurrent checks rarely wait for a lock.
const USAGE_PART_COUNT: usize = 32;
/// The most unreported polls that one part of the table keeps. Further polls are dropped. All parts together
/// hold the polls that the longest possible queue sends in several seconds, and a report empties them about
/// once a second.
const UNREPORTED_POLLS_MAX: usize = 8_192;

#[derive(Default)]
pub(crate) struct LocalGates {
    by_name: RwLock<BTreeMap<GroupId, Arc<LocalGate>>>,
    pub(super) waiting_pages: WaitingPages,
}

/// A copy of a gate, as one read from its shard returned it. The next read replaces it.
pub(super) struct LocalGate {
    pub(super) view: GateView,
    pub(super) shard: ShardId,
    pub(super) paths: PathRules,
    pub(super) cookie: CookieSigner,
    bypassed_networks: Vec<IpNet>,
    blocked_networks: Vec<IpNet>,
    /// Each pass's number and the time at which it becomes idle, sorted by number. The time is 0 for a turn
    /// that its visitor has not claimed yet, and never comes for a pass that no use can extend.
    passes: Vec<(u32, UnixMillis)>,
    /// When the read was sent. The copy has every change that was acknowledged before then.
    requested_at: Instant,
    /// Each copy of the gate takes this over from the previous one.
    pub(super) usage: Arc<Usage>,
}

/// What this node has seen of a gate's visitors.
#[derive(Default)]
pub(super) struct Usage {
    /// The latest use of each visitor's pass. A visitor always belongs to the same part, so one lock covers
    /// all their requests, and their rate limit is exact.
    parts: [Mutex<UsedPasses>; USAGE_PART_COUNT],
    /// The number of entries in all parts, kept apart so that reading it needs no lock.
    tracked_count: AtomicUsize,
    /// The number of passes that this node has issued by failing open, and not yet reported.
    pub(super) unreported_failed_open: AtomicU64,
    /// For each waiting visitor who has polled, how long they now count as present.
    unreported_polls: [Mutex<HashMap<VisitorId, DurationMillis>>; USAGE_PART_COUNT],
    /// When the shard was last too busy to be read.
    overloaded_at: Mutex<Option<Instant>>,
    pub(super) guests: RequestBudget,
    pub(super) preflights: RequestBudget,
    pub(super) well_known_reads: RequestBudget,
    pub(super) failed_open_passes: RequestBudget,
    pub(super) history: History,
}

type UsedPasses = HashMap<VisitorId, PassUsage>;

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

    /// Returns this node's copy of a gate. If it has none yet, reads the gate from the leader.
    pub(super) async fn gate(
        &self,
        context: &HandlerContext,
        name: &GroupId,
        deadline: std::time::Instant,
    ) -> Result<Arc<LocalGate>, Problem> {
        if let Some(gate) = self.get(name) {
            return Ok(gate);
        }

        // Anyone can ask for a name that is no gate, and each such request would reach the leader.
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
            Err(problem) => {
                // The copy ages under overload as it does in an outage. Remember the cause, or a crowd could
                // open the gate by overloading its shard.
                if let Some(gate) = self.get(name).filter(|_| problem.code() == ErrorCode::Overloaded) {
                    *lock(&gate.usage.overloaded_at) = Some(Instant::now());
                }
                return Err(problem);
            }
        };

        passes.sort_unstable();
        let key = context.backend.shard_client.access_code_key(shard).ok_or(SubmitError::Unavailable)?;
        let paths = PathRules::new(&view.settings);
        let cookie = CookieSigner::new(name, &key, view.options().extension.cookie_domain.clone());
        let networks = |texts: &[UrlPart]| texts.iter().filter_map(|text| text.parse().ok()).collect();
        let bypassed_networks = networks(&view.options().bypassed_networks);
        let blocked_networks = networks(&view.options().blocked_networks);

        let mut gates = gates();
        let old = gates.get(name);
        // Concurrent reads can finish in any order. An older result must not bring back passes that have
        // ended.
        if let Some(newer) = old.filter(|old| old.requested_at > requested_at) {
            return Ok(Arc::clone(newer));
        }

        let usage = old.map(|old| Arc::clone(&old.usage)).unwrap_or_default();
        let gate = Arc::new(LocalGate {
            view,
            shard,
            paths,
            cookie,
            bypassed_networks,
            blocked_networks,
            passes,
            requested_at,
            usage,
        });
        gates.insert(name.clone(), Arc::clone(&gate));
        Ok(gate)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the part of the tables that has a visitor. Ids are random, so their first byte spreads them
/// evenly.
fn part_of(id: VisitorId) -> usize {
    usize::from(id.0[0]) % USAGE_PART_COUNT
}

impl Usage {
    fn lock_part(&self, id: VisitorId) -> MutexGuard<'_, UsedPasses> {
        lock(&self.parts[part_of(id)])
    }

    fn lock_each_part(&self) -> impl Iterator<Item = MutexGuard<'_, UsedPasses>> {
        self.parts.iter().map(lock)
    }

    pub(super) fn record_poll(&self, id: VisitorId, presence: DurationMillis) {
        let mut polls = lock(&self.unreported_polls[part_of(id)]);
        // A dropped poll is like a lost report, and a visitor's presence is long enough to outlast one.
        if polls.len() < UNREPORTED_POLLS_MAX {
            polls.insert(id, presence);
        }
    }

    pub(super) fn take_polls(&self) -> Vec<(VisitorId, DurationMillis)> {
        self.unreported_polls.iter().flat_map(|part| take(&mut *lock(part))).collect()
    }

    /// Records that a visitor has fetched their pass, so that the shard does not end their turn as unclaimed.
    /// This does not count toward the pass's rate limit.
    pub(super) fn record_claim(&self, id: VisitorId, pass: Pass) {
        self.count(id, pass, false, None);
    }

    /// Counts a request with a valid pass. Returns whether it is within the rate limit.
    fn count(&self, id: VisitorId, pass: Pass, is_exit: bool, requests_per_minute: Option<u32>) -> bool {
        if matches!(pass, Pass::FailedOpen { .. })
            && self.tracked_count.load(Ordering::Relaxed) >= TRACKED_PASSES_MAX
        {
            return true;
        }

        // Read the clock under the lock. Otherwise a thread that had waited for it could store an older time
        // over a newer one.
        let mut passes = self.lock_part(id);
        let now = Instant::now();
        let usage = passes.entry(id).or_insert_with(|| {
            self.tracked_count.fetch_add(1, Ordering::Relaxed);
            PassUsage { pass, used_at: now, is_unreported: true, has_exited: false, refilled_at: now }
        });
        debug_assert!(usage.used_at <= now, "the uses of a pass are counted in the order of their times");

        // The last page still loads its files after an exit, and those requests must not undo it. A new pass
        // starts without the exit of the previous one.
        usage.has_exited = is_exit || (usage.has_exited && usage.pass == pass);
        usage.pass = pass;
        usage.used_at = now;
        usage.is_unreported = true;

        // Each request delays the refill by its share of the period. A refused request does not, so a client
        // that keeps trying still gets its rate.
        let refilled_at = usage.refilled_at.max(now)
            + requests_per_minute.map_or(Duration::ZERO, |rate| RATE_PERIOD / rate.max(1));
        let is_allowed = refilled_at <= now + RATE_PERIOD;
        if is_allowed {
            usage.refilled_at = refilled_at;
        }
        debug_assert!(
            usage.refilled_at <= now + RATE_PERIOD,
            "a pass has its whole allowance again within one period"
        );
        is_allowed
    }

    fn retain(&self, is_valid: impl Fn(Pass) -> bool) {
        for mut passes in self.lock_each_part() {
            let removed_count = passes.extract_if(|_, usage| !is_valid(usage.pass)).count();
            let previous_count = self.tracked_count.fetch_sub(removed_count, Ordering::Relaxed);
            debug_assert!(previous_count >= removed_count, "every entry was counted when it was inserted");
        }
    }
}

/// Finds the visitor's address, which most checks do not need.
pub(crate) type ClientLookup<'r> = &'r dyn Fn() -> Option<IpAddr>;

fn contains_client(networks: &[IpNet], client: ClientLookup<'_>) -> bool {
    !networks.is_empty() && client().is_some_and(|client| any_network_contains(networks, client))
}

pub(super) fn hash_secret(secret: &[u8]) -> [u8; 32] {
    Sha256::digest(secret).into()
}

impl LocalGate {
    pub(super) fn is_off(&self) -> bool {
        self.view.is_deleted
            || self.view.settings.protected_paths.is_empty()
            || self.view.options().waiting_starts_at.is_some_and(|start| time::now() < start)
    }

    /// Returns whether a newcomer would get a pass at once.
    pub(super) fn has_room(&self) -> bool {
        let GateView { queue, slot_count, .. } = &self.view;
        queue.state == QueueState::Admitting
            && queue.waiting_count == 0
            && queue.active_count < *slot_count
            && (!self.is_cut_off() || self.may_fail_open())
    }

    pub(super) fn has_guests(&self) -> bool {
        self.view.options().guest_requests_per_minute.is_some()
    }

    pub(super) fn has_origin(&self, origin: &str) -> bool {
        self.view.settings.origins.iter().any(|own| **own == *origin)
    }

    pub(super) fn is_blocked(&self, client: ClientLookup<'_>) -> bool {
        contains_client(&self.blocked_networks, client)
    }

    /// Returns whether the address or the bypass secret lets a request skip the gate. The comparison need not
    /// take constant time, because it compares hashes, whose prefix reveals nothing about the secret.
    pub(super) fn is_bypassed_by(&self, headers: &HeaderMap, client: ClientLookup<'_>) -> bool {
        let has_secret =
            |hash| headers.get("flashsale-bypass").is_some_and(|it| hash_secret(it.as_bytes()) == hash);
        contains_client(&self.bypassed_networks, client)
            || self.view.options().bypass_secret_hash.is_some_and(has_secret)
    }

    /// Returns whether the shard may still be waiting for a visitor to claim the pass with this number. That
    /// includes a pass that is newer than this copy.
    pub(super) fn may_be_unclaimed(&self, number: u32) -> bool {
        self.view.options().keep_place_for.is_some()
            && self.deadline(number).is_none_or(|time| time == UnixMillis(0))
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.requested_at.elapsed() >= OUTAGE_MIN
    }

    /// Returns whether this node may issue passes by itself during an outage. It may not if the operator or a
    /// lack of stock has closed the gate, or if the shard was recently overloaded rather than down.
    pub(super) fn may_fail_open(&self) -> bool {
        let GateView { settings, queue, slot_count, .. } = &self.view;
        let is_closed = queue.settings.paused
            || queue.settings.opens_at > Some(time::now())
            || *slot_count == 0
            || matches!(queue.state, QueueState::Paused | QueueState::WaitingForStock);
        settings.fails_open
            && !is_closed
            && lock(&self.usage.overloaded_at).is_none_or(|at| at.elapsed() >= OUTAGE_MIN)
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

    /// Returns whether a pass admits its visitor. The deadline of a pass from the shard is ignored: only the
    /// shard ends such a pass, so that visitors keep theirs during an outage.
    pub(super) fn is_valid(&self, pass: Pass) -> bool {
        let own = self.view.clock;
        match pass {
            Pass::Admitted { number, clock } => {
                // Numbers start again in each epoch. Within one, a pass that was issued after this copy was
                // read cannot be in it, and must work nevertheless.
                clock.epoch == own.epoch
                    && (clock.issued_total > own.issued_total || self.deadline(number).is_some())
            }
            Pass::FailedOpen { expires_at } => time::now() < expires_at,
        }
    }

    /// Returns the visitor of a request. After a change of `cookie_domain`, a browser can have two cookies. The one with
    /// a pass counts, and otherwise the older one, which may have a place.
    pub(super) fn visitor(&self, headers: &HeaderMap) -> Option<Visitor> {
        self.cookie.read(headers).min_by_key(|visitor| visitor.pass.is_none_or(|pass| !self.is_valid(pass)))
    }

    /// Counts a request. Returns whether it is within the rate limit, or `None` without a valid pass.
    pub(super) fn use_pass(&self, visitor: Visitor, is_exit: bool) -> Option<bool> {
        let pass = visitor.pass.filter(|&pass| self.is_valid(pass))?;
        Some(self.usage.count(visitor.id, pass, is_exit, Some(self.view.settings.requests_per_minute)))
    }

    /// Returns all unreported uses, once one of them is an exit or its pass is halfway to being idle. Waiting that long
    /// keeps the log entries few.
    pub(super) fn take_visits(&self) -> Vec<(VisitorId, Visit)> {
        let idle = self.view.queue.settings.admission_duration;
        let soon = time::now().after(DurationMillis(idle.0 / 2));

        // Nothing else removes the entries of passes that have ended.
        self.usage.retain(|pass| self.is_valid(pass));

        let is_due = |usage: &PassUsage| {
            debug_assert!(
                usage.is_unreported || !usage.has_exited,
                "an exit is forgotten once it is reported"
            );
            match usage.pass {
                Pass::Admitted { number, .. } if usage.is_unreported => {
                    usage.has_exited || self.deadline(number).is_some_and(|deadline| deadline <= soon)
                }
                Pass::FailedOpen { expires_at } if usage.is_unreported => {
                    usage.has_exited || expires_at <= soon
                }
                _ => false,
            }
        };
        if !self.usage.lock_each_part().any(|passes| passes.values().any(is_due)) {
            return Vec::new();
        }

        let now = Instant::now();
        let mut visits = Vec::new();
        for mut passes in self.usage.lock_each_part() {
            for (&id, usage) in passes.iter_mut().filter(|(_, usage)| usage.is_unreported) {
                usage.is_unreported = false;
                let number = usage.pass.number();
                // Report an age and not a time, because this node's clock can differ from log time.
                let age = DurationMillis((now - usage.used_at).as_millis().try_into().unwrap_or(u64::MAX));
                visits.push((
                    id,
                    Visit { visitor: id.into(), number, age, is_exit: take(&mut usage.has_exited) },
                ));
            }
        }
        visits
    }

    /// Marks visits as unreported again after their report has failed, so that the next report includes them.
    pub(super) fn put_back(&self, visits: &[(VisitorId, Visit)]) {
        for (id, visit) in visits {
            // The visitor may have a new pass by now, which the old pass's exit must not end.
            if let Some(usage) = self.usage.lock_part(*id).get_mut(id)
                && usage.pass.number() == visit.number
            {
                usage.is_unreported = true;
                usage.has_exited |= visit.is_exit;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rate_limit_and_count_of_passes_are_exact_across_threads() {
        let usage = Usage::default();
        let pass = |visitor: u8| Pass::FailedOpen { expires_at: UnixMillis(visitor.into()) };
        let runtime = tokio::runtime::Handle::current();
        let visit = || {
            let _paused_clock = runtime.enter();
            let visitors = (0..100).cycle().take(2_000);
            visitors
                .filter(|&visitor| usage.count(VisitorId([visitor; 16]), pass(visitor), false, Some(30)))
                .count()
        };

        let allowed = std::thread::scope(|scope| {
            [visit; 4].map(|work| scope.spawn(work)).map(|thread| thread.join().expect("no panic"))
        });
        assert_eq!(allowed.iter().sum::<usize>(), 100 * 30);
        assert_eq!(usage.tracked_count.load(Ordering::Relaxed), 100);

        usage.retain(|used| used == pass(7));
        assert_eq!(usage.tracked_count.load(Ordering::Relaxed), 1);
        assert_eq!(visit(), 99 * 20, "only the remaining pass has spent its allowance");
    }
}
