//! A cluster node, with replicas of some or all shards. A shard is a Raft group that owns some of the
//! products. Each module is a layer, and ARCHITECTURE.md gives their order.

pub mod assembly;
pub mod backup;
pub mod base;
pub mod cluster;
pub mod jobs;
pub mod reads;
pub mod replica;
pub mod route;
pub mod storage;

pub use assembly::start::CAN_INJECT_BUGS;
pub use assembly::{Eviction, Node};
pub use backup::BackupSnapshotError;
pub use backup::consistent_cut::CutSnapshotId;
pub use backup::download::SnapshotDownload;
pub use base::config::{
    Config, FoundingCheck, IndexStorage, JournalRetention, NodeAttributes, NodeEnvironment, RaftTiming, Role,
};
pub use base::error::Error;
pub use cluster::audit::replica_report::{AuditResult, ReplicaReport};
pub use cluster::failover::exit_poll::LeaderExitCall;
pub use cluster::failover::fast_failover::IsLeaderSilentCall;
pub use cluster::healing::messages::DataLoss;
pub use cluster::healing::volume::VolumeReport;
pub use cluster::health::history::ClusterHistory;
pub use cluster::log_doubt::{AbsentVoters, ClusterDoubts, ReplicaInDoubt};
pub use cluster::log_time::{LogTimeAction, LogTimeReport};
pub use cluster::membership::change_requests::{ChangeError, ChangeProgress, ShardMove};
pub use cluster::membership::cures::records::{Cure, HealingRecords, RejoinRecord};
pub use cluster::membership::cures::state::{HealingState, Obstacles};
pub use cluster::membership::cures::steps::HealingStep;
pub use cluster::membership::layout::{ActiveChange, ClusterChange, ClusterLayout, LayoutNode, PlannedMove};
pub use cluster::membership::replace::{NodeReplacement, ReplaceError, ReplaceProgress};
pub use cluster::membership::replica_change::ReplicaChangeStage;
pub use cluster::membership::state_machine_upgrade::UpgradeProgress;
pub use cluster::membership::status::ClusterTopology;
pub use cluster::view::leader_changes::LeaderChange;
pub use jobs::lanes::LaneClient;
pub use reads::remote::LocalReservationsAndOrders;
pub use replica::departure::DepartureCause;
pub use replica::inspect::RaftGroupStatus;
pub use replica::lane_requests::LaneStats;
pub use storage::order_archive::PageQuery;
