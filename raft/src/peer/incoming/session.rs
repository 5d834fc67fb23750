//! Serves one incoming peer connection.

use std::collections::HashMap;
use std::iter;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::Handler;
use super::append_queue::AppendQueue;
use super::receive_snapshot::IncomingSnapshot;
use super::responder::ResponseSink;
use crate::peer::stream::{
    Established, FrameKind, FrameReader, InflightBudget, ReadError, send_queue, write_frames,
};
use crate::peer::wire::DecodeError;
use crate::peer::{Counters, Options};
use crate::types::NodeId;

/// Reason a session closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("the peer closed the connection")]
    Closed,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("write failed: {0}")]
    Write(std::io::Error),
    #[error("the peer stopped sending")]
    IdleTimeout,
    #[error("this node is shutting down")]
    Stopping,
    #[error("the peer was replaced and is no longer a member")]
    Retired,
    #[error("malformed {kind:?} frame: {error}")]
    Malformed { kind: FrameKind, error: DecodeError },
    #[error("expected a request, got a {0:?} frame")]
    NotARequest(FrameKind),
}

impl CloseReason {
    /// Returns whether the peer violated the protocol.
    pub(super) fn is_malformed(&self) -> bool {
        match self {
            Self::Read(error) => error.is_malformed(),
            Self::Malformed { .. } | Self::NotARequest(_) => true,
            Self::Closed | Self::Write(_) | Self::IdleTimeout | Self::Stopping | Self::Retired => false,
        }
    }
}

/// State of an incoming connection and its in-flight requests.
pub(super) struct Session<H> {
    pub(super) handler: Arc<H>,
    pub(super) from: NodeId,
    pub(super) options: Arc<Options>,
    pub(super) response_sink: Arc<ResponseSink>,
    pub(super) raft_budget: InflightBudget,
    pub(super) call_budget: InflightBudget,
    pub(super) urgent_budget: InflightBudget,
    pub(super) append_queues: HashMap<u16, AppendQueue>,
    /// Transfers by the id of the request that started them.
    pub(super) snapshots: HashMap<u64, IncomingSnapshot>,
    /// All tasks of this connection except snapshot transfers. Aborted when the connection closes. Inline
    /// calls have no task.
    pub(super) tasks: JoinSet<()>,
    /// Snapshot transfer tasks. Stopped through `closed`, because a disk write cannot be aborted.
    pub(super) snapshot_tasks: TaskTracker,
    pub(super) closed: CancellationToken,
}

/// Serves a connection until it closes and all of its tasks have finished.
pub(super) async fn serve<H, R, W>(
    handler: Arc<H>,
    established: Established<R, W>,
    options: Arc<Options>,
    counters: Arc<Counters>,
    stop: &CancellationToken,
) -> CloseReason
where
    H: Handler,
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let (send_queue, queued) = send_queue(options.urgent_max, options.raft_requests_max + options.calls_max);
    let writing = write_frames(established.writer, queued, options.write_timeout, counters.clone());
    let mut session = Session {
        handler,
        from: established.node,
        response_sink: Arc::new(ResponseSink { send_queue, counters }),
        raft_budget: InflightBudget::new(options.raft_requests_max, options.raft_bytes_max),
        call_budget: InflightBudget::new(options.calls_max, options.call_bytes_max),
        urgent_budget: InflightBudget::new(options.urgent_max, usize::MAX),
        append_queues: HashMap::new(),
        snapshots: HashMap::new(),
        tasks: JoinSet::new(),
        snapshot_tasks: TaskTracker::new(),
        closed: CancellationToken::new(),
        options,
    };
    let (registry, from) = (session.options.registry.clone(), session.from);
    let reason = tokio::select! {
        reason = session.read_loop(established.reader) => reason,
        written = writing => written.map_or_else(CloseReason::Write, |()| CloseReason::Closed),
        () = stop.cancelled() => CloseReason::Stopping,
        () = registry.wait_until_retired(from) => CloseReason::Retired,
    };
    session.closed.cancel();
    session.snapshots.clear();
    session.snapshot_tasks.close();
    session.snapshot_tasks.wait().await;
    session.tasks.shutdown().await;
    reason
}

impl<H: Handler> Session<H> {
    /// Reaps one finished task and all others that are ready, since tasks are also spawned in bursts.
    fn reap(&mut self, finished: Result<(), JoinError>) {
        let others = iter::from_fn(|| self.tasks.try_join_next());
        for error in iter::once(finished).chain(others).filter_map(Result::err) {
            tracing::error!(from = self.from, "request task failed: {error}");
        }
    }

    /// Dispatches the frames that are already buffered, without polling the timer and tasks for each one.
    fn dispatch_buffered<R: AsyncRead + Unpin>(
        &mut self,
        reader: &mut FrameReader<R>,
    ) -> Result<(), CloseReason> {
        while let Some(frame) = reader.try_next()? {
            self.dispatch(frame)?;
        }
        Ok(())
    }

    async fn read_loop<R: AsyncRead + Unpin>(&mut self, mut reader: FrameReader<R>) -> CloseReason {
        let mut ticks = interval(self.options.ping_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut silent_intervals = 0;
        loop {
            tokio::select! {
                frame = reader.next() => match frame {
                    Ok(Some(frame)) => {
                        silent_intervals = 0;
                        if let Err(reason) = self.dispatch(frame).and_then(|()| self.dispatch_buffered(&mut reader)) {
                            return reason;
                        }
                    }
                    Ok(None) => return CloseReason::Closed,
                    Err(error) => return error.into(),
                },
                Some(finished) = self.tasks.join_next() => self.reap(finished),
                _ = ticks.tick() => {
                    // Use twice the dialler's timeout: it sends the pings, so it should notice first.
                    if silent_intervals > 2 * self.options.silent_intervals_max {
                        return CloseReason::IdleTimeout;
                    }
                    silent_intervals += 1;
                }
            }
        }
    }
}
