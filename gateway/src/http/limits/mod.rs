//! Rate limits, connection limits and load shedding.
//!
//! The checks run cheapest first, so that a request is rejected after reading as little of it as possible:
//!
//! 1. Open connections per client ([`client_concurrency`]).
//! 2. Request rate per client ([`token_buckets`]; [`trusted_proxies`] resolves the client address).
//! 3. Global request rate.
//! 4. Rate of reservation requests per buyer.
//! 5. Queue delay at the target shard ([`load_shedder`]).
//!
//! Three kinds of request are treated differently:
//!
//! - Status polls by buyers waiting for stock skip steps 2 to 4, and have their own limits ([`poll_limits`]).
//! - A batch request is first checked against the node's capacity for batches ([`batch_capacity`]). Each
//!   reservation or purchase in the batch then goes through steps 2 to 5.
//! - Payments for existing reservations skip step 5, and have their own rate for step 3
//!   ([`payment_priority`]). They also overtake a crowd that waits for signature checks ([`signature_line`]).
//!
//! A request that starts a payment is also checked against the limit on [`declines`], after its body is read.

mod backoff;
mod batch_capacity;
mod client_concurrency;
mod declines;
mod forwarded_header;
mod limiter;
mod load_shedder;
mod payment_priority;
mod poll_limits;
mod rate;
mod rate_limit_headers;
mod shared_addresses;
mod sign_in_limit;
pub(crate) mod signature_line;
mod suspicion_levels;
mod token_buckets;
mod trusted_proxies;
mod wrong_codes;

pub(crate) use backoff::AdaptiveBackoff;
pub(crate) use batch_capacity::{BatchCapacity, SMALL_BODY_BYTES_MAX};
pub(crate) use client_concurrency::ClientPermit;
pub use declines::Payer;
pub(crate) use declines::{DeclineLimit, PaymentOutcome};
pub use forwarded_header::ForwardedHeader;
pub use limiter::LimiterConfig;
pub(crate) use limiter::{AdmittedRequest, ClientAddr, Limiter};
pub(crate) use load_shedder::ShardPermit;
pub(crate) use payment_priority::classify_payment_request;
pub(crate) use poll_limits::PollFailure;
pub use rate::{ParseRateError, Rate};
pub(crate) use rate_limit_headers::RateLimitPolicy;
pub(crate) use sign_in_limit::SignInLimit;
pub(crate) use token_buckets::RemainingQuota;
pub use trusted_proxies::TrustedProxies;
pub(crate) use trusted_proxies::any_network_contains;
pub(crate) use wrong_codes::{Guesser, WrongCodeLimit};
