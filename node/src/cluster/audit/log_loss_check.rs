//! Exits if this node's log is missing entries that it acknowledged.
//!
//! Entries can be missing if the data directory is an older copy, or if part of the log was lost undetected.
//! If the node kept running, the leader would keep counting it towards a quorum for those entries.

use std::sync::Arc;
use std::time::Duration;

use raft::data_dir::DivergenceMarker;
use raft::fatal_exit;
use raft::peer::PeerPool;
use raft::types::Vote;
use tokio::time::{Instant, sleep};

use crate::base::peer_call::{Call, call};
use crate::replica::Replica;
use crate::replica::replicas::Replicas;
use crate::replica::shard::request::LeaderTerm;

/// Tells the marker of an outdated node from that of a diverged one. Every release writes it.
pub(crate) const LOST_ENTRIES: &str = "lost acknowledged entries";

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for the leader's response. A slower leader is asked again at the next check.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(800);
// Asks a shard's leader for the highest log index that the calling follower has acknowledged.
call!(pub(crate) MatchIndexCall = 9: () => MatchIndexResponse);

/// A leader's answer to a follower: the leader's term, and the highest log index that the follower
/// acknowledged.
pub(crate) type MatchIndexResponse = Option<(LeaderTerm, u64)>;

/// Acknowledged entries that are missing from the local log of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogLoss {
    leader_term: LeaderTerm,
    log_len: u64,
    acked_index: u64,
}

impl LogLoss {
    /// Returns whether the entries missing in `previous` are still missing. A node that reports a loss can
    /// never start again, so as a precaution it reports only a loss that two successive checks find.
    fn persists_since(&self, previous: LogLoss) -> bool {
        self.leader_term == previous.leader_term && self.log_len <= previous.acked_index
    }
}

/// Checks every shard led by another node, with one small call per shard each second. If entries are missing,
/// writes `divergence_marker` to prevent the node from starting again, and exits.
pub(crate) async fn run_log_loss_checks(
    replicas: Replicas,
    peers: PeerPool,
    divergence_marker: DivergenceMarker,
) {
    replicas.run_for_each(|replica| run_check_loop(replica, &peers, &divergence_marker)).await;
}

async fn run_check_loop(replica: Arc<Replica>, peers: &PeerPool, divergence_marker: &DivergenceMarker) {
    let mut previous = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let loss = check_against_leader(&replica, peers).await;
        if let Some(loss) = loss.filter(|loss| previous.is_some_and(|previous| loss.persists_since(previous)))
        {
            exit_on_loss(&replica, loss, divergence_marker);
        }
        previous = loss;
    }
}

/// Compares the local log with the highest index that the leader recorded as acknowledged by this node. Reads
/// the local Raft state directly, because openraft's metrics may lag behind it.
async fn check_against_leader(replica: &Replica, peers: &PeerPool) -> Option<LogLoss> {
    // A log in doubt may lack entries, but its node knows that and votes accordingly.
    if replica.log.doubt().is_some() {
        return None;
    }

    let leader = (*replica.leader_id_sender.borrow()).filter(|leader| leader != replica.raft.node_id())?;
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let (leader_term, acked_index) =
        MatchIndexCall::send(peers, leader, replica.shard, &(), deadline).await.ok()??;
    let raft_state = replica
        .raft
        .with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().map(|last| last.index)));
    let (vote, last_index) = raft_state.await.ok()?;
    find_loss(replica, (leader_term, acked_index), vote, last_index)
}

/// Returns a [`LogLoss`] if the local log, which ends at `last_index`, lacks the entry at `acked_index`.
/// Within one leader term, Raft never truncates an acknowledged entry, so its absence means that data was
/// lost.
pub(crate) fn find_loss(
    replica: &Replica,
    (leader_term, acked_index): (LeaderTerm, u64),
    vote: Vote,
    last_index: Option<u64>,
) -> Option<LogLoss> {
    // A tombstone means that this node was once removed from the shard and deleted its replica on purpose. A
    // leader that missed the removal still reports the entries that the deleted replica acknowledged. Their
    // absence is not a loss.
    if replica.tombstone.is_some_and(|tombstone| tombstone.covers_index(acked_index)) {
        return None;
    }
    let is_same_term = vote.committed && LeaderTerm::from(vote.leader_id) == leader_term;
    let log_len = last_index.map_or(0, |index| index + 1);
    (is_same_term && log_len <= acked_index).then_some(LogLoss { leader_term, log_len, acked_index })
}

fn exit_on_loss(replica: &Replica, loss: LogLoss, divergence_marker: &DivergenceMarker) -> ! {
    let shard = replica.shard;
    let node = *replica.raft.node_id();
    let LogLoss { leader_term, log_len, acked_index } = loss;
    let message = format!(
        "node {node} {LOST_ENTRIES}: its log of shard {shard} has {log_len} entries, but it \
         acknowledged entry {acked_index} to node {}; its data is an older copy or partly lost",
        leader_term.node
    );
    divergence_marker.write(&message);
    fatal_exit::exit_with_error(&format!(
        "{message}; exiting, the cluster continues without this node: replace the node, or let it rejoin"
    ));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_clears_once_log_passes_missing_index() {
        let loss = |term, log_len, acked_index| LogLoss {
            leader_term: LeaderTerm { term, node: 1 },
            log_len,
            acked_index,
        };
        let previous = loss(3, 70, 100);
        assert!(loss(3, 70, 100).persists_since(previous));
        assert!(loss(3, 100, 400).persists_since(previous), "index 100 needs 101 entries");
        assert!(!loss(3, 101, 400).persists_since(previous), "the entries were only delayed");
        assert!(!loss(4, 70, 100).persists_since(previous), "a different term may have a different log");
    }
}
