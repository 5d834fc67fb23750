//! Activates a new version of a shard's state machine once every node of the cluster supports that version.
//!
//! A leader that supports a newer version queries the other nodes and commits the activation to the log.
//! After that, older releases cannot run the shard, because their state would diverge. They cannot serve it from
//! another node's replica either, because they fail to decode records with new fields.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engine::command::UpgradeStateMachine;
use engine::{Command, OLDEST_SERVED_VERSION, ShardId, UnixMillis};
use futures_util::future::join_all;
use raft::peer::{CallKind, PeerPool};
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::cluster::membership::coordinator::MembershipCoordinator;
use crate::replica::Replica;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::Origin;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::{LeaderReply, LeaderRequest, SentAt, ShardOp};

/// The initial delay between upgrade attempts. It is short so that a new cluster upgrades at once.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

// Fetches the newest version of the state machine's logic that the node supports.
call!(pub(crate) StateMachineVersionCall = 8: () => u16);
const _: () = assert!(StateMachineVersionCall::KIND.0 == CallKind::SUPPORTED_RULES.0);

/// The state machine versions that the shards run, and the nodes that are behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpgradeProgress {
    /// The lowest version that a shard runs.
    pub active_version: u16,
    /// The highest version that a responding node supports.
    pub newest_version: u16,
    /// The nodes for which a shard waits before it activates `newest_version`.
    pub awaited_nodes: BTreeSet<NodeId>,
    /// The responding nodes that do not support a version that a shard already runs.
    pub outdated_nodes: BTreeSet<NodeId>,
}

/// Upgrades every shard that this node leads as soon as possible. No requests are sent for a shard that already
/// runs the newest version that this node supports.
pub(crate) async fn run(coordinator: MembershipCoordinator) {
    coordinator.replicas.run_for_each(|replica| coordinator.upgrade_shard(replica)).await;
}

impl MembershipCoordinator {
    /// Asks every node which version it supports. Returns `None` if this node has not heard of any shard.
    pub async fn upgrade_progress(&self) -> Option<UpgradeProgress> {
        let nodes = self.listed_nodes();
        let supported = self.fetch_supported_versions(&nodes).await;
        let newest_version = supported.values().copied().max()?;

        let mut active_versions = BTreeSet::new();
        let mut awaited_nodes = BTreeSet::new();
        for slot in self.replicas.slots() {
            let members = self.cluster_view.members(slot.shard);
            if members.log_index.is_none() {
                continue;
            }

            let active_version = slot.stats.active_state_machine_version();
            active_versions.insert(active_version);
            if active_version >= newest_version {
                continue;
            }
            if self.is_first_activation(slot.shard, active_version) {
                awaited_nodes.extend(members.nodes());
            } else {
                awaited_nodes.extend(&nodes);
            }
        }
        awaited_nodes.retain(|node| supported.get(node) != Some(&newest_version));

        let highest_active = *active_versions.last()?;
        let outdated = supported.iter().filter(|&(_, &version)| version < highest_active);
        Some(UpgradeProgress {
            active_version: *active_versions.first()?,
            newest_version,
            awaited_nodes,
            outdated_nodes: outdated.map(|(&node, _)| node).collect(),
        })
    }

    /// Tries to activate the newest version that this node supports whenever it leads the shard. Returns once the
    /// shard runs that version.
    async fn upgrade_shard(&self, replica: Arc<Replica>) {
        let mut leader_info = replica.leader_info.clone();
        let mut backoff = BACKOFF_MIN;
        while leader_info.wait_for(Option::is_some).await.is_ok()
            && replica.stats.active_state_machine_version() < self.config.max_state_machine_version
        {
            self.try_upgrade(&replica).await;
            sleep(backoff).await;
            backoff = (backoff * 2).min(BACKOFF_MAX);
        }
    }

