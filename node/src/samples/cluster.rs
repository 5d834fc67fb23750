//! Sample messages that pin the wire encoding of calls between nodes. These calls change the cluster's
//! membership, or share the cluster view (the leader and members of every shard).
//!
//! The samples also pin the stored encoding of `ClusterLayout`, which equals its wire encoding. The layout is
//! stored in shard 0's replicated state and in the cluster view's file (named `directory`).

use std::collections::BTreeMap;

use engine::ShardId;
use raft::members::Members;
use raft::peer::FrameKind;
use raft::replacement_history::ReplacementHistory;
use raft::samples::FrameSample;

use crate::cluster_view::feed::{FeedCursor, FeedRequest, FeedUpdate, RaftGroupReport};
use crate::membership::layout::{ActiveChange, ClusterChange, ClusterLayout, LayoutNode, PlannedMove};
use crate::membership::node_reports::NodeReport;
use crate::shard::request::LeaderTerm;
use crate::{ReplicaChangeStage, Role, call};

const FEED_CURSOR: FeedCursor = FeedCursor { epoch: 90_000, number: 7 };

pub(super) fn samples() -> Vec<FrameSample> {
    let request = FeedRequest { cursor: FEED_CURSOR, layout_version: Some(300) };
    let add_node_change =
        ClusterChange::Add { nodes: [(300, "c:9080".to_owned())].into(), replicas: Some(3) };
    let stages = BTreeMap::from([(0_u16, ReplicaChangeStage::Done), (513, ReplicaChangeStage::Swapping)]);
    vec![
        FrameSample::call(call::POLL_CLUSTER_VIEW, "call: directory", request),
        FrameSample::response("directory update: add", feed_update(add_node_change)),
        FrameSample::response("directory update: remove", feed_update(ClusterChange::Remove { node: 2 })),
        FrameSample::response(
            "directory update: rebalance",
            feed_update(ClusterChange::Rebalance { replicas: None }),
        ),
        FrameSample::raw(FrameKind::Call, "call: confirmed members", &[call::CONFIRMED_MEMBERS.0]),
        FrameSample::response("confirmed members", Some(members())),
        FrameSample::raw(FrameKind::Call, "call: node report", &[call::NODE_PLACEMENT_INFO.0]),
        FrameSample::response("node report", node_report()),
        FrameSample::raw(FrameKind::Call, "call: move step", &[call::ADVANCE_REPLICA_MOVE.0]),
        FrameSample::response("move step", ReplicaChangeStage::TransferringLeadership),
        FrameSample::raw(FrameKind::Call, "call: move stages", &[call::REPLICA_MOVE_PROGRESS.0]),
        FrameSample::response("move stages", (300_u64, stages)),
    ]
}

fn members() -> Members {
    let addresses = [(1, "a:9080".to_owned()), (300, "c:9080".to_owned())].into();
    Members { log_index: Some(90_001), voter_sets: vec![[1].into()], addresses }
}

fn layout_node(zone: Option<&str>, role: Role) -> LayoutNode {
    LayoutNode {
        peer_address: "a:9080".to_owned(),
        http_address: "a:8080".to_owned(),
        zone: zone.map(str::to_owned),
        role,
    }
}

fn feed_update(request: ClusterChange) -> FeedUpdate {
    let moves = vec![PlannedMove { from: [1].into(), to: [1, 300].into() }];
    let (joining, leaving) = ([300].into(), [2].into());
    let layout = ClusterLayout {
        cluster_name: "shop".to_owned(),
        version: 301,
        replica_count: 3,
        nodes: [(1, layout_node(Some("west"), Role::Storage)), (2, layout_node(None, Role::Gateway))].into(),
        preferred_leaders: vec![1, 300],
        change: Some(ActiveChange { request, moves, joining, leaving, previous_replica_count: 1 }),
        added_nodes: [4].into(),
        removed_nodes: [5].into(),
    };
    let leader = Some(LeaderTerm { term: 4, node: 1 });
    let report = RaftGroupReport {
        shard: ShardId(513),
        leader,
        is_leader: true,
        members: members(),
        active_state_machine_version: 2,
    };
    FeedUpdate {
        cursor: FEED_CURSOR,
        reports: vec![report],
        layout: Some(layout),
        is_caller_configured: false,
    }
}

fn node_report() -> NodeReport {
    NodeReport {
        node: layout_node(None, Role::Gateway),
        connected_nodes: [1, 300].into(),
        replacements: ReplacementHistory::from_retired([5].into()),
        members: vec![members()],
        layout_version: 301,
    }
}
