//! A peer's address and its connection, which is opened by the first request and then kept alive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;

use super::connection::PeerConnection;
use super::dial::{DialError, dial, redial};
use super::outage_log::OutageLog;
use crate::peer::traffic_counters::increment;
use crate::peer::{Error, Options, TrafficCounters};
use crate::types::NodeId;

/// The initial delay between dials. The delay doubles up to `Options::backoff_max`, and counts from the start
/// of the previous dial. If a connection outlasts the delay, the peer is therefore redialled as soon as the
/// connection closes. A refusal of that dial shows at once that the peer's process is gone. A process that is
/// still closing its sockets resets that dial instead, so the next one must follow soon.
const BACKOFF_MIN: Duration = Duration::from_millis(1);
/// Time after which a connection counts as stable. A connection that closes sooner does not reset the
/// backoff.
const STABLE_CONNECTION_AGE: Duration = Duration::from_secs(1);

/// The time of the last dial to each node that refused it. A refusal means that the node's process was not
/// running, as opposed to partitioned or paused. The node may have restarted since.
pub type RefusedDialTimes = BTreeMap<NodeId, Instant>;

#[derive(Debug, Clone)]
enum ConnectionStatus {
    /// Before or during the first dial, or redialling after a stable connection closed. Requests wait.
    Connecting,
    Up(Arc<PeerConnection>),
    /// The last dial or connection failed. Requests fail immediately while reconnection continues.
    Down(Arc<str>),
}

/// Address and connection state of one peer.
#[derive(Debug)]
pub(super) struct Peer {
    node: NodeId,
    address: watch::Sender<Arc<str>>,
    status: watch::Sender<ConnectionStatus>,
    is_started: AtomicBool,
    was_connected: AtomicBool,
    /// See [`PeerPool::stall_counts`](super::PeerPool::stall_counts).
    pub(super) stall_count: AtomicU64,
    /// Whether the peer has announced a stop since it was last connected.
    pub(super) is_stopping: AtomicBool,
    removed: CancellationToken,
}

impl Peer {
    pub(super) fn new(node: NodeId, address: &str) -> Self {
        Self {
            node,
            address: watch::Sender::new(address.into()),
            status: watch::Sender::new(ConnectionStatus::Connecting),
            is_started: AtomicBool::new(false),
            was_connected: AtomicBool::new(false),
            stall_count: AtomicU64::new(0),
            is_stopping: AtomicBool::new(false),
            removed: CancellationToken::new(),
        }
    }

    /// Sets the address. A connection to a different address is closed.
    pub(super) fn set_address(&self, address: &str) {
        self.address.send_if_modified(|current| {
            let is_changed = **current != *address;
            if is_changed {
                *current = address.into();
            }
            is_changed
        });
    }

    pub(super) fn address(&self) -> Arc<str> {
        self.address.borrow().clone()
    }

    /// Closes the connection and stops reconnecting.
    pub(super) fn remove(&self) {
        self.removed.cancel();
    }

    pub(super) async fn wait_until_removed(&self) {
        self.removed.cancelled().await;
    }

    /// Returns `true` to the first caller only, which must run [`Peer::keep_connected`].
    pub(super) fn try_start(&self) -> bool {
        !self.is_started.load(Ordering::Acquire) && !self.is_started.swap(true, Ordering::AcqRel)
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(&*self.status.borrow(), ConnectionStatus::Up(connection) if connection.is_open())
    }

    pub(super) fn ping(&self) {
        if let ConnectionStatus::Up(connection) = &*self.status.borrow() {
            connection.ping();
        }
    }

    pub(super) fn round_trip(&self) -> Option<Duration> {
        match &*self.status.borrow() {
            ConnectionStatus::Up(connection) if connection.is_open() => connection.round_trip(),
            _ => None,
        }
    }

    /// Returns the connection, waiting until `deadline` while the status is `Connecting`.
    ///
    /// # Errors
    /// Fails immediately if the peer is known to be down.
    pub(super) async fn connection(&self, deadline: Instant) -> Result<Arc<PeerConnection>, Error> {
        if let ConnectionStatus::Up(connection) = &*self.status.borrow() {
            return Ok(connection.clone());
        }
        // Box the rare slow path to keep the future of every request small.
        Box::pin(self.wait_while_connecting(deadline)).await
    }

