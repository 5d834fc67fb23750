//! Domain types: ids, products, money, commands, refusals, events and views.

pub mod access;
pub mod access_code;
pub mod account;
pub mod archive;
pub mod batch;
pub mod cancellation;
pub mod cart;
pub mod command;
pub mod command_policy;
pub(crate) mod decode;
pub mod event;
pub mod event_block;
pub mod exchange;
pub mod feature;
pub mod gate;
pub mod gate_options;
pub mod id;
pub mod idempotency;
pub mod lane;
pub mod limits;
pub(crate) mod list_cursor;
pub mod marks;
pub mod metadata;
pub mod money;
pub mod operator;
pub mod outcome;
pub mod product;
pub mod query;
pub mod quota;
pub mod recovery;
pub mod refusal;
pub mod report;
pub mod reservation_edit;
pub mod saga;
pub mod sale;
pub mod sign_in;
pub mod stats;
pub mod storefront;
pub mod text;
pub(crate) mod text_folding;
pub mod time;
pub mod view;

pub use batch::{Batch, Proposal};
pub use command::Command;
pub use event::{Event, EventPayload};
pub use event_block::EventBlock;
pub use feature::{Feature, INITIAL_STATE_MACHINE_VERSION, MAX_STATE_MACHINE_VERSION, OLDEST_SERVED_VERSION};
pub use id::{
    ActivityId, AdjustmentId, EventId, OrderId, RefundId, ReservationId, ReturnId, ShardId, SignInId,
};
pub use idempotency::{
    AttemptKey, IdempotencyFingerprint, KeyForCommand, KeyScope, KeyedAttempt, ScopedIdempotencyKey,
};
pub use metadata::{InvalidMetadata, Metadata};
pub use money::{AmountLimits, Currency, Money};
pub use outcome::{ApplyOutcome, CommandResult, CommandSuccess, SubmitError, UnverifiedResult};
pub use product::{
    InheritedTerms, OwnTerms, PaymentMode, ProductDetails, ProductDetailsExtension, ProductFilter,
    ProductStatus, SaleTerms, Stock,
};
pub use query::{Query, ShardResponse};
pub use recovery::Recovery;
pub use refusal::{ConflictingStatus, GroupFeature, InvalidField, LineRefusal, Refusal};
pub use reservation_edit::{EditExtension, EditReservation, ExtraChargeKind, ExtraChargeLine, MetadataPatch};
pub use stats::{Revenue, SalesStats};
pub use text::{
    AccountName, ActivityText, AdjustmentReason, BuyerId, CodeSetName, ConsumerName, Country, CustomerId,
    DisputeCode, DisputeId, EmailAddress, GroupId, ImageUrl, IntentId, Language, LongText, MerchantReference,
    MessageToBuyers, NextAction, OrderNote, PaymentMethod, PaymentReference, ProductId, ProductName,
    ProviderErrorCode, ProviderEventId, ProviderRefundId, QuotaName, ReturnUrl, SignInSecret, Sku,
};
pub use time::{DurationMillis, UnixMillis};
