//! The traits through which the HTTP gateway calls the rest of the server, and the types that they use. The
//! `flashsale-serve` crate implements the traits.

mod access;
pub(crate) mod backend;
mod cluster_admin;
mod event_sinks;
pub(crate) mod ids;
mod payments;
mod product_imports;
mod reservation_and_order_lists;
mod shard_client;
mod stats;

pub use access::{AccessBackend, BeaconError};
pub use cluster_admin::{
    ClusterAdmin, ClusterChangeError, NodeReplacement, ReplacementError, ShardSnapshot, SnapshotExportError,
};
pub use engine::{CommandResult, SubmitError};
pub use event_sinks::{ReplayError, ReplayFrom, SinkAdmin};
pub use ids::assign_ids;
pub use payments::{
    PaymentAccount, PaymentProvider, ProviderWebhookError, ProviderWebhookOutcome, StartedPayment,
};
pub use product_imports::{
    ImportError, ImportOptions, ImportPlanner, ImportRefusal, ImportTarget, ProductPages,
};
pub use reservation_and_order_lists::{
    ListFilter, ListPage, ListQueryUnavailable, ReservationAndOrderLister,
};
pub use shard_client::{
    AttemptSubmission, CommandSubmission, EventPage, EventPosition, OPERATOR_SHARD, ReadEventsError,
    ShardClient, StateChanges,
};
pub use stats::{
    AttemptCounts, ClusterAttemptCounts, DrawTotals, LiveStats, ProductGroupTotals, QueueTotals, SaleTotals,
    StatsSource, UnendedProducts, add_stock, status_rank,
};

pub use crate::http::captcha_verifier::{CaptchaVerdictFuture, CaptchaVerifier};
pub use crate::http::limits::Payer;
