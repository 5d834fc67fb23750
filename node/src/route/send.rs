//! Sends operations once to their shard's leader, which may be local or remote.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use engine::{CommandResult, KeyScope, OmittedIfDefault, SubmitError, UnixMillis};
use futures_util::future::BoxFuture;
use raft::types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::forward::{Forwarder, QueuedRequest, RESPONSE_GRACE, wait_for_new_leader};
use super::leader_cache::{CachedLeader, LeaderCache};
use super::router::BACKOFF_MAX;
use crate::base::handover;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::duplicates::key_fence::request_ttl;
use crate::replica::shard::inbox::ShardInbox;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::{
    LeaderReply, LeaderRequest, NotExecutedReason, RequestExtension, SentAt, ShardOp,
};
use crate::replica::shard::stats::ShardStats;

/// Handles needed to reach one shard.
#[derive(Clone)]
pub struct ShardRoute {
    /// The inbox of the actor that runs the shard on this node.
    pub inbox: Arc<ShardInbox>,
    /// The leader as known to this node.
    pub leader: watch::Receiver<Option<NodeId>>,
    /// The leader's term and clock, and the shard's secret for fingerprinting idempotency keys.
    pub leader_cache: Arc<LeaderCache>,
    /// Forwards requests when the leader is another node.
    pub forwarder: Arc<Forwarder>,
    /// This node's statistics of the shard.
    pub stats: Arc<ShardStats>,
}

/// The leader that a request is sent to.
#[derive(Clone, Copy)]
pub(super) struct SendTarget {
    pub(super) leader: CachedLeader,
    pub(super) is_local: bool,
}

/// When a node got a request, in [`ClockReading::since_boot_ms`]. No retry changes it.
#[derive(Clone, Copy)]
pub(super) struct Receipt {
    /// When the request may first have reached this machine. It becomes the [`SentAt`].
    pub(super) arrived_at_ms: u64,
    /// When the node had read all of it.
    pub(super) read_at_ms: u64,
}

/// The moments from which a request's times are derived.
#[derive(Clone, Copy)]
pub(super) struct SendTimes {
    pub(super) receipt: Receipt,
    /// When this copy is sent.
    pub(super) now: ClockReading,
}

/// A deadline that had not passed at [`SendTimes::now`].
#[derive(Clone, Copy)]
pub(super) struct TimeLeft {
    deadline: Instant,
    duration: Duration,
}

impl TimeLeft {
    pub(super) fn until(deadline: Instant) -> Option<TimeLeft> {
        let duration = deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())?;
        Some(TimeLeft { deadline, duration })
    }
}

/// What the earlier sends of a request may have done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EarlierSends {
    NoEffect,
    /// One had an unknown outcome. The caller can no longer be told that nothing happened, unless a leader says so.
    MayHaveExecuted,
}

pub(super) enum SendOutcome {
    Answered(CommandResult),
    /// The request was not executed and can be sent again.
    NotExecuted,
    /// The leader discarded the request, and no earlier copy of it was executed either. The leader does so if
    /// it may have refused a later request with the same idempotency key, or if it gave up waiting for stock
    /// from other shards.
    KeyFenced,
    Overloaded,
    Unknown,
}

impl ShardRoute {
    /// Returns whether the shard's active state machine version supports `op`. If an unsupported `op` were
    /// sent, a leader on an older release would fail to decode the whole forwarded batch.
    pub(super) fn state_machine_supports(&self, op: &ShardOp<impl KeyScope>) -> bool {
        op.required_state_machine_version() <= self.stats.active_state_machine_version()
    }

    /// Returns the leader, or `None` if it is unknown or its term and clock must first be fetched.
    pub(super) fn cached_target(&self, now: ClockReading) -> Option<SendTarget> {
        if let Some(leader) = self.leader_cache.local_leader(now) {
            return Some(SendTarget { leader, is_local: true });
        }
        let node = (*self.leader.borrow())?;
        Some(SendTarget { leader: self.leader_cache.get(node, now)?, is_local: false })
    }

    /// Like [`ShardRoute::cached_target`], but waits for the leader until `deadline`.
    pub(super) async fn wait_for_target(&self, deadline: Instant) -> Option<SendTarget> {
        while Instant::now() < deadline && !self.leader_cache.peers.is_shut_out() {
            if let Some(target) = self.cached_target(ClockReading::now()) {
                return Some(target);
            }

            let node = *self.leader.borrow();
            if let Some(node) = node
                && let Some(leader) = self.fetch_leader(node, deadline).await
            {
                return Some(SendTarget { leader, is_local: false });
            }
            self.wait_for_retry(deadline.min(Instant::now() + BACKOFF_MAX), node).await;
        }
        None
    }

