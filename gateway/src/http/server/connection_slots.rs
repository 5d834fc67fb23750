//! The connection limit of a listener. Each open connection uses one slot of the limit.
//!
//! Below the limit, no connection is closed early. At the limit, a new client waits in a short queue until an
//! existing connection is evicted to make room. While that queue is full, the listener accepts nothing, and
//! further clients wait in the kernel's backlog, where they cost no CPU time.
//!
//! The queue also limits the rate of reconnects. A client must wait for [`DISPLACE_AFTER`] before a busy
//! connection is closed for it, and the queue holds at most [`WAITING_CLIENTS_MAX`] clients. So only about
//! 1,000 clients per second can displace others, even if every closed or refused client reconnects at once.
//!
//! If nothing can be evicted, each client times out of the queue after a second. At that pace, the backlog
//! would take many seconds to drain. Therefore, while more clients time out than get a slot, the newer half
//! of the queue is refused at every [`WAITING_CLIENT_CHECK_INTERVAL`]. That refuses up to about 5,000 clients
//! per second.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::Instant;

use super::eviction::{ConnectionActivity, Evictor};
use crate::http::limits::ClientPermit;

/// Maximum number of waiting clients. It is small because each one uses a file descriptor beyond the
/// connection limit.
const WAITING_CLIENTS_MAX: usize = 256;
/// Idle time after which a connection may be evicted as soon as a new client needs its slot. The evicted
/// client is unlikely to reconnect at once, so these evictions need no rate limit.
const EVICT_IDLE_AFTER: Duration = Duration::from_secs(2);
/// Like [`EVICT_IDLE_AFTER`], for a buyer who has a reservation. It is longer, because the buyer may be
/// typing card details.
const EVICT_RESERVATION_HOLDER_AFTER: Duration = Duration::from_secs(60);
/// Time that a waiting client spends in [`WaitStage::New`], and again in [`WaitStage::Displacing`].
const DISPLACE_AFTER: Duration = Duration::from_millis(250);
/// Time that a waiting client spends in [`WaitStage::Urgent`] before it is refused. It allows for the round
/// trip that closing an evicted HTTP/2 connection takes.
const REFUSE_AFTER: Duration = Duration::from_millis(500);
/// Interval at which to call [`ConnectionSlots::advance_stages`] while clients wait.
pub(crate) const WAITING_CLIENT_CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// An accepted connection that has passed the per-client limits.
pub(crate) struct AcceptedClient {
    pub(crate) stream: TcpStream,
    pub(crate) peer_ip: IpAddr,
    pub(crate) permit: ClientPermit,
    /// A lower bound on when the client connected, as [`platform::micros_since_boot`].
    pub(crate) connected_at_us: u64,
}

/// The stage of a client's wait, which determines the connections that may be evicted for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WaitStage {
    /// May evict a connection that has been idle for [`EVICT_IDLE_AFTER`].
    New,
    /// May evict the next connection that gets an error response.
    Displacing,
    /// May evict the next connection that gets any response, or a connection that has been idle for
    /// [`DISPLACE_AFTER`].
    Urgent,
}

struct WaitingClient {
    client: AcceptedClient,
    stage: WaitStage,
    stage_ends_at: Instant,
}

/// Assigns a listener's connection slots to clients, in order of arrival.
pub(crate) struct ConnectionSlots {
    connections_max: usize,
    waiting_clients: VecDeque<WaitingClient>,
    /// The number of clients that recently timed out in the queue, minus the number that got a slot.
    excess_timeouts: usize,
    evictor: Evictor,
}

impl ConnectionSlots {
    pub(crate) fn new(connections_max: usize) -> ConnectionSlots {
        ConnectionSlots {
            connections_max,
            waiting_clients: VecDeque::new(),
            excess_timeouts: 0,
            evictor: Evictor::default(),
        }
    }

    pub(crate) fn has_waiting_clients(&self) -> bool {
        !self.waiting_clients.is_empty()
    }

    /// Returns whether another client may wait.
    pub(crate) fn has_room_in_queue(&self) -> bool {
        self.waiting_clients.len() < self.queue_capacity()
    }

    /// Returns the capacity of the queue. The queue is shorter if the connection limit is low: the process
    /// may then have few file descriptors, and each waiting client uses one.
    fn queue_capacity(&self) -> usize {
        (self.connections_max / 4).clamp(1, WAITING_CLIENTS_MAX)
    }

    /// Queues `client` for [`ConnectionSlots::admit_next`]. `open_count` is the number of slots in use.
    pub(crate) fn push(&mut self, client: AcceptedClient, open_count: usize) {
        if open_count + self.waiting_clients.len() >= self.connections_max {
            self.evictor.evict_idle(EVICT_IDLE_AFTER, EVICT_RESERVATION_HOLDER_AFTER);
        }
        let stage_ends_at = Instant::now() + DISPLACE_AFTER;
        self.waiting_clients.push_back(WaitingClient { client, stage: WaitStage::New, stage_ends_at });
    }

    /// Returns the client that has waited longest, if a slot is free.
    pub(crate) fn admit_next(
        &mut self,
        open_count: usize,
    ) -> Option<(AcceptedClient, Arc<ConnectionActivity>)> {
        let WaitingClient { client, stage, .. } =
            self.waiting_clients.pop_front_if(|_| open_count < self.connections_max)?;
        self.excess_timeouts =
            if self.has_waiting_clients() { self.excess_timeouts.saturating_sub(1) } else { 0 };
        if stage != WaitStage::New {
            self.cap_close_requests();
        }
        Some((client, self.evictor.track(open_count)))
    }

    /// Moves waiting clients to their next stage, and returns those to refuse.
    pub(crate) fn advance_stages(&mut self) -> Vec<AcceptedClient> {
        let now = Instant::now();
        let is_expired =
            |waiting: &mut WaitingClient| waiting.stage == WaitStage::Urgent && waiting.stage_ends_at <= now;
        let expired = std::iter::from_fn(|| self.waiting_clients.pop_front_if(is_expired));
        let mut refused: Vec<_> = expired.map(|waiting| waiting.client).collect();
        self.excess_timeouts = (self.excess_timeouts + refused.len()).min(self.queue_capacity());
        if self.excess_timeouts > 0 {
            // The older half keeps waiting, so that it can still evict a connection.
            let kept_count = self.queue_capacity().div_ceil(2).min(self.waiting_clients.len());
            refused.extend(self.waiting_clients.drain(kept_count..).map(|waiting| waiting.client));
        }
        // Each stage is timed from its own start, so that no stage is skipped if this thread stalls.
        for waiting in self.waiting_clients.iter_mut().filter(|waiting| waiting.stage_ends_at <= now) {
            (waiting.stage, waiting.stage_ends_at) = if waiting.stage == WaitStage::New {
                self.evictor.request_busy_close();
                (WaitStage::Displacing, now + DISPLACE_AFTER)
            } else {
                self.evictor.evict_idle(DISPLACE_AFTER, DISPLACE_AFTER);
                (WaitStage::Urgent, now + REFUSE_AFTER)
            };
        }
        self.cap_close_requests();
        refused
    }

    /// Withdraws surplus close requests. A waiting client may ask for one busy connection to be closed, and
    /// its request is no longer needed once the client has left the queue.
    fn cap_close_requests(&self) {
        let displacing_count =
            self.waiting_clients.partition_point(|waiting| waiting.stage != WaitStage::New);
        let is_urgent =
            self.waiting_clients.front().is_some_and(|waiting| waiting.stage == WaitStage::Urgent);
        self.evictor.cap_close_requests(displacing_count, is_urgent);
    }
}
