//! Tests the payment saga actor against a mock payment provider. The actor runs a shard's payment tasks and
//! reports their results to the shard. The tests also cover leader changes and shutdown.

use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::limits::DEFAULT_PAYMENT_WINDOW;
use engine::types::saga::{PaymentTaskReport, PaymentTaskStep, ProviderResult, SagaTasks};
use engine::{DurationMillis, OrderId, ShardId, UnixMillis};
use node::replica::actors::payment_saga::{SagaDeps, SagaHandle};
use node::replica::payment_tasks::PaymentTaskQueue;
use payment::Provider;
use payment::saga::{ReportError, ReportStatus, ReportWriter, RetryPolicy, SagaCore};
use tokio::sync::mpsc;

use crate::fixtures::{self, SHARD};
use crate::server::{MockResponse, MockServer};

/// Sends each task's report to the test instead of the Raft log. The test acts as the shard's state machine.
struct ChannelReportWriter(mpsc::Sender<PaymentTaskReport>);

impl ReportWriter for ChannelReportWriter {
    async fn write_report(
        &self,
        shard: ShardId,
        report: PaymentTaskReport,
    ) -> Result<ReportStatus, ReportError> {
        assert_eq!(shard, SHARD);
        self.0.send(report).await.map_err(|_| ReportError::NotProposed)?;
        Ok(ReportStatus::Accepted)
    }
}

struct SagaHarness {
    saga: SagaHandle,
    task_queue: Arc<PaymentTaskQueue>,
    provider: Arc<Provider>,
    reports: mpsc::Receiver<PaymentTaskReport>,
}

impl SagaHarness {
    fn new(server: &MockServer) -> SagaHarness {
        let provider = Arc::new(fixtures::provider(&fixtures::config(server)));
        let (sender, reports) = mpsc::channel(16);
        let started_at = Instant::now();
        let clock = Arc::new(move |_| {
            UnixMillis(u64::try_from(started_at.elapsed().as_millis()).expect("a short test"))
        });
        let policy = RetryPolicy { initial_backoff: DurationMillis(20), ..RetryPolicy::default() };
        let task_queue = Arc::<PaymentTaskQueue>::default();
        let report_writer = Arc::new(ChannelReportWriter(sender));
        let deps = SagaDeps {
            task_queue: Arc::clone(&task_queue),
            payment_provider: Arc::clone(&provider),
            report_writer,
            clock,
        };
        SagaHarness {
            saga: SagaHandle::start(SagaCore::new(policy, 42), deps),
            task_queue,
            provider,
            reports,
        }
    }

    async fn next_result(&mut self) -> ProviderResult {
        let report = self.reports.recv().await.expect("a report");
        assert_eq!((report.reservation, report.attempt), (fixtures::reservation_id(), 1));
        report.result
    }

    fn become_leader(&self, step: PaymentTaskStep) {
        self.task_queue.reset(SHARD, [saga_tasks(Some(step))].into_iter());
    }

    fn set_step(&self, step: Option<PaymentTaskStep>) {
        self.task_queue.update(SHARD, vec![saga_tasks(step)]);
    }

    async fn shutdown(&self) {
        self.saga.shutdown().await;
        self.provider.shutdown().await;
    }
}

fn capture_step() -> PaymentTaskStep {
    let order = OrderId::new(SHARD, 1_763_856_000_000, 2);
    PaymentTaskStep::Capture { intent: "pi_1".parse().expect("an id"), order }
}

fn saga_tasks(step: Option<PaymentTaskStep>) -> SagaTasks {
    SagaTasks {
        reservation: fixtures::reservation_id(),
        tasks: step.map(fixtures::payment_task).into_iter().collect(),
    }
}

async fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "local")]
async fn payment_completes_despite_network_faults() {
    let server = MockServer::start(vec![
        MockResponse::CloseAfterRead,
        MockResponse::ok(&fixtures::intent_json("requires_confirmation")),
        MockResponse::Stall,
        MockResponse::error(409, "idempotency_error", "idempotency_key_in_use"),
        MockResponse::ok(&fixtures::intent_json("requires_capture")),
        MockResponse::ResetBeforeRead,
        MockResponse::Http(500, Vec::new(), String::new()),
        MockResponse::ok(&fixtures::intent_json("succeeded")),
    ])
    .await;
    let mut harness = SagaHarness::new(&server);
    harness.become_leader(PaymentTaskStep::Start);
    assert_eq!(harness.next_result().await, ProviderResult::StartedWithWindow(DEFAULT_PAYMENT_WINDOW));
    assert!(server.requests().is_empty(), "nothing is sent before the start is recorded");
    harness.set_step(Some(fixtures::create_step()));
    assert_eq!(harness.next_result().await, ProviderResult::Created("pi_1".parse().expect("an id")));
    harness.set_step(Some(fixtures::confirm_step()));
    assert_eq!(harness.next_result().await, ProviderResult::Authorized { capture_before: None });
    harness.set_step(Some(capture_step()));
    assert_eq!(harness.next_result().await, ProviderResult::Captured);
    harness.set_step(None);
    let requests = server.requests();
    let requested_steps: Vec<_> = requests
        .iter()
        .map(|request| request.idempotency_key().rsplit(':').nth(1).expect("a step"))
        .collect();
    assert_eq!(requested_steps, ["create", "create", "confirm", "confirm", "confirm", "capture", "capture"]);
    assert_eq!(
        (&requests[0].body, requests[0].idempotency_key()),
        (&requests[1].body, requests[1].idempotency_key())
    );
    wait_until(|| harness.saga.stats().recorded_report_count >= 4).await;
    harness.shutdown().await;
    let metrics = harness.provider.metrics();
    assert_eq!(
        (
            harness.saga.stats().recorded_report_count,
            metrics.call_count_with_result("done"),
            metrics.call_count_with_result("in_use")
        ),
        (4, 3, 1)
    );
}

#[tokio::test(flavor = "local")]
async fn new_leader_restarts_task_with_same_idempotency_key() {
    let server =
        MockServer::start(vec![MockResponse::Stall, MockResponse::ok(&fixtures::intent_json("succeeded"))])
            .await;
    let mut harness = SagaHarness::new(&server);
    harness.become_leader(capture_step());
    wait_until(|| !server.requests().is_empty()).await;
    harness.task_queue.clear(SHARD);
    wait_until(|| harness.saga.stats().pending_task_count == 0).await;
    harness.become_leader(capture_step());
    assert_eq!(harness.next_result().await, ProviderResult::Captured);
    let requests = server.requests();
    assert_eq!(requests[0].idempotency_key(), requests[1].idempotency_key());
    harness.shutdown().await;
}

#[tokio::test(flavor = "local")]
async fn shutdown_completes_while_provider_stalls() {
    let server = MockServer::start(vec![MockResponse::Stall]).await;
    let harness = SagaHarness::new(&server);
    harness.become_leader(capture_step());
    wait_until(|| !server.requests().is_empty()).await;
    let result = tokio::time::timeout(Duration::from_secs(10), harness.shutdown()).await;
    result.expect("shutdown completes");
    assert_eq!(harness.saga.stats().recorded_report_count, 0);
}
