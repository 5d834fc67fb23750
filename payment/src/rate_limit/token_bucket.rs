//! Limits the rate of calls to the payment provider with a bucket that holds one token. The rate adapts to
//! 429 responses by additive increase and multiplicative decrease.

use std::time::Duration;

/// Fraction of the configured rate limit that the bucket uses. The other 2% is a margin for catching up after
/// a token is taken late (see `CATCH_UP_MAX`).
const UTILIZATION: f64 = 0.98;
/// A token may be taken up to this late without delaying the next token. Catching up adds at most 2% to the
/// tokens in any one second.
const CATCH_UP_MAX: Duration = Duration::from_millis(20);
/// Factor applied to the rate after a 429 response.
const DECREASE_FACTOR: f64 = 0.5;
/// Lowest rate, as a fraction of the maximum. It is above zero, so that some calls still go through and show
/// when the provider has recovered.
const MIN_RATE_FRACTION: f64 = 1.0 / 32.0;
/// Fraction of the maximum rate that is regained per second without a 429.
const RECOVERY_PER_SECOND: f64 = 0.05;
/// Minimum time between two rate decreases. The 429 responses within this time count as a single response,
/// because their calls were in flight together.
const DECREASE_WINDOW: Duration = Duration::from_secs(1);

/// Token bucket that spaces tokens evenly and allows no bursts, so that no second exceeds the limit. Times
/// are relative to an epoch that the caller chooses.
#[derive(Debug)]
pub(super) struct TokenBucket {
    max_rate: f64,
    rate: f64,
    next_token_at: Duration,
    decreased_at: Option<Duration>,
    recovery_starts_at: Duration,
}

impl TokenBucket {
    /// Creates a full bucket that yields at most `limit` tokens in any second.
    pub(super) fn new(limit: f64) -> TokenBucket {
        let max_rate = limit * UTILIZATION;
        TokenBucket {
            max_rate,
            rate: max_rate,
            next_token_at: Duration::ZERO,
            decreased_at: None,
            recovery_starts_at: Duration::ZERO,
        }
    }

    /// Returns when the next token is available.
    pub(super) fn ready_at(&self) -> Duration {
        self.next_token_at
    }

    /// Takes a token, which must be available at `now`.
    pub(super) fn take(&mut self, now: Duration) {
        debug_assert!(now >= self.next_token_at, "token taken before it was available");
        self.recover(now);
        self.next_token_at = self.next_token_at.max(now.saturating_sub(CATCH_UP_MAX)) + self.interval();
    }

    /// Handles a 429 response: halves the rate and pauses for at least `retry_after`.
    pub(super) fn throttle(&mut self, now: Duration, retry_after: Option<Duration>) {
        self.recover(now);
        self.next_token_at =
            self.next_token_at.max(now + retry_after.unwrap_or_default().max(self.interval()));
        if self.decreased_at.is_some_and(|at| now < at + DECREASE_WINDOW) {
            return;
        }
        self.decreased_at = Some(now);
        self.recovery_starts_at = now + DECREASE_WINDOW;
        self.rate = (self.rate * DECREASE_FACTOR).max(self.max_rate * MIN_RATE_FRACTION);
        self.next_token_at = self.next_token_at.max(now + self.interval());
    }

    /// Returns the rate at `now`, in tokens per second.
    pub(super) fn rate(&self, now: Duration) -> f64 {
        let elapsed = now.saturating_sub(self.recovery_starts_at);
        (self.rate + elapsed.as_secs_f64() * RECOVERY_PER_SECOND * self.max_rate).min(self.max_rate)
    }

    fn recover(&mut self, now: Duration) {
        self.rate = self.rate(now);
        self.recovery_starts_at = self.recovery_starts_at.max(now);
    }

    fn interval(&self) -> Duration {
        Duration::from_secs_f64(1.0 / self.rate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    fn drain_between(bucket: &mut TokenBucket, from: Duration, to: Duration) -> u32 {
        let mut count = 0;
        loop {
            let taken_at = bucket.ready_at().max(from);
            if taken_at >= to {
                return count;
            }
            bucket.take(taken_at);
            count += 1;
        }
    }

    #[test]
    fn tokens_do_not_accumulate() {
        let mut bucket = TokenBucket::new(25.0);
        assert_eq!(drain_between(&mut bucket, MS(0), MS(1_000)), 25);
        assert_eq!(drain_between(&mut bucket, MS(60_000), MS(61_000)), 25);
    }

    #[test]
    fn late_takes_catch_up_within_limit() {
        let mut bucket = TokenBucket::new(25.0);
        let mut times = Vec::new();
        while times.len() < 1_000 {
            let delay = MS(if times.len() % 7 < 5 { 9 } else { 0 });
            let taken_at = bucket.ready_at() + delay;
            bucket.take(taken_at);
            times.push(taken_at);
        }
        let last_secs = times.last().expect("tokens were taken").as_secs_f64();
        assert!(last_secs <= 1_000.0 / 25.0 / 0.95, "{last_secs}");
        let in_second_from =
            |from: Duration| times.iter().filter(move |at| **at >= from && **at < from + MS(1_000));
        assert!(times.iter().all(|from| in_second_from(*from).count() <= 25));
    }

    #[test]
    fn throttle_halves_rate_then_recovers() {
        let mut bucket = TokenBucket::new(20.0 / UTILIZATION);
        bucket.take(MS(0));
        bucket.throttle(MS(10), None);
        assert!((bucket.rate(MS(10)) - 10.0).abs() < 1e-6 && bucket.ready_at() == MS(110), "{bucket:?}");
        let taken_in_recovery = drain_between(&mut bucket, MS(110), MS(10_110));
        assert!((120..=160).contains(&taken_in_recovery), "{taken_in_recovery}");
        assert!((bucket.rate(MS(13_000)) - 20.0).abs() < 1e-6, "{bucket:?}");
    }

    #[test]
    fn concurrent_throttles_halve_the_rate_only_once() {
        let mut bucket = TokenBucket::new(20.0 / UTILIZATION);
        (0..20).for_each(|n| bucket.throttle(MS(n), None));
        assert!((bucket.rate(MS(20)) - 10.0).abs() < 1e-6, "{bucket:?}");
    }

    #[test]
    fn rate_has_floor_and_honours_retry_after() {
        let mut bucket = TokenBucket::new(20.0);
        (0..100).for_each(|n| bucket.throttle(MS(n * 1_000), None));
        assert!(bucket.rate(MS(99_000)) >= 19.0 / 32.0, "{bucket:?}");
        bucket.throttle(MS(200_000), Some(Duration::from_secs(30)));
        assert_eq!(bucket.ready_at(), Duration::from_secs(230));
    }
}
