//! Sample messages that pin the wire encoding of calls between nodes. These calls change the cluster's
//! membership, or share the cluster view (the leader and members of every shard).
//!
//! The samples also pin the stored encoding of `ClusterLayout`, which equals its wire encoding. The layout is
//! stored in shard 0's replicated state and in the cluster view's file (named `directory`).

use std::collections::BTreeMap;

use engine::ShardId;
use raft::members::Members;
use raft::peer::{FrameKind, PeerRegistry};
use raft::replacement_history::ReplacementHistory;
use raft::sample_messages::FrameSample;

use super::{call, empty_call};
use crate::base::config::Role;
use crate::cluster::healing::healer::{HealingObstaclesCall, RetirementPointCall};
use crate::cluster::healing::messages::{Admission, Application, DataLoss, Verdict};
use crate::cluster::healing::volume::{VolumeReport, VolumeReportCall};
use crate::cluster::log_doubt::answers::{LogReportCall, SurveyCall};
use crate::cluster::log_doubt::survey::{Answer, LogReport};
use crate::cluster::log_doubt::{AbsentVoters, CommitBlankCall, DoubtsCall, LogPosition, ReplicaInDoubt};
use crate::cluster::log_time::{LogTimeAction, LogTimeCall, LogTimeReport};
use crate::cluster::membership::capacity::Capacity;
use crate::cluster::membership::coordinator::{AdvanceReplicaMoveCall, ReplicaMoveProgressCall};
use crate::cluster::membership::cures::records::{Cure, HealingRecords, RejoinRecord};
use crate::cluster::membership::cures::state::Obstacles;
use crate::cluster::membership::eviction::DirectoryRejectedCall;
use crate::cluster::membership::layout::{
    ActiveChange, ClusterChange, ClusterLayout, LayoutNode, PlannedMove,
};
use crate::cluster::membership::node_reports::CapacityCall;
use crate::cluster::membership::node_reports::{NodeReport, NodeReportCall};
use crate::cluster::membership::replica_change::ReplicaChangeStage;
use crate::cluster::view::peer_polling::PollClusterViewCall;
use crate::cluster::view::report_feed::{FeedCursor, FeedRequest, FeedUpdate, RaftGroupReport};
use crate::cluster::view::shard_rpc::ConfirmedMembersCall;
use crate::replica::shard::request::LeaderTerm;
use crate::replica::size::ReplicaSize;

const VIEW_FEED_CURSOR: FeedCursor = FeedCursor { epoch: 90_000, report_number: 7 };

pub(super) fn samples() -> Vec<FrameSample> {
    let request = FeedRequest { cursor: VIEW_FEED_CURSOR, layout_version: Some(300) };
    let add_node_change =
        ClusterChange::Add { nodes: [(300, "c:9080".to_owned())].into(), replica_count: Some(3) };
    let replica_change_stages =
        BTreeMap::from([(0_u16, ReplicaChangeStage::Done), (513, ReplicaChangeStage::Swapping)]);
    let leader = LeaderTerm { term: 4, node: 300 };
    let last_entry = Some(LogPosition { leader, index: 90_001 });
    let log_report = LogReport { vote: leader, last_entry, members: Some(members()), is_leader: true };
    let doubt =
        ReplicaInDoubt { shard: ShardId(513), node: 2, awaited_voters: [300].into(), is_loss_accepted: true };
    let due_work = engine::view::DueWork {
        reservation_count: 300,
        admission_count: 2,
        opening: ["shoe".to_owned()].into(),
        closing: ["hat".to_owned()].into(),
    };

    let mut samples = vec![
        call::<PollClusterViewCall>("call: directory", request),
        FrameSample::response("directory update: add", cluster_view_update(add_node_change)),
        FrameSample::response(
            "directory update: remove",
            cluster_view_update(ClusterChange::Remove { node: 2 }),
        ),
        FrameSample::response(
            "directory update: rebalance",
            cluster_view_update(ClusterChange::Rebalance { replica_count: None }),
        ),
        empty_call::<ConfirmedMembersCall>("call: confirmed members"),
        FrameSample::response("confirmed members", Some(members())),
        empty_call::<NodeReportCall>("call: node report"),
        FrameSample::response("node report", node_report()),
        empty_call::<AdvanceReplicaMoveCall>("call: move step"),
        FrameSample::response("move step", ReplicaChangeStage::TransferringLeadership),
        empty_call::<ReplicaMoveProgressCall>("call: move stages"),
        FrameSample::response("move stages", (300_u64, replica_change_stages)),
        empty_call::<LogReportCall>("call: log report"),
        FrameSample::response("log report", log_report.clone()),
        empty_call::<SurveyCall>("call: survey"),
        FrameSample::response("survey: log", Answer::Log(log_report)),
        FrameSample::response("survey: bystander", Answer::Bystander { vote: leader, floor: last_entry }),
        empty_call::<CommitBlankCall>("call: commit blank"),
        FrameSample::response("committed blank", last_entry),
        call::<DoubtsCall>("call: doubts", AbsentVoters::AcceptLoss),
        FrameSample::response("doubts", vec![doubt]),
        call::<LogTimeCall>("call: log time", LogTimeAction::Advance),
        FrameSample::response("log time", Some(LogTimeReport { offset_ms: -120_000, step: Some(due_work) })),
    ];
    samples.extend(healing_samples(LogPosition { leader, index: 90_001 }));
    samples
}

