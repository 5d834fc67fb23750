//! Configuration of the Stripe simulator.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;

use bytes::Bytes;
use http::Request;

use crate::account::Account;
use crate::clock::ClockMode;
use crate::error::Error;
use crate::faults::FaultScript;
use crate::rate_limit::ApiRateLimits;

pub const DEFAULT_PORT: u16 = 12_111;

/// Simulator options. [`Options::new`] returns the same defaults as `flashsale simulator`.
#[derive(Clone, Debug)]
pub struct Options {
    /// Listen address. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// Directory of the ledger (the write-ahead log), created if missing. Two simulators cannot share one.
    pub data_dir: PathBuf,
    /// The random seed for ids and injected faults. If the fault script has its own seed, faults use that
    /// instead.
    pub seed: u64,
    pub faults: FaultScript,
    pub clock: ClockMode,
    pub rate_limits: ApiRateLimits,
    /// The Stripe accounts to simulate. There must be at least one, and every account already stored in
    /// `data_dir` must be listed.
    pub accounts: Vec<Account>,
    pub webhooks: WebhookOptions,
    /// PEM file of CA certificates to trust for HTTPS webhook endpoints, in addition to the system roots.
    pub ca_file: Option<PathBuf>,
    /// Receives a copy of every request from the network, so that a test can have another judge check it.
    pub request_copies: Option<Sender<Request<Bytes>>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WebhookOptions {
    /// Delay before the first retry, on the simulator's clock. It doubles after each failure.
    pub first_retry_delay: Duration,
    /// Maximum time from the first attempt to the last, on the simulator's clock.
    pub give_up_after: Duration,
    /// Response timeout, in real time.
    pub timeout: Duration,
}

impl Default for WebhookOptions {
    /// The first retry is after ten seconds. Retries continue for up to three days, as at Stripe. The timeout
    /// is ten seconds.
    fn default() -> WebhookOptions {
        WebhookOptions {
            first_retry_delay: Duration::from_secs(10),
            give_up_after: Duration::from_secs(3 * 24 * 60 * 60),
            timeout: Duration::from_secs(10),
        }
    }
}

impl Options {
    /// Returns the defaults: four accounts, [`DEFAULT_PORT`] on loopback, the system clock, Stripe's rate
    /// limits and no faults.
    pub fn new(data_dir: impl Into<PathBuf>) -> Options {
        Options {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, DEFAULT_PORT)),
            data_dir: data_dir.into(),
            seed: 1,
            faults: FaultScript::default(),
            clock: ClockMode::Real,
            rate_limits: ApiRateLimits::default(),
            accounts: (1..=4).map(Account::numbered).collect(),
            webhooks: WebhookOptions::default(),
            ca_file: None,
            request_copies: None,
        }
    }

    /// Fails if there is no account, or if an account id or key is empty or not unique.
    pub(crate) fn validate(&self) -> Result<(), Error> {
        let invalid = |reason: String| Err(Error::InvalidOptions(reason));
        if self.accounts.is_empty() {
            return invalid("at least one account is required".into());
        }
        let mut ids_and_keys: Vec<&str> = self
            .accounts
            .iter()
            .flat_map(|account| [&account.id, &account.secret_key, &account.publishable_key])
            .map(String::as_str)
            .collect();
        ids_and_keys.sort_unstable();
        if ids_and_keys.windows(2).any(|pair| pair.first() == pair.last()) || ids_and_keys.contains(&"") {
            return invalid(
                "account ids, secret keys and publishable keys must be non-empty and unique".into(),
            );
        }
        Ok(())
    }
}
