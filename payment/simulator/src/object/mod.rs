//! The Stripe API objects as the simulator stores them. [`crate::render_json`] converts them to API JSON.
//!
//! In these objects, the `serial` field is the number from which the id is derived, and the `created` field
//! is in Unix seconds.

mod charge;
mod confirmation_token;
mod customer;
mod dispute;
mod error;
mod event;
mod intent;
mod radar;
mod refund;
mod webhook_endpoint;

pub(crate) use charge::Charge;
pub use charge::ChargeStatus;
pub(crate) use confirmation_token::ConfirmationToken;
pub(crate) use customer::Customer;
pub use dispute::DisputeStatus;
pub(crate) use dispute::{Dispute, EVIDENCE_FIELDS};
pub(crate) use error::{ApiError, ErrorType, PaymentErrorDetails};
pub(crate) use event::{EVENT_TYPES, Event, EventObject, matches_event_type};
pub use intent::IntentStatus;
pub(crate) use intent::{AcceptedMethods, CaptureMethod, Intent, LastPaymentError, Metadata, NextAction};
pub(crate) use radar::{EarlyFraudWarning, Review};
pub use refund::RefundStatus;
pub(crate) use refund::{Refund, ScheduledTransition};
pub(crate) use webhook_endpoint::{RetiringSecret, SigningSecret, WebhookEndpoint};
