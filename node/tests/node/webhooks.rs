//! Tests delivery from a fake outbox to an endpoint that accepts, rejects or hangs.

use std::collections::VecDeque;
use std::future::{Future, IntoFuture, pending};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use engine::ShardId;
use node::webhooks::{DeliveryPolicy, Dispatcher, Endpoint, EventBatch, Metrics, Outbox};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::fixtures;

const KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Outbox of a single shard, controlled by the test.
#[derive(Clone)]
struct FakeOutbox {
    newest_event: watch::Sender<u64>,
    is_leader: watch::Sender<bool>,
    leader_wait_calls: watch::Sender<u32>,
    acknowledge_calls: watch::Sender<u32>,
    acknowledged: watch::Sender<u64>,
}

impl FakeOutbox {
    fn new(newest_event: u64) -> FakeOutbox {
        let (newest_event, acknowledged) = (watch::Sender::new(newest_event), watch::Sender::new(0));
        FakeOutbox {
            newest_event,
            is_leader: watch::Sender::new(true),
            leader_wait_calls: watch::Sender::new(0),
            acknowledge_calls: watch::Sender::new(0),
            acknowledged,
        }
    }

    async fn wait_for_acknowledged(&self, last: u64) {
        let mut acknowledged = self.acknowledged.subscribe();
        timeout(TEST_TIMEOUT, acknowledged.wait_for(|sequence| *sequence == last))
            .await
            .expect("acknowledged before the timeout")
            .expect("sender is alive");
    }
}

async fn wait_for_value<T: PartialEq>(watched: &watch::Sender<T>, value: T) {
    drop(watched.subscribe().wait_for(|current| *current == value).await);
}

/// Each event is its own batch. The endpoint does not subscribe to every third event.
impl Outbox for FakeOutbox {
    async fn wait_until_leader(&self, _: ShardId) -> u64 {
        self.leader_wait_calls.send_modify(|times| *times += 1);
        wait_for_value(&self.is_leader, true).await;
        *self.acknowledged.borrow()
    }

    fn wait_until_not_leader(&self, _: ShardId) -> impl Future<Output = ()> + Send {
        wait_for_value(&self.is_leader, false)
    }

    async fn next_batch(&self, _: ShardId, last: u64) -> EventBatch {
        drop(self.newest_event.subscribe().wait_for(|newest| *newest > last).await);
        let event = last + 1;
        let body = (!event.is_multiple_of(3)).then(|| format!("event {event}").into());
        EventBatch { id: format!("id-{event}"), last_sequence: event, body, missed_events: 0 }
    }

    /// Every other call fails.
    async fn acknowledge(&self, _: ShardId, last: u64) -> bool {
        let mut is_stored = false;
        self.acknowledge_calls.send_modify(|times| {
            *times += 1;
            is_stored = *times % 2 == 0;
        });
        if is_stored {
            self.acknowledged.send_replace(last);
        }
        is_stored
    }
}

/// The endpoint's response to one delivery.
#[derive(Clone, Copy)]
enum Behavior {
    Accept,
    Reject,
    Hang,
}

type Delivery = (HeaderMap, String);

#[derive(Clone)]
struct FakeEndpoint {
    sender: mpsc::UnboundedSender<Delivery>,
    behaviors: Arc<Mutex<VecDeque<Behavior>>>,
}

async fn handle(State(state): State<FakeEndpoint>, headers: HeaderMap, body: String) -> StatusCode {
    state.sender.send((headers, body)).expect("receiver is alive");
    let behavior = state.behaviors.lock().expect("not poisoned").pop_front().unwrap_or(Behavior::Accept);
    match behavior {
        Behavior::Accept => StatusCode::NO_CONTENT,
        Behavior::Reject => StatusCode::BAD_GATEWAY,
        Behavior::Hang => pending().await,
    }
}

struct Fixture {
    dispatcher: Dispatcher,
    received: mpsc::UnboundedReceiver<Delivery>,
}

impl Fixture {
    async fn start(outbox: &FakeOutbox, behaviors: &[Behavior]) -> Fixture {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/hook", listener.local_addr().expect("bound address"));
        let (sender, received) = mpsc::unbounded_channel();
        let state =
            FakeEndpoint { sender, behaviors: Arc::new(Mutex::new(behaviors.iter().copied().collect())) };
        let app = Router::new().route("/hook", post(handle)).with_state(state);
        drop(tokio::spawn(axum::serve(listener, app).into_future()));
        let policy = DeliveryPolicy {
            timeout: Duration::from_millis(300),
            backoff_min: Duration::from_millis(1),
            backoff_max: Duration::from_millis(10),
            acknowledge_interval: Duration::from_millis(1),
        };
        let dispatcher = Dispatcher::new(
            fixtures::client_builder().build().unwrap(),
            policy,
            Metrics::default(),
            Handle::current(),
        );
        let keys = vec![KEY.parse().expect("valid key"); 2];
        let endpoint = Endpoint { name: "shop".to_owned(), url: url.parse().expect("valid URL"), keys };
        dispatcher.add_endpoint(endpoint, outbox.clone(), 1);
        Fixture { dispatcher, received }
    }

    /// Returns the id and body of the next delivery, after checking the format of its signature headers.
    async fn next_delivery(&mut self) -> (String, String) {
        let (headers, body) = timeout(TEST_TIMEOUT, self.received.recv())
            .await
            .expect("delivery before the timeout")
            .expect("endpoint is running");
        let text = |name| {
            headers.get(name).and_then(|value| value.to_str().ok()).expect("header is present").to_owned()
        };
        assert!(text("webhook-timestamp").parse::<u64>().is_ok());
        let signatures = text("webhook-signature");
        assert_eq!(
            signatures.split(' ').filter(|signature| signature.starts_with("v1,")).count(),
            2,
            "one signature per key"
        );
        (text("webhook-id"), body)
    }

    async fn expect_events(&mut self, events: &[u64]) {
        for event in events {
            assert_eq!(self.next_delivery().await, (format!("id-{event}"), format!("event {event}")));
        }
    }
}

#[tokio::test]
async fn delivers_in_order_and_retries_until_accepted() {
    let outbox = FakeOutbox::new(3);
    let behaviors = [Behavior::Accept, Behavior::Reject, Behavior::Hang, Behavior::Reject, Behavior::Accept];
    let mut fixture = Fixture::start(&outbox, &behaviors).await;
    fixture.expect_events(&[1, 2, 2, 2, 2]).await;
    outbox.wait_for_acknowledged(3).await;
    outbox.newest_event.send_replace(5);
    fixture.expect_events(&[4, 5]).await;
    outbox.wait_for_acknowledged(5).await;
    fixture.dispatcher.shutdown().await;
    assert!(fixture.received.is_empty(), "accepted events are not redelivered");
}

#[tokio::test]
async fn new_leader_resumes_from_acknowledged_cursor() {
    let outbox = FakeOutbox::new(1);
    let mut fixture = Fixture::start(&outbox, &[]).await;
    fixture.expect_events(&[1]).await;
    outbox.wait_for_acknowledged(1).await;
    outbox.is_leader.send_replace(false);
    wait_for_value(&outbox.leader_wait_calls, 2).await;
    // Another node takes over and delivers two more events.
    outbox.newest_event.send_replace(4);
    outbox.acknowledged.send_replace(3);
    outbox.is_leader.send_replace(true);
    fixture.expect_events(&[4]).await;
    fixture.dispatcher.shutdown().await;
    assert!(fixture.received.is_empty());
}
