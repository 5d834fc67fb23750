//! Entry point for calls to the payment provider. Rate limits each call, sends it once and records metrics.

use std::sync::Arc;

use engine::types::text::AccountName;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::client::{CallOutcome, ProviderCall, ProviderClient, RetryReason, Transport};
use crate::config::{Accounts, Config};
use crate::metrics::{CallMetrics, CallMetricsSnapshot};
use crate::rate_limit::{AdmissionControl, CallRateLimiter, PermitError};

/// Rate-limited client for the payment provider. A node has a single instance, so that the limits cover all
/// of the node's calls.
#[derive(Debug)]
pub struct Provider {
    client: ProviderClient,
    limiter: CallRateLimiter,
    accounts: Arc<Accounts>,
    metrics: CallMetrics,
}

impl Provider {
    /// Creates a client that sends requests through `transport`. Must be called within a Tokio runtime.
    pub fn new(transport: Arc<dyn Transport>, config: &Config) -> Provider {
        Provider {
            client: ProviderClient::new(transport, config),
            limiter: CallRateLimiter::new(&config.accounts),
            accounts: Arc::new(config.accounts.clone()),
            metrics: CallMetrics::default(),
        }
    }

    /// Waits until the rate limiter is about to allow the first call of a new payment through the merchant
    /// account `account`. Returns `false` if the wait is cancelled or the rate limiter cannot queue the
    /// payment.
    pub async fn wait_to_start_payment(
        &self,
        account: &AccountName,
        deadline: Option<Instant>,
        cancel: &CancellationToken,
    ) -> bool {
        let permit = self.limiter.acquire_start_permit(account, deadline);
        matches!(cancel.run_until_cancelled(permit).await, Some(Ok(())))
    }

    /// Waits for a rate limit permit, then sends `call` once.
    ///
    /// Calls with an earlier `deadline` go first, and `None` has the lowest priority. `cancel` only
    /// interrupts the wait for the permit, in which case nothing is sent. A call that has been sent runs to
    /// completion.
    pub async fn call(
        &self,
        call: &ProviderCall,
        deadline: Option<Instant>,
        cancel: &CancellationToken,
    ) -> CallOutcome {
        let permit = self.limiter.acquire_call_permit(&call.account, call.endpoint, deadline);
        match cancel.run_until_cancelled(permit).await {
            Some(Ok(())) => self.send(call).await,
            Some(Err(PermitError::QueueFull)) => CallOutcome::retry(RetryReason::QueueFull),
            Some(Err(PermitError::UnknownAccount)) => CallOutcome::retry(RetryReason::UnknownAccount),
            Some(Err(PermitError::ShutDown)) | None => CallOutcome::retry(RetryReason::Cancelled),
        }
    }

    async fn send(&self, call: &ProviderCall) -> CallOutcome {
        let started_at = Instant::now();
        let outcome = self.client.send(call).await;
        self.metrics.record_call(call.endpoint, &outcome, started_at.elapsed());
        if let CallOutcome::Refused(refused) = &outcome {
            info!(account = %call.account, endpoint = call.endpoint.name(), "the provider refused a request: {refused}");
        }
        if let CallOutcome::Retry(retry) = &outcome
            && let RetryReason::RateLimited(scope) = retry.reason
        {
            self.limiter.on_rate_limited(&call.account, call.endpoint, scope, retry.delay_min);
        }
        outcome
    }

    pub fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Returns a handle that refuses a new payment if the rate limit would delay its authorization for too
    /// long.
    pub fn admission_control(&self) -> AdmissionControl {
        self.limiter.admission_control()
    }

    pub fn metrics(&self) -> CallMetricsSnapshot {
        let waiting_calls = self.accounts.iter().map(|account| account.name.clone());
        let waiting_call_counts =
            waiting_calls.map(|name| (name.clone(), self.limiter.waiter_count(&name))).collect();
        CallMetricsSnapshot { waiting_call_counts, ..self.metrics.snapshot() }
    }

    /// Waits until the rate limiter stops, after [`Provider::shutdown`] or a panic.
    pub async fn stopped(&self) {
        self.limiter.stopped().await;
    }

    /// Stops sending calls and cancels those that are waiting for a permit.
    pub async fn shutdown(&self) {
        self.limiter.shutdown().await;
    }
}