fn healing_samples(point: LogPosition) -> Vec<FrameSample> {
    let application = Application {
        loss: DataLoss::Rejected,
        instance_id: Some(7 << 100),
        is_automatic: true,
        shard_count: 513,
        obstacle: Some("no room".to_owned()),
    };
    let admission = Admission {
        instance_id: 8 << 100,
        retirement_points: vec![point],
        registry: PeerRegistry::in_memory(300).copy_for(2, 300),
        peer_addresses: [(300, "c:9080".to_owned())].into(),
    };

    let mut update = cluster_view_update(ClusterChange::Heal { cure: Cure::Evacuate, node: 2 });
    let record = RejoinRecord {
        instance_id: Some(raft::instance_id::with_generation(7, 300)),
        is_retiring: true,
        is_requested: false,
        streak: 2,
        started_at_ms: 90_000,
    };
    update.layout.as_mut().unwrap().healing = HealingRecords {
        rejoins: [(1, record)].into(),
        evacuated_nodes: [2].into(),
        ..HealingRecords::default()
    };

    let mut aborted = update.clone();
    aborted.layout.as_mut().unwrap().healing.aborted_evacuations.insert(2);
    let capacity = Capacity {
        memory_used_bytes: 300,
        memory_limit_bytes: Some(400),
        is_short_of_memory: true,
        disk_free_bytes: Some(500),
        segment_bytes: 600,
        replicas: [(2, ReplicaSize { state_bytes: 700, weight: 9, file_bytes: 800 })].into(),
    };

    vec![
        FrameSample::with_codec(FrameKind::Application, "application", application),
        FrameSample::with_codec(FrameKind::Verdict, "verdict: wait", Verdict::Wait("no room".to_owned())),
        FrameSample::with_codec(FrameKind::Verdict, "verdict: admit", Verdict::Admit(admission)),
        FrameSample::response(
            "directory update: rejoin",
            cluster_view_update(ClusterChange::Rejoin { node: 2 }),
        ),
        FrameSample::response("directory update: heal", update),
        FrameSample::response("directory update: aborted evacuation", aborted),
        empty_call::<CapacityCall>("call: capacity"),
        FrameSample::response("capacity", capacity),
        call::<RetirementPointCall>("call: retirement point", 300),
        empty_call::<HealingObstaclesCall>("call: healing obstacles"),
        FrameSample::response("healing obstacles", Obstacles::from([(300, "no room".to_owned())])),
        call::<DirectoryRejectedCall>("call: directory rejected", 300),
        empty_call::<VolumeReportCall>("call: volume report"),
        FrameSample::response(
            "volume report",
            Some(VolumeReport { has_retired_files: true, is_displaced: false }),
        ),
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

fn cluster_view_update(request: ClusterChange) -> FeedUpdate {
    let replica_moves = vec![PlannedMove { original_voters: [1].into(), target_voters: [1, 300].into() }];
    let joining_nodes = [300].into();
    let leaving_nodes = [2].into();
    let layout = ClusterLayout {
        cluster_name: "shop".to_owned(),
        version: 301,
        replica_count: 3,
        nodes: [(1, layout_node(Some("west"), Role::Storage)), (2, layout_node(None, Role::Gateway))].into(),
        former_addresses: Default::default(),
        preferred_leaders: vec![1, 300],
        healing: Default::default(),
        active_change: Some(ActiveChange {
            request,
            moves: replica_moves,
            joining_nodes,
            leaving_nodes,
            previous_replica_count: 1,
        }),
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
        cursor: VIEW_FEED_CURSOR,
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
        shard_memberships: vec![members()],
        layout_version: 301,
    }
}
