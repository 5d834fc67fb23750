//! A cluster node: storage, peer connections and one replica of every shard.

mod audit_pages;
mod backup;
mod bootstrap;
mod config;
mod consistency_check;
mod disk_space;
mod env;
mod error;
mod fast_failover;
mod gauges;
mod handler;
mod hash_comparison;
mod inspect;
mod keys;
mod leadership;
mod log_loss_check;
mod membership;
mod membership_change;
mod preflight;
mod replace;
mod replica;
mod report;
mod routes;
mod rules;
mod start;
mod status;

#[cfg(test)]
pub(crate) use audit_pages::AuditContinuation;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use audit_pages::PageRequest;
pub use backup::BackupSnapshotError;
pub use config::{Config, Timing};
pub use env::Env;
pub use error::Error;
pub use leadership::GroupStatus;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use membership_change::MembershipChangeRequest;
#[cfg(test)]
pub(crate) use membership_change::PriorState;
pub use membership_change::ReplaceStage;
pub use replace::{ReplaceError, ReplaceProgress, Replacement};
pub use report::{AuditResult, ReplicaReport};
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use report::{ReportRequest, ReportResponse};
pub use start::Node;
pub use status::ClusterTopology;
#[cfg(test)]
pub(crate) use status::PeerShardStatus;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use status::{PeerStatus, StatusRequest};
