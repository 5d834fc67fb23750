//! Limits the sign-in mail that one client can cause.

use std::net::IpAddr;

use super::client_concurrency::{NETWORK_FACTORS, networks};
use super::rate::Rate;
use super::suspicion_levels::SuspicionTracker;
use super::token_buckets::TokenBuckets;
use crate::http::metrics::Metrics;
use crate::http::problem::Problem;

/// A client is refused only at this multiple of its rate, because many buyers may share its address.
const REFUSAL_FACTOR: u32 = 20;

pub(crate) struct SignInLimit([NetworkLimit; NETWORK_FACTORS.len()]);

struct NetworkLimit {
    challenges: SuspicionTracker,
    refusals: TokenBuckets,
}

impl SignInLimit {
    pub(crate) fn new(rate: Rate, metrics: &Metrics) -> SignInLimit {
        let name = "sign_in";
        let detail = "too many sign-ins from this address or its network";
        SignInLimit(NETWORK_FACTORS.map(|factor| NetworkLimit {
            challenges: SuspicionTracker::new(rate.scaled_by(factor)),
            refusals: TokenBuckets::new(
                name,
                rate.scaled_by(factor * REFUSAL_FACTOR),
                detail,
                metrics.refusal_counter(name),
            ),
        }))
    }

    /// Counts a request, and returns the client's suspicion level. A request that one network refuses does not count
    /// against the wider ones, so that a single client cannot lock its neighbors out.
    pub(crate) fn admit(&self, client: IpAddr) -> Result<u32, Problem> {
        let mut level = 0;
        for (limit, network) in self.0.iter().zip(networks(client)) {
            limit.refusals.take_token(&network)?;
            level = level.max(limit.challenges.record_request(&network));
        }
        Ok(level)
    }
}
