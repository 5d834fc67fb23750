//! Saga executor tests over HTTP: tasks to reports, leader changes and shutdown.

use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::types::saga::{ProviderResult, SagaTasks, TaskReport, TaskStep};
use engine::{LogDuration, LogTime, ShardId};
use payment::Provider;
use payment::saga::{Journal, ReportError, ReportStatus, RetryPolicy, SagaExecutor};
use tokio::sync::mpsc;

use crate::fixtures::{self, SHARD};
use crate::server::{MockResponse, MockServer};

/// Journal that forwards every report to the test, which acts as the state machine.
struct ChannelJournal(mpsc::Sender<TaskReport>);

impl Journal for ChannelJournal {
    async fn report(&self, shard: ShardId, report: TaskReport) -> Result<ReportStatus, ReportError> {
        assert_eq!(shard, SHARD);
        self.0.send(report).await.map_err(|_| ReportError::NotProposed)?;
        Ok(ReportStatus::Accepted)
    }
}

struct SagaHarness {
    saga: SagaExecutor,
    provider: Arc<Provider>,
    reports: mpsc::Receiver<TaskReport>,
}

impl SagaHarness {
    fn new(server: &MockServer) -> SagaHarness {
        let provider = Arc::new(Provider::new(&fixtures::config(server)).expect("a provider"));
        let (sender, reports) = mpsc::channel(16);
        let started_at = Instant::now();
        let clock = Arc::new(move |_| {
            LogTime(u64::try_from(started_at.elapsed().as_millis()).expect("a short test"))
        });
        let policy = RetryPolicy { initial_backoff: LogDuration(20), ..RetryPolicy::default() };
        let saga = SagaExecutor::start(Arc::clone(&provider), ChannelJournal(sender), clock, policy, 42);
        SagaHarness { saga, provider, reports }
    }

    async fn next_result(&mut self) -> ProviderResult {
        let report = self.reports.recv().await.expect("a report");
        assert_eq!((report.reservation, report.attempt), (fixtures::reservation(), 1));
        report.result
    }

    fn set_step(&self, step: Option<TaskStep>) {
        let tasks = step.map(fixtures::task).into_iter().collect();
        self.saga.update_tasks(SHARD, vec![SagaTasks { reservation: fixtures::reservation(), tasks }]);
    }

    async fn shutdown(self) -> payment::metrics::MetricsSnapshot {
        self.saga.shutdown().await;
        self.provider.shutdown().await;
        self.saga.metrics()
    }
}

#[tokio::test]
async fn payment_completes_despite_network_faults() {
    let server = MockServer::start(vec![
        MockResponse::ResetAfter,
        MockResponse::ok(&fixtures::intent("requires_confirmation")),
        MockResponse::Stall,
        MockResponse::error(409, "idempotency_error", "idempotency_key_in_use"),
        MockResponse::ok(&fixtures::intent("requires_capture")),
        MockResponse::ResetBefore,
        MockResponse::Http(500, Vec::new(), String::new()),
        MockResponse::ok(&fixtures::intent("succeeded")),
    ])
    .await;
    let mut harness = SagaHarness::new(&server);
    harness.saga.on_leader_elected(SHARD, vec![fixtures::task(TaskStep::Start)]);
    assert_eq!(harness.next_result().await, ProviderResult::Started);
    assert!(server.requests().is_empty(), "nothing is sent before the start is recorded");
    harness.set_step(Some(fixtures::create()));
    assert_eq!(harness.next_result().await, ProviderResult::Created("pi_1".parse().expect("an id")));
    harness.set_step(Some(fixtures::confirm()));
    assert_eq!(harness.next_result().await, ProviderResult::Authorized { capture_before: None });
    harness.set_step(Some(fixtures::capture()));
    assert_eq!(harness.next_result().await, ProviderResult::Captured);
    harness.set_step(None);
    let requests = server.requests();
    let keys: Vec<_> =
        requests.iter().map(|request| request.key().rsplit(':').nth(1).expect("a step")).collect();
    assert_eq!(keys, ["create", "create", "confirm", "confirm", "confirm", "capture", "capture"]);
    assert_eq!((&requests[0].body, requests[0].key()), (&requests[1].body, requests[1].key()));
    let metrics = harness.shutdown().await;
    assert_eq!(
        (metrics.reports, metrics.calls_with_result("done"), metrics.calls_with_result("in_use")),
        (4, 3, 1)
    );
}

#[tokio::test]
async fn new_leader_term_restarts_task_with_same_key() {
    let server =
        MockServer::start(vec![MockResponse::Stall, MockResponse::ok(&fixtures::intent("succeeded"))]).await;
    let mut harness = SagaHarness::new(&server);
    harness.saga.on_leader_elected(SHARD, vec![fixtures::task(fixtures::capture())]);
    while server.requests().is_empty() {
        tokio::task::yield_now().await;
    }
    harness.saga.on_leader_lost(SHARD);
    harness.saga.on_leader_elected(SHARD, vec![fixtures::task(fixtures::capture())]);
    assert_eq!(harness.next_result().await, ProviderResult::Captured);
    let requests = server.requests();
    assert_eq!(requests[0].key(), requests[1].key());
    harness.shutdown().await;
}

#[tokio::test]
async fn shutdown_completes_while_provider_stalls() {
    let server = MockServer::start(vec![MockResponse::Stall]).await;
    let harness = SagaHarness::new(&server);
    harness.saga.on_leader_elected(SHARD, vec![fixtures::task(fixtures::capture())]);
    while server.requests().is_empty() {
        tokio::task::yield_now().await;
    }
    let result = tokio::time::timeout(Duration::from_secs(10), harness.shutdown()).await;
    assert_eq!(result.expect("shutdown completes").reports, 0);
}
