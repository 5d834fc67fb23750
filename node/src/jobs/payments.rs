//! Connects a node to the payment provider. This module limits new payments to the provider's capacity, runs
//! the payment saga actor, and polls the provider's events. It also writes the result of each payment task
//! (such as capturing or refunding a payment) to the Raft log of the task's shard.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engine::saga::PaymentTaskReport;
use engine::{AccountName, Command, CommandResult, DurationMillis, ShardId, SubmitError, UnixMillis};
use payment::Provider;
use payment::client::Transport;
use payment::config::Config;
use payment::rate_limit::AdmissionControl;
use payment::saga::{ReportError, ReportStatus, ReportWriter, RetryPolicy, SagaCore};
use payment::webhook::WebhookVerifier;
use tokio::time::Instant;
use uuid::Uuid;

use crate::jobs::provider_events::EventPoller;
use crate::reads::orders::Orders;
use crate::replica::actors::payment_saga::{SagaDeps, SagaHandle};
use crate::replica::payment_tasks::PaymentTaskQueue;
use crate::replica::shard::leader::payment_admission::{PaymentAdmission, SharedPaymentAdmission};
use crate::replica::shard::request::ShardOp;

/// Timeout for committing a payment task's result to the Raft log. After a timeout, the saga retries if the
/// task is still pending.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The payment provider's client and its settings. The handle is created before the node starts. Clones share
/// the client.
#[derive(Clone)]
pub struct ProviderHandle {
    /// The rate-limited client.
    pub provider: Arc<Provider>,
    pub webhook_verifier: WebhookVerifier,
    retry_policy: RetryPolicy,
    event_poll_interval: Duration,
}

impl ProviderHandle {
    /// Creates a handle that sends requests over `transport`. Must be called within a tokio runtime.
    pub fn new(transport: Arc<dyn Transport>, config: &Config) -> ProviderHandle {
        ProviderHandle {
            provider: Arc::new(Provider::new(transport, config)),
            webhook_verifier: WebhookVerifier::new(config.webhook_secrets.clone()),
            retry_policy: RetryPolicy::from_config(config),
            event_poll_interval: config.event_poll_interval,
        }
    }

    /// Returns the admission control that shard leaders consult before starting a payment.
    pub fn admission(&self) -> SharedPaymentAdmission {
        Arc::new(self.provider.admission_control())
    }
}

impl PaymentAdmission for AdmissionControl {
    fn try_admit(&self, account: &AccountName, timeout: DurationMillis) -> bool {
        AdmissionControl::try_admit(self, account, Instant::now() + Duration::from_millis(timeout.0)).is_ok()
    }

    fn release(&self, account: &AccountName) {
        AdmissionControl::release(self, account);
    }
}

/// A node's running payment saga and event poller, and the provider client that they use.
pub struct PaymentWorker {
    pub provider_handle: ProviderHandle,
    pub saga: SagaHandle,
    pub event_poller: EventPoller,
}

impl fmt::Debug for PaymentWorker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PaymentWorker").finish_non_exhaustive()
    }
}

impl PaymentWorker {
    /// Starts executing payment tasks for the shards that this node leads. Must be called on the node's
    /// thread.
    pub fn start(
        provider_handle: ProviderHandle,
        orders: &Arc<Orders>,
        tasks: &Arc<PaymentTaskQueue>,
    ) -> PaymentWorker {
        let weak_orders = Arc::downgrade(orders);
        let deps = SagaDeps {
            task_queue: Arc::clone(tasks),
            payment_provider: Arc::clone(&provider_handle.provider),
            report_writer: Arc::new(NodeReportWriter(Arc::downgrade(orders))),
            clock: Arc::new(move |shard| {
                weak_orders.upgrade().map_or(UnixMillis(0), |orders| orders.replicas.log_clock_time(shard))
            }),
        };
        let saga_core = SagaCore::new(provider_handle.retry_policy, Uuid::new_v4().as_u64_pair().0);
        let event_poller = EventPoller::start(
            orders,
            Arc::clone(&provider_handle.provider),
            provider_handle.event_poll_interval,
        );
        PaymentWorker { provider_handle, saga: SagaHandle::start(saga_core, deps), event_poller }
    }

    /// Stops all work. Each shard's next leader picks up the shard's unfinished payment tasks.
    pub async fn shutdown(&self) {
        self.event_poller.shutdown().await;
        self.saga.shutdown().await;
        self.provider_handle.provider.shutdown().await;
    }
}

/// Submits the results of payment tasks to the Raft log through this node, as long as the node exists.
struct NodeReportWriter(Weak<Orders>);

impl ReportWriter for NodeReportWriter {
    async fn write_report(
        &self,
        shard: ShardId,
        report: PaymentTaskReport,
    ) -> Result<ReportStatus, ReportError> {
        let orders = self.0.upgrade().ok_or(ReportError::NotProposed)?;
        let deadline = Instant::now() + REPORT_TIMEOUT;
        match orders
            .router
            .request(shard, ShardOp::Command(Command::ReportTask(report), None), deadline)
            .await
        {
            Ok(CommandResult::Done { .. }) => Ok(ReportStatus::Accepted),
            Ok(CommandResult::Refused(_)) => Ok(ReportStatus::Stale),
            Err(SubmitError::Overloaded | SubmitError::Unavailable) => Err(ReportError::NotProposed),
            Err(SubmitError::OutcomeUnknown) => Err(ReportError::Unknown),
        }
    }
}
