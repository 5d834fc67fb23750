//! HTTP client for the payment provider's API.
//!
//! A [`ProviderCall`] is built only from replicated state. Two nodes that perform the same operation
//! therefore send the same bytes under the same idempotency key. A [`CallOutcome`] classifies the response,
//! and distinguishes a call that certainly failed from a call whose result is unknown.

mod call;
mod endpoint;
mod form;
mod http_client;
mod object;
mod outcome;
mod redacted;
mod response;
mod transport;

pub use call::{PAGE_SIZE_MAX, ProviderCall, REQUEST_BODY_VERSION};
pub use endpoint::Endpoint;
pub(crate) use http_client::ApiKey;
pub use http_client::{API_VERSION, ProviderClient};
pub use object::{
    Charge, Dispute, EarlyFraudWarning, Event, Expandable, Intent, IntentStatus, Page, ProviderObject,
    Refund, RefundState, Review,
};
pub use outcome::{
    CallOutcome, Decline, ErrorTypeAndCode, RateLimitScope, RefusedRequest, Retry, RetryReason,
};
pub use redacted::Redacted;
pub use transport::{HttpTransport, Transport, TransportFuture, root_cause};
