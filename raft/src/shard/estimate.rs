//! Polls other nodes for their wall clocks and estimates of log time.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use engine::{LogTime, ShardId, Span, codec};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use super::clock::{Moment, NodeTime};
use super::request::Leadership;
use crate::call;
use crate::members::Roster;
use crate::peer::Peers;
use crate::types::NodeId;

const QUORUM_WITHIN: Duration = Duration::from_millis(300);
/// Extra wait for the remaining nodes once a quorum has responded. More samples improve the median.
const OTHERS_WITHIN: Duration = Duration::from_millis(30);

/// Maximum round-trip time of a usable response, which bounds its staleness.
const WORTH_SOMETHING: Span = Span(300);

/// Client that reads the clocks of a shard's voters.
#[derive(Clone, Debug)]
pub struct Estimates {
    peers: Peers,
    shard: ShardId,
    own: NodeId,
    roster: Roster,
}

impl Estimates {
    /// Creates a poller for the voters in `membership` other than `local_id`.
    pub fn new(peers: Peers, shard: ShardId, own: NodeId, roster: Roster) -> Estimates {
        Estimates { peers, shard, own, roster }
    }

    /// Returns the times of at least a quorum, including this node's `own_time` read at `at`. Returns `None`
    /// if no quorum responds in time.
    pub async fn gather(&self, at: Moment, own: NodeTime) -> Option<Vec<NodeTime>> {
        let members = self.roster.get();
        let mut others = members.all_voters();
        others.remove(&self.own);
        let mut answered = BTreeSet::from([self.own]);
        let mut estimates = vec![(own, at)];
        let mut deadline = Instant::now() + QUORUM_WITHIN;
        let mut asked: FuturesUnordered<_> = others.iter().map(|&node| self.ask(node, deadline)).collect();
        while answered.len() <= others.len() {
            match tokio::time::timeout_at(deadline, asked.next()).await {
                Ok(Some((node, Some(estimate)))) => {
                    answered.insert(node);
                    estimates.push((estimate, Moment::now()));
                }
                Ok(Some((_, None))) => {}
                Ok(None) | Err(_) => break,
            }
            if members.is_majority(&answered) {
                deadline = deadline.min(Instant::now() + OTHERS_WITHIN);
            }
        }
        // Advance each sample by the time since it was received.
        let boot = Moment::now().boot;
        let brought_up = |(time, came): (NodeTime, Moment)| time.after(Span(boot.saturating_sub(came.boot)));
        members.is_majority(&answered).then(|| estimates.into_iter().map(brought_up).collect())
    }

    /// Returns the log time reported by the leader of `leader_term`, which may lag by up to the round-trip
    /// time. Returns `None` if that node does not respond in time, or reports no time for that term.
    pub async fn of_leader(&self, leadership: Leadership) -> Option<LogTime> {
        let said = self.estimate(leadership.node, Instant::now() + QUORUM_WITHIN).await?.led?;
        (said.term == leadership.term).then_some(said.log)
    }

    async fn ask(&self, node: NodeId, deadline: Instant) -> (NodeId, Option<NodeTime>) {
        (node, self.estimate(node, deadline).await)
    }

    async fn estimate(&self, node: NodeId, deadline: Instant) -> Option<NodeTime> {
        let asked = Moment::now();
        let answer =
            self.peers.call(node, self.shard.0, call::ESTIMATE, Bytes::new(), deadline).await.ok()?;
        let came = Moment::now();
        worth(codec::decode(&answer).ok()?, Span(came.boot.saturating_sub(asked.boot)), LogTime(came.wall))
    }
}

/// Adjusts a response for its round-trip time `rtt`, or discards it if it is too old.
///
/// The peer read its clocks at an unknown point during the round trip. If `local_wall` is within the range
/// that the peer's wall clock could show by now, the two are treated as equal. Otherwise network delay would
/// hold log time back, and the next leader would jump forward to catch up. All other values are treated as
/// current on receipt, so they can be too early but never too late, as [`super::clock::LogTimeEstimate`]
/// requires.
///
/// The call's deadline cannot replace the age check: after a local pause, the response and the timeout become
/// ready together.
fn worth(answer: NodeTime, took: Span, own: LogTime) -> Option<NodeTime> {
    let may_show = answer.wall..=answer.wall.after(took);
    let wall = if may_show.contains(&own) { own } else { answer.wall };
    (took <= WORTH_SOMETHING).then_some(NodeTime { wall, ..answer })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::clock::LedTime;

    const ANSWER: NodeTime =
        NodeTime { led: Some(LedTime { term: 1, log: LogTime(5_000) }), wall: LogTime(5_000) };

    #[test]
    fn an_answer_is_taken_as_it_comes_and_one_from_before_a_pause_is_worth_nothing() {
        for other in [LogTime(4_999), LogTime(5_301)] {
            assert_eq!(worth(ANSWER, Span(20), other), Some(ANSWER), "the one-way delay is unknown");
            assert_eq!(worth(ANSWER, WORTH_SOMETHING, other), Some(ANSWER));
            assert_eq!(worth(ANSWER, Span(WORTH_SOMETHING.0 + 1), other), None);
        }
    }

    #[test]
    fn a_wall_clock_that_may_agree_with_this_nodes_is_not_behind_it_by_the_way_of_an_answer() {
        let wall = |own| worth(ANSWER, Span(130), LogTime(own)).expect("within the RTT limit").wall.0;
        assert_eq!([4_999, 5_000, 5_130, 5_131].map(wall), [5_000, 5_000, 5_130, 5_000]);
        assert_eq!(worth(ANSWER, Span(130), LogTime(5_130)).and_then(|time| time.led), ANSWER.led);
    }
}
