//! Elects a new leader as soon as the old leader's process is gone, without waiting for the election timeout.
//!
//! When a process exits, its host closes its connections and refuses new ones, which peers detect within one
//! round trip. If the leader also misses more heartbeats than a live leader would, the followers release its
//! lease and start elections in priority order. A host that is down or partitioned refuses nothing, so the
//! normal election timeout applies.
//!
//! Either signal alone can mislead: a firewall may refuse connections to a live leader, and a busy leader may
//! be late. A false positive on a minority is harmless, because Pre-Vote changes nothing until a quorum has
//! released the lease. A leader that a quorum cannot hear could not serve requests anyway.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::alias::InstantOf;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, interval_at, sleep};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::replica::Replica;
use crate::peer::Absentees;
use crate::shard::machine::Raft;
use crate::types::{NodeId, Types, Vote};

/// Heartbeat intervals of silence before the leader may count as dead. Heartbeats can be up to 20% late.
const HEARTBEATS: u32 = 2;
/// Delay before the first election, so that the other followers have released the lease and will vote.
const NOTICED_WITHIN: Duration = Duration::from_millis(10);
/// Delay between successive candidates. An earlier candidate may lose because its log is behind.
const TURN: Duration = Duration::from_millis(50);

/// Monitors one shard's leader until `stop` is cancelled. A `draining` node does not start elections, but
/// still releases the lease because the others need its vote.
pub(super) async fn watch(
    replicas: Arc<[Replica]>,
    shard: usize,
    absent: Receiver<Absentees>,
    leaving: CancellationToken,
    stop: CancellationToken,
) {
    let replica = &replicas[shard];
    tokio::select! {
        () = stop.cancelled() => {}
        ended = follow(replica, absent, &leaving) => if let Err(error) = ended {
            tracing::debug!(shard = %replica.shard, %error, "fast failover stopped: the group is shutting down");
        }
    }
}

async fn follow(
    replica: &Replica,
    mut absent: Receiver<Absentees>,
    leaving: &CancellationToken,
) -> Result<(), Fatal<Types>> {
    let raft = &replica.raft;
    let heartbeat = Duration::from_millis(raft.config().heartbeat_interval);
    // Every failed reconnect to a dead node triggers another check for whether it is the leader.
    while absent.changed().await.is_ok() {
        let absentees = absent.borrow_and_update().clone();
        let Some(word) = last_word(raft).await? else { continue };
        let Some(&missed) = absentees.get(&word.leader()) else { continue };
        let Some(doubt) = doubt(word.heard.elapsed(), missed.elapsed(), heartbeat) else { continue };
        sleep(doubt).await;
        if last_word(raft).await? == Some(word) {
            succeed(replica, word, leaving).await?;
        }
    }
    Ok(())
}

/// The most recent contact with a shard's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Word {
    /// The leader's committed vote.
    vote: Vote,
    heard: InstantOf<Types>,
}

impl Word {
    fn leader(&self) -> NodeId {
        self.vote.leader_id.node_id
    }
}

/// Returns the last contact with the leader, or `None` without a leader or any contact since startup.
async fn last_word(raft: &Raft) -> Result<Option<Word>, Fatal<Types>> {
    let word = raft.with_raft_state(|state| Some((*state.vote_ref(), state.vote_last_modified()?))).await?;
    Ok(word.filter(|(vote, _)| vote.committed).map(|(vote, heard)| Word { vote, heard }))
}

/// Returns how much longer the leader must stay silent to be considered dead, or `None` if it has been heard
/// from since the refused connection.
fn doubt(silent: Duration, missed: Duration, heartbeat: Duration) -> Option<Duration> {
    // Always wait one heartbeat after the refusal: after a process pause, messages may still be unread.
    let left = (HEARTBEATS * heartbeat).saturating_sub(silent).max(heartbeat.saturating_sub(missed));
    (missed < silent).then_some(left)
}

/// Releases the dead leader's lease, then starts an election at each of this node's turns until a leader is
/// elected or the normal election timeout expires.
async fn succeed(replica: &Replica, word: Word, leaving: &CancellationToken) -> Result<(), Fatal<Types>> {
    let (raft, gone) = (&replica.raft, word.leader());
    let election = Duration::from_millis(raft.config().election_timeout_max);
    // A transfer from the leader to itself ends the lease that stops this node voting for others.
    if raft.handle_transfer_leader(TransferLeaderRequest::new(word.vote, gone, None)).await?.is_err() {
        return Ok(());
    }
    let heirs = replica.roster.heirs(gone, replica.shard.0);
    let Some(place) = heirs.iter().position(|heir| heir == raft.node_id()) else { return Ok(()) };
    let turns = |count| TURN * u32::try_from(count).unwrap_or(u32::MAX);
    let mut turns = interval_at(Instant::now() + NOTICED_WITHIN + turns(place), turns(heirs.len()));
    loop {
        turns.tick().await;
        let is_over = word.heard.elapsed() >= election || last_word(raft).await? != Some(word);
        if is_over || leaving.is_cancelled() {
            return Ok(());
        }
        info!(shard = %replica.shard, gone, "starting election: the leader's process is gone");
        raft.trigger().elect(true).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_gone_that_was_missed_and_is_silent_for_longer_than_one_that_lives() {
        let millis = Duration::from_millis;
        let doubt = |silent, missed| doubt(millis(silent), millis(missed), millis(100));
        assert_eq!(doubt(1, 0), Some(millis(199)), "killed right after a heartbeat");
        assert_eq!(doubt(99, 0), Some(millis(101)), "killed right before the next heartbeat");
        assert_eq!(doubt(900, 0), Some(millis(100)), "long silence, but refused only now");
        assert_eq!(doubt(900, 100), Some(millis(0)));
        assert_eq!(doubt(50, 51), None, "heard from after the refusal");
    }
}
