//! Tests of signed webhook requests, and of the loop in which a real node delivers events to a destination.

use std::collections::BTreeSet;
use std::future::{IntoFuture, pending};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use engine::{Event, ShardId};
use node::Node;
use node::jobs::delivery::{
    self, Consumer, ConsumerKind, ConsumerPosition, DeliveryError, DeliveryTiming, EventBatch,
    EventDestination, FailedRequest, Oversize, ReplayStart,
};
use node::jobs::webhooks::WebhookEndpoint;
use tokio::io::AsyncReadExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use crate::cluster::{Cluster, SHARD, TEST_TIMEOUT, put_products, wait_until};
use crate::fixtures;

const SIGNING_KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const DELIVERY_POLICY: DeliveryTiming = DeliveryTiming {
    backoff_min: Duration::from_millis(1),
    backoff_max: Duration::from_millis(10),
    acknowledge_interval: Duration::from_millis(1),
    cursor_check_interval: Duration::from_millis(20),
};

async fn handle_webhook(headers: HeaderMap, body: String) -> (StatusCode, [(&'static str, &'static str); 1]) {
    let header_text = |name| headers[name].to_str().unwrap();
    assert_eq!(header_text("webhook-id"), "id-1");
    assert!(header_text("webhook-timestamp").parse::<u64>().is_ok());
    let signatures =
        header_text("webhook-signature").split(' ').filter(|signature| signature.starts_with("v1,"));
    assert_eq!(signatures.count(), 2, "one signature per key");
    match body.trim_end().parse() {
        Ok(status) => (status, [("retry-after", "7")]),
        Err(_) => pending().await,
    }
}

/// Posts `body` to `address`, with spaces up to `body_bytes`.
async fn post_to(
    address: SocketAddr,
    body: &str,
    body_bytes: usize,
    timeout: Duration,
) -> Result<(), DeliveryError> {
    let url = format!("http://{address}/hook").parse().unwrap();
    let endpoint =
        WebhookEndpoint { name: "shop".to_owned(), url, signing_keys: vec![SIGNING_KEY.parse().unwrap(); 2] };
    let mut body = Vec::from(body);
    body.resize(body_bytes, b' ');
    endpoint.post(&fixtures::client_builder().build().unwrap(), "id-1", body, timeout).await
}

fn failed_request(result: Result<(), DeliveryError>) -> FailedRequest {
    match result {
        Err(DeliveryError::Request(request)) => request,
        result => panic!("{result:?}"),
    }
}

#[tokio::test]
async fn webhook_is_signed_and_fails_without_a_timely_2xx() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(tokio::spawn(
        axum::serve(listener, Router::new().route("/hook", post(handle_webhook))).into_future(),
    ));
    assert_eq!(post_to(address, "204", 100, TEST_TIMEOUT).await, Ok(()));

    for (status, body_bytes, oversize) in [
        ("413", 100, Oversize::Yes),
        ("502", 100, Oversize::No),
        ("400", 100_000, Oversize::Possibly),
        ("403", 100, Oversize::No),
        ("403", 100_000, Oversize::Possibly),
        ("502", 100_000, Oversize::Possibly),
        ("504", 100_000, Oversize::Possibly),
        ("429", 100_000, Oversize::No),
        ("503", 100_000, Oversize::No),
    ] {
        let request = failed_request(post_to(address, status, body_bytes, TEST_TIMEOUT).await);
        assert!(request.has_response && request.reason.starts_with(&format!("endpoint returned {status} ")));
        assert_eq!(
            (request.oversize, request.retry_after),
            (oversize, Some(Duration::from_secs(7))),
            "{status}"
        );
    }

    let request = failed_request(post_to(address, "hang", 100_000, Duration::from_millis(50)).await);
    assert_eq!(request.reason, "endpoint did not respond in time");
    assert_eq!((request.has_response, request.oversize), (false, Oversize::Possibly));
}

#[tokio::test]
async fn connection_that_closes_during_a_large_body_may_mean_that_it_is_too_large() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let read_some_and_close = async {
        let (mut connection, _) = listener.accept().await.unwrap();
        connection.read_exact(&mut [0; 4_096]).await.unwrap();
    };

    let (result, ()) = tokio::join!(post_to(address, "204", 4 << 20, TEST_TIMEOUT), read_some_and_close);
    let request = failed_request(result);
    assert_eq!((request.has_response, request.oversize), (false, Oversize::Possibly));
}

/// The channel through which the test decides the result of a delivery.
type DeliveryResultSender = oneshot::Sender<Result<(), DeliveryError>>;

/// A destination that accepts batches of up to two events. It wants only events whose sequence number is a
/// multiple of `wanted_sequence_step`. The test decides the result of each delivery.
struct ScriptedDestination {
    wanted_sequence_step: u64,
    deliveries: mpsc::Sender<(Vec<u64>, ConsumerPosition, DeliveryResultSender)>,
}

#[async_trait]
impl EventDestination for ScriptedDestination {
    fn batch_events_max(&self) -> usize {
        2
    }

