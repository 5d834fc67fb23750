//! Tests a product whose stock is split into lanes, one per shard. A coordinator task moves units between the
//! lanes. It runs on the leader of the shard that holds lane 0.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{
    Api, ApiRequest, ApiResponse, Cluster, ClusterSettings, LinkState, NODE_IDS, Product, ReservationRequest,
    cancel_reservation_request, confirm_payment_request, let_time_pass, refund_request, return_units_request,
    wait_until,
};
use futures_util::future::{join, join_all};
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::e2e::event_streams::EventStream;

const TIMEOUT: Duration = Duration::from_secs(30);

async fn create_product_with_lanes(cluster: &Cluster, stock: u64, max_per_buyer: u32) {
    let fields = json!({ "lanes": 3, "max_per_buyer": max_per_buyer });
    let response = cluster.api.put_product_with_fields(&Product::new("shoe", stock), fields).await;
    assert!(response.is_success(), "{response:?}");
}

async fn reserve(api: &Api, node: u64, (buyer, key): (&str, &str), quantity: u32) -> ApiResponse {
    api.call(node, &ReservationRequest::new("shoe", buyer, key).to_api_request_with_quantity(quantity)).await
}

async fn admin_post(api: &Api, action: &str, key: &str, body: Value) -> ApiResponse {
    let request =
        ApiRequest::post(format!("/v1/products/shoe/{action}")).with_admin_token().idempotency_key(key);
    api.call(2, &request.body(body)).await
}

fn stock_counts(stock: &Value) -> [Option<u64>; 3] {
    ["total", "available", "held"].map(|name| stock[name].as_u64())
}

#[tokio::test]
async fn lanes_sell_exactly_the_stock_when_the_coordinator_is_killed() {
    const STOCK: usize = 200;
    let mut cluster = Cluster::start(ClusterSettings::default()).await;
    create_product_with_lanes(&cluster, STOCK as u64, 1).await;
    let (api, leader, sale_in_progress) =
        (cluster.api.clone(), cluster.leader_of("shoe").await, Notify::new());
    // Each buyer sends one reservation request to every node, each with a different idempotency key.
    let buy = async |(node, client): (u64, u64)| {
        let mut results = Vec::new();
        for number in 0..60 {
            let buyer = format!("{client}-{number}");
            let response = reserve(&api, node, (&buyer, &format!("key-{node}")), 1).await;
            results.push((buyer, response));
            if number == 10 {
                sale_in_progress.notify_one();
            }
        }
        results
    };
    let kill = async {
        sale_in_progress.notified().await;
        cluster.kill(&[leader]);
    };
    let clients = NODE_IDS.into_iter().flat_map(|node| (0..4).map(move |client| (node, client)));
    let (results, ()) = join(join_all(clients.map(buy)), kill).await;
    let (granted, refused): (Vec<_>, Vec<_>) =
        results.iter().flatten().partition(|(_, response)| response.is_success());
    for (_, response) in refused {
        assert!(matches!(response.str_field("code"), "sold_out" | "limit_reached"), "{response:?}");
    }
    let buyers: BTreeSet<_> = granted.iter().map(|(buyer, _)| buyer).collect();
    assert_eq!((granted.len(), buyers.len()), (STOCK, STOCK));
    let shard_of_reservation = |response: &ApiResponse| {
        response.str_field("id").parse::<engine::ReservationId>().expect("an id").shard()
    };
    assert_eq!(
        granted.iter().map(|(_, response)| shard_of_reservation(response)).collect::<BTreeSet<_>>().len(),
        3
    );

    for node in cluster.other_nodes(leader) {
        wait_until("the cache shows the whole stock as held", TIMEOUT, || async {
            api.fetch_stock(node, "shoe")
                .await
                .is_some_and(|stock| stock_counts(&stock) == [200, 0, 200].map(Some))
        })
        .await;
    }
}

