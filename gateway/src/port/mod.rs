//! The backend traits (ports) that the gateway calls, and their types. The binary supplies the
//! implementations.

mod access;
mod audit;
mod cluster_admin;
mod cluster_change;
mod imports;
mod inventory;
mod lists;
mod payment_audit;
mod payments;
mod replacement;
mod sinks;
mod stats;
mod verifier;

pub use access::{BeaconError, FairAccess};
pub use audit::{AuditReport, ProductAudit, ReplicaHash, ShardAudit};
pub use cluster_admin::{
    ClusterAdmin, ClusterStatus, Cut, CutShard, MemberRole, MemberStatus, NodeRole, NodeStatus,
    ReplicaStatus, ShardSnapshot, ShardStatus, SnapshotExportError,
};
pub use cluster_change::{
    ClusterChange, ClusterChangeError, ClusterChangeStatus, ClusterChangeType, MoveStage, NewNode, ShardMove,
};
pub use engine::{CommandResult, SubmitError};
pub use imports::{
    ImportOptions, ImportPlanner, ImportPreview, ImportRow, ImportTarget, ImportWarning, InvalidImportRow,
};
pub use inventory::{
    BatchSubmission, EventPage, EventPosition, Inventory, ReadEventsError, StateChanges, Submission,
};
pub use lists::{Filter, Lists, ListsUnavailable, Page};
pub use payment_audit::{
    AlarmKind, Alarms, ChargedOrders, OpenAlarm, OpenRefunds, PaymentAudit, PaymentCounts, Takings,
};
pub use payments::{PaymentAccount, Payments, ProviderWebhookError, ProviderWebhookOutcome};
pub use replacement::{Replacement, ReplacementError, ReplacementShard, ReplacementStage, ReplacementStatus};
pub use sinks::{ReplayError, ReplayFrom, SinkShardStatus, SinkStatus, SinkType, Sinks};
pub use stats::{
    AttemptCounts, ClusterAttempts, DrawTotals, GroupTotals, QueueTotals, SaleTotals, Statistics, Stats,
};
pub use verifier::{CaptchaVerifier, VerifyFuture};
