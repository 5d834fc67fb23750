//! Polls other nodes for their wall clocks and their estimates of log time. Log time is the shard's clock,
//! with which the leader timestamps log entries (see [`super`]).

use std::collections::BTreeSet;
use std::time::Duration;

use engine::{DurationMillis, ShardId, UnixMillis};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use raft::members::SharedMembership;
use raft::peer::PeerPool;
use raft::types::NodeId;
use tokio::time::Instant;

use super::{ClockReading, NodeClockReport};
use crate::base::peer_call::{Call, call};
use crate::replica::shard::request::LeaderTerm;

const QUORUM_TIMEOUT: Duration = Duration::from_millis(300);
/// Extra wait for the remaining nodes once a quorum has responded. The leader steers log time toward the
/// median of the nodes' wall clocks, and more samples improve that median.
const STRAGGLER_TIMEOUT: Duration = Duration::from_millis(30);

/// A response with a longer round-trip time is discarded, because its clock readings may be too stale.
const RTT_MAX: DurationMillis = DurationMillis(300);

// Fetches the node's wall clock, and its estimate of the clock with which the leader timestamps log entries.
call!(pub(crate) NodeTimeCall = 3: () => NodeClockReport);

/// Client that reads the clocks of a shard's voters.
#[derive(Clone, Debug)]
pub struct ClockPoller {
    peers: PeerPool,
    shard: ShardId,
    local_id: NodeId,
    membership: SharedMembership,
}

impl ClockPoller {
    /// Creates a poller for the voters in `membership` other than `local_id`.
    pub fn new(
        peers: PeerPool,
        shard: ShardId,
        local_id: NodeId,
        membership: SharedMembership,
    ) -> ClockPoller {
        ClockPoller { peers, shard, local_id, membership }
    }

    /// Returns the clock readings of at least a quorum of voters. They include `own_time`, which this node
    /// read at `read_at`. Returns `None` if no quorum responds in time.
    pub async fn poll_quorum(
        &self,
        read_at: ClockReading,
        own_time: NodeClockReport,
    ) -> Option<Vec<NodeClockReport>> {
        let membership = self.membership.get();
        let mut other_voters = membership.all_voters();
        other_voters.remove(&self.local_id);

        let mut responded_nodes = BTreeSet::from([self.local_id]);
        let mut samples = vec![(own_time, read_at)];
        let mut deadline = Instant::now() + QUORUM_TIMEOUT;
        let mut pending: FuturesUnordered<_> =
            other_voters.iter().map(|&node| self.poll_node(node, deadline)).collect();
        while responded_nodes.len() <= other_voters.len() {
            match tokio::time::timeout_at(deadline, pending.next()).await {
                Ok(Some((node, Some(time)))) => {
                    responded_nodes.insert(node);
                    samples.push((time, ClockReading::now()));
                }
                Ok(Some((_, None))) => {}
                Ok(None) | Err(_) => break,
            }
            if membership.is_quorum(&responded_nodes) {
                deadline = deadline.min(Instant::now() + STRAGGLER_TIMEOUT);
            }
        }

        // Advance each sample by the time since it was received.
        let now_ms = ClockReading::now().since_boot_ms;
        let advance = |(time, received_at): (NodeClockReport, ClockReading)| {
            time.after(DurationMillis(now_ms.saturating_sub(received_at.since_boot_ms)))
        };
        membership.is_quorum(&responded_nodes).then(|| samples.into_iter().map(advance).collect())
    }

    /// Returns the log time that the leader of `leader_term` reports. The value may lag by up to the
    /// round-trip time. Returns `None` if that node does not respond in time, or reports no time for that
    /// term.
    pub async fn poll_leader(&self, leader_term: LeaderTerm) -> Option<UnixMillis> {
        let estimate =
            self.fetch_node_time(leader_term.node, Instant::now() + QUORUM_TIMEOUT).await?.estimate?;
        (estimate.term == leader_term.term).then_some(estimate.log_time)
    }

    async fn poll_node(&self, node: NodeId, deadline: Instant) -> (NodeId, Option<NodeClockReport>) {
        (node, self.fetch_node_time(node, deadline).await)
    }

    async fn fetch_node_time(&self, node: NodeId, deadline: Instant) -> Option<NodeClockReport> {
        let sent_at = ClockReading::now();
        let response = NodeTimeCall::send(&self.peers, node, self.shard, &(), deadline).await.ok()?;
        let received_at = ClockReading::now();
        adjust_for_rtt(
            response,
            DurationMillis(received_at.since_boot_ms.saturating_sub(sent_at.since_boot_ms)),
            UnixMillis(received_at.wall_ms),
        )
    }
}

/// Adjusts a response for its round-trip time `rtt`, or discards it if it is too old.
///
/// The leader steers log time toward the peers' wall clock readings, so unadjusted readings would make log
/// time lag by the network delay. The peer's wall clock is now between its reading and its reading plus
/// `rtt`. If `local_wall` is in that range, the two clocks may agree, so `local_wall` replaces the reading.
/// A reading that is not replaced may lag the peer's clock, but is never ahead of it.
///
/// The call's timeout is not enough to discard old responses: when this process resumes after a pause, the
/// response and the timeout become ready together.
fn adjust_for_rtt(
    response: NodeClockReport,
    rtt: DurationMillis,
    local_wall: UnixMillis,
) -> Option<NodeClockReport> {
    let possible_peer_wall_range = response.wall..=response.wall.after(rtt);
    let wall = if possible_peer_wall_range.contains(&local_wall) { local_wall } else { response.wall };
    (rtt <= RTT_MAX).then_some(NodeClockReport { wall, ..response })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::shard::clock::LogTimeEstimate;

    const RESPONSE: NodeClockReport = NodeClockReport {
        estimate: Some(LogTimeEstimate { term: 1, log_time: UnixMillis(5_000) }),
        wall: UnixMillis(5_000),
    };

    #[test]
    fn clock_response_is_kept_unless_rtt_is_too_long() {
        for local_wall in [UnixMillis(4_999), UnixMillis(5_301)] {
            assert_eq!(
                adjust_for_rtt(RESPONSE, DurationMillis(20), local_wall),
                Some(RESPONSE),
                "the one-way delay is unknown"
            );
            assert_eq!(adjust_for_rtt(RESPONSE, RTT_MAX, local_wall), Some(RESPONSE));
            assert_eq!(adjust_for_rtt(RESPONSE, DurationMillis(RTT_MAX.0 + 1), local_wall), None);
        }
    }

    #[test]
    fn wall_clocks_within_rtt_count_as_equal() {
        let wall = |local_wall| {
            adjust_for_rtt(RESPONSE, DurationMillis(130), UnixMillis(local_wall))
                .expect("within the RTT limit")
                .wall
                .0
        };
        assert_eq!([4_999, 5_000, 5_130, 5_131].map(wall), [5_000, 5_000, 5_130, 5_000]);
        assert_eq!(
            adjust_for_rtt(RESPONSE, DurationMillis(130), UnixMillis(5_130)).and_then(|time| time.estimate),
            RESPONSE.estimate
        );
    }
}
