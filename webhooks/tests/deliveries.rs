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
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::{Client as Pool, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use rustls::{ClientConfig, RootCertStore};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use webhooks::{Client, Couriers, Endpoint, Lot, Metrics, Outbox, Patience};

const KEY: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const SOON: Duration = Duration::from_secs(60);

/// Outbox of a single shard, controlled by the test.
#[derive(Clone)]
struct Shard {
    newest: watch::Sender<u64>,
    is_led: watch::Sender<bool>,
    begun: watch::Sender<u32>,
    asked: watch::Sender<u32>,
    acknowledged: watch::Sender<u64>,
}

impl Shard {
    fn new(newest: u64) -> Shard {
        let (newest, acknowledged) = (watch::Sender::new(newest), watch::Sender::new(0));
        Shard {
            newest,
            is_led: watch::Sender::new(true),
            begun: watch::Sender::new(0),
            asked: watch::Sender::new(0),
            acknowledged,
        }
    }

    async fn has_acknowledged(&self, last: u64) {
        let mut acknowledged = self.acknowledged.subscribe();
        timeout(SOON, acknowledged.wait_for(|sequence| *sequence == last))
            .await
            .expect("acknowledged before the timeout")
            .expect("sender is alive");
    }
}

async fn until<T: PartialEq>(watched: &watch::Sender<T>, value: T) {
    drop(watched.subscribe().wait_for(|now| *now == value).await);
}

/// Each event is its own batch. The endpoint does not subscribe to every third event.
impl Outbox for Shard {
    async fn begin(&self, _: ShardId) -> u64 {
        self.begun.send_modify(|times| *times += 1);
        until(&self.is_led, true).await;
        *self.acknowledged.borrow()
    }

    fn end(&self, _: ShardId) -> impl Future<Output = ()> + Send {
        until(&self.is_led, false)
    }

    async fn next(&self, _: ShardId, last: u64) -> Lot {
        drop(self.newest.subscribe().wait_for(|newest| *newest > last).await);
        let event = last + 1;
        let body = (!event.is_multiple_of(3)).then(|| format!("event {event}").into());
        Lot { id: format!("id-{event}"), last: event, body, missed: 0 }
    }

    /// Every other call fails.
    async fn acknowledge(&self, _: ShardId, last: u64) -> bool {
        let mut is_certain = false;
        self.asked.send_modify(|times| {
            *times += 1;
            is_certain = *times % 2 == 0;
        });
        if is_certain {
            self.acknowledged.send_replace(last);
        }
        is_certain
    }
}

/// The endpoint's response to one delivery.
#[derive(Clone, Copy)]
enum Mood {
    Takes,
    Refuses,
    IsSilent,
}

type Told = (HeaderMap, String);

#[derive(Clone)]
struct Shop {
    told: mpsc::UnboundedSender<Told>,
    moods: Arc<Mutex<VecDeque<Mood>>>,
}

async fn take(State(shop): State<Shop>, headers: HeaderMap, body: String) -> StatusCode {
    shop.told.send((headers, body)).expect("receiver is alive");
    let mood = shop.moods.lock().expect("not poisoned").pop_front().unwrap_or(Mood::Takes);
    match mood {
        Mood::Takes => StatusCode::NO_CONTENT,
        Mood::Refuses => StatusCode::BAD_GATEWAY,
        Mood::IsSilent => pending().await,
    }
}

struct Story {
    couriers: Couriers,
    told: mpsc::UnboundedReceiver<Told>,
}

impl Story {
    async fn begin(shard: &Shard, moods: &[Mood]) -> Story {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/hook", listener.local_addr().expect("bound address"));
        let (told, heard) = mpsc::unbounded_channel();
        let shop = Shop { told, moods: Arc::new(Mutex::new(moods.iter().copied().collect())) };
        let app = Router::new().route("/hook", post(take)).with_state(shop);
        drop(tokio::spawn(axum::serve(listener, app).into_future()));
        let patience = Patience {
            answer: Duration::from_millis(300),
            first_pause: Duration::from_millis(1),
            longest_pause: Duration::from_millis(10),
            acknowledged_every: Duration::from_millis(1),
        };
        let couriers = Couriers::new(client(), patience, Metrics::default(), Handle::current());
        let keys = vec![KEY.parse().expect("valid key"); 2];
        let endpoint = Endpoint { name: "shop".to_owned(), url: url.parse().expect("valid URL"), keys };
        couriers.employ(endpoint, shard.clone(), 1);
        Story { couriers, told: heard }
    }

    /// Returns the id and body of the next delivery, after checking the format of its signature headers.
    async fn next(&mut self) -> (String, String) {
        let (headers, body) = timeout(SOON, self.told.recv())
            .await
            .expect("delivery before the timeout")
            .expect("endpoint is running");
        let text = |name| {
            headers.get(name).and_then(|value| value.to_str().ok()).expect("header is present").to_owned()
        };
        assert!(text("webhook-timestamp").parse::<u64>().is_ok());
        let signatures = text("webhook-signature");
        assert_eq!(
            signatures.split(' ').filter(|one| one.starts_with("v1,")).count(),
            2,
            "one signature per key"
        );
        (text("webhook-id"), body)
    }

    async fn tells(&mut self, events: &[u64]) {
        for event in events {
            assert_eq!(self.next().await, (format!("id-{event}"), format!("event {event}")));
        }
    }
}

fn client() -> Client {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let tls = tls
        .expect("ring supports the defaults")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1();
    let mut http = HttpConnector::new();
    http.enforce_http(false);
    Pool::builder(TokioExecutor::new()).build(connector.wrap_connector(http))
}

#[tokio::test]
async fn a_shop_is_told_of_what_concerns_it_in_order_until_it_takes_it() {
    let shard = Shard::new(3);
    let moods = [Mood::Takes, Mood::Refuses, Mood::IsSilent, Mood::Refuses, Mood::Takes];
    let mut story = Story::begin(&shard, &moods).await;
    story.tells(&[1, 2, 2, 2, 2]).await;
    shard.has_acknowledged(3).await;
    shard.newest.send_replace(5);
    story.tells(&[4, 5]).await;
    shard.has_acknowledged(5).await;
    story.couriers.dismiss().await;
    assert!(story.told.is_empty(), "accepted events are not redelivered");
}

#[tokio::test]
async fn who_leads_delivers_and_begins_at_what_was_acknowledged() {
    let shard = Shard::new(1);
    let mut story = Story::begin(&shard, &[]).await;
    story.tells(&[1]).await;
    shard.has_acknowledged(1).await;
    shard.is_led.send_replace(false);
    until(&shard.begun, 2).await;
    // Another node takes over and delivers two more events.
    shard.newest.send_replace(4);
    shard.acknowledged.send_replace(3);
    shard.is_led.send_replace(true);
    story.tells(&[4]).await;
    story.couriers.dismiss().await;
    assert!(story.told.is_empty());
}
