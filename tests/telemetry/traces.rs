//! Tests that traces follow a request to the shard's leader on another node, and a payment to the provider.

use std::future::ready;
use std::time::Duration;

use engine::ReservationId;
use reqwest::Method;

use crate::buyer::Buyer;
use crate::collector::Collector;
use cluster::{ADMIN, Bank, Card, Cluster, NODES, Product, Settings, shard_of, until};

const SOON: Duration = Duration::from_secs(30);
const TRACE: u128 = 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trace_follows_a_request_to_the_leader_and_a_payment_to_the_provider() {
    let (collector, url) = Collector::open().await;
    let mut cluster = Cluster::prepare(Settings::banked());
    let _bank = Bank::open(&cluster, "").await;
    for node in NODES {
        let told = [
            ("FLASHSALE__TRACES__COLLECTOR", &*url),
            ("FLASHSALE__TRACES__ONE_IN", "1"),
            ("OTEL_BSP_SCHEDULE_DELAY", "50"),
        ];
        cluster.node(node).told(told.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    }
    cluster.begin().await;
    cluster.api.put(&Product::new("shoe", 10).paid_at_the_bank()).await;
    let shards = cluster.api.shards(1).await.expect("node responds");
    let leader = shards[usize::from(shard_of("shoe"))].leader.expect("shard has a leader");
    let other = NODES.into_iter().find(|node| *node != leader).expect("cluster has a follower");

    // Only a caller with a token can turn sampling off. For other callers the node's own rate applies, which
    // here samples every request.
    let [unwanted, unheard] = [TRACE + 1, TRACE + 2];
    for (trace, token) in [(unwanted, Some(ADMIN)), (unheard, None)] {
        let parent = format!("00-{trace:032x}-00f067aa0ba902b7-00");
        let mut asks = Buyer::at(&mut cluster, other, "bob").saying("traceparent", &parent);
        if let Some(token) = token {
            asks = asks.saying("Authorization", &format!("Bearer {token}"));
        }
        asks.ask(Method::GET, "/v1/products/shoe/stock", None).await;
    }
    until("the anonymous request is traced", SOON, || ready(collector.has(&[&unheard.to_be_bytes()]))).await;

    let parent = format!("00-{TRACE:032x}-00f067aa0ba902b7-01");
    let alice = Buyer::at(&mut cluster, other, "alice").saying("traceparent", &parent);
    let path = alice.buys("shoe", Card::GOOD.method).await;
    alice.sees(&path, |seen| seen["status"] == "paid").await;
    let reservation: ReservationId = path.rsplit('/').next().expect("valid id").parse().expect("valid id");

    let (asked, led) = (other.to_string(), leader.to_string());
    let route: &[u8] = b"POST /v1/products/{id}/reservations";
    let spans: [(&str, &[u8], &[u8], &str); 4] = [
        ("the request span is exported", &TRACE.to_be_bytes(), route, &asked),
        ("the leader span is exported", &TRACE.to_be_bytes(), b"lead", &led),
        ("the authorization span is exported", &reservation.0, b"confirm_intent", &led),
        ("the capture span is exported", &reservation.0, b"capture_intent", &led),
    ];
    for (what, trace, name, node) in spans {
        // The protobuf encoding of a string attribute with this one-byte value.
        let node = [b"service.instance.id\x12\x03\x0a\x01", node.as_bytes()].concat();
        until(what, SOON, || ready(collector.has(&[trace, name, &node]))).await;
    }
    assert!(!collector.has(&[&unwanted.to_be_bytes()]), "the opted-out request must not be traced");
}
