//! Sends RPCs to a shard's replicas on other nodes, and answers other nodes' RPCs about shard membership.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use engine::{ShardId, SubmitError};
use futures_util::future::BoxFuture;
use raft::members::Members;
use raft::peer::{CallKind, Error, PeerRefusal};
use raft::types::NodeId;
use tokio::time::{Instant, sleep_until};

use super::ClusterView;
use crate::base::peer_call::{Call, call};

/// Timeout for asking a shard's leader to confirm the membership.
const CONFIRM_MEMBERS_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause before a call is retried, once it has failed on every voter of the shard.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

// Fetches the committed membership from a shard's leader, after a leadership check.
call!(pub(crate) ConfirmedMembersCall = 20: () => Option<Members>);

impl ClusterView {
    /// Asks the leader of `shard` for the current membership. The leader first confirms with a quorum that it
    /// still leads. Returns `None` if no leader confirms that, or if the leader has not applied the last change.
    pub(crate) async fn fetch_confirmed_members(&self, shard: ShardId) -> Option<Members> {
        self.replicas.slot(shard)?;
        // Use the leader that other nodes report, because the local `ReplicaSlot::leader` may be stale: a
        // replica that was removed from the shard no longer hears from any leader.
        let leader = self.merged_view().shard(shard).leader?.node;
        if leader == self.config.node {
            return self.confirm_members_as_leader(shard).await;
        }
        let deadline = Instant::now() + CONFIRM_MEMBERS_TIMEOUT;
        ConfirmedMembersCall::send(&self.peers, leader, shard, &(), deadline).await.ok()?
    }

    pub(crate) async fn confirm_members_as_leader(&self, shard: ShardId) -> Option<Members> {
        let replica = self.replicas.get(shard)?;
        // `leader_info` is set only after this leader has applied an entry of its own term. By then it knows
        // every committed membership change.
        let leader_term = replica.leader_info.borrow().as_ref()?.leader_term;
        if !replica.leadership_check.confirm(leader_term).await {
            return None;
        }

        let members = replica.raft.with_raft_state(|state| {
            let committed = state.membership_state.committed();
            let effective = state.membership_state.effective();
            Members::from_log(effective).filter(|_| committed.log_id() == effective.log_id())
        });
        // Like every read from a leader, this one shows only applied state. A slow leader could otherwise let a node
        // delete its replica while the state machine of every replica still lists it as a voter.
        members.await.ok()?.filter(|members| members.log_index <= Some(replica.stats.applied_index()))
    }

    /// Calls a voter of `shard` on another node, and tries the other voters if that fails. The call must be
    /// safe to repeat. Successive calls go to the same voter for as long as it responds.
    ///
    /// # Errors
    /// Fails at `deadline`. Fails earlier if a replica rejects the call permanently and no other voter
    /// answers it.
    pub(crate) fn call_replica(
        &self,
        shard: ShardId,
        kind: CallKind,
        body: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, SubmitError>> {
        Box::pin(self.call_voters_in_turn(shard, kind, body, deadline))
    }

    async fn call_voters_in_turn(
        &self,
        shard: ShardId,
        kind: CallKind,
        body: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, SubmitError> {
        let preferred_voter =
            self.preferred_voters.get(usize::from(shard.0)).ok_or(SubmitError::Unavailable)?;

        let mut may_have_executed = false;
        let mut is_rejected = false;
        while !is_rejected && Instant::now() < deadline {
            let voters = self.connected_voters_starting_with(shard, preferred_voter.load(Ordering::Relaxed));
            for (index, &node) in voters.iter().enumerate() {
                let error = match self.peers.call(node, shard.0, kind, body.clone(), deadline).await {
                    Ok(response) => {
                        preferred_voter.store(node, Ordering::Relaxed);
                        return Ok(response);
                    }
                    Err(error) => error,
                };

                may_have_executed |= error.is_outcome_unknown();
                is_rejected |= is_permanent_rejection(&error);
                if Instant::now() >= deadline {
                    // This voter used up the remaining time, so start the next call with another voter.
                    preferred_voter.store(voters[(index + 1) % voters.len()], Ordering::Relaxed);
                    break;
                }
            }
            if !is_rejected {
                sleep_until(deadline.min(Instant::now() + RETRY_PAUSE)).await;
            }
        }

        Err(if may_have_executed { SubmitError::OutcomeUnknown } else { SubmitError::Unavailable })
    }

    /// Returns the connected voters of `shard` on other nodes, starting with `first`. If `first` is not among
    /// them, the starting voter depends on this node's id and the shard, which spreads the callers over the
    /// voters.
    fn connected_voters_starting_with(&self, shard: ShardId, first: NodeId) -> Vec<NodeId> {
        let members = self.members(shard);
        let mut voters = self.peers.connected_nodes();
        voters.retain(|&node| members.is_voter(node));
        let default_start = usize::try_from(self.config.node).unwrap_or(0).wrapping_add(usize::from(shard.0));
        let start =
            voters.iter().position(|&node| node == first).unwrap_or(default_start % voters.len().max(1));
        voters.rotate_left(start);
        voters
    }
}

/// Returns whether repeating the call on the same node would fail in the same way.
fn is_permanent_rejection(error: &Error) -> bool {
    matches!(
        error,
        Error::TooLarge { .. }
            | Error::Refused { refusal: PeerRefusal::Failed { .. } | PeerRefusal::UnknownCallKind, .. }
    )
}