    fn wants(&self, event: &Event) -> bool {
        event.sequence.is_multiple_of(self.wanted_sequence_step)
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        let sequences = batch.events.iter().map(|event| event.sequence);
        assert!(
            sequences.clone().eq((batch.start_position.cursor + 1..).take(batch.events.len())),
            "consecutive"
        );
        let (result_sender, result) = oneshot::channel();
        let wanted_sequences =
            sequences.filter(|sequence| sequence.is_multiple_of(self.wanted_sequence_step)).collect();
        self.deliveries.send((wanted_sequences, batch.start_position, result_sender)).await.unwrap();
        result.await.unwrap()
    }
}

struct DeliveryReceiver(mpsc::Receiver<(Vec<u64>, ConsumerPosition, DeliveryResultSender)>);

impl DeliveryReceiver {
    /// Asserts that the wanted events in the next delivery have the sequence numbers `expected`. That
    /// delivery blocks until the test sends its result on the returned [`DeliveryResultSender`].
    async fn expect_delivery(&mut self, expected: &[u64]) -> (ConsumerPosition, DeliveryResultSender) {
        let (sequences, start_position, result_sender) =
            timeout(TEST_TIMEOUT, self.0.recv()).await.unwrap().unwrap();
        assert_eq!(sequences, expected);
        (start_position, result_sender)
    }

    async fn accept_delivery(&mut self, expected: &[u64]) -> ConsumerPosition {
        let (start_position, result_sender) = self.expect_delivery(expected).await;
        result_sender.send(Ok(())).unwrap();
        start_position
    }

    async fn fail_delivery(&mut self, expected: &[u64], oversize: Oversize, retry_after: Option<Duration>) {
        let request =
            FailedRequest { reason: "refused".to_owned(), has_response: true, oversize, retry_after };
        let (_, result_sender) = self.expect_delivery(expected).await;
        result_sender.send(Err(DeliveryError::Request(request))).unwrap();
    }
}

fn webhook_consumer() -> Consumer {
    Consumer { name: "shop".to_owned(), kind: ConsumerKind::Webhook, host: None }
}

async fn wait_for_cursor(node: &Node, shard: ShardId, cursor: u64) {
    let read = |engine: &engine::Shard| engine.consumer_cursor(&webhook_consumer().cursor_name());
    wait_until("the cursor is committed", async || {
        node.replicas.inspect_shard(shard, read).await == Some(Some(cursor))
    })
    .await;
}

/// Creates `event_count` events, then runs `test` while every node delivers to a [`ScriptedDestination`].
async fn with_delivery(
    wanted_sequence_step: u64,
    event_count: usize,
    test: impl AsyncFnOnce(&Cluster, DeliveryReceiver),
) {
    let cluster = Cluster::start().await;
    let (consumer, (deliveries, received)) = (webhook_consumer(), mpsc::channel(1));
    let (configured_consumers, destination) =
        (BTreeSet::from([consumer.cursor_name()]), ScriptedDestination { wanted_sequence_step, deliveries });
    let run = async {
        wait_for_cursor(&cluster.leader, SHARD, 0).await;
        put_products(&cluster.leader, 0..event_count).await;
        let loops = cluster
            .nodes()
            .map(|node| delivery::deliver(&node.delivery, &consumer, &destination, DELIVERY_POLICY));
        tokio::select! {
            _ = futures_util::future::join_all(loops) => panic!("delivery ended"),
            () = test(&cluster, DeliveryReceiver(received)) => {}
        }
    };
    tokio::select! {
        () = delivery::sync_subscriptions(&cluster.leader.delivery, &configured_consumers) => panic!("subscriptions ended"),
        () = run => {}
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "local")]
async fn failed_batch_is_retried_unchanged_and_reported_by_every_node() {
    with_delivery(1, 1, async |cluster, mut receiver| {
        let (_, result_sender) = receiver.expect_delivery(&[1]).await;
        put_products(&cluster.leader, 1..4).await;
        result_sender.send(Err(DeliveryError::Refused("the table is missing".into()))).unwrap();
        let (_, result_sender) = receiver.expect_delivery(&[1]).await;
        cluster.wait_until_all_applied().await;
        for node in cluster.nodes() {
            let status = node.delivery.consumer_statuses(SHARD, &[webhook_consumer()]).await.remove(0);
            assert_eq!(
                (status.leader, status.cursor, status.lag_events, status.consecutive_failures),
                (Some(1), 0, 4, 1)
            );
            assert_eq!(status.error.as_deref(), Some("the table is missing"));
        }
        result_sender.send(Ok(())).unwrap();
        receiver.accept_delivery(&[2, 3]).await;
        receiver.accept_delivery(&[4]).await;
        wait_for_cursor(&cluster.leader, SHARD, 4).await;
        let stats = cluster.leader.delivery.delivery_stats().remove(0);
        assert_eq!(
            (stats.successful_attempts, stats.refused_attempts, stats.shards[0]),
            (3, 1, Default::default())
        );
    })
    .await;
}

