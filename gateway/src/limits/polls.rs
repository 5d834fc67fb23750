//! Limits on polls: reads of a queue, waitlist or draw.
//!
//! Thousands of waiting buyers can share an address, so successful polls are limited only per buyer. An address
//! is limited in its failed polls, which cost a signature check or a query to the leader.

use std::net::IpAddr;

use engine::BuyerId;
use engine::access::ListName;
use prometheus_client::metrics::counter::Counter;

use super::buckets::TokenBuckets;
use super::headers::ceil_secs;
use super::limiter::Limits;
use super::suspicion::SuspicionTracker;
use crate::metrics::Metrics;
use crate::problem::{Code, Problem, ProblemExtension};

/// Buyers are told to poll at most once per second, and may do so on several devices. Not configurable, because
/// a lower rate would refuse buyers who follow that instruction.
const BUYER_RATE: &str = "5/s burst 20";
const MISS_LIMIT_NAME: &str = "poll_miss";

/// Each kind of failure has its own allowance.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) enum PollFailure {
    Credentials,
    /// The leader found no such entry or list.
    Unknown,
}

pub(crate) struct PollLimits {
    per_buyer: Option<TokenBuckets>,
    failures: Option<SuspicionTracker>,
    failures_refused: Counter,
}

impl PollLimits {
    pub(super) fn new(limits: &Limits, metrics: &Metrics) -> PollLimits {
        let is_limited = limits.per_ip.or(limits.per_buyer).or(limits.global).is_some();
        let per_buyer = is_limited.then(|| {
            let rate = BUYER_RATE.parse().expect("the rate is well-formed");
            let detail = "too many polls by this buyer; poll at most once per second";
            TokenBuckets::new("poll", rate, detail, metrics.refused_by("poll"))
        });
        PollLimits {
            per_buyer,
            failures: limits.per_ip.map(SuspicionTracker::new),
            failures_refused: metrics.refused_by(MISS_LIMIT_NAME),
        }
    }

    /// Applies the limit on one buyer's polls of one list. `buyer` must be authenticated.
    pub(crate) fn admit(&self, buyer: &BuyerId, list: &ListName) -> Result<(), Problem> {
        let Some(buckets) = &self.per_buyer else { return Ok(()) };
        let list: (u8, &str) = match list {
            ListName::Queue(group) => (0, group),
            ListName::Waitlist(product) => (1, product),
            ListName::Draw(group) => (2, group),
        };
        buckets.take(&(buyer, list)).map(drop)
    }

    pub(crate) fn record_failure(&self, client: Option<IpAddr>, failure: PollFailure) {
        if let Some((tracker, client)) = self.failures.as_ref().zip(client) {
            tracker.record(&(client, failure));
        }
    }

    /// Returns the seconds until `client` is back within its allowance of failed polls, if it exceeds it.
    pub(crate) fn wait_secs(&self, client: Option<IpAddr>, failure: PollFailure) -> Option<u64> {
        self.failures.as_ref()?.wait_time(&(client?, failure)).map(ceil_secs)
    }

    /// Counts and returns the refusal of a client that must wait for [`PollLimits::wait_secs`].
    pub(crate) fn refuse(&self, wait_secs: u64) -> Problem {
        self.failures_refused.inc();
        let detail = "too many polls from this address had invalid credentials or found nothing; join before \
             polling, and stop after an error";
        Problem::new(Code::RateLimited, detail)
            .with_extension(ProblemExtension::NamedLimit(MISS_LIMIT_NAME))
            .retry_after(wait_secs)
    }
}
