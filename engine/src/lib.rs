//! The deterministic core of flashsale: one pure state machine for products, reservations, purchase limits,
//! idempotency, payment sagas and orders.
//!
//! Applying commands, hashing the state and encoding it never depend on a clock, randomness, IO, threads or
//! hash map order. The same command batches therefore produce the same state on every replica.
//! `engine/clippy.toml` enforces this.

mod containers;
pub mod lanes;
pub mod record_lists;
mod shard;
pub mod snapshot;
mod state;
pub mod types;

pub use codec::OmittedIfDefault;
#[cfg(feature = "injected-bugs")]
pub use primitives::injected_bugs;
pub use primitives::{codec, extension};
pub use shard::{
    AttemptCheck, Availability, DrawSnapshot, LimitClaim, PREFETCH_LOOKUP_COUNT, Shard,
    UncommittedStockClaim, line_refunds,
};
pub use snapshot::{PaymentAudit, PaymentTotals, ProductAudit, SnapshotLoader, StateSnapshot};
pub use state::access::admitted_filter::{AdmittedFilter, unkeyed_hash};
pub use state::buyers::buyer_erasures::ErasedBuyers;
pub use state::orders::archive::ArchiveManifest;
pub use types::{
    AccountName, ActivityId, ActivityText, AdjustmentId, AdjustmentReason, AmountLimits, ApplyOutcome,
    AttemptKey, Batch, BuyerId, CodeSetName, Command, CommandResult, CommandSuccess, ConflictingStatus,
    ConsumerName, Country, Currency, CustomerId, DisputeCode, DisputeId, DurationMillis, EditExtension,
    EditReservation, EmailAddress, Event, EventBlock, EventId, EventPayload, ExtraChargeKind,
    ExtraChargeLine, Feature, GroupFeature, GroupId, INITIAL_STATE_MACHINE_VERSION, IdempotencyFingerprint,
    ImageUrl, InheritedTerms, IntentId, InvalidField, InvalidMetadata, KeyForCommand, KeyScope, KeyedAttempt,
    Language, LineRefusal, LongText, MAX_STATE_MACHINE_VERSION, MerchantReference, MessageToBuyers, Metadata,
    MetadataPatch, Money, NextAction, OLDEST_SERVED_VERSION, OrderId, OrderNote, OwnTerms, PaymentMethod,
    PaymentMode, PaymentReference, ProductDetails, ProductDetailsExtension, ProductFilter, ProductId,
    ProductName, ProductStatus, Proposal, ProviderErrorCode, ProviderEventId, ProviderRefundId, Query,
    QuotaName, Recovery, RefundId, Refusal, ReservationId, ReturnId, ReturnUrl, Revenue, SaleTerms,
    SalesStats, ScopedIdempotencyKey, ShardId, ShardResponse, SignInId, SignInSecret, Sku, Stock,
    SubmitError, UnixMillis, UnverifiedResult, access, access_code, account, archive, cancellation, cart,
    command, command_policy, exchange, lane, limits, marks, operator, quota, report, saga, sale, sign_in,
    storefront, view,
};
