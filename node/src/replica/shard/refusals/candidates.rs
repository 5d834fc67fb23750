//! Decides candidates: attempts that their node expects to be refused, and therefore sent on the short path.
//!
//! A candidate has only the hash of its key. It has no ids, no request hash and no reply handle of its own. Nothing is
//! executed here, so whatever is not refused can still take the full path.

use std::sync::Arc;

use engine::{AttemptCheck, Command, KeyedAttempt, PREFETCH_LOOKUP_COUNT, Refusal, Shard};
use smallvec::SmallVec;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::RefusalContext;
use crate::replica::shard::leader::stock_lane_shortage::is_lane_short;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::{LeaderReply, LeaderRequest, ShardOp};

/// The refusal of each attempt, if it has one. Missing entries at the end are `None`.
pub type Refusals = Vec<Option<Refusal>>;

/// The [`Refusals`] of one HTTP request, which mostly has one attempt.
pub(crate) type RequestRefusals = SmallVec<Option<Refusal>, 1>;

pub(crate) struct HashedAttempt {
    pub(crate) attempt: KeyedAttempt,
    /// As in [`engine::IdempotencyFingerprint`].
    pub(crate) scope_hash: [u8; 16],
}

/// The attempts of one HTTP request. The sender keeps a reference, to send those that are not refused on the full path.
pub(crate) type HashedAttempts = Arc<[HashedAttempt]>;

/// The attempts of one HTTP request that will probably be refused. Dropping it sends them all on the full path.
pub struct Candidates {
    pub(crate) attempts: HashedAttempts,
    /// A [`ClockReading::since_boot_us`](crate::replica::shard::clock::ClockReading::since_boot_us).
    pub(crate) queued_at_us: u64,
    pub(crate) deadline: Instant,
    /// Whether the full path would first cost a signature check, which is dearer than a round for this request alone.
    /// Such a request also gets a reply without a refusal, unless the cause is one that the whole crowd shares.
    pub(crate) is_unverified: bool,
    pub(crate) reply: oneshot::Sender<RequestRefusals>,
}

/// One or more requests that may be refused by their key's hash.
pub trait Refusable {
    /// Returns the command and `scope_hash` of each request, or `None` if it lacks either.
    fn keyed_commands(&self) -> impl Iterator<Item = Option<(&Command, &[u8; 16])>>;

    /// See [`Candidates::is_unverified`].
    fn is_unverified(&self) -> bool {
        false
    }
}

impl Refusable for Candidates {
    fn keyed_commands(&self) -> impl Iterator<Item = Option<(&Command, &[u8; 16])>> {
        self.attempts.iter().map(|hashed| Some((&hashed.attempt.command, &hashed.scope_hash)))
    }

    fn is_unverified(&self) -> bool {
        self.is_unverified
    }
}

impl<T: AsRef<LeaderRequest>> Refusable for T {
    fn keyed_commands(&self) -> impl Iterator<Item = Option<(&Command, &[u8; 16])>> {
        std::iter::once(match &self.as_ref().op {
            ShardOp::Command(command, Some(key)) => Some((command, &key.scope_hash)),
            _ => None,
        })
    }
}

/// Returns the result of `decide` for each request, and prefetches the state that it needs. Its last argument is
/// the buyer's hash from [`Shard::prefetch`].
pub(super) fn decide_each<'a, T>(
    engine: &Shard,
    requests: &'a [impl Refusable],
    mut decide: impl FnMut(&'a Command, &[u8; 16], Option<u64>) -> Option<T>,
) -> Vec<Option<T>> {
    let commands: Vec<_> = requests.iter().flat_map(Refusable::keyed_commands).collect();
    let mut decisions = Vec::with_capacity(commands.len());
    for window in commands.chunks(PREFETCH_LOOKUP_COUNT) {
        let keyed = window.iter().flatten().map(|&(command, scope_hash)| (command, Some(scope_hash)));
        let mut buyer_hashes = engine.prefetch(keyed).into_iter();
        decisions.extend(window.iter().map(|&request| {
            let (command, scope_hash) = request?;
            decide(command, scope_hash, buyer_hashes.next().flatten())
        }));
    }
    decisions
}

impl<R> RefusalContext<'_, R> {
    /// The leader's short path. Refuses the attempts that admission would refuse from the applied state, and fences
    /// their keys. The caller must confirm the leadership before it sends the refusals.
    pub(crate) fn refuse_candidates(self, requests: &[impl Refusable]) -> Refusals {
        let RefusalContext { engine, now, inflight_keys, key_fence, .. } = self;
        let mut check = AttemptCheck::new(engine);

        decide_each(engine, requests, |command, scope_hash, buyer_hash| {
            // Admission has other answers for these: `NotReady`, or the result of the copy that is in flight.
            if command.required_state_machine_version() > engine.state_machine_version()
                || inflight_keys.contains(scope_hash)
            {
                return None;
            }

            // There is no refusal if the key is stored, so a winner's retry is replayed on the full path.
            let attempt = command.reservation_attempt()?;
            let refusal = check.refusal(attempt, scope_hash, buyer_hash)?;

            // One lane cannot speak for the product, because another may have units.
            if matches!(refusal, Refusal::WrongLane { .. })
                || is_lane_short(engine, &attempt.reserve.product, &refusal)
            {
                return None;
            }

            #[cfg(feature = "injected-bugs")]
            if engine::injected_bugs::is_active(engine::injected_bugs::Bug::UnfencedShortPath) {
                return Some(refusal);
            }
            key_fence.record_refusal(*scope_hash, now);
            Some(refusal)
        })
    }
}

/// Refusals that are decided, but not sent. Dropping them sends their attempts on the full path.
pub(crate) struct UnsentRefusals(Vec<(oneshot::Sender<RequestRefusals>, RequestRefusals)>);

impl UnsentRefusals {
    /// Distributes `refusals` over `requests`. A request without any is released at once. `is_declined` says that one may
    /// lack its refusal for a cause that is not its own.
    pub(crate) fn new(requests: Vec<Candidates>, refusals: Refusals, is_declined: bool) -> UnsentRefusals {
        let mut refusals = refusals.into_iter();
        let mut unsent = Vec::with_capacity(requests.len());
        for request in requests {
            let own = match request.attempts.len() {
                1 => SmallVec::from([refusals.next().flatten()]),
                count => SmallVec::from_vec(refusals.by_ref().take(count).collect()),
            };
            if own.iter().any(Option::is_some) {
                unsent.push((request.reply, own));
            } else if request.is_unverified && !is_declined {
                drop(request.reply.send(own));
            }
        }

        debug_assert!(refusals.next().is_none(), "each refusal belongs to an attempt");
        UnsentRefusals(unsent)
    }

    pub(crate) fn send(self) {
        for (reply, refusals) in self.0 {
            // The caller may have stopped waiting.
            drop(reply.send(refusals));
        }
    }

    /// Returns a reply handle for a leadership check. It sends the refusals if the check succeeds, and drops them
    /// otherwise.
    pub(crate) fn send_when_done(self) -> ReplyTo {
        ReplyTo::callback(move |replies| {
            if matches!(replies[..], [LeaderReply::Done { .. }]) {
                self.send();
            }
        })
    }
}