    async fn wait_while_connecting(&self, deadline: Instant) -> Result<Arc<PeerConnection>, Error> {
        let mut status = self.status.subscribe();
        let connect_outcome = status.wait_for(|status| !matches!(status, ConnectionStatus::Connecting));
        let reason = match timeout_at(deadline, connect_outcome).await {
            Ok(Ok(new_status)) => match &*new_status {
                ConnectionStatus::Up(connection) => return Ok(connection.clone()),
                ConnectionStatus::Down(reason) => reason.clone(),
                ConnectionStatus::Connecting => "connecting".into(),
            },
            Ok(Err(_)) => "shutting down".into(),
            Err(_) => "the request deadline expired while connecting".into(),
        };
        Err(Error::Unreachable { node: self.node, reason })
    }

    /// Like [`Peer::connection`], but waits until `deadline` for a peer that is down. Use it where the caller
    /// would otherwise retry immediately.
    pub(super) async fn wait_until_connected(&self, deadline: Instant) -> Result<Arc<PeerConnection>, Error> {
        let mut status = self.status.subscribe();
        let up = status
            .wait_for(|status| matches!(status, ConnectionStatus::Up(connection) if connection.is_open()));
        if let Ok(Ok(up)) = timeout_at(deadline, up).await
            && let ConnectionStatus::Up(connection) = &*up
        {
            return Ok(connection.clone());
        }
        self.connection(deadline).await
    }

    /// Reconnects indefinitely and records refused connections in `refused_dials`. Drop the future to stop.
    pub(super) async fn keep_connected(
        &self,
        options: &Options,
        counters: &Arc<TrafficCounters>,
        refused_dials: &watch::Sender<RefusedDialTimes>,
    ) {
        let mut address_updates = self.address.subscribe();
        let mut backoff = BACKOFF_MIN;
        let mut outage_log = OutageLog::new(self.node);

        loop {
            let address = address_updates.borrow_and_update().clone();
            let started_at = Instant::now();
            let reason = tokio::select! {
                reason = self.connect_and_serve(options, &address, counters, refused_dials, &mut outage_log) => reason,
                _ = address_updates.changed() => "the peer's address changed".into(),
            };

            if let ConnectionStatus::Up(connection) = self.status.send_replace(ConnectionStatus::Down(reason))
            {
                increment(&counters.disconnects);
                connection.close("the connection was closed by this node");
                if started_at.elapsed() >= STABLE_CONNECTION_AGE {
                    backoff = BACKOFF_MIN;
                    self.status.send_replace(ConnectionStatus::Connecting);
                    continue;
                }
            }

            tokio::select! {
                () = sleep_until(started_at + backoff) => backoff = (backoff * 2).min(options.backoff_max),
                _ = address_updates.changed() => backoff = BACKOFF_MIN,
            }
        }
    }

    /// Dials once and runs the connection until it closes. Returns the reason it failed or closed.
    async fn connect_and_serve(
        &self,
        options: &Options,
        address: &Arc<str>,
        counters: &Arc<TrafficCounters>,
        refused_dials: &watch::Sender<RefusedDialTimes>,
        outage_log: &mut OutageLog,
    ) -> Arc<str> {
        let node = self.node;
        let was_connected = self.was_connected.load(Ordering::Relaxed);
        let dialled = if was_connected {
            redial(options, node, address, counters.clone()).await
        } else {
            dial(options, node, address, counters.clone()).await
        };

        if dialled.as_ref().is_err_and(DialError::is_connection_refused) {
            refused_dials.send_modify(|times| {
                times.insert(node, Instant::now());
            });
        } else {
            refused_dials.send_if_modified(|times| times.remove(&node).is_some());
        }

        let established = match dialled {
            Ok(established) => established,
            Err(error) => {
                increment(&counters.connect_failures);
                if was_connected && error.is_timeout() {
                    increment(&self.stall_count);
                }
                let reason = error.to_string();
                if !(error.is_connection_refused() && self.is_stopping.load(Ordering::Relaxed)) {
                    outage_log.on_failure(&reason);
                }
                return reason.into();
            }
        };

        increment(&counters.connects);
        outage_log.on_connect(address);
        self.was_connected.store(true, Ordering::Relaxed);
        self.is_stopping.store(false, Ordering::Relaxed);

        let on_ready = |connection| {
            self.status.send_replace(ConnectionStatus::Up(connection));
        };
        let reason =
            PeerConnection::run(established, options, counters.clone(), &self.stall_count, on_ready).await;
        if self.is_stopping.load(Ordering::Relaxed) {
            outage_log.on_stop();
        } else {
            outage_log.on_failure(&reason);
        }
        reason
    }

    /// Marks the peer as permanently down and fails its pending requests.
    pub(super) fn stop(&self, reason: &str) {
        if let ConnectionStatus::Up(connection) =
            self.status.send_replace(ConnectionStatus::Down(reason.into()))
        {
            connection.close(reason);
        }
    }
}
