//! The backend traits (ports) that the gateway calls, and their types. The binary supplies the
//! implementations.

mod audit;
mod lists;
mod operations;
mod payment_audit;
mod payments;
mod replacement;
mod sale;
mod verifier;

pub use audit::{AuditReport, ProductAudit, ReplicaHash, ShardAudit};
pub use engine::{CommandResult, SubmitError};
pub use lists::{Filter, Lists, ListsUnavailable, Page};
pub use operations::{
    ClusterStatus, MemberRole, MemberStatus, NodeStatus, Operations, ReplicaStatus, ShardSnapshot,
    ShardStatus, SnapshotExportError,
};
pub use payment_audit::{
    AlarmKind, Alarms, ChargedOrders, OpenAlarm, OpenRefunds, PaymentAudit, PaymentCounts, Takings,
};
pub use payments::{
    PaymentAccount, Payments, ProviderAmountLimits, ProviderWebhookError, ProviderWebhookOutcome,
};
pub use replacement::{Replacement, ReplacementError, ReplacementShard, ReplacementStage, ReplacementStatus};
pub use sale::{EventPage, EventPosition, ReadEventsError, Sale, StateChanges, Submission};
pub use verifier::{CaptchaVerifier, VerifyFuture};
