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
use super::append_lane::AppendLane;
use super::receive_snapshot::IncomingSnapshot;
use super::reply::WayBack;
use crate::peer::stream::{Budget, FrameReader, Greeted, Kind, ReadError, outbox, write_frames};
use crate::peer::wire::Malformed;
use crate::peer::{Counters, Options};
use crate::types::NodeId;

/// Reason a session closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum End {
    #[error("the peer closed the connection")]
    Closed,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("write failed: {0}")]
    Write(std::io::Error),
    #[error("the peer stopped sending")]
    Silent,
    #[error("this node is shutting down")]
    Stopping,
    #[error("the peer was replaced and is no longer a member")]
    Retired,
    #[error("malformed {kind:?} frame: {error}")]
    Malformed { kind: Kind, error: Malformed },
    #[error("expected a request, got a {0:?} frame")]
    NoRequest(Kind),
}

impl End {
    /// Returns whether the peer violated the protocol.
    pub(super) fn is_malformed(&self) -> bool {
        match self {
            Self::Read(error) => error.is_malformed(),
            Self::Malformed { .. } | Self::NoRequest(_) => true,
            Self::Closed | Self::Write(_) | Self::Silent | Self::Stopping | Self::Retired => false,
        }
    }
}

/// State of an incoming connection and its in-flight requests.
pub(super) struct Session<H> {
    pub(super) handler: Arc<H>,
    pub(super) from: NodeId,
    pub(super) options: Arc<Options>,
    pub(super) way_back: Arc<WayBack>,
    pub(super) raft: Budget,
    pub(super) calls: Budget,
    pub(super) urgent: Budget,
    pub(super) lanes: HashMap<u16, AppendLane>,
    /// Transfers by the id of the request that started them.
    pub(super) snapshots: HashMap<u64, IncomingSnapshot>,
    /// All tasks of this connection except snapshot transfers. Aborted when the connection closes. Inline
    /// calls have no task.
    pub(super) tasks: JoinSet<()>,
    /// Snapshot transfer tasks. Stopped through `closed`, because a disk write cannot be aborted.
    pub(super) receiving: TaskTracker,
    pub(super) ended: CancellationToken,
}

/// Serves a connection until it closes and all of its tasks have finished.
pub(super) async fn serve<H, R, W>(
    handler: Arc<H>,
    greeted: Greeted<R, W>,
    options: Arc<Options>,
    counters: Arc<Counters>,
    stop: &CancellationToken,
) -> End
where
    H: Handler,
    R: AsyncRead + Unpin,
    W: AsyncWrite + Unpin,
{
    let (outbox, queued) = outbox(options.urgent_max, options.raft_requests_max + options.calls_max);
    let writing = write_frames(greeted.writer, queued, options.write_timeout, counters.clone());
    let mut session = Session {
        handler,
        from: greeted.node,
        way_back: Arc::new(WayBack { outbox, counters }),
        raft: Budget::new(options.raft_requests_max, options.raft_bytes_max),
        calls: Budget::new(options.calls_max, options.call_bytes_max),
        urgent: Budget::new(options.urgent_max, usize::MAX),
        lanes: HashMap::new(),
        snapshots: HashMap::new(),
        tasks: JoinSet::new(),
        receiving: TaskTracker::new(),
        ended: CancellationToken::new(),
        options,
    };
    let (acquaintances, from) = (session.options.acquaintances.clone(), session.from);
    let end = tokio::select! {
        end = session.receive_all(greeted.reader) => end,
        written = writing => written.map_or_else(End::Write, |()| End::Closed),
        () = stop.cancelled() => End::Stopping,
        () = acquaintances.until_retired(from) => End::Retired,
    };
    session.ended.cancel();
    session.snapshots.clear();
    session.receiving.close();
    session.receiving.wait().await;
    session.tasks.shutdown().await;
    end
}

impl<H: Handler> Session<H> {
    /// Reaps one finished task and all others that are ready, since tasks are also spawned in bursts.
    fn reap(&mut self, ended: Result<(), JoinError>) {
        let others = iter::from_fn(|| self.tasks.try_join_next());
        for error in iter::once(ended).chain(others).filter_map(Result::err) {
            tracing::error!(from = self.from, "request task failed: {error}");
        }
    }

    /// Dispatches the frames that are already buffered, without polling the timer and tasks for each one.
    fn receive_arrived<R: AsyncRead + Unpin>(&mut self, reader: &mut FrameReader<R>) -> Result<(), End> {
        while let Some(frame) = reader.next_now()? {
            self.receive(frame)?;
        }
        Ok(())
    }

    async fn receive_all<R: AsyncRead + Unpin>(&mut self, mut reader: FrameReader<R>) -> End {
        let mut ticks = interval(self.options.ping_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut silent_intervals = 0;
        loop {
            tokio::select! {
                frame = reader.next() => match frame {
                    Ok(Some(frame)) => {
                        silent_intervals = 0;
                        if let Err(end) = self.receive(frame).and_then(|()| self.receive_arrived(&mut reader)) {
                            return end;
                        }
                    }
                    Ok(None) => return End::Closed,
                    Err(error) => return error.into(),
                },
                Some(ended) = self.tasks.join_next() => self.reap(ended),
                _ = ticks.tick() => {
                    // Use twice the dialler's timeout: it sends the pings, so it should notice first.
                    if silent_intervals > 2 * self.options.silent_intervals_max {
                        return End::Silent;
                    }
                    silent_intervals += 1;
                }
            }
        }
    }
}
