//! Elects a new leader as soon as the old one is gone, without waiting for the election timeout.
//!
//! | What a follower sees | Who else must see it | The election starts |
//! |---|---|---|
//! | All connections have closed, and a new one is refused | A [quorum](super::exit_poll) | At once |
//! | A connection is refused, and heartbeats are missing | No one | After two heartbeats |
//! | [Silence](super::silence), as from a host that is down or cut off | A quorum | After four heartbeats |
//!
//! One sign is never enough for one follower: a firewall may refuse connections to a running leader, a proxy may close
//! them, and a busy leader may send heartbeats late. The second row covers a connection whose close was lost, and
//! voters that run a release without the poll.
//!
//! In the last two rows, the followers end the leader's lease (the period in which they vote for no other node) and take
//! turns to campaign. If only a minority is mistaken, its Pre-Vote fails and nothing changes.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::try_join3;
use futures_util::stream::FuturesUnordered;
use openraft::Instant as _;
use openraft::alias::InstantOf;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use raft::peer::{PeerPool, RefusedDialTimes};
use raft::types::{NodeId, RaftTypes, Vote};
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, interval_at, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::exit_poll::{candidacy_after_exit, choose_successor};
use super::silence::SilentLeaders;
use crate::base::peer_call::{Call, call};
use crate::cluster::health::Health;
use crate::replica::Replica;
use crate::replica::departure::DepartureCause;
use crate::replica::replicas::Replicas;
use crate::replica::shard::state_machine::Raft;

/// The leader must be silent for this many heartbeat intervals before it counts as dead. One interval is not
/// enough, because a heartbeat can be up to 20% late.
const MISSED_HEARTBEATS_MIN: u32 = 2;
/// Delay before the first election. It gives the other followers time to end the old leader's lease.
const FIRST_CANDIDATE_DELAY: Duration = Duration::from_millis(10);
/// Delay between the elections of successive candidates. Several candidates take turns, because a candidate
/// loses if its log is behind.
const CANDIDATE_STAGGER: Duration = Duration::from_millis(50);

// Checks whether the node, too, hears nothing from the given leader.
call!(pub IsLeaderSilentCall = 42: NodeId => bool);

/// Monitors each shard's leader. Once `draining` is cancelled (at shutdown), this node starts no elections.
/// It still ends a dead leader's lease, so that it can vote for another follower.
pub(crate) async fn run_fast_failover(
    replicas: Replicas,
    peers: PeerPool,
    health: Health,
    silent_leaders: SilentLeaders,
    draining: CancellationToken,
) {
    let replicas = &replicas;
    let peers = &peers;
    let health = &health;
    let silent_leaders = &silent_leaders;
    let draining = &draining;
    let monitors = replicas.run_for_each(|replica| async move {
        let may_elect = || {
            !draining.is_cancelled()
                && replicas.get_serving(replica.shard).is_some()
                && replica.log.doubt().is_none()
        };
        let exit = monitor_exit(&replica, peers, health, &may_elect);
        let refusals = monitor_refusals(&replica, peers.watch_refused_dials(), &may_elect);
        let silence = monitor_silence(&replica, peers, silent_leaders, &may_elect);
        if let Err(error) = try_join3(exit, refusals, silence).await {
            tracing::debug!(shard = %replica.shard, %error, "fast failover stopped: the group is shutting down");
        }
    });
    monitors.await;
}

