//! Timeouts for provider requests.

use std::time::Duration;

/// Timeouts by kind of request.
///
/// A request that times out has an unknown result and is retried with the same idempotency key, so a short
/// timeout costs a retry but never correctness. Stripe may take up to 80 seconds to respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    pub connect: Duration,
    /// Timeout for reading an object or a list.
    pub read: Duration,
    /// Timeout for creating an intent, which does not involve a bank.
    pub create: Duration,
    /// Timeout for confirming an intent, which contacts the bank while the buyer waits.
    pub confirm: Duration,
    /// Timeout for capturing, cancelling or refunding.
    pub settle: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            connect: Duration::from_secs(5),
            read: Duration::from_secs(20),
            create: Duration::from_secs(20),
            confirm: Duration::from_secs(60),
            settle: Duration::from_secs(80),
        }
    }
}
