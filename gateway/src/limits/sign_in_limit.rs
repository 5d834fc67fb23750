//! Limits the sign-in mail that one client can cause.

use std::net::IpAddr;

use super::rate::Rate;
use super::suspicion_levels::SuspicionTracker;
use super::token_buckets::TokenBuckets;
use crate::metrics::Metrics;
use crate::problem::Problem;

/// A client is refused only at this multiple of its rate, because many buyers may share its address.
const REFUSAL_FACTOR: u32 = 20;

pub(crate) struct SignInLimit {
    challenges: SuspicionTracker,
    refusals: TokenBuckets,
}

impl SignInLimit {
    pub(crate) fn new(rate: Rate, metrics: &Metrics) -> SignInLimit {
        let (name, detail) = ("sign_in", "too many sign-ins from this address");
        SignInLimit {
            challenges: SuspicionTracker::new(rate),
            refusals: TokenBuckets::new(
                name,
                rate.scaled_by(REFUSAL_FACTOR),
                detail,
                metrics.refusal_counter(name),
            ),
        }
    }

    /// Counts a request, and returns the client's suspicion level.
    pub(crate) fn admit(&self, client: IpAddr) -> Result<u32, Problem> {
        self.refusals.take_token(&client)?;
        Ok(self.challenges.record_request(&client))
    }
}
