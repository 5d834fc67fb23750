//! Rate limits on polls: the status requests that buyers repeat while they wait in a list (a queue, waitlist
//! or draw).
//!
//! Thousands of waiting buyers can share an IP address, so successful polls are limited only per buyer.
//! Failed polls are limited per address, because each costs a JWT signature check or a query to a shard's
//! leader.

use std::net::IpAddr;

use engine::{BuyerId, ShardId, SubmitError};
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::limiter::LimiterConfig;
use super::rate_limit_headers::ceil_secs;
use super::suspicion_levels::SuspicionTracker;
use super::token_buckets::TokenBuckets;
use crate::http::metrics::Metrics;
use crate::http::problem::{ErrorCode, Problem, ProblemExtension};

/// Rate limit on one buyer's polls. Responses tell a client to poll each list at most once per second, and a
/// buyer may wait in dozens of lists. The rate is not configurable, because a lower one would refuse buyers
/// who follow that instruction.
const BUYER_POLL_RATE: &str = "50/s burst 100";
/// The rate of polls with invalid credentials that an address may send, as a multiple of the `per_ip` rate
/// limit. Above this rate, the node stops verifying new JWTs from the address. That also locks out honest
/// buyers who share the address, so the factor is large.
const INVALID_CREDENTIALS_RATE_FACTOR: u32 = 50;
/// Maximum concurrent polls that wait for one shard's leader. Without it, polls of a leaderless shard could
/// use up the node's limit on concurrent requests (`limits.in_flight`).
const LEADER_QUERIES_PER_SHARD_MAX: usize = 128;
const FAILED_POLL_LIMIT_NAME: &str = "poll_miss";

/// Why a poll failed. Each kind of failure has its own rate limit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PollFailure {
    InvalidCredentials,
    /// The shard's leader found that the list does not exist, or that the buyer is not in it.
    NotFound,
}

pub(crate) struct PollLimits {
    per_buyer_buckets: Option<TokenBuckets>,
    invalid_credentials_tracker: Option<SuspicionTracker>,
    not_found_tracker: Option<SuspicionTracker>,
    failure_limit_refusals: Counter,
    leader_query_permits: Box<[Semaphore]>,
}

impl PollLimits {
    pub(super) fn new(limits: &LimiterConfig, shard_count: u16, metrics: &Metrics) -> PollLimits {
        let is_limited = limits.per_ip.or(limits.per_buyer).or(limits.global).is_some();
        let per_buyer_buckets = is_limited.then(|| {
            let rate = BUYER_POLL_RATE.parse().expect("the rate is well-formed");
            let detail = "too many polls by this buyer; poll each list at most once per second";
            TokenBuckets::new("poll", rate, detail, metrics.refusal_counter("poll"))
        });
        PollLimits {
            per_buyer_buckets,
            invalid_credentials_tracker: limits
                .per_ip
                .map(|rate| SuspicionTracker::new(rate.scaled_by(INVALID_CREDENTIALS_RATE_FACTOR))),
            not_found_tracker: limits.per_ip.map(SuspicionTracker::new),
            failure_limit_refusals: metrics.refusal_counter(FAILED_POLL_LIMIT_NAME),
            leader_query_permits: (0..shard_count.max(1))
                .map(|_| Semaphore::new(LEADER_QUERIES_PER_SHARD_MAX))
                .collect(),
        }
    }

    /// Applies the limit on one buyer's polls of all lists. `buyer` must be authenticated.
    pub(crate) fn admit(&self, buyer: &BuyerId) -> Result<(), Problem> {
        self.per_buyer_buckets.as_ref().map_or(Ok(()), |buckets| buckets.take_token(buyer).map(drop))
    }

    /// Acquires a permit for a poll that the leader of `shard` must answer.
    pub(crate) fn acquire_leader_query_permit(&self, shard: ShardId) -> Result<SemaphorePermit<'_>, Problem> {
        let permits = &self.leader_query_permits[usize::from(shard.0) % self.leader_query_permits.len()];
        permits.try_acquire().map_err(|_| SubmitError::Unavailable.into())
    }

    fn tracker(&self, failure: PollFailure) -> Option<&SuspicionTracker> {
        match failure {
            PollFailure::InvalidCredentials => self.invalid_credentials_tracker.as_ref(),
            PollFailure::NotFound => self.not_found_tracker.as_ref(),
        }
    }

    pub(crate) fn record_failure(&self, client_ip: Option<IpAddr>, failure: PollFailure) {
        if let Some((tracker, client_ip)) = self.tracker(failure).zip(client_ip) {
            tracker.record_request(&client_ip);
        }
    }

    /// If `client_ip` has exceeded its rate of failed polls, returns the seconds until it is within that rate
    /// again.
    pub(crate) fn wait_secs(&self, client_ip: Option<IpAddr>, failure: PollFailure) -> Option<u64> {
        self.tracker(failure)?.wait_time(&client_ip?).map(ceil_secs)
    }

    /// Counts a refused poll in the metrics, and returns an error that tells the client to wait `wait_secs`.
    pub(crate) fn refusal_problem(&self, wait_secs: u64) -> Problem {
        self.failure_limit_refusals.inc();
        let detail = "too many polls from this address had invalid credentials or found nothing; join before \
             polling, and stop after an error";
        Problem::new(ErrorCode::RateLimited, detail)
            .with_extension(ProblemExtension::NamedLimit(FAILED_POLL_LIMIT_NAME))
            .with_retry_after(wait_secs)
    }
}