async fn monitor_exit(
    replica: &Replica,
    peers: &PeerPool,
    health: &Health,
    may_elect: &(dyn Fn() -> bool + Sync),
) -> Result<(), Fatal<RaftTypes>> {
    let raft = &replica.raft;
    let mut known_leader = replica.leader_id_sender.subscribe();
    loop {
        let leader = *known_leader.borrow_and_update();
        let poll = async {
            peers.wait_for_exit(leader?).await;
            let contact = last_contact(raft).await.ok()??;
            let leader_term = contact.vote.leader_id.into();
            let own = candidacy_after_exit(replica, peers, health, leader_term).await?;
            Some((contact, choose_successor(replica, peers, leader_term, own).await?))
        };
        let agreement = tokio::select! {
            biased;
            _ = known_leader.changed() => continue,
            agreement = poll => agreement,
        };

        if let Some((contact, _)) = agreement {
            replica.expected_departure.note(contact.leader(), DepartureCause::Exited);
        }
        match agreement {
            // The poll has done the work of a Pre-Vote. Campaigning as if the leader had asked for it also passes the
            // leases of voters that have not ended them yet. A node with a slow disk would hold up that election.
            Some((contact, successor))
                if successor == *raft.node_id() && may_elect() && health.can_lead() =>
            {
                info!(shard = %replica.shard, gone = contact.leader(), "starting election: a quorum saw the leader exit");
                let request = TransferLeaderRequest::new(contact.vote, successor, None);
                let _started_or_outdated = raft.handle_transfer_leader(request).await?;
            }
            // The successor may be unable to campaign.
            Some((contact, successor)) => {
                fail_over(replica, contact, Some(successor), "the leader's process is gone", may_elect)
                    .await?
            }
            None => {}
        }

        // The signs last while a firewall rejects this follower, so do not ask again at once.
        let pause = Duration::from_millis(raft.config().election_timeout_max);
        let _changed_or_late = timeout(pause, known_leader.changed()).await;
    }
}

async fn monitor_refusals(
    replica: &Replica,
    mut refused_dials: Receiver<RefusedDialTimes>,
    may_elect: &(dyn Fn() -> bool + Sync),
) -> Result<(), Fatal<RaftTypes>> {
    let raft = &replica.raft;
    let heartbeat_interval = Duration::from_millis(raft.config().heartbeat_interval);
    // The channel changes on every refused connection. Check whether the leader is the node that refused.
    while refused_dials.changed().await.is_ok() {
        let refusal_times = refused_dials.borrow_and_update().clone();
        let Some(contact) = last_contact(raft).await? else { continue };
        let Some(&refused_at) = refusal_times.get(&contact.leader()) else { continue };
        let Some(remaining_wait) =
            remaining_grace_period(contact.received_at.elapsed(), refused_at.elapsed(), heartbeat_interval)
        else {
            continue;
        };
        sleep(remaining_wait).await;
        if last_contact(raft).await? == Some(contact) {
            replica.expected_departure.note(contact.leader(), DepartureCause::Exited);
            fail_over(replica, contact, None, "the leader's process is gone", may_elect).await?;
        }
    }
    Ok(())
}

async fn monitor_silence(
    replica: &Replica,
    peers: &PeerPool,
    silent_leaders: &SilentLeaders,
    may_elect: &(dyn Fn() -> bool + Sync),
) -> Result<(), Fatal<RaftTypes>> {
    let mut silent = silent_leaders.subscribe();
    let mut abandoned = None;
    while silent.changed().await.is_ok() {
        let Some(contact) = last_contact(&replica.raft).await? else { continue };
        let is_silent = || silent.borrow().contains(&contact.leader());
        // A lease cannot be restored, so a follower that alone is cut off must not end it.
        if abandoned != Some(contact)
            && is_silent()
            && is_silent_for_quorum(replica, peers, contact.leader()).await
            && last_contact(&replica.raft).await? == Some(contact)
        {
            abandoned = Some(contact);
            fail_over(replica, contact, None, "the leader is silent", may_elect).await?;
        }
    }
    Ok(())
}

async fn is_silent_for_quorum(replica: &Replica, peers: &PeerPool, leader: NodeId) -> bool {
    let members = replica.membership.get();
    debug_assert_ne!(
        leader,
        *replica.raft.node_id(),
        "only followers count towards the quorum that abandons a leader"
    );

    let mut agreeing = BTreeSet::from([*replica.raft.node_id()]);
    let round_trip = peers.round_trips().into_values().max().unwrap_or_default();
    let deadline =
        Instant::now() + round_trip + Duration::from_millis(replica.raft.config().heartbeat_interval);
    let ask = |node| async move {
        IsLeaderSilentCall::send(peers, node, replica.shard, &leader, deadline).await.ok()?.then_some(node)
    };
    let others = members.all_voters().into_iter().filter(|node| *node != leader && !agreeing.contains(node));
    let mut answers: FuturesUnordered<_> = others.map(ask).collect();
    while !members.is_quorum(&agreeing)
        && let Some(answer) = answers.next().await
    {
        agreeing.extend(answer);
    }
    members.is_quorum(&agreeing)
}

