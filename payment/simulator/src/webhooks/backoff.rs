//! Exponential backoff for webhook retries.

use std::time::Duration;

use crate::options::WebhookOptions;

/// Returns the time of the next attempt in milliseconds, or `None` to give up. The delay doubles after each
/// failure.
pub(super) fn next_attempt(
    options: &WebhookOptions,
    first_attempt_at: i64,
    failures: u32,
    now: i64,
) -> Option<i64> {
    let delay = options.first_retry.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1)));
    let at = now.saturating_add(millis(delay));
    (at - first_attempt_at <= millis(options.give_up_after)).then_some(at)
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX / 4).min(i64::MAX / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_for_up_to_three_days() {
        let (mut now, mut failures) = (0, 1);
        while let Some(at) = next_attempt(&WebhookOptions::default(), 0, failures, now) {
            assert_eq!(at - now, 10_000 << (failures - 1));
            (now, failures) = (at, failures + 1);
        }
        let hours = now / 3_600_000;
        assert!((36..=72).contains(&hours) && failures > 10, "{hours} h, {failures}");
    }
}
