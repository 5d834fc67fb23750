//! Webhook endpoints and the delivery policy.

use std::time::Duration;

use http::Uri;

use crate::signing_key::SigningKey;

/// A webhook endpoint.
#[derive(Clone, Debug)]
pub struct Endpoint {
    /// Name in the configuration.
    pub name: String,
    /// URL that events are posted to.
    pub url: Uri,
    /// Signing keys. Each delivery is signed with all of them, which allows key rotation.
    pub keys: Vec<SigningKey>,
}

impl Endpoint {
    /// Returns the host and port for logging. The URL's path may be secret.
    pub(crate) fn address(&self) -> &str {
        self.url.authority().map_or("unknown", |authority| authority.as_str())
    }
}

/// Timeout and retry settings for deliveries.
#[derive(Clone, Copy, Debug)]
pub struct Patience {
    /// Response timeout. A timed-out delivery counts as failed even if the endpoint processed it.
    pub answer: Duration,
    /// Delay before the first retry. It doubles with each failure.
    pub first_pause: Duration,
    /// Maximum delay between retries.
    pub longest_pause: Duration,
    /// Minimum interval between cursor updates, each of which costs a log entry.
    pub acknowledged_every: Duration,
}

impl Default for Patience {
    fn default() -> Patience {
        Patience {
            answer: Duration::from_secs(15),
            first_pause: Duration::from_secs(1),
            longest_pause: Duration::from_secs(60),
            acknowledged_every: Duration::from_secs(1),
        }
    }
}

impl Patience {
    /// Returns the retry delay after `failures` consecutive failures.
    pub(crate) fn pause(&self, failed: u32) -> Duration {
        let factor = 1_u32.checked_shl(failed.saturating_sub(1)).unwrap_or(u32::MAX);
        self.first_pause.saturating_mul(factor).min(self.longest_pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest() {
        let pauses = [1, 2, 3, 6, 7, 8, 40, 4_000].map(|failed| Patience::default().pause(failed).as_secs());
        assert_eq!(pauses, [1, 2, 4, 32, 60, 60, 60, 60]);
    }
}
