//! Exits if this node's log is missing entries that it acknowledged.
//!
//! This happens when the data directory is an older copy or part of the log was lost undetected. The leader
//! would otherwise keep counting the node towards a quorum for those entries.

use std::sync::Arc;
use std::time::Duration;

use engine::codec;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::replica::Replica;
use crate::call;
use crate::data_dir::Conviction;
use crate::peer::Peers;
use crate::process;
use crate::shard::request::Leadership;

const EVERY: Duration = Duration::from_secs(1);
/// Timeout for the leader's response. A slower leader is asked again at the next check.
const TOLD_WITHIN: Duration = Duration::from_millis(800);
/// The leader term and highest log index that a follower acknowledged for a shard.
pub(super) type Acknowledged = Option<(Leadership, u64)>;

/// Acknowledged entries that are missing from the local log of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shortfall {
    leadership: Leadership,
    has: u64,
    acknowledged: u64,
}

impl Shortfall {
    /// Returns whether the entries missing in `previous` are still missing. One check should suffice, but a
    /// second is required because the divergence marker permanently stops the node from starting.
    fn goes_on_from(&self, before: Shortfall) -> bool {
        self.leadership == before.leadership && self.has <= before.acknowledged
    }
}

/// Checks every shard led by another node until `stop`, with one small call per shard each second.
pub(super) async fn watch(
    replicas: Arc<[Replica]>,
    peers: Peers,
    conviction: Conviction,
    stop: CancellationToken,
) {
    let mut before: Vec<Option<Shortfall>> = vec![None; replicas.len()];
    loop {
        tokio::select! {
            () = sleep(EVERY) => {}
            () = stop.cancelled() => return,
        }
        let found = tokio::select! {
            found = join_all(replicas.iter().map(|replica| look(replica, &peers))) => found,
            () = stop.cancelled() => return,
        };
        for ((replica, before), found) in replicas.iter().zip(&mut before).zip(found) {
            if let Some(found) = found.filter(|found| before.is_some_and(|before| found.goes_on_from(before)))
            {
                end(replica, found, &conviction);
            }
            *before = found;
        }
    }
}

/// Compares the leader's match index for this node with the local log. Within one leader term, the log is
/// never truncated below that index. Reads the Raft state directly, because the metrics may lag.
async fn look(replica: &Replica, peers: &Peers) -> Option<Shortfall> {
    let leader = (*replica.leader.borrow()).filter(|leader| leader != replica.raft.node_id())?;
    let deadline = Instant::now() + TOLD_WITHIN;
    let answer = peers.call(leader, replica.shard.0, call::ACKNOWLEDGED, Vec::new().into(), deadline);
    let (leadership, acknowledged) = codec::decode::<Acknowledged>(&answer.await.ok()?).ok()??;
    let own = replica
        .raft
        .with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().map(|last| last.index)));
    let (vote, last) = own.await.ok()?;
    let follows = vote.committed && Leadership::from(vote.leader_id) == leadership;
    let has = last.map_or(0, |last| last + 1);
    (follows && has <= acknowledged).then_some(Shortfall { leadership, has, acknowledged })
}

fn end(replica: &Replica, shortfall: Shortfall, conviction: &Conviction) -> ! {
    let (shard, node) = (replica.shard, *replica.raft.node_id());
    let Shortfall { leadership, has, acknowledged } = shortfall;
    let said = format!(
        "node {node} lost acknowledged entries: its log of shard {shard} has {has} entries, but it \
         acknowledged entry {acknowledged} to node {}; its data is an older copy or partly lost",
        leadership.node
    );
    conviction.note(&said);
    process::fail(&format!("{said}; exiting, the cluster continues without this node: replace the node"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_grew_beyond_what_was_missing_is_whole() {
        let found = |term, has, acknowledged| Shortfall {
            leadership: Leadership { term, node: 1 },
            has,
            acknowledged,
        };
        let before = found(3, 70, 100);
        assert!(found(3, 70, 100).goes_on_from(before));
        assert!(found(3, 100, 400).goes_on_from(before), "index 100 needs 101 entries");
        assert!(!found(3, 101, 400).goes_on_from(before), "the entries were only delayed");
        assert!(!found(4, 70, 100).goes_on_from(before), "a different term may have a different log");
    }
}