/// Each buyer always reserves from the same lane: `alice` from lane 0, `dora` from 1 and `bob` from 2.
#[tokio::test]
async fn any_buyer_can_take_all_units_and_edits_reach_every_lane() {
    let cluster = Cluster::start(ClusterSettings::default()).await;
    let api = &cluster.api;
    create_product_with_lanes(&cluster, 9, 20).await;
    for (node, buyer) in NODE_IDS.into_iter().zip(["bob", "dora", "alice"]) {
        let oversized_response = reserve(api, node, (buyer, "too-many"), 10).await;
        assert_eq!(
            (oversized_response.str_field("code"), &oversized_response.body["available"]),
            ("sold_out", &json!(9))
        );
        let hold = reserve(api, node, (buyer, "all"), 9).await;
        assert_eq!(hold.status, 201, "{hold:?}");
        assert_eq!(reserve(api, node, ("erin", buyer), 1).await.str_field("code"), "sold_out");
        assert!(api.call(node, &cancel_reservation_request(hold.str_field("id"), buyer)).await.is_success());
    }
    for (name, label) in [
        ("flashsale_lane_transfers_total", "completed"),
        ("flashsale_lane_transferred_units_total", ""),
        ("flashsale_lane_sold_out_checks_total", "sold_out"),
    ] {
        let counts = join_all(NODE_IDS.map(|node| api.metric_sum(node, name, label))).await;
        assert!(counts.iter().flatten().sum::<u64>() > 0, "{name}");
    }

    assert_eq!(reserve(api, 1, ("dora", "two"), 2).await.status, 201);
    let reduced =
        admin_post(api, "stock-adjustments", "lost", json!({ "delta": -7, "reason": "lost" })).await;
    assert_eq!(stock_counts(&reduced.body["stock"]), [2, 0, 2].map(Some), "{reduced:?}");
    let restock =
        admin_post(api, "stock-adjustments", "found", json!({ "total": 3, "reason": "found" })).await;
    assert_eq!(restock.body["delta"], 1, "{restock:?}");
    let mut hold = reserve(api, 3, ("bob", "last"), 1).await;
    assert_eq!(hold.status, 201, "{hold:?}");

    // The stock stream reports the sum over all lanes. A unit that is refunded or returned in one lane can be
    // sold in a different lane.
    let mut stream =
        EventStream::open(cluster.ports.http_address(1), "/v1/products/shoe/stock/stream", "").await;
    stream.wait_for("held", 3).await;
    for (buyer, next_buyer, is_refund) in [("bob", "alice", true), ("alice", "bob", false)] {
        let paid = api.call(2, &confirm_payment_request(hold.str_field("id"), buyer)).await;
        assert!(paid.is_success(), "{paid:?}");
        stream.wait_for("sold", 1).await;
        let order = paid.str_field("order_id");
        let request = if is_refund {
            refund_request(order, "refund", json!({ "restock": true }))
        } else {
            return_units_request(order, "return", 1)
        };
        let restock_response = api.call(2, &request).await;
        assert!(restock_response.is_success(), "{restock_response:?}");
        stream.wait_for("available", 1).await;
        hold = reserve(api, 3, (next_buyer, "freed"), 1).await;
        assert_eq!(hold.status, 201, "{hold:?}");
    }

    let paused = admin_post(api, "pause", "pause", json!({})).await;
    assert_eq!(stock_counts(&paused.body["current_stock"]), [3, 0, 3].map(Some), "{paused:?}");
    for buyer in ["alice", "dora", "bob"] {
        assert_eq!(reserve(api, 1, (buyer, "paused"), 1).await.str_field("code"), "sale_paused");
    }
    wait_until("the feed has the creation and the pause, once each", TIMEOUT, || async {
        let page = api
            .try_fetch_json(3, &ApiRequest::get("/v1/events?limit=100").with_admin_token())
            .await
            .unwrap_or_default();
        let events = page["data"].as_array().into_iter().flatten().filter(|event| event["type"] == "product");
        events
            .map(|event| stock_counts(&event["data"]["current_stock"]))
            .eq([[9, 9, 0].map(Some), [3, 0, 3].map(Some)])
    })
    .await;
}

#[tokio::test]
async fn attempts_that_wait_for_an_unreachable_lane_do_not_delay_other_products() {
    const GATEWAY: u64 = 4;
    let limits_toml = "request_timeout = \"10s\"\n";
    let settings = ClusterSettings { gateway_count: 1, limits_toml, ..ClusterSettings::default() };
    let cluster = Cluster::start_with_proxies(settings).await;
    let (api, shard) = (&cluster.api, cluster.shard_of("shoe"));
    create_product_with_lanes(&cluster, 0, 1).await;
    let others = ["plain", "split"].map(|name| Product::on_shard(shard, name, 3_000));
    api.put_product(&others[0]).await;
    assert!(api.put_product_with_fields(&others[1], json!({ "lanes": 3 })).await.is_success());
    wait_until("each node leads a shard", TIMEOUT, || async {
        api.leaders(GATEWAY).await.into_iter().flatten().collect::<BTreeSet<_>>().len() == 3
    })
    .await;
    let attempt = |product: &str, number: u32| {
        ReservationRequest::new(product, format!("buyer-{number}"), "key").to_api_request()
    };
    // These reach every lane, so that each has units before the link is cut.
    for number in 100..120 {
        assert_eq!(api.call(GATEWAY, &attempt(&others[1].id, number)).await.status, 201);
    }
    let leader = cluster.leader_of("shoe").await;
    cluster.set_links_between(leader, leader % 3 + 1, LinkState::Blackhole);

    let (client, mut parked) = (api.client.with_timeout(TIMEOUT), tokio::task::JoinSet::new());
    for number in 0..60 {
        let (client, request) = (client.clone(), attempt("shoe", number));
        parked.spawn(async move { client.send(GATEWAY, &request).await });
        // Spaced, so that they do not share a forwarding call.
        let_time_pass(Duration::from_millis(10)).await;
    }
    for product in &others {
        let response = client.send(GATEWAY, &attempt(&product.id, 0)).await;
        assert!(response.as_ref().is_ok_and(ApiResponse::is_success), "{response:?}");
    }
    let answered = parked.try_join_next();
    assert!(answered.is_none(), "the other products did not overtake {answered:?}");
}
