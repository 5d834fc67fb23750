//! Sends operations to their shard's leader and retries until the result is definite.

use std::sync::Arc;
use std::time::Duration;

use engine::{LogTime, Refusal, Settled, ShardId, Span, Unsettled};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::forward::{Forwarded, Forwarder};
use super::lapse::Lapses;
use super::standing::{Known, Standings};
use crate::shard::clock::Moment;
use crate::shard::inbox::Inbox;
use crate::shard::reply::ReplyTo;
use crate::shard::request::{Ask, Obstacle, Reply, Request};
use crate::shard::settled::SEND_LIFETIME;
use crate::shard::stats::ShardStats;
use crate::types::NodeId;

/// Initial and maximum retry backoff.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// Extra time to wait after the deadline, so that the leader's own timeout reply can arrive.
const GRACE: Duration = Duration::from_millis(200);
/// Maximum wait for the rules version that a request needs. A new or restored shard activates the newest
/// version just after it elects a leader.
const ACTIVATION_WAIT_MS: u64 = 1_000;

/// Handles needed to reach one shard.
#[derive(Clone)]
pub struct Route {
    /// Inbox of the shard's local actor.
    pub inbox: Arc<Inbox>,
    /// The leader as known to this node.
    pub leader: watch::Receiver<Option<NodeId>>,
    /// Cached term, clock and secret of the leader.
    pub standings: Arc<Standings>,
    /// Forwarder for a remote leader.
    pub forwarder: Forwarder,
    /// Statistics of the local replica.
    pub stats: Arc<ShardStats>,
}

/// Request router for all shards.
#[derive(Clone)]
pub struct Router {
    routes: Arc<[Route]>,
    lapses: Arc<Lapses>,
}

/// Outcome of a single send.
enum Sent {
    Settled(Settled),
    /// This send was not executed and can be retried.
    Nothing,
    /// Neither this send nor any earlier one was executed.
    NothingAtAll,
    Overloaded,
    Unknown,
}

impl Router {
    /// Creates a router from `routes`, indexed by shard. The caller must run `pause_detector`.
    pub fn new(routes: Vec<Route>, lapses: Arc<Lapses>) -> Router {
        Router { routes: routes.into(), lapses }
    }

    /// Returns whether requests are being backdated after a process pause. A leader whose term started after
    /// the pause began rejects such requests.
    pub fn has_lapsed(&self) -> bool {
        self.lapses.is_open(Moment::now())
    }

    /// Sends `request` to the leader of `shard`, retrying until the result is definite or `deadline` passes.
    /// After an unknown outcome, only idempotent operations are retried.
    ///
    /// # Errors
    /// [`Unsettled`] indicates whether the operation may have taken effect.
    pub async fn ask(&self, shard: ShardId, ask: Ask, deadline: Instant) -> Result<Settled, Unsettled> {
        let settled = timeout_at(deadline + GRACE, self.ask_without_timer(shard, ask, deadline)).await;
        settled.unwrap_or(Err(Unsettled::OutcomeUnknown))
    }

    /// Like [`Router::request`], for callers that enforce the deadline with their own timer, as the gateway
    /// does for attempts. The result may arrive as late as that of the slowest request in the same forwarded
    /// batch.
    ///
    /// # Errors
    /// See [`Router::request`].
    pub fn ask_without_timer(
        &self,
        shard: ShardId,
        ask: Ask,
        deadline: Instant,
    ) -> impl Future<Output = Result<Settled, Unsettled>> {
        let mut at = Moment::now();
        let asked_at = self.lapses.asked_at(at);
        let route = self.routes.get(usize::from(shard.0));
        // Not an `async fn`: its future would hold two copies of `op`, and every attempt allocates one.
        async move {
            let route = route.ok_or(Unsettled::Unavailable)?;
            // An older leader could not decode this request, nor any other in the same call.
            while ask.rules() > route.stats.rules() {
                if at.boot.saturating_sub(asked_at.boot) >= ACTIVATION_WAIT_MS || Instant::now() >= deadline {
                    return Ok(Settled::Refused(Refusal::NotReady));
                }
                sleep(PAUSE_MAX).await;
                at = Moment::now();
            }
            let (mut unknown, mut pause) = (false, PAUSE_MIN);
            while Instant::now() < deadline {
                match route.send(&ask, (asked_at, at), deadline).await {
                    Sent::Settled(settled) => return Ok(settled),
                    Sent::Overloaded if !unknown => return Err(Unsettled::Overloaded),
                    Sent::Unknown if !ask.is_repeatable() => return Err(Unsettled::OutcomeUnknown),
                    Sent::Unknown => unknown = true,
                    Sent::NothingAtAll => return Err(Unsettled::Unavailable),
                    Sent::Nothing | Sent::Overloaded => {}
                }
                sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
                pause = (pause * 2).min(PAUSE_MAX);
                at = Moment::now();
            }
            Err(if unknown { Unsettled::OutcomeUnknown } else { Unsettled::Unavailable })
        }
    }
}

