//! Entry point for provider calls: rate limits each call, sends it once and records metrics.

use std::sync::Arc;

use engine::vocabulary::text::AccountName;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::client::{Call, Client, NoClient, Reason, Transport, Verdict};
use crate::config::{Accounts, Config};
use crate::metrics::{Metrics, Snapshot};
use crate::pace::{Admission, NotPaced, Pacer};

/// Rate-limited client for the payment provider. A node has one, so that the limits cover all its calls.
#[derive(Debug)]
pub struct Provider {
    client: Client,
    pacer: Pacer,
    accounts: Arc<Accounts>,
    pub(crate) metrics: Metrics,
}

impl Provider {
    /// Creates a provider from `config`. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// Returns [`ClientBuildError`] if the base URL uses HTTPS and the system has no root certificates.
    pub fn new(config: &Config) -> Result<Provider, NoClient> {
        Ok(Provider::by(Client::new(config)?, config))
    }

    /// Creates a provider that sends requests through `transport`. Must be called within a Tokio runtime.
    pub fn over(transport: Arc<dyn Transport>, config: &Config) -> Provider {
        Provider::by(Client::over(transport, config), config)
    }

    fn by(client: Client, config: &Config) -> Provider {
        Provider {
            client,
            pacer: Pacer::new(&config.accounts),
            accounts: Arc::new(config.accounts.clone()),
            metrics: Metrics::default(),
        }
    }

    /// Waits until a payment at `account` may start. Returns `false` if the wait is cancelled or the rate
    /// limiter cannot queue it.
    pub async fn begin(
        &self,
        account: &AccountName,
        due: Option<Instant>,
        broken_off: &CancellationToken,
    ) -> bool {
        let turn = self.pacer.begin(account, due);
        matches!(broken_off.run_until_cancelled(turn).await, Some(Ok(())))
    }

    /// Waits for a rate limit permit, then sends `call` once.
    ///
    /// Calls with an earlier `deadline` go first, and `None` has the lowest priority. `cancel` only
    /// interrupts the wait for the permit, in which case nothing is sent. A call that has been sent runs to
    /// completion.
    pub async fn call(&self, call: &Call, due: Option<Instant>, broken_off: &CancellationToken) -> Verdict {
        let turn = self.pacer.turn(&call.account, call.endpoint, due);
        match broken_off.run_until_cancelled(turn).await {
            Some(Ok(())) => self.send(call).await,
            Some(Err(NotPaced::Full)) => Verdict::retry(Reason::QueueFull),
            Some(Err(NotPaced::NoAccount)) => Verdict::retry(Reason::NoAccount),
            Some(Err(NotPaced::Ended)) | None => Verdict::retry(Reason::BrokenOff),
        }
    }

    async fn send(&self, call: &Call) -> Verdict {
        let sent = Instant::now();
        let verdict = self.client.send(call).await;
        self.metrics.called(call.endpoint, &verdict, sent.elapsed());
        if let Verdict::Retry(retry) = &verdict
            && let Reason::RateLimited(limited) = retry.reason
        {
            self.pacer.complained(&call.account, call.endpoint, limited, retry.after);
        }
        verdict
    }

    /// Returns the configured provider accounts.
    pub fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Returns a handle for payment admission control.
    pub fn admission(&self) -> Admission {
        self.pacer.admission()
    }

    /// Returns the current call metrics.
    pub fn metrics(&self) -> Snapshot {
        let waiting = self.accounts.iter().map(|account| account.name.clone());
        let waiting = waiting.map(|name| (name.clone(), self.pacer.waiting(&name))).collect();
        Snapshot { waiting, ..self.metrics.snapshot() }
    }

    /// Waits until the rate limiter stops, after [`Provider::shutdown`] or a panic.
    pub(crate) async fn is_over(&self) {
        self.pacer.over().await;
    }

    /// Stops sending calls and cancels those that are waiting for a permit.
    pub async fn shutdown(&self) {
        self.pacer.shutdown().await;
    }
}
