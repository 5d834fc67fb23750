//! The connection limit of a listener. Each open connection uses one slot of the limit.
//!
//! Below the limit, no connection is closed early. At the limit, a new client waits in a short queue and gets the
//! slot of a connection that is evicted for it. While that queue is full, the listener accepts nothing, and further
//! clients wait in the kernel's backlog, where they cost no CPU time.
//!
//! A client spends [`DISPLACE_AFTER`] in the queue before it displaces a busy connection. The queue's length
//! therefore bounds the rate of reconnects, to about 1,000 per second, even if every client that is closed or
//! refused reconnects at once.
//!
//! If nothing can be evicted, each client would take a second to leave the queue, and the backlog would take
//! many seconds to drain. Therefore, while more clients time out than get a slot, the newer half of the queue
//! is refused at every [`ADVANCE_INTERVAL`]. That refuses up to about 5,000 clients per second.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::Instant;

use super::eviction::{Activity, Evictor};
use crate::limits::ClientPermit;

/// Maximum number of waiting clients. Their sockets count against the file descriptors that the node
/// reserves.
const WAITING_MAX: usize = 256;
/// Time after which an idle connection is evicted for a new client without delay. Its client is unlikely to
/// reconnect at once, so these evictions need no rate limit.
const LONG_IDLE: Duration = Duration::from_secs(2);
/// Like [`LONG_IDLE`], for the connection of a buyer who has a reservation and may be typing card details.
const HOLDER_LONG_IDLE: Duration = Duration::from_secs(60);
/// Time that a waiting client spends in [`Stage::New`], and again in [`Stage::Displacing`].
const DISPLACE_AFTER: Duration = Duration::from_millis(250);
/// Time that a waiting client spends in [`Stage::Urgent`] before it is refused. It allows for the round trip
/// that closing an HTTP/2 connection takes.
const REFUSE_AFTER: Duration = Duration::from_millis(500);
/// Interval at which to call [`Slots::advance`] while clients wait.
pub(super) const ADVANCE_INTERVAL: Duration = Duration::from_millis(25);

/// An accepted connection that is within its client's limits.
pub(super) struct Client {
    pub(super) stream: TcpStream,
    pub(super) peer: IpAddr,
    pub(super) permit: ClientPermit,
}

/// The stage of a client's wait, which determines the connections that may be evicted for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// May evict a connection that has been idle for [`LONG_IDLE`].
    New,
    /// May evict the next connection that gets an error response.
    Displacing,
    /// May evict the next connection that gets any response, or a connection that has been idle for
    /// [`DISPLACE_AFTER`].
    Urgent,
}

struct WaitingClient {
    client: Client,
    stage: Stage,
    stage_ends_at: Instant,
}

/// Assigns a listener's connection slots to clients, in order of arrival.
pub(super) struct Slots {
    connections_max: usize,
    waiting: VecDeque<WaitingClient>,
    /// The number of clients that recently timed out in the queue, minus the number that got a slot.
    expired_surplus: usize,
    evictor: Evictor,
}

impl Slots {
    pub(super) fn new(connections_max: usize) -> Slots {
        Slots { connections_max, waiting: VecDeque::new(), expired_surplus: 0, evictor: Evictor::default() }
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns whether another client may wait.
    pub(super) fn has_room(&self) -> bool {
        self.waiting.len() < self.waiting_max()
    }

    /// Returns the capacity of the queue. A low connection limit shortens the queue, because that limit may
    /// be due to a low open file limit.
    fn waiting_max(&self) -> usize {
        (self.connections_max / 4).clamp(1, WAITING_MAX)
    }

    /// Queues `client` for [`Slots::next`]. `open_count` is the number of slots in use.
    pub(super) fn push(&mut self, client: Client, open_count: usize) {
        if open_count + self.waiting.len() >= self.connections_max {
            self.evictor.evict_idle(LONG_IDLE, HOLDER_LONG_IDLE);
        }
        let stage_ends_at = Instant::now() + DISPLACE_AFTER;
        self.waiting.push_back(WaitingClient { client, stage: Stage::New, stage_ends_at });
    }

    /// Returns the client that has waited longest, if a slot is free.
    pub(super) fn next(&mut self, open_count: usize) -> Option<(Client, Arc<Activity>)> {
        let WaitingClient { client, stage, .. } =
            self.waiting.pop_front_if(|_| open_count < self.connections_max)?;
        self.expired_surplus = if self.has_waiting() { self.expired_surplus.saturating_sub(1) } else { 0 };
        if stage != Stage::New {
            self.limit_demand();
        }
        Some((client, self.evictor.track(open_count)))
    }

    /// Moves waiting clients to their next stage, and returns those to refuse.
    pub(super) fn advance(&mut self) -> Vec<Client> {
        let now = Instant::now();
        let is_expired =
            |waiting: &mut WaitingClient| waiting.stage == Stage::Urgent && waiting.stage_ends_at <= now;
        let expired = std::iter::from_fn(|| self.waiting.pop_front_if(is_expired));
        let mut refused: Vec<_> = expired.map(|waiting| waiting.client).collect();
        self.expired_surplus = (self.expired_surplus + refused.len()).min(self.waiting_max());
        if self.expired_surplus > 0 {
            // The older half keeps waiting, so that it can still evict a connection.
            let kept_count = self.waiting_max().div_ceil(2).min(self.waiting.len());
            refused.extend(self.waiting.drain(kept_count..).map(|waiting| waiting.client));
        }
        // Each stage is timed from its own start, so that no stage is skipped if this thread stalls.
        for waiting in self.waiting.iter_mut().filter(|waiting| waiting.stage_ends_at <= now) {
            (waiting.stage, waiting.stage_ends_at) = if waiting.stage == Stage::New {
                self.evictor.evict_busy();
                (Stage::Displacing, now + DISPLACE_AFTER)
            } else {
                self.evictor.evict_idle(DISPLACE_AFTER, DISPLACE_AFTER);
                (Stage::Urgent, now + REFUSE_AFTER)
            };
        }
        self.limit_demand();
        refused
    }

    /// Ensures that no busy connection closes for a client that no longer waits.
    fn limit_demand(&self) {
        let displacing_count = self.waiting.partition_point(|waiting| waiting.stage != Stage::New);
        let is_urgent = self.waiting.front().is_some_and(|waiting| waiting.stage == Stage::Urgent);
        self.evictor.limit_demand(displacing_count, is_urgent);
    }
}
