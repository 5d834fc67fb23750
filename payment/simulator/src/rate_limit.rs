//! Simulates Stripe's rate limits with one token bucket per account and one for each endpoint of an account.

use std::collections::HashMap;

use tokio::time::Instant;

use crate::object::{ApiError, ErrorType};

/// Rate limits in requests per second. `None` means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiRateLimits {
    /// Limit per account.
    pub per_account: Option<u32>,
    /// Limit for each endpoint of an account. An endpoint is an HTTP method and a route pattern, so requests
    /// that differ only in the object id share a limit.
    pub per_endpoint: Option<u32>,
}

impl Default for ApiRateLimits {
    /// Returns Stripe's live-mode limits: 100 per second per account and 25 per second per endpoint.
    fn default() -> ApiRateLimits {
        ApiRateLimits { per_account: Some(100), per_endpoint: Some(25) }
    }
}

/// A token bucket whose capacity is one second's worth of requests.
#[derive(Debug)]
struct TokenBucket {
    tokens: f64,
    refilled_at: Instant,
}

impl TokenBucket {
    fn full(rate: u32, now: Instant) -> TokenBucket {
        TokenBucket { tokens: f64::from(rate), refilled_at: now }
    }

    fn refill(&mut self, rate: u32, now: Instant) {
        let seconds = now.saturating_duration_since(self.refilled_at).as_secs_f64();
        self.tokens = (self.tokens + seconds * f64::from(rate)).min(f64::from(rate));
        self.refilled_at = now;
    }
}

/// The token buckets of all accounts. None is ever evicted, because there are few accounts and routes.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    rates: ApiRateLimits,
    account_buckets: HashMap<usize, TokenBucket>,
    endpoint_buckets: HashMap<(usize, &'static str), TokenBucket>,
}

impl RateLimiter {
    pub(crate) fn new(rates: ApiRateLimits) -> RateLimiter {
        RateLimiter { rates, account_buckets: HashMap::new(), endpoint_buckets: HashMap::new() }
    }

    /// Takes one token from the account's bucket and one from the endpoint's, or none if either is empty.
    pub(crate) fn admit(
        &mut self,
        account_index: usize,
        endpoint: &'static str,
        now: Instant,
    ) -> Result<(), ApiError> {
        let mut account_bucket = self.rates.per_account.map(|rate| {
            let bucket =
                self.account_buckets.entry(account_index).or_insert_with(|| TokenBucket::full(rate, now));
            bucket.refill(rate, now);
            bucket
        });
        let mut endpoint_bucket = self.rates.per_endpoint.map(|rate| {
            let bucket = self
                .endpoint_buckets
                .entry((account_index, endpoint))
                .or_insert_with(|| TokenBucket::full(rate, now));
            bucket.refill(rate, now);
            bucket
        });

        let is_empty =
            |bucket: &Option<&mut TokenBucket>| bucket.as_ref().is_some_and(|bucket| bucket.tokens < 1.0);
        if is_empty(&account_bucket) {
            return Err(too_many_requests_error(Some("global-rate")));
        }
        if is_empty(&endpoint_bucket) {
            return Err(too_many_requests_error(Some("endpoint-rate")));
        }

        for bucket in [&mut account_bucket, &mut endpoint_bucket].into_iter().flatten() {
            bucket.tokens -= 1.0;
        }
        Ok(())
    }
}

/// Returns a 429 error: a rate limit error if `reason` is set, otherwise a lock timeout.
pub(crate) fn too_many_requests_error(reason: Option<&'static str>) -> ApiError {
    if reason.is_none() {
        let message = "This object cannot be accessed right now because another API request or Stripe process \
            is currently accessing it. If you see this error intermittently, retry the request.";
        return ApiError::new(429, ErrorType::InvalidRequest, message)
            .with_code("lock_timeout")
            .with_should_retry(true);
    }
    let message =
        "Request rate limit exceeded. Learn more about rate limits here https://stripe.com/docs/rate-limits.";
    let error = ApiError::new(429, ErrorType::InvalidRequest, message).with_code("rate_limit");
    ApiError { rate_limit_reason: reason, ..error }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn limiter_names_exceeded_limit_and_admits_after_refill() {
        let mut limiter = RateLimiter::new(ApiRateLimits { per_account: Some(3), per_endpoint: Some(2) });
        let start = Instant::now();
        let mut admit =
            |endpoint, now| limiter.admit(0, endpoint, now).map_err(|error| error.rate_limit_reason);
        assert_eq!(admit("a", start), Ok(()));
        assert_eq!(admit("a", start), Ok(()));
        assert_eq!(admit("a", start), Err(Some("endpoint-rate")));
        assert_eq!(admit("b", start), Ok(()));
        assert_eq!(admit("b", start), Err(Some("global-rate")));
        let later = start + Duration::from_millis(500);
        assert_eq!(admit("b", later), Ok(()));
        assert_eq!(admit("b", later), Err(Some("global-rate")));
    }

    #[test]
    fn unlimited_rates_admit_everything() {
        let mut limiter = RateLimiter::new(ApiRateLimits { per_account: None, per_endpoint: None });
        let now = Instant::now();
        assert!((0..10_000).all(|_| limiter.admit(0, "a", now).is_ok()));
    }
}