    /// Returns `None` if `node` does not answer as the leader in time, or another node leads by then.
    async fn fetch_leader(&self, node: NodeId, deadline: Instant) -> Option<CachedLeader> {
        let mut leader = self.leader.clone();
        tokio::select! {
            biased;
            fetched = timeout_at(deadline, self.leader_cache.get_or_fetch(node)) => fetched.ok()?,
            // A frozen leader never answers, and the request would miss its successor's lineup.
            () = wait_for_new_leader(&mut leader, node) => None,
        }
    }

    /// Waits until a request should be sent again: at `retry_at`, or as soon as the shard has a leader other than
    /// `old_leader`. The future is boxed, so that this rare path does not enlarge that of every request.
    pub(super) fn wait_for_retry(
        &self,
        retry_at: Instant,
        old_leader: Option<NodeId>,
    ) -> BoxFuture<'static, ()> {
        let mut leader = self.leader.clone();
        let mut local_leader_info = self.leader_cache.local_leader_info.clone();
        local_leader_info.mark_unchanged();

        Box::pin(async move {
            tokio::select! {
                biased;
                Ok(_) = leader.wait_for(|leader| leader.is_some() && *leader != old_leader) => {}
                Ok(()) = local_leader_info.changed() => {}
                () = sleep_until(retry_at) => {}
            }
        })
    }

    /// Sends `op` once.
    pub(super) async fn send(
        &self,
        op: &ShardOp<impl KeyScope>,
        mut times: SendTimes,
        TimeLeft { deadline, duration: mut timeout }: TimeLeft,
    ) -> SendOutcome {
        let target = match self.cached_target(times.now) {
            Some(target) => target,
            None => {
                let Some(node) = *self.leader.borrow() else { return SendOutcome::NotExecuted };
                // Boxed so that this rare path does not enlarge every request's future.
                let Some(leader) = Box::pin(self.fetch_leader(node, deadline)).await else {
                    return SendOutcome::NotExecuted;
                };
                times.now = ClockReading::now();
                timeout = deadline.saturating_duration_since(Instant::now());
                SendTarget { leader, is_local: false }
            }
        };

        let (reply_to, reply) = ReplyTo::local();
        let is_minimal = false;
        let build_request = request_builder(target.leader, times, timeout, is_minimal);
        if target.is_local {
            handover::send(&self.inbox, (build_request(op), reply_to));
        } else {
            handover::send(&self.forwarder, QueuedRequest::new(build_request(op), reply_to, deadline));
        }
        // This cannot hang, because a dropped handle replies too.
        handover::receive(reply).await.map_or(SendOutcome::Unknown, classify_reply)
    }

    /// Sends each of `ops` once, all together.
    pub(super) async fn send_all(
        &self,
        ops: &[ShardOp<impl KeyScope>],
        is_minimal: bool,
        target: SendTarget,
        times: SendTimes,
        TimeLeft { deadline, duration: timeout }: TimeLeft,
    ) -> Vec<LeaderReply> {
        let build_request = request_builder(target.leader, times, timeout, is_minimal);
        let (handles, replies) = ReplyTo::local_batch(ops.len(), deadline + RESPONSE_GRACE);
        let requests = ops.iter().zip(handles).map(|(op, reply_to)| (build_request(op), reply_to));
        if target.is_local {
            self.inbox.push_own_batch(requests.collect());
        } else {
            self.forwarder.send(requests, deadline);
        }
        handover::receive(pin!(replies)).await
    }
}

impl SendOutcome {
    /// Returns the result of `op`, or `None` if it should be sent again. The caller keeps `earlier` across retries.
    pub(super) fn into_final_result(
        self,
        op: &ShardOp<impl KeyScope>,
        earlier: &mut EarlierSends,
    ) -> Option<Result<CommandResult, SubmitError>> {
        match self {
            SendOutcome::Answered(result) => return Some(Ok(result)),
            SendOutcome::Overloaded if *earlier == EarlierSends::NoEffect => {
                return Some(Err(SubmitError::Overloaded));
            }
            SendOutcome::Unknown if !op.is_idempotent() => return Some(Err(SubmitError::OutcomeUnknown)),
            SendOutcome::Unknown => *earlier = EarlierSends::MayHaveExecuted,
            SendOutcome::KeyFenced => return Some(Err(SubmitError::Unavailable)),
            SendOutcome::NotExecuted | SendOutcome::Overloaded => {}
        }
        None
    }
}

