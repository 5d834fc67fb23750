//! Payment provider configuration.

mod accounts;
mod base_url;
mod secret;

use std::time::Duration;

pub use accounts::{Account, AccountRateLimits, Accounts, AccountsError, ApiKeyMode};
pub use base_url::{BaseUrl, BaseUrlError};
use engine::types::text::AccountName;
pub use secret::{InvalidSecret, Secret};

#[derive(Clone, Debug)]
pub struct WebhookSecret {
    /// The provider account whose webhook events the secret signs, or `None` for any account.
    pub account: Option<AccountName>,
    /// The signing secret. During rotation, an account has two `WebhookSecret` values.
    pub secret: Secret,
}

#[derive(Clone, Debug)]
pub struct Config {
    pub base_url: BaseUrl,
    pub accounts: Accounts,
    /// Secrets for verifying webhook signatures.
    pub webhook_secrets: Vec<WebhookSecret>,
    pub timeouts: Timeouts,
    /// Interval between polls of a succeeded refund, which can still fail at the bank.
    pub refund_recheck_interval: Duration,
    /// Time that a buyer has to authorize a payment, including 3-D Secure.
    pub payment_window: Duration,
    /// The same for a payment that can send the buyer to another site or app.
    pub redirect_window: Duration,
    /// Interval between polls of each account's refund and dispute events, in case webhooks are lost.
    pub event_poll_interval: Duration,
}

/// Timeouts by kind of request.
///
/// Stripe may take up to 80 seconds to respond, but a shorter timeout is safe. A request that times out is
/// retried with the same idempotency key, so it cannot take effect twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    pub connect: Duration,
    /// Timeout for reading an object or a list.
    pub read: Duration,
    /// Timeout for creating an intent, which does not involve a bank.
    pub create_intent: Duration,
    /// Timeout for confirming an intent, which contacts the bank while the buyer waits.
    pub confirm_intent: Duration,
    /// Timeout for capturing, cancelling or refunding.
    pub settlement: Duration,
}

impl Default for Timeouts {
    fn default() -> Timeouts {
        Timeouts {
            connect: Duration::from_secs(5),
            read: Duration::from_secs(20),
            create_intent: Duration::from_secs(20),
            confirm_intent: Duration::from_secs(60),
            settlement: Duration::from_secs(80),
        }
    }
}
