//! Payment provider configuration.

mod accounts;
mod base_url;
mod secret;
mod timeouts;

use std::time::Duration;

pub use accounts::{Account, AccountRateLimits, Accounts, AccountsError};
pub use base_url::{BaseUrl, BaseUrlError};
use engine::types::text::AccountName;
pub use secret::{InvalidSecret, Secret};
pub use timeouts::Timeouts;

#[derive(Clone, Debug)]
pub struct WebhookSecret {
    /// Account whose events the secret signs, or `None` for any account.
    pub account: Option<AccountName>,
    /// The secret. An account has two during rotation.
    pub secret: Secret,
}

#[derive(Clone, Debug)]
pub struct Config {
    pub base_url: BaseUrl,
    /// The shop's accounts at the provider.
    pub accounts: Accounts,
    /// Secrets for verifying webhook signatures.
    pub webhook_secrets: Vec<WebhookSecret>,
    pub timeouts: Timeouts,
    /// Interval between polls of a succeeded refund, which can still fail at the bank.
    pub refund_recheck_interval: Duration,
}
