//! Decides which payment requests may exceed the node's limits on total load.
//!
//! A request with a forged reservation id must not get this priority, but only the shard can recognize one.
//! The gateway therefore limits each client's failures. Each payment request takes a token from its client's
//! bucket, and the token is put back unless the response is a 4xx error. A client with an empty bucket gets
//! no priority. The bucket also bounds a client's concurrent requests, such as those whose body never
//! arrives.
//!
//! Valid requests are bounded too: each [`PaymentRequestKind`] also has a bucket for the whole node, which
//! refills at the node's global rate limit.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, StatusCode};
use engine::ReservationId;
use governor::nanos::Nanos;
use prometheus_client::metrics::counter::Counter;

use super::rate::Rate;
use super::token_buckets::TokenBuckets;
use crate::http::expiry_table::{ExpiryTable, HashedKey, KeyHasher};
use crate::http::identity::{ApiTokens, Role};

/// Tokens in a full bucket.
const BUCKET_CAPACITY: u32 = 8;
/// Time in which a bucket regains one token. It is longer than the default request timeout, so a client whose
/// requests stall until they time out loses tokens faster than it regains them.
const REFILL_PERIOD: Duration = Duration::from_secs(6);

/// The kinds of payment request. Each kind has its own rate limit, so that cheap reads cannot use up the
/// allowance for payments.
#[derive(Clone, Copy, Hash)]
pub(crate) enum PaymentRequestKind {
    /// `GET /v1/payment-config`, which succeeds even if the caller has no reservation.
    ReadConfig,
    Read,
    Write,
}

/// Returns the kind of `request`, if it is a step that the holder of a reservation takes to pay for it.
pub(crate) fn classify_payment_request(request: &Parts) -> Option<PaymentRequestKind> {
    let path = request.uri.path();
    let Some(rest) = path.strip_prefix("/v1/reservations/") else {
        return (path == "/v1/payment-config").then_some(PaymentRequestKind::ReadConfig);
    };
    let (id, is_payment_step) = match rest.split_once('/') {
        Some((id, step)) => {
            (id, matches!(step, "contact" | "payment" | "checkout" | "confirm" | "release" | "stream"))
        }
        // These count as payment steps because the merchant adds shipping and tax with PATCH, and the buyer
        // reads the payment's outcome with GET.
        None => (rest, matches!(request.method, Method::GET | Method::PATCH)),
    };
    let kind = if request.method.is_safe() { PaymentRequestKind::Read } else { PaymentRequestKind::Write };
    (is_payment_step && id.parse::<ReservationId>().is_ok()).then_some(kind)
}

/// The token buckets that give payment requests priority. There is one bucket per client IP address. Callers
/// that are exempt from the per-address rate limit have one bucket per buyer instead.
pub(crate) struct PaymentPriority {
    /// The time at which each client's bucket is full again, measured from `started_at`.
    full_at_by_client: ExpiryTable,
    node_buckets_by_kind: Option<TokenBuckets>,
    api_tokens: ApiTokens,
    hasher: KeyHasher,
    started_at: Instant,
}

/// A token that a request in progress has taken.
pub(crate) struct PriorityToken(HashedKey);

impl PaymentPriority {
    pub(super) fn new(global_rate: Option<Rate>, api_tokens: ApiTokens) -> PaymentPriority {
        PaymentPriority {
            full_at_by_client: ExpiryTable::default(),
            // These buckets need no error message or refusal counter. A request above their rate is not
            // refused; it is only subject to the normal global limit.
            node_buckets_by_kind: global_rate
                .map(|rate| TokenBuckets::new("global", rate, "", Counter::default())),
            api_tokens,
            hasher: KeyHasher::default(),
            started_at: Instant::now(),
        }
    }

    /// Returns whether a payment request from this client may exceed the limits.
    pub(crate) fn applies_to(&self, client_ip: Option<IpAddr>, headers: &HeaderMap) -> bool {
        let full_at = self.bucket_key(client_ip, headers).and_then(|key| self.full_at_by_client.get(key));
        full_at_after_taking(full_at, self.started_at.elapsed()).is_some()
    }

    /// Counts a request against the node's rate for `kind`, and returns whether it is within that rate.
    pub(super) fn take_node_token(&self, kind: PaymentRequestKind) -> bool {
        self.node_buckets_by_kind.as_ref().is_none_or(|buckets| buckets.take_token(&kind).is_ok())
    }

    /// Takes a token for a payment request, if the client has a bucket that is not empty.
    pub(crate) fn take_client_token(
        &self,
        client_ip: Option<IpAddr>,
        headers: &HeaderMap,
    ) -> Option<PriorityToken> {
        let key = self.bucket_key(client_ip, headers)?;
        let now = self.started_at.elapsed();
        self.full_at_by_client.update(key, now.into(), |full_at| match full_at_after_taking(full_at, now) {
            Some(full_at) => (Some(PriorityToken(key)), full_at.into()),
            None => (None, full_at.unwrap_or_default()),
        })
    }

    /// Puts the token back in its bucket, unless `status` is a 4xx error.
    pub(crate) fn return_client_token(&self, token: &PriorityToken, status: StatusCode) {
        if !status.is_client_error() {
            let put_token_back =
                |full_at: Option<Nanos>| full_at.unwrap_or_default().saturating_sub(REFILL_PERIOD.into());
            let now = self.started_at.elapsed().into();
            self.full_at_by_client.update(token.0, now, |full_at| ((), put_token_back(full_at)));
        }
    }

    /// Returns the key of the caller's bucket, or `None` for a merchant's backend (a service token) that
    /// names no buyer. If all of that backend's requests shared a bucket, a few failures would take the
    /// priority from every buyer.
    fn bucket_key(&self, client_ip: Option<IpAddr>, headers: &HeaderMap) -> Option<HashedKey> {
        match (client_ip, headers.get("buyer-id")) {
            (Some(client), _) => Some(self.hasher.hash_key(&client)),
            (None, Some(buyer)) => Some(self.hasher.hash_key(buyer)),
            (None, None) if self.api_tokens.role_from_headers(headers) >= Some(Role::Service) => None,
            // A JWT identifies one buyer, so it serves as the key. Callers without credentials share a
            // bucket.
            (None, None) => Some(self.hasher.hash_key(&headers.get(AUTHORIZATION))),
        }
    }
}

/// Returns the time at which a bucket is full again after one more token is taken, or `None` if it is empty.
fn full_at_after_taking(full_at: Option<Nanos>, now: Duration) -> Option<Duration> {
    let full_at = full_at.map_or(now, Duration::from).max(now) + REFILL_PERIOD;
    (full_at <= now + BUCKET_CAPACITY * REFILL_PERIOD).then_some(full_at)
}
