//! A cluster node, with replicas of some or all shards. A shard is a Raft group that owns some of the
//! products.
//!
//! - [`actors`]: the inventory, expiry and payment saga actors.
//! - [`shard`]: the logic that admits requests and applies committed entries.
//! - [`route`]: routing of requests to the shard's leader.
//! - [`payments`], [`provider_events`], [`delivery`]: calls that a leader makes to external services.
//! - [`access`]: the leader's work for shuffling waiting-room queues and running draws.
//! - [`product_cache`], [`change_notifications`]: local reads and change notifications.
//! - `lanes`: the coordination of products whose stock is split across shards.
//! - `remote_cache`: cached reads of the shards that this node does not hold.
//! - `replicas`: opening and deleting this node's replicas as shards move between nodes.
//! - `membership`, `failover`, `audit`: cluster management.
//! - [`Node`] assembles these parts on top of the `raft` crate.

pub mod access;
pub mod actors;
mod audit;
mod backup;
pub mod change_notifications;
mod cluster_view;
mod config;
pub mod delivery;
mod error;
pub mod event_journal;
mod failover;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod inspect_replicas;
mod lanes;
mod log_compaction;
pub mod log_entry;
mod membership;
mod memory_shortage;
mod node;
pub mod order_archive;
pub mod payment_tasks;
pub mod payments;
pub mod peer_call;
mod peer_request_handler;
pub mod product_cache;
pub mod provider_events;
mod readiness;
mod remote_cache;
mod remote_reads;
mod replica;
mod replicas;
pub mod reservation_attempt_counts;
pub mod restore;
pub mod route;
pub mod salvage;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod sample_messages;
pub mod shard;
#[cfg(feature = "simulation")]
pub mod simulation;
mod start;
pub mod webhooks;
mod windowed_min;

pub use audit::replica_report::{AuditResult, ReplicaReport};
pub use backup::BackupSnapshotError;
pub use backup::consistent_cut::CutSnapshotId;
pub use backup::download::SnapshotDownload;
pub use config::{Config, IndexStorage, JournalRetention, NodeAttributes, NodeEnvironment, RaftTiming, Role};
pub use error::Error;
pub use failover::fast_failover::IsLeaderSilentCall;
pub use inspect_replicas::RaftGroupStatus;
pub use lanes::LaneClient;
pub use lanes::requests::LaneStats;
pub use membership::change_requests::{ChangeError, ChangeProgress, ShardMove};
pub use membership::layout::{ActiveChange, ClusterChange, ClusterLayout, LayoutNode, PlannedMove};
pub use membership::replace::{NodeReplacement, ReplaceError, ReplaceProgress};
pub use membership::replica_change::ReplicaChangeStage;
pub use membership::status::ClusterTopology;
pub use node::Node;
pub use order_archive::PageQuery;
pub use remote_reads::LocalReservationsAndOrders;
pub use start::CAN_INJECT_BUGS;
