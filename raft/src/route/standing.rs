//! Cache of a shard leader's term, log time and secret, which are needed to address requests to it.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use engine::{LogTime, ShardId, Span, codec};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::call;
use crate::peer::Peers;
use crate::shard::clock::Moment;
use crate::shard::request::Leadership;
use crate::shard::standing::{Secret, Standing, Told};
use crate::types::NodeId;

const ASK_WITHIN: Duration = Duration::from_millis(250);

/// Time after a failed fetch during which the same node is not queried again.
const IN_VAIN_FOR: Duration = Duration::from_millis(10);

/// Lifetime of a cached entry. The time estimate runs slow and lags by 100 ms at this age, so a request made
/// after a refusal of its key could appear to precede it.
const GOOD_FOR: u64 = 50_000;

/// Leader info with a lower bound on the leader's log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known {
    /// The leader and its term.
    pub leadership: Leadership,
    /// Secret for hashing idempotency keys.
    pub secret: Secret,
    /// Log time that the leader last reported.
    told: LogTime,
    /// Local [`ClockReading::boot_ms`] when that report was received.
    told_at: u64,
}

impl Known {
    pub(super) fn told_at(told: Told, at: Moment) -> Known {
        let Told { leadership, now, secret } = told;
        Known { leadership, secret, told: now, told_at: at.boot }
    }

    /// Returns a lower bound on the leader's log time at `at`. The leader's clock may be slewed by 0.1%, so
    /// this estimate runs 0.2% slow: a request must never appear newer than it is.
    pub fn now(&self, at: Moment) -> LogTime {
        let elapsed = at.boot.saturating_sub(self.told_at);
        self.told.after(Span(elapsed - elapsed / 500))
    }
}

/// This node's view of one shard's leader.
#[derive(Debug)]
pub struct Standings {
    shard: ShardId,
    local: watch::Receiver<Option<Standing>>,
    remote: Mutex<Option<Known>>,
    /// Target and time of the last failed fetch. Locked during a fetch, so callers share its result.
    asking: tokio::sync::Mutex<Option<(NodeId, Instant)>>,
    peers: Peers,
}

impl Standings {
    /// Creates an empty cache. `local` is published by the shard's actor on this node.
    pub fn new(shard: ShardId, local: watch::Receiver<Option<Standing>>, peers: Peers) -> Standings {
        Standings { shard, local, remote: Mutex::default(), asking: tokio::sync::Mutex::default(), peers }
    }

    /// Returns this node's leader info if it leads the shard and is ready to serve.
    pub fn local(&self, at: Moment) -> Option<Known> {
        let standing = self.local.borrow();
        let standing = standing.as_ref()?;
        Some(Known::told_at(standing.tell(at), at))
    }

    /// Returns the info of `leader`, fetching it unless it is cached or a fetch has just failed.
    pub async fn remote(&self, leader: NodeId) -> Option<Known> {
        let mut in_vain = self.asking.lock().await;
        if let Some(known) = self.known(leader, Moment::now()) {
            return Some(known);
        }
        if in_vain.is_some_and(|(node, at)| node == leader && at.elapsed() < IN_VAIN_FOR) {
            return None;
        }
        let known = self.ask(leader).await;
        *in_vain = if known.is_none() { Some((leader, Instant::now())) } else { None };
        known
    }

    async fn ask(&self, leader: NodeId) -> Option<Known> {
        let deadline = Instant::now() + ASK_WITHIN;
        let answer =
            self.peers.call(leader, self.shard.0, call::STANDING, Bytes::new(), deadline).await.ok()?;
        self.told(codec::decode::<Option<Told>>(&answer).ok()??);
        self.known(leader, Moment::now())
    }

    /// Returns the cached info of `leader`, unless it has expired.
    pub fn known(&self, leader: NodeId, at: Moment) -> Option<Known> {
        let remote = *self.remote.lock().unwrap_or_else(PoisonError::into_inner);
        let is_good = |known: &Known| at.boot.saturating_sub(known.told_at) < GOOD_FOR;
        remote.filter(|known| known.leadership.node == leader && is_good(known))
    }

    /// Caches info just received from a leader. Transit delay makes its log time a lower bound.
    pub fn told(&self, told: Told) {
        let known = Known::told_at(told, Moment::now());
        *self.remote.lock().unwrap_or_else(PoisonError::into_inner) = Some(known);
    }

    /// Removes the cached entry if it is for `leader_term`.
    pub fn forget(&self, leadership: Leadership) {
        let mut remote = self.remote.lock().unwrap_or_else(PoisonError::into_inner);
        if remote.is_some_and(|known| known.leadership == leadership) {
            *remote = None;
        }
    }
}
