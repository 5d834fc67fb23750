//! Tests that a trace follows a request to the shard's leader on another node, and that calls to the payment
//! provider are traced.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::routing::post;
use bytes::Bytes;
use cluster::{
    ADMIN_TOKEN, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, Product, TestCard, wait_until,
};
use engine::ReservationId;
use reqwest::Method;
use tokio::net::TcpListener;

use crate::e2e::observability::buyer_client::BuyerClient;

/// An OpenTelemetry collector that stores the span batches that it receives. Each batch comes from one node.
#[derive(Clone, Default)]
struct FakeCollector(Arc<Mutex<Vec<Bytes>>>);

impl FakeCollector {
    /// Starts a collector and returns it with its URL.
    async fn start() -> (FakeCollector, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind a free port");
        let url = format!("http://{}", listener.local_addr().expect("local address"));
        let collector = FakeCollector::default();
        let batches = Arc::clone(&collector.0);
        let store_batch = move |batch: Bytes| async move {
            batches.lock().expect("lock is not poisoned").push(batch);
            [("content-type", "application/x-protobuf")]
        };
        // The task stops with the test's runtime.
        tokio::spawn(
            axum::serve(listener, Router::new().route("/v1/traces", post(store_batch))).into_future(),
        );
        (collector, url)
    }

    /// Returns whether any single batch contains all of `parts`.
    fn has_batch_with(&self, parts: &[&[u8]]) -> bool {
        let contains = |batch: &Bytes, part: &&[u8]| batch.windows(part.len()).any(|bytes| bytes == *part);
        let batches = self.0.lock().expect("lock is not poisoned");
        batches.iter().any(|batch| parts.iter().all(|part| contains(batch, part)))
    }
}

const TIMEOUT: Duration = Duration::from_secs(30);
const TRACE_ID: u128 = 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traces_cover_leader_and_provider_calls() {
    let (collector, url) = FakeCollector::start().await;
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let _payment_simulator = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.set_env("FLASHSALE__TRACES__COLLECTOR", &url);
    cluster.set_env("FLASHSALE__TRACES__ONE_IN", "1");
    cluster.set_env("OTEL_BSP_SCHEDULE_DELAY", "50");
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 10).with_provider_payment()).await;
    let leader = cluster.shard_state(1, "shoe").await.leader.expect("shard has a leader");
    let follower = NODE_IDS.into_iter().find(|node| *node != leader).expect("cluster has a follower");

    // Both requests ask not to be sampled, through the flags in `traceparent`. The node honours those flags
    // only if the caller has an API token. For an anonymous caller, the node applies its own sampling rate,
    // which this test sets to 100%.
    let [opted_out_trace_id, anonymous_trace_id] = [TRACE_ID + 1, TRACE_ID + 2];
    for (trace, token) in [(opted_out_trace_id, Some(ADMIN_TOKEN)), (anonymous_trace_id, None)] {
        let parent = format!("00-{trace:032x}-00f067aa0ba902b7-00");
        let mut buyer = BuyerClient::new(&cluster, follower, "bob").with_header("traceparent", &parent);
        if let Some(token) = token {
            buyer = buyer.with_header("Authorization", &format!("Bearer {token}"));
        }
        buyer.send(Method::GET, "/v1/products/shoe/stock", None).await;
    }
    wait_until("the anonymous request is traced", TIMEOUT, || {
        ready(collector.has_batch_with(&[&anonymous_trace_id.to_be_bytes()]))
    })
    .await;

    let parent = format!("00-{TRACE_ID:032x}-00f067aa0ba902b7-01");
    let alice = BuyerClient::new(&cluster, follower, "alice").with_header("traceparent", &parent);
    let reservation_path = alice.buy("shoe", TestCard::GOOD.payment_method).await;
    alice.wait_for_reservation(&reservation_path, |view| view["status"] == "paid").await;
    let reservation: ReservationId =
        reservation_path.rsplit('/').next().expect("valid id").parse().expect("valid id");

    let (follower_id, leader_id) = (follower.to_string(), leader.to_string());
    let route: &[u8] = b"POST /v1/products/{id}/reservations";
    let expected_spans: [(&str, &[u8], &[u8], &str); 4] = [
        ("the request span is exported", &TRACE_ID.to_be_bytes(), route, &follower_id),
        ("the leader span is exported", &TRACE_ID.to_be_bytes(), b"lead", &leader_id),
        ("the authorization span is exported", &reservation.0, b"confirm_intent", &leader_id),
        ("the capture span is exported", &reservation.0, b"capture_intent", &leader_id),
    ];
    for (description, trace, name, node) in expected_spans {
        // The protobuf encoding of the attribute `service.instance.id`, whose value is the one-digit node id.
        let node_attribute = [b"service.instance.id\x12\x03\x0a\x01", node.as_bytes()].concat();
        wait_until(description, TIMEOUT, || ready(collector.has_batch_with(&[trace, name, &node_attribute])))
            .await;
    }
    assert!(
        !collector.has_batch_with(&[&opted_out_trace_id.to_be_bytes()]),
        "the opted-out request must not be traced"
    );
}
