//! HTTP client for the provider's API.
//!
//! A [`Call`] is a plain value derived only from a task, so two nodes that run the same task send the same
//! bytes under the same idempotency key. A [`CallOutcome`] classifies the response and distinguishes an
//! unknown result from a definite failure.

mod answer;
mod call;
mod connect;
mod endpoint;
mod error;
mod exchange;
mod fault;
mod form;
mod hidden;
mod object;
mod transport;
mod verdict;

pub use call::{BODY_VERSION, Call, LISTED_MAX};
pub use endpoint::Endpoint;
pub use error::NoClient;
pub use exchange::{API_VERSION, Client};
pub use hidden::Hidden;
pub use object::{Charge, Intent, IntentStatus, Object, Page, Refund, RefundState};
pub use transport::{Exchange, Transport};
pub use verdict::{Decline, Failure, Limited, Reason, Refused, Retry, Verdict};
