//! The router: gets an ask to its shard's leader, and asks again while nothing definite is known.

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

/// How long to wait before asking again, at first and at most.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// How long an answer is waited for beyond the deadline: whoever was asked tells when the time is up.
const GRACE: Duration = Duration::from_millis(200);
/// How long a request waits for the rules version that it needs. A new or restored shard activates the newest rules just
/// after it elects a leader.
const ACTIVATION_WAIT_MS: u64 = 1_000;

/// The way to one shard.
#[derive(Clone)]
pub struct Route {
    /// The inbox of the shard's actor on this node.
    pub inbox: Arc<Inbox>,
    /// Which node leads, as far as is known here.
    pub leader: watch::Receiver<Option<NodeId>>,
    /// In which leadership it can be asked.
    pub standings: Arc<Standings>,
    /// The way to a leader elsewhere.
    pub forwarder: Forwarder,
    /// What the shard's replica on this node shows of itself.
    pub stats: Arc<ShardStats>,
}

/// The ways to all shards.
#[derive(Clone)]
pub struct Router {
    routes: Arc<[Route]>,
    lapses: Arc<Lapses>,
}

/// What one send came to.
enum Sent {
    Settled(Settled),
    /// Nothing happened, and it may be tried again.
    Nothing,
    /// Nothing happened, nor did anything come of an earlier send.
    NothingAtAll,
    Overloaded,
    Unknown,
}

impl Router {
    /// A router over the ways to the shards, in their order. `lapses` must be watched by somebody.
    pub fn new(routes: Vec<Route>, lapses: Arc<Lapses>) -> Router {
        Router { routes: routes.into(), lapses }
    }

    /// Whether asks count as old, since this process did not run for a moment lately. Whoever began to lead after that moment cannot
    /// take them.
    pub fn has_lapsed(&self) -> bool {
        self.lapses.is_open(Moment::now())
    }

    /// Gets `ask` to the leader of `shard`, and asks again until the answer is definite or `deadline` has come: after an
    /// unknown outcome only if asking twice is the same as asking once.
    ///
    /// # Errors
    /// [`Unsettled`] tells whether something may have happened.
    pub async fn ask(&self, shard: ShardId, ask: Ask, deadline: Instant) -> Result<Settled, Unsettled> {
        let settled = timeout_at(deadline + GRACE, self.ask_without_timer(shard, ask, deadline)).await;
        settled.unwrap_or(Err(Unsettled::OutcomeUnknown))
    }

    /// The same for who keeps the deadline by a timer of their own, as the gateway does for all attempts: the answer may come as late
    /// as that of others that the ask was forwarded with.
    ///
    /// # Errors
    /// As those of [`Router::ask`].
    pub fn ask_without_timer(
        &self,
        shard: ShardId,
        ask: Ask,
        deadline: Instant,
    ) -> impl Future<Output = Result<Settled, Unsettled>> {
        let mut at = Moment::now();
        let asked_at = self.lapses.asked_at(at);
        let route = self.routes.get(usize::from(shard.0));
        // An `async fn` would have room for `ask` twice. Every attempt carries this along.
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
    /// Sends it once, at the second of these moments. Whoever is handed the request answers, or drops it.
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
                // On the heap: every attempt would have room for what hardly any comes to.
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

    /// Hands a request to the actor on this node, unless too many wait for it.
    fn hand_over(&self, request: Request) -> Option<oneshot::Receiver<Reply>> {
        let (reply, receiver) = ReplyTo::caller();
        // One that was never handed over goes nowhere.
        self.inbox.request(request, reply).ok().map(|()| receiver)
    }
}

/// Each send has a life of its own, which ends with the caller's patience, and within [`SEND_LIFETIME`]. But it counts as
/// sent when the caller asked: since then another send of its key may have been answered.
fn request(ask: &Ask, known: Known, (asked_at, at): (Moment, Moment), deadline: Instant) -> Request {
    let now = known.now(at);
    let since = at.boot.saturating_sub(asked_at.boot);
    // The leader's clock may be slewed by a thousandth, so it is counted slower by twice that.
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
        // What this node knew of the leader's clock may have been old, and so the ask seemed to be; with the reply comes what
        // time it is.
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
        let ask = Ask::Query(Query::Product("shoe".parse().expect("an id")));
        let deadline = Instant::now() + Duration::from_secs(5);
        let sent = |asked_at| request(&ask, known, (at(asked_at), at(50_000)), deadline);
        assert_eq!(sent(50_000).sent_at, LogTime(1_000_000));
        assert_eq!(sent(49_000).sent_at, LogTime(1_000_000 - 1_002));
        assert!(sent(49_000).not_after >= LogTime(1_004_000), "the caller waits as long as it waits");
    }
}
