//! The deterministic core of flashsale: products, holds, limits, idempotency, payment sagas and orders as one
//! pure state machine.
//!
//! Nothing that is applied, hashed or encoded depends on a clock, randomness, IO, threads or hash map order,
//! so the same batches produce the same state on every replica. `engine/clippy.toml` enforces this.

pub mod codec;
pub mod lanes;
pub mod lists;
#[cfg(feature = "planted")]
pub mod planted;
mod shard;
pub mod snapshot;
mod state;
pub mod vocabulary;

pub use codec::Extension;
pub use shard::{AHEAD, Claim, NotTold, Room, Shard};
pub use snapshot::{Capture, Loader, PaymentAudit, ProductAudit, Takings};

pub use vocabulary::batch::{Batch, INITIAL_RULES, Proposal, RULES};
pub use vocabulary::command::Command;
pub use vocabulary::event::{Event, Fact};
pub use vocabulary::id::{AdjustmentId, EventId, OrderId, RefundId, ReservationId, ShardId};
pub use vocabulary::idempotency::{Fingerprint, Scope};
pub use vocabulary::metadata::{InvalidMetadata, Metadata};
pub use vocabulary::money::{Currency, Money};
pub use vocabulary::outcome::{Done, Outcome};
pub use vocabulary::product::{Description, Details, PaymentMode, ProductFilter, ProductStatus, Stock};
pub use vocabulary::query::{Answer, Query};
pub use vocabulary::refusal::{Field, Refusal, Status};
pub use vocabulary::settled::{Settled, Unsettled};
pub use vocabulary::tally::{Revenue, Tally};
pub use vocabulary::text::{
    AccountName, BuyerId, ConsumerName, DeclineCode, GroupId, ImageUrl, IntentId, LongText, Name, NextAction,
    PaymentMethod, PaymentReference, ProductId, ProviderEventId, ProviderRefundId, Reason, Reference,
    ReturnUrl, Sku,
};
pub use vocabulary::time::{LogTime, Span};
pub use vocabulary::{command, lane, limits, saga, view};