    async fn try_upgrade(&self, replica: &Replica) {
        let shard = replica.shard;
        let members = replica.membership.get();
        if members.log_index.is_none() {
            return;
        }
        // The stats follow the state. Just after a start, they could make an old shard look like a new one.
        let read_version = replica.inbox.inspect(|core| core.engine().state_machine_version());
        let Some(active_version) = read_version.await else { return };

        let mut nodes = BTreeSet::from_iter(members.nodes());
        if !self.is_first_activation(shard, active_version) {
            // This node's copy of the layout can lack a gateway that was added while it was down.
            if self.read_layout().await.is_err() {
                return;
            }
            nodes.extend(self.listed_nodes());
        }

        // A node that does not respond holds the version back too, because it may return with an older release.
        let supported = self.fetch_supported_versions(&nodes).await;
        let version_of = |node: &NodeId| supported.get(node).copied().unwrap_or(active_version);
        let own_version = self.config.max_state_machine_version;
        let agreed_version = nodes.iter().map(version_of).fold(own_version, u16::min);

        if agreed_version > active_version {
            debug_assert_eq!(supported.len(), nodes.len(), "every awaited node has responded");
            activate_version(replica, agreed_version).await;
        } else if replica.stats.set_agreed_state_machine_version(agreed_version)
            && active_version < own_version
        {
            info!(
                %shard,
                "this node supports rules version {own_version}, but version {active_version} stays active until all nodes \
                 support a newer one; `flashsale cluster status` names the nodes that hold it back"
            );
        }
    }

    /// Returns whether `shard` still has the version with which it was created or restored. It then waits only for its
    /// members, so that a gateway which has yet to start does not leave a new cluster without the newest features.
    fn is_first_activation(&self, shard: ShardId, active_version: u16) -> bool {
        let Some(replica) = self.replicas.get(shard) else { return false };
        // A replica that joins an old shard starts empty too, but has changed the shard's first membership.
        let is_founder = replica.is_first_run && replica.membership.get().log_index == Some(0);
        replica.restored_version.or(is_founder.then_some(OLDEST_SERVED_VERSION)) >= Some(active_version)
    }

    /// Returns the nodes that the status lists and `remove-node` accepts, so that an operator can end every wait.
    fn listed_nodes(&self) -> BTreeSet<NodeId> {
        let memberships = self.known_shard_memberships();
        let layout = self.cluster_view.layout().unwrap_or_else(|| Arc::new(self.derive_layout(&memberships)));

        let mut nodes =
            &BTreeSet::from_iter(layout.nodes.keys().copied()) - &self.peer_registry.retired_nodes();
        for members in &memberships {
            nodes.extend(members.nodes());
        }
        nodes
    }

    /// Returns the newest version that each of `nodes` supports, without those that do not respond.
    async fn fetch_supported_versions(&self, nodes: &BTreeSet<NodeId>) -> BTreeMap<NodeId, u16> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let fetches = Vec::from_iter(nodes.iter().map(|&node| async move {
            if node == self.config.node {
                return Some((node, self.config.max_state_machine_version));
            }
            Some((node, fetch_supported_version(&self.peers, node, deadline).await?))
        }));
        join_all(fetches).await.into_iter().flatten().collect()
    }
}

/// Returns the newest state machine version that `node` supports, or `None` if it does not respond.
pub(crate) async fn fetch_supported_version(
    peers: &PeerPool,
    node: NodeId,
    deadline: Instant,
) -> Option<u16> {
    StateMachineVersionCall::send(peers, node, ANY_SHARD, &(), deadline).await.ok()
}

/// Proposes the activation of `version`. If leadership is lost meanwhile, the next leader repeats the check.
async fn activate_version(replica: &Replica, version: u16) {
    let leader_info = replica.leader_info.borrow().clone();
    let Some(leader_info) = leader_info else { return };
    let request = LeaderRequest {
        op: ShardOp::Command(Command::UpgradeStateMachine(UpgradeStateMachine { version }), None),
        leader_term: leader_info.leader_term,
        is_minimal: Default::default(),
        extension: Default::default(),
        sent_at: SentAt(leader_info.clock.now(ClockReading::now())),
        // Set no deadline, so that the activation always takes effect once it is in the log. A node with an
        // older release exits when it reaches this log entry, even if the entry has expired. With a deadline,
        // such a node could exit although the version was never activated.
        not_after: UnixMillis::NEVER,
    };
    let (reply_to, response) = ReplyTo::local();
    replica.inbox.push_requests(std::iter::once((request, reply_to)), Origin::ThisNode);
    if let Ok(LeaderReply::Done { .. }) = response.await {
        replica.stats.set_agreed_state_machine_version(version);
        let shard = replica.shard;
        info!(%shard, "rules version {version} is active; older flashsale releases can no longer run this shard");
    }
}