#[tokio::test(flavor = "local")]
async fn large_batch_is_split_down_to_one_event_and_batches_grow_back() {
    with_delivery(1, 6, async |_, mut receiver| {
        for _ in 0..3 {
            receiver.fail_delivery(&[1, 2], Oversize::Possibly, None).await;
        }
        receiver.fail_delivery(&[1], Oversize::Yes, None).await;

        // This delay outlasts both the backoff and the time for which batches stay small.
        let retry_after = DELIVERY_POLICY.backoff_max * 30;
        let failed_at = Instant::now();
        receiver.fail_delivery(&[1], Oversize::Yes, Some(retry_after)).await;
        receiver.accept_delivery(&[1]).await;
        assert!(failed_at.elapsed() >= retry_after);

        receiver.fail_delivery(&[2, 3], Oversize::Yes, None).await;
        receiver.accept_delivery(&[2]).await;
    })
    .await;
}

#[tokio::test(flavor = "local")]
async fn unwanted_events_neither_fill_a_batch_nor_cause_a_delivery() {
    with_delivery(300, 1_000, async |cluster, mut receiver| {
        receiver.accept_delivery(&[300, 600]).await;
        receiver.accept_delivery(&[900]).await;
        put_products(&cluster.leader, 1_000..1_100).await;
        wait_for_cursor(&cluster.leader, SHARD, 1_100).await;
        assert!(receiver.0.is_empty());
    })
    .await;
}

#[tokio::test(flavor = "local")]
async fn new_leader_resumes_from_acknowledged_cursor() {
    with_delivery(1, 3, async |cluster, mut receiver| {
        receiver.accept_delivery(&[1, 2]).await;
        let _unanswered = receiver.expect_delivery(&[3]).await;
        wait_for_cursor(&cluster.leader, SHARD, 2).await;
        cluster.leader.transfer_leadership().await;
        assert_eq!(receiver.accept_delivery(&[3]).await, ConsumerPosition { cursor: 2, replay_count: 0 });
    })
    .await;
}

#[tokio::test(flavor = "local")]
async fn replay_interrupts_delivery_and_skips_events_only_when_starting_from_now() {
    with_delivery(1, 3, async |cluster, mut receiver| {
        let name = webhook_consumer().cursor_name();
        let replay =
            |start| cluster.followers[0].delivery.replay(&name, start, Instant::now() + TEST_TIMEOUT);
        receiver.accept_delivery(&[1, 2]).await;
        let _unanswered = receiver.expect_delivery(&[3]).await;
        wait_for_cursor(&cluster.followers[0], SHARD, 2).await;

        assert_eq!(replay(ReplayStart::Time(engine::UnixMillis::NEVER)).await, Ok(1));
        let (start_position, _unanswered) = receiver.expect_delivery(&[3]).await;
        assert_eq!(start_position, ConsumerPosition { cursor: 2, replay_count: 1 });

        assert_eq!(replay(ReplayStart::OldestRetained).await, Ok(3));
        let _unanswered = receiver.expect_delivery(&[1, 2]).await;

        assert_eq!(replay(ReplayStart::Now).await, Ok(0));
        put_products(&cluster.leader, 3..4).await;
        assert_eq!(receiver.accept_delivery(&[4]).await, ConsumerPosition { cursor: 3, replay_count: 3 });
        wait_for_cursor(&cluster.leader, SHARD, 4).await;
    })
    .await;
}

/// A destination that stores only its cursor: the sequence number of the last event that it received.
struct CursorOnlyDestination(AtomicU64);

#[async_trait]
impl EventDestination for CursorOnlyDestination {
    fn batch_events_max(&self) -> usize {
        100
    }

    async fn resume_cursor(&self, _: ShardId, _: ConsumerPosition) -> Result<u64, DeliveryError> {
        Ok(self.0.load(Ordering::SeqCst))
    }

    async fn verify_cursor(&self, _: ShardId, position: ConsumerPosition) -> Result<(), DeliveryError> {
        (self.0.load(Ordering::SeqCst) == position.cursor).then_some(()).ok_or(DeliveryError::CursorMoved)
    }

    async fn deliver(&self, batch: &EventBatch) -> Result<(), DeliveryError> {
        self.0.fetch_add(batch.events.len() as u64, Ordering::SeqCst);
        Ok(())
    }
}

#[tokio::test(flavor = "local")]
async fn idle_shard_notices_that_the_destination_lost_events() {
    let cluster = Cluster::start().await;
    let (consumer, destination) = (webhook_consumer(), CursorOnlyDestination(AtomicU64::new(0)));
    let configured_consumers = BTreeSet::from([consumer.cursor_name()]);
    let test = async {
        wait_for_cursor(&cluster.leader, SHARD, 0).await;
        put_products(&cluster.leader, 0..3).await;
        wait_for_cursor(&cluster.leader, SHARD, 3).await;
        destination.0.store(1, Ordering::SeqCst);
        wait_until("the lost events are delivered again", async || destination.0.load(Ordering::SeqCst) == 3)
            .await;
    };
    tokio::select! {
        () = delivery::sync_subscriptions(&cluster.leader.delivery, &configured_consumers) => panic!("subscriptions ended"),
        () = delivery::deliver(&cluster.leader.delivery, &consumer, &destination, DELIVERY_POLICY) => panic!("delivery ended"),
        () = test => {}
    }
    cluster.stop().await;
}
