//! The deterministic core of flashsale: products, holds, limits, idempotency, payment sagas and orders as one
//! pure state machine.
//!
//! Nothing that is applied, hashed or encoded depends on a clock, randomness, IO, threads or hash map order,
//! so the same batches produce the same state on every replica. `engine/clippy.toml` enforces this.

pub mod lanes;
pub mod lists;
mod shard;
pub mod snapshot;
mod state;
pub mod types;

pub use codec::Extension;
pub use primitives::codec;
#[cfg(feature = "injected-bugs")]
pub use primitives::injected_bugs;
pub use shard::{Availability, Claim, OutboxReadError, PREFETCH_WINDOW, Shard};
pub use snapshot::{Loader, PaymentAudit, PaymentTotals, ProductAudit, StateSnapshot};
pub use types::batch::{Batch, INITIAL_RULES, Proposal, RULES};
pub use types::command::Command;
pub use types::event::{Event, EventPayload};
pub use types::id::{AdjustmentId, EventId, OrderId, RefundId, ReservationId, ShardId};
pub use types::idempotency::{Fingerprint, IdempotencyScope};
pub use types::metadata::{InvalidMetadata, Metadata};
pub use types::money::{Currency, Money};
pub use types::outcome::{Done, Outcome};
pub use types::product::{Description, Details, PaymentMode, ProductFilter, ProductStatus, Stock};
pub use types::query::{Query, ShardResponse};
pub use types::refusal::{ConflictState, Field, Refusal};
pub use types::stats::{Revenue, SalesStats};
pub use types::submit::{CommandResult, SubmitError};
pub use types::text::{
    AccountName, BuyerId, ConsumerName, DeclineCode, GroupId, ImageUrl, IntentId, LongText, Name, NextAction,
    PaymentMethod, PaymentReference, ProductId, ProviderEventId, ProviderRefundId, Reason, Reference,
    ReturnUrl, Sku,
};
pub use types::time::{LogDuration, LogTime};
pub use types::{command, lane, limits, policy, saga, view};
