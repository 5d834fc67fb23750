//! Webhook endpoints and the delivery policy.

use std::time::Duration;

use http::Uri;

use super::signing_key::SigningKey;

#[derive(Clone, Debug)]
pub struct Endpoint {
    /// Name in the configuration.
    pub name: String,
    pub url: Uri,
    /// Signing keys. Each delivery is signed with all of them, which allows key rotation.
    pub keys: Vec<SigningKey>,
}

impl Endpoint {
    /// Returns the host and port for logging. The URL's path may be secret.
    pub(super) fn address(&self) -> &str {
        self.url.authority().map_or("unknown", |authority| authority.as_str())
    }
}

/// Timeout and retry settings for deliveries.
#[derive(Clone, Copy, Debug)]
pub struct DeliveryPolicy {
    /// Response timeout. A timed-out delivery counts as failed even if the endpoint processed it.
    pub timeout: Duration,
    /// Delay before the first retry. It doubles with each failure.
    pub backoff_min: Duration,
    pub backoff_max: Duration,
    /// Minimum interval between writes of the endpoint's delivery position, each of which costs a log entry.
    pub acknowledge_interval: Duration,
}

impl Default for DeliveryPolicy {
    fn default() -> DeliveryPolicy {
        DeliveryPolicy {
            timeout: Duration::from_secs(15),
            backoff_min: Duration::from_secs(1),
            backoff_max: Duration::from_secs(60),
            acknowledge_interval: Duration::from_secs(1),
        }
    }
}

impl DeliveryPolicy {
    /// Returns the retry delay after `failures` consecutive failures.
    pub(super) fn backoff(&self, failures: u32) -> Duration {
        let factor = 1_u32.checked_shl(failures.saturating_sub(1)).unwrap_or(u32::MAX);
        self.backoff_min.saturating_mul(factor).min(self.backoff_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_maximum() {
        let delays = [1, 2, 3, 6, 7, 8, 40, 4_000]
            .map(|failures| DeliveryPolicy::default().backoff(failures).as_secs());
        assert_eq!(delays, [1, 2, 4, 32, 60, 60, 60, 60]);
    }
}
