//! The traits through which the HTTP gateway calls the rest of the server, and the types that they use. The
//! `flashsale` binary implements the traits.

mod audit;
mod captcha_verifier;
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
mod waiting_lists;

pub use audit::{AuditReport, ProductAudit, ReplicaHash, ShardAudit};
pub use captcha_verifier::{CaptchaVerifier, VerifyFuture};
pub use cluster_admin::{
    ClusterAdmin, ClusterStatus, ConsistentCut, CutShardSnapshot, MemberRole, MemberStatus, NodeRole,
    NodeStatus, ReplicaStatus, ShardSnapshot, ShardStatus, SnapshotExportError,
};
pub use cluster_change::{
    ClusterChange, ClusterChangeError, ClusterChangeStatus, ClusterChangeType, MoveStage, NewNode, ShardMove,
};
pub use engine::{CommandResult, SubmitError};
pub use imports::{
    ImportOptions, ImportPlanner, ImportPreview, ImportRow, ImportTarget, ImportWarning, InvalidImportRow,
};
pub use inventory::{
    BatchSubmission, CommandSubmission, EventPage, EventPosition, Inventory, ReadEventsError, StateChanges,
};
pub use lists::{ListFilter, ListPage, ListReader, ListsUnavailable};
pub use payment_audit::{
    AlarmCounts, AlarmKind, CaptureStatusCounts, CurrencyTotals, OpenAlarm, OpenRefunds, PaymentAudit,
    PaymentCounts,
};
pub use payments::{PaymentAccount, PaymentProvider, ProviderWebhookError, ProviderWebhookOutcome};
pub use replacement::{
    NodeReplacement, ReplacementError, ReplacementStage, ReplacementStatus, ShardReplacementStatus,
};
pub use sinks::{ReplayError, ReplayFrom, SinkAdmin, SinkShardStatus, SinkStatus, SinkType};
pub use stats::{
    AttemptCounts, ClusterAttemptCounts, DrawTotals, GroupTotals, LiveStats, QueueTotals, SaleTotals,
    StatsSource,
};
pub use waiting_lists::{BeaconError, WaitingListBackend};
