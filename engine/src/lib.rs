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
pub use shard::{Availability, Claim, DrawSnapshot, PREFETCH_WINDOW, Shard};
pub use snapshot::{Loader, PaymentAudit, PaymentTotals, ProductAudit, StateSnapshot};
pub use state::archive::ArchiveManifest;
pub use state::erasures::Erasures;
pub use types::{
    AccountName, AdjustmentId, AmountLimits, Batch, BuyerId, ChargeKind, ChargeLine, Command, CommandResult,
    ConflictState, ConsumerName, Currency, CustomerId, DeclineCode, Details, DisputeCode, DisputeId, Done,
    EditReservation, EmailAddress, Event, EventBlock, EventId, EventPayload, Field, Fingerprint, GroupId,
    INITIAL_RULES_VERSION, IdempotencyScope, ImageUrl, IntentId, InvalidMetadata, LogDuration, LogTime,
    LongText, MAX_RULES_VERSION, Message, Metadata, MetadataPatch, Money, Name, NextAction, OrderId, Outcome,
    PaymentMethod, PaymentMode, PaymentReference, ProductFilter, ProductId, ProductStatus, Proposal,
    ProviderEventId, ProviderRefundId, Query, Reason, Reference, RefundId, Refusal, ReservationId, ReturnId,
    ReturnUrl, Revenue, SaleTerms, SalesStats, ShardId, ShardResponse, Sku, Stock, SubmitError, access,
    archive, command, lane, limits, policy, saga, view,
};