/// The most recent contact with a shard's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LeaderContact {
    /// The leader's committed vote.
    vote: Vote,
    received_at: InstantOf<RaftTypes>,
}

impl LeaderContact {
    fn leader(&self) -> NodeId {
        self.vote.leader_id.node_id
    }
}

/// Returns the last contact with the leader. Returns `None` if there is no leader, or if this node has not
/// heard from the leader since startup.
async fn last_contact(raft: &Raft) -> Result<Option<LeaderContact>, Fatal<RaftTypes>> {
    let contact =
        raft.with_raft_state(|state| Some((*state.vote_ref(), state.vote_last_modified()?))).await?;
    Ok(contact
        .filter(|(vote, _)| vote.committed)
        .map(|(vote, received_at)| LeaderContact { vote, received_at }))
}

/// Returns how much longer the leader must stay silent to be considered dead. Returns `None` if a message
/// from the leader arrived after the refused connection.
fn remaining_grace_period(
    since_contact: Duration,
    since_refusal: Duration,
    heartbeat_interval: Duration,
) -> Option<Duration> {
    // Wait at least one heartbeat interval after the refused connection. If this process was paused, it needs
    // that time to read any messages that the leader sent during the pause.
    let remaining = (MISSED_HEARTBEATS_MIN * heartbeat_interval)
        .saturating_sub(since_contact)
        .max(heartbeat_interval.saturating_sub(since_refusal));
    (since_refusal < since_contact).then_some(remaining)
}

/// Releases the dead leader's lease, then takes turns with the other followers to start elections, until a
/// leader is elected or a normal election is due.
async fn fail_over(
    replica: &Replica,
    contact: LeaderContact,
    first_candidate: Option<NodeId>,
    cause: &str,
    may_elect: &(dyn Fn() -> bool + Sync),
) -> Result<(), Fatal<RaftTypes>> {
    let raft = &replica.raft;
    let dead_leader = contact.leader();
    let election_timeout = Duration::from_millis(raft.config().election_timeout_max);

    // A node does not vote for others while the leader's lease lasts. End the lease by pretending that the
    // leader asked to transfer leadership to itself.
    if raft
        .handle_transfer_leader(TransferLeaderRequest::new(contact.vote, dead_leader, None))
        .await?
        .is_err()
    {
        return Ok(());
    }

    let mut candidates = replica.membership.failover_order(dead_leader, replica.shard.0);
    candidates.sort_by_key(|&node| Some(node) != first_candidate);
    let Some(rank) = candidates.iter().position(|candidate| candidate == raft.node_id()) else {
        return Ok(());
    };

    let stagger = |count| CANDIDATE_STAGGER * u32::try_from(count).unwrap_or(u32::MAX);
    let mut ticks =
        interval_at(Instant::now() + FIRST_CANDIDATE_DELAY + stagger(rank), stagger(candidates.len()));
    // Detecting a silence takes most of the election timeout, and each candidate needs a turn.
    let time_left = election_timeout.saturating_sub(contact.received_at.elapsed());
    let give_up_at = Instant::now() + time_left.max(FIRST_CANDIDATE_DELAY + stagger(candidates.len()));

    loop {
        ticks.tick().await;
        let is_over = Instant::now() >= give_up_at || last_contact(raft).await? != Some(contact);
        if is_over || !may_elect() {
            return Ok(());
        }
        info!(shard = %replica.shard, gone = dead_leader, "starting election: {cause}");
        raft.trigger().elect(true).await?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_is_dead_after_refusal_and_missed_heartbeats() {
        let millis = Duration::from_millis;
        let grace_period = |since_contact, since_refusal| {
            remaining_grace_period(millis(since_contact), millis(since_refusal), millis(100))
        };
        assert_eq!(grace_period(1, 0), Some(millis(199)), "killed right after a heartbeat");
        assert_eq!(grace_period(99, 0), Some(millis(101)), "killed right before the next heartbeat");
        assert_eq!(grace_period(900, 0), Some(millis(100)), "long silence, but refused only now");
        assert_eq!(grace_period(900, 100), Some(millis(0)));
        assert_eq!(grace_period(50, 51), None, "heard from after the refusal");
    }
}