impl Route {
    /// Sends `op` once, at time `at`. The receiver always either replies or drops the request.
    async fn send(&self, ask: &Ask, (asked_at, mut at): (Moment, Moment), deadline: Instant) -> Sent {
        if let Some(known) = self.standings.local(at) {
            let Some(reply) = self.hand_over(request(ask, known, (asked_at, at), deadline)) else {
                return Sent::Overloaded;
            };
            return reply.await.map_or(Sent::Unknown, sent);
        }
        let leader = *self.leader.borrow();
        let Some(leader) = leader else { return Sent::Nothing };
        let known = match self.standings.known(leader, at) {
            Some(known) => known,
            None => {
                // Boxed so that this rare path does not enlarge every attempt's future.
                let asked = Box::pin(timeout_at(deadline, self.standings.remote(leader))).await;
                let Ok(Some(known)) = asked else { return Sent::Nothing };
                at = Moment::now();
                known
            }
        };
        let request = request(ask, known, (asked_at, at), deadline);
        let Some(forwarded) = self.forwarder.send(request, deadline) else { return Sent::Overloaded };
        match forwarded.await {
            Ok(Forwarded::Replied(reply)) => {
                if reply == Reply::NotDone(Obstacle::NotLeader) {
                    self.standings.forget(known.leadership);
                }
                sent(reply)
            }
            Ok(Forwarded::NotSent) => Sent::Nothing,
            Ok(Forwarded::Unknown) | Err(_) => Sent::Unknown,
        }
    }

    /// Queues `request` for the local actor. Returns `None` if its inbox is full.
    fn hand_over(&self, request: Request) -> Option<oneshot::Receiver<Reply>> {
        let (reply, receiver) = ReplyTo::caller();
        self.inbox.request(request, reply).ok().map(|()| receiver)
    }
}

/// Builds the request for one send. It expires at `deadline` or after [`SEND_LIFETIME`], whichever is first.
/// `sent_at` is the original arrival time even on a retry, because another send of the same key may have been
/// answered since.
fn request(ask: &Ask, known: Known, (asked_at, at): (Moment, Moment), deadline: Instant) -> Request {
    let now = known.now(at);
    let since = at.boot.saturating_sub(asked_at.boot);
    // The leader's clock may be slewed by 0.1%, so backdate by an extra 0.2%.
    let sent_at = LogTime(now.0.saturating_sub(since + since / 500));
    let patience = deadline.saturating_duration_since(Instant::now()).as_millis();
    let patience = Span(u64::try_from(patience).unwrap_or(u64::MAX)).min(SEND_LIFETIME);
    let (ask, leadership) = (ask.sealed(known.secret), known.leadership);
    Request { ask, leadership, sent_at, not_after: now.after(patience) }
}

fn sent(reply: Reply) -> Sent {
    match reply {
        Reply::Done { answer, replayed } => Sent::Settled(Settled::Done { answer, replayed }),
        Reply::Refused(refusal) => Sent::Settled(Settled::Refused(refusal)),
        Reply::NotDone(Obstacle::Overloaded) => Sent::Overloaded,
        // A stale estimate of the leader's clock can make a request look expired. The response refreshes the
        // estimate, so retry.
        Reply::NotDone(Obstacle::NotLeader | Obstacle::TooLate) => Sent::Nothing,
        Reply::NotDone(Obstacle::Settled) => Sent::NothingAtAll,
        Reply::Unknown => Sent::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use engine::Query;

    use super::*;
    use crate::shard::request::Leadership;
    use crate::shard::standing::{Secret, Told};

    #[tokio::test]
    async fn what_is_sent_again_counts_as_sent_when_it_was_asked_for() {
        let at = |boot| Moment { boot, ..Moment::default() };
        let leadership = Leadership { term: 2, node: 1 };
        let told = Told { leadership, now: LogTime(1_000_000), secret: Secret([7; 16]) };
        let known = Known::told_at(told, at(50_000));
        let ask = Ask::Query(Query::Product("shoe".parse().expect("valid id")));
        let deadline = Instant::now() + Duration::from_secs(5);
        let sent = |asked_at| request(&ask, known, (at(asked_at), at(50_000)), deadline);
        assert_eq!(sent(50_000).sent_at, LogTime(1_000_000));
        assert_eq!(sent(49_000).sent_at, LogTime(1_000_000 - 1_002));
        assert!(sent(49_000).not_after >= LogTime(1_004_000), "backdating does not shorten the deadline");
    }
}
