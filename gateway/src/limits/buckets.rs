//! Keyed token buckets.

use std::hash::Hash;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use governor::RateLimiter;
use governor::clock::Clock;
use governor::middleware::StateInformationMiddleware;
use governor::nanos::Nanos;
use prometheus_client::metrics::counter::Counter;

use super::announce::{Policy, whole_secs};
use super::rate::Rate;
use super::table::{Key, Keys, Table};
use crate::problem::{Code, Member, Problem};

/// One token bucket per key, all with the same rate. Taking a token costs a hash, a clock read and one table
/// row access.
pub(super) struct Buckets<C: Clock<Instant = Nanos> = Uptime> {
    limiter: RateLimiter<Key, Table, C, StateInformationMiddleware>,
    keys: Keys,
    policy: Arc<Policy>,
    refusal: &'static str,
    refused: Counter,
}

/// Quota that remains after taking a token.
#[derive(Debug)]
pub(crate) struct Taken<'b> {
    policy: &'b Policy,
    left: u32,
}

/// Clock that measures the time since the buckets were created.
#[derive(Clone, Copy, Debug)]
pub(super) struct Uptime(Instant);

impl Buckets {
    /// Creates the buckets of the limit `name`. A rejection has `detail` as its problem detail and increments
    /// `refused`.
    pub(super) fn new(name: &'static str, rate: Rate, refusal: &'static str, refused: Counter) -> Buckets {
        Buckets::by(Uptime(Instant::now()), Policy::new(name, rate), rate, refusal, refused)
    }
}

impl<C: Clock<Instant = Nanos>> Buckets<C> {
    fn by(clock: C, policy: Policy, rate: Rate, refusal: &'static str, refused: Counter) -> Buckets<C> {
        let limiter = RateLimiter::new(rate.quota(), Table::default(), clock);
        Buckets { limiter, keys: Keys::default(), policy: Arc::new(policy), refusal, refused }
    }

    /// Takes a token from the bucket of `key`.
    pub(super) fn take(&self, whose: &impl Hash) -> Result<Taken<'_>, Problem> {
        match self.limiter.check_key(&self.keys.of(whose)) {
            Ok(state) => Ok(Taken { policy: &self.policy, left: state.remaining_burst_capacity() }),
            Err(until) => Err(self.refuse(until.wait_time_from(self.limiter.clock().now()))),
        }
    }

    fn refuse(&self, wait: Duration) -> Problem {
        self.refused.inc();
        let problem = Problem::new(Code::RateLimited, self.refusal).retry_after(whole_secs(wait));
        problem.with(Member::Exhausted(Arc::clone(&self.policy)))
    }
}

impl Taken<'_> {
    /// Appends the rate limit headers to a response.
    pub(crate) fn tell(&self, headers: &mut HeaderMap) {
        self.policy.tell_left(headers, self.left);
    }
}

impl Clock for Uptime {
    type Instant = Nanos;

    fn now(&self) -> Nanos {
        self.0.elapsed().into()
    }
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use governor::clock::FakeRelativeClock;

    use super::*;

    fn buckets(rate: &str) -> (Buckets<FakeRelativeClock>, FakeRelativeClock) {
        let clock = FakeRelativeClock::default();
        clock.advance(Duration::from_secs(5));
        let rate = rate.parse().expect("a rate");
        (Buckets::by(clock.clone(), Policy::new("ip", rate), rate, "too many", Counter::default()), clock)
    }

    #[test]
    fn a_burst_passes_and_then_the_rate() {
        let (buckets, clock) = buckets("10/s burst 20");
        for left in (0..20).rev() {
            assert_eq!(buckets.take(&1).expect("a token").left, left);
        }
        for _ in 0..3 {
            assert!(buckets.take(&1).is_err());
            assert!(buckets.take(&1).is_err(), "a rejection consumes no token");
            clock.advance(Duration::from_millis(100));
            assert_eq!(buckets.take(&1).expect("a token").left, 0);
        }
        assert_eq!(buckets.take(&2).expect("another key has its own bucket").left, 19);
        clock.advance(Duration::from_secs(2));
        assert_eq!(buckets.take(&1).expect("a full bucket").left, 19);
    }

    #[test]
    fn who_comes_when_told_is_let_in() {
        let (buckets, clock) = buckets("2/m burst 1");
        assert!(buckets.take(&1).is_ok());
        clock.advance(Duration::from_millis(8_500));
        let refused = buckets.take(&1).expect_err("an empty bucket").into_response();
        let told = refused.headers()["retry-after"].to_str().expect("text").parse().expect("seconds");
        assert_eq!(told, 22, "8.5 of 30 seconds have passed");
        assert_eq!(refused.headers()["ratelimit"], "\"ip\";a=0;w=22");
        clock.advance(Duration::from_secs(told));
        assert!(buckets.take(&1).is_ok());
    }
}