/// Returns a function that builds the request to the leader for an operation.
///
/// Even on a retry, the request's `sent_at` is the time at which it first arrived at this node. Meanwhile the
/// client may have resent it through another node and been refused. The leader then needs the original time
/// to see that this copy predates the refusal and must not be executed.
#[inline]
fn request_builder<K: KeyScope>(
    cached_leader: CachedLeader,
    SendTimes { receipt, now }: SendTimes,
    timeout: Duration,
    is_minimal: bool,
) -> impl Fn(&ShardOp<K>) -> LeaderRequest {
    let leader_now = cached_leader.log_time_at(now);

    let log_time_of = |local_ms| {
        // Measure the request's age up to the moment that `leader_now` describes. That moment is normally `now`.
        // If the leader's clock reading was received after `now`, it is the time of receipt.
        let age_ms = now.since_boot_ms.max(cached_leader.received_at_ms).saturating_sub(local_ms);
        // The request must never look newer than it is. The leader's clock may run 0.1% fast, so add 0.2% to the
        // age.
        UnixMillis(leader_now.0.saturating_sub(age_ms + age_ms / 500))
    };

    let sent_at = SentAt(log_time_of(receipt.arrived_at_ms));
    let read_after_ms = log_time_of(receipt.read_at_ms).since(sent_at.0).0;
    let read_after_ms = u32::try_from(read_after_ms).unwrap_or(u32::MAX);
    let not_after = leader_now.after(request_ttl(timeout));

    move |op| LeaderRequest {
        op: op.with_fingerprinted_key(cached_leader.idempotency_hash_secret),
        leader_term: cached_leader.leader_term,
        is_minimal: OmittedIfDefault(is_minimal),
        extension: RequestExtension { read_after_ms },
        sent_at,
        not_after,
    }
}

pub(super) fn classify_reply(reply: LeaderReply) -> SendOutcome {
    match reply {
        LeaderReply::Done { response, replayed } => {
            SendOutcome::Answered(CommandResult::Done { response, replayed })
        }
        LeaderReply::Refused(refusal) => SendOutcome::Answered(CommandResult::Refused(refusal)),
        LeaderReply::NotExecuted(NotExecutedReason::Overloaded) => SendOutcome::Overloaded,
        // A stale estimate of the leader's clock can make a request look expired. The response refreshes the
        // estimate, so retry.
        LeaderReply::NotExecuted(NotExecutedReason::NotLeader | NotExecutedReason::Expired) => {
            SendOutcome::NotExecuted
        }
        LeaderReply::NotExecuted(NotExecutedReason::KeyFenced) => SendOutcome::KeyFenced,
        LeaderReply::Unknown => SendOutcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use engine::Query;

    use super::*;
    use crate::replica::shard::leader::info::LeaderInfoResponse;
    use crate::replica::shard::request::{LeaderTerm, ShardSecret};

    #[tokio::test]
    async fn retry_keeps_original_send_time() {
        let reading_at = |since_boot_ms| ClockReading { since_boot_ms, ..ClockReading::default() };
        let leader_term = LeaderTerm { term: 2, node: 1 };
        let info = LeaderInfoResponse {
            leader_term,
            now: UnixMillis(1_000_000),
            idempotency_hash_secret: ShardSecret([7; 16]),
        };
        let cached = CachedLeader::new(info, reading_at(50_000));
        let op: ShardOp = ShardOp::Query(Query::Product("shoe".parse().expect("valid id")));
        let timeout = Duration::from_secs(5);
        let build_at = |arrived_at_ms, read_at_ms, now_ms| {
            let times = SendTimes { receipt: Receipt { arrived_at_ms, read_at_ms }, now: reading_at(now_ms) };
            request_builder(cached, times, timeout, false)(&op)
        };
        let build = |arrived_at_ms| build_at(arrived_at_ms, 50_000, 50_000);

        assert_eq!(build(50_000).sent_at.0, UnixMillis(1_000_000));
        assert_eq!(build(49_000).sent_at.0, UnixMillis(1_000_000 - 1_002));
        assert!(build(49_000).not_after >= UnixMillis(1_004_000), "backdating does not shorten the deadline");
        let sent_before_clock_reading = build_at(49_000, 49_000, 49_100);
        assert_eq!(
            sent_before_clock_reading.sent_at.0,
            UnixMillis(1_000_000 - 1_002),
            "a later report does not postdate it"
        );

        assert_eq!(
            build_at(10_000, 49_000, 50_000).read_at(),
            UnixMillis(1_000_000 - 1_002),
            "a slow body gains nothing"
        );
    }
}
