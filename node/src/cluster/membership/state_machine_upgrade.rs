//! Activates a new version of a shard's state machine once every member of the shard supports that version.
//!
//! A leader that supports a newer version queries the other members and commits the activation to the log.
//! After that, older releases cannot run the shard, because their state would diverge.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::command::UpgradeStateMachine;
use engine::{Command, UnixMillis};
use futures_util::future::join_all;
use raft::peer::{Error, PeerPool, PeerRefusal};
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::base::peer_call::{ANY_SHARD, Call, call};
use crate::replica::Replica;
use crate::replica::replicas::Replicas;
use crate::replica::shard::clock::ClockReading;
use crate::replica::shard::inbox::Origin;
use crate::replica::shard::reply::ReplyTo;
use crate::replica::shard::request::{LeaderReply, LeaderRequest, SentAt, ShardOp};

/// The initial delay between upgrade attempts. It is short so that a new cluster, whose shards start at
/// version 1, upgrades at once.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

// Fetches the newest version of the state machine's logic that the node supports.
call!(pub(crate) StateMachineVersionCall = 8: () => u16);

/// Upgrades every shard that this node leads as soon as possible.
/// `max_state_machine_version` is the newest version that this node supports. No requests are sent for a
/// shard that already runs that version.
pub(crate) async fn run(replicas: Replicas, peers: PeerPool, max_state_machine_version: u16) {
    replicas.run_for_each(|replica| upgrade_shard(replica, &peers, max_state_machine_version)).await;
}

/// Tries to activate `max_state_machine_version` whenever this node leads the shard. Returns once the shard
/// runs that version.
async fn upgrade_shard(replica: Arc<Replica>, peers: &PeerPool, max_state_machine_version: u16) {
    let mut leader_info = replica.leader_info.clone();
    let mut backoff = BACKOFF_MIN;
    while leader_info.wait_for(Option::is_some).await.is_ok()
        && replica.stats.active_state_machine_version() < max_state_machine_version
    {
        try_upgrade(&replica, peers, max_state_machine_version).await;
        sleep(backoff).await;
        backoff = (backoff * 2).min(BACKOFF_MAX);
    }
}

async fn try_upgrade(replica: &Replica, peers: &PeerPool, max_state_machine_version: u16) {
    let own_id = *replica.raft.node_id();
    let members = replica.membership.get();
    if members.log_index.is_none() {
        return;
    }
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let peer_ids = members.nodes().filter(|&node| node != own_id);
    let requests = peer_ids
        .map(|node| async move { Some((node, fetch_supported_version(peers, node, deadline).await?)) });
    // Every member must respond, because an unreachable member may come back with an older release.
    let Some(peer_versions) = join_all(requests).await.into_iter().collect::<Option<BTreeMap<_, _>>>() else {
        return;
    };
    let agreed_version = peer_versions.values().copied().fold(max_state_machine_version, u16::min);
    let shard = replica.shard;
    let active_version = replica.stats.active_state_machine_version();
    if agreed_version > active_version {
        activate_version(replica, agreed_version).await;
    } else if replica.stats.set_agreed_state_machine_version(agreed_version) {
        info!(
            %shard,
            "this node supports rules version {max_state_machine_version}, but version {active_version} stays active until all nodes \
             support a newer one; peer versions by node: {peer_versions:?}"
        );
    }
}

/// Returns the newest state machine version that `node` supports, or `None` if it does not respond.
pub(super) async fn fetch_supported_version(
    peers: &PeerPool,
    node: NodeId,
    deadline: Instant,
) -> Option<u16> {
    match StateMachineVersionCall::send(peers, node, ANY_SHARD, &(), deadline).await {
        Ok(version) => Some(version),
        // Releases that support only version 1 do not have this call.
        Err(Error::Refused { refusal: PeerRefusal::UnknownCallKind, .. }) => Some(1),
        Err(_) => None,
    }
}

/// Proposes the activation of `version`. If leadership is lost meanwhile, the next leader repeats the check.
async fn activate_version(replica: &Replica, version: u16) {
    let leader_info = replica.leader_info.borrow().clone();
    let Some(leader_info) = leader_info else { return };
    let request = LeaderRequest {
        op: ShardOp::Command(Command::UpgradeStateMachine(UpgradeStateMachine { version }), None),
        leader_term: leader_info.leader_term,
        is_minimal: Default::default(),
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
