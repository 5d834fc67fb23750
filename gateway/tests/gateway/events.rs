//! Tests `GET /v1/events`, which pages through the event log with cursors.

use std::collections::{BTreeMap, BTreeSet};

use engine::{Command, ProductId, Proposal, ShardId};
use gateway::{BuyerAuth, Config, EventType};
use serde_json::{Value, json};

use crate::fake_backend::SHARD_COUNT;
use crate::fixture::{
    ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, VIEWER_TOKEN, gateway_without_buyer_auth, test_config,
};

/// Fetches a page and returns its events, `next_cursor` and `has_more`.
async fn fetch_page(fixture: &GatewayFixture, query: &str) -> (Vec<Value>, String, bool) {
    let page =
        fixture.get(&format!("/v1/events{query}")).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    let events = page["data"].as_array().expect("JSON array").clone();
    let cursor = page["next_cursor"].as_str().expect("`next_cursor` is always set").to_owned();
    (events, cursor, page["has_more"] == true)
}

/// Summarizes each event as its type and status.
fn type_and_status_of_each(events: &[Value]) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    events
        .iter()
        .map(|event| format!("{} {}", text(&event["type"]), text(&event["data"]["status"])))
        .collect()
}

#[tokio::test]
async fn default_event_types_are_listed_in_order() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let order = fixture.buy("phone", "alice").await;
    let refund = json!({ "amount": null, "restock": true });
    let refund = fixture
        .post(&format!("/v1/orders/{order}/refunds"))
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key("r")
        .json(&refund);
    refund.await.assert_status(202);
    let adjustment = json!({ "delta": 5, "reason": "a box" });
    let adjustment = fixture
        .post("/v1/products/phone/stock-adjustments")
        .bearer_token(ADMIN_TOKEN)
        .idempotency_key("a")
        .json(&adjustment);
    adjustment.await.assert_status(201);

    let (events, cursor, has_more) = fetch_page(&fixture, "").await;
    let expected = [
        "product open",
        "reservation held",
        "reservation paid",
        "order confirmed",
        "refund succeeded",
        "order refunded",
        "adjustment ",
    ];
    assert_eq!(type_and_status_of_each(&events), expected);
    assert_eq!(events[3]["data"]["id"], *order);
    assert!(!has_more);
    let ids: BTreeSet<&str> = events.iter().filter_map(|event| event["id"].as_str()).collect();
    assert_eq!(ids.len(), events.len(), "event ids are unique");

    assert_eq!(fetch_page(&fixture, "").await.0, events, "a second read returns identical events");
    let (empty, same_cursor, _) = fetch_page(&fixture, &format!("?after={cursor}")).await;
    assert_eq!((empty.len(), &same_cursor), (0, &cursor));
    fixture.reserve("phone", "bob").await;
    let (next, _, _) = fetch_page(&fixture, &format!("?after={cursor}")).await;
    assert_eq!(type_and_status_of_each(&next), ["reservation held"]);
    assert_eq!(next[0]["data"]["buyer_id"], "bob");
    assert_eq!(
        next[0]["data"]["stream_url"],
        Value::Null,
        "events must not expose the buyer's stream ticket"
    );
}

#[tokio::test]
async fn pages_across_shards_have_no_gap_or_overlap() {
    let fixture = gateway_without_buyer_auth();
    let products = ["phone", "pad", "pod", "pen", "pin"];
    for product in products {
        fixture.create_product(product, json!({})).await;
    }
    for buyer in ["a", "b", "c"] {
        for product in products {
            fixture
                .reservation_request(product, buyer, &format!("{product}-{buyer}"), 1)
                .await
                .assert_status(201);
            fixture.backend.advance_secs(1);
        }
    }
    let (all, _, _) = fetch_page(&fixture, "?limit=100").await;
    assert_eq!(all.len(), 4 * products.len());
    let (mut paged, mut query) = (Vec::new(), "?limit=3".to_owned());
    loop {
        let (events, cursor, has_more) = fetch_page(&fixture, &query).await;
        paged.extend(events);
        query = format!("?limit=3&after={cursor}");
        if !has_more {
            break;
        }
    }
    assert_eq!(paged, all);
    let times: Vec<&str> = all.iter().filter_map(|event| event["created_at"].as_str()).collect();
    assert!(times.is_sorted(), "events are sorted by time");
    let mut per_product: BTreeMap<&str, usize> = BTreeMap::new();
    for product in all.iter().filter_map(|event| event["data"]["product_id"].as_str()) {
        *per_product.entry(product).or_default() += 1;
    }
    assert_eq!(per_product, products.map(|product| (product, 3)).into());
}

#[tokio::test]
async fn pages_keep_a_shards_order_where_event_times_decrease() {
    let fixture = gateway_without_buyer_auth();
    fixture.create_product("phone", json!({})).await;
    let buyers = ["a", "b", "c", "d", "e"];
    for buyer in buyers {
        fixture.reservation_request("phone", buyer, buyer, 1).await.assert_status(201);
        if buyer == "b" {
            fixture.backend.postdate_events(3_600_000);
        }
    }

    let (mut paged, mut query) = (Vec::new(), "?limit=2".to_owned());
    for _ in 0..3 {
        let (events, cursor, _) = fetch_page(&fixture, &query).await;
        paged.extend(events);
        query = format!("?limit=2&after={cursor}");
    }
    assert_eq!(Vec::from_iter(paged.iter().filter_map(|event| event["data"]["buyer_id"].as_str())), buyers);
}

#[tokio::test]
async fn after_now_returns_only_later_events() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let (empty, cursor, _) = fetch_page(&fixture, "?after=now").await;
    assert_eq!(empty, Vec::<Value>::new());
    fixture.reserve("phone", "alice").await;
    assert_eq!(
        type_and_status_of_each(&fetch_page(&fixture, &format!("?after={cursor}")).await.0),
        ["reservation held"]
    );
}

#[tokio::test]
async fn cursor_before_discarded_events_returns_410() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let (_, cursor, _) = fetch_page(&fixture, "?limit=1").await;
    for shard in 0..SHARD_COUNT {
        // Discard the retained events by unsubscribing `events`, the consumer behind `GET /v1/events`. A
        // shard retains events only for subscribed consumers, and this test has no other consumer.
        let name = || "events".parse().expect("valid name");
        let commands = [Command::Unsubscribe(name()), Command::Subscribe(name())];
        fixture.backend.apply(ShardId(shard), commands.into_iter().map(Proposal::new).collect());
    }
    assert_eq!(
        fetch_page(&fixture, &format!("?after={cursor}")).await.0.len(),
        0,
        "the cursor had already passed every discarded event"
    );
    let (_, old_cursor, _) = fetch_page(&fixture, "").await;
    fixture.reserve("phone", "alice").await;
    for shard in 0..SHARD_COUNT {
        let unsubscribe = Command::Unsubscribe("events".parse().expect("valid name"));
        fixture.backend.apply(ShardId(shard), vec![Proposal::new(unsubscribe)]);
    }
    let response = fixture.get(&format!("/v1/events?after={old_cursor}")).bearer_token(SERVICE_TOKEN).await;
    response.assert_problem(410, "events_missed");

    let renamed_cluster_config =
        Config { cluster_name: "restored".to_owned(), ..test_config(BuyerAuth::Open) };
    let restored_cluster = GatewayFixture::new(renamed_cluster_config);
    restored_cluster
        .get(&format!("/v1/events?after={cursor}"))
        .bearer_token(SERVICE_TOKEN)
        .await
        .assert_problem(410, "events_missed");
}

#[tokio::test]
async fn listing_requires_service_role_and_cursor_from_this_cluster() {
    let fixture = gateway_without_buyer_auth();
    fixture.get("/v1/events").buyer("alice").await.assert_problem(401, "unauthenticated");
    fixture.get("/v1/events").bearer_token(VIEWER_TOKEN).await.assert_problem(403, "forbidden");
    fixture.get("/v1/events").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    let list_after =
        async |after| fixture.get(&format!("/v1/events?after={after}")).bearer_token(SERVICE_TOKEN).await;
    for foreign_cursor in ["then", "NOW", "AQAA", "AQAB____________"] {
        list_after(foreign_cursor).await.assert_problem(410, "events_missed");
    }
    for invalid_cursor in ["", "%00", "now.", "2026-12-01T00:00:00Z"] {
        list_after(invalid_cursor).await.assert_invalid_request(&["`after`", "next_cursor"]);
    }
}

/// Follows the cursor to the end of the list, and returns all events.
async fn fetch_all_pages(fixture: &GatewayFixture, query: &str) -> Vec<Value> {
    let (mut all, mut cursor, mut has_more) = fetch_page(fixture, query).await;
    while has_more {
        let events;
        (events, cursor, has_more) = fetch_page(fixture, &format!("{query}&after={cursor}")).await;
        all.extend(events);
    }
    all
}

#[tokio::test]
async fn filtered_pages_have_no_gap_or_overlap() {
    let fixture = gateway_without_buyer_auth();
    for product in ["phone", "pad", "pod", "pen", "pin"] {
        fixture.create_product(product, json!({})).await;
        for buyer in ["a", "b"] {
            let order = fixture.buy(product, buyer).await;
            fixture.return_units(&order, "k", 1).await.assert_status(201);
        }
    }
    let every_type = EventType::ALL.map(EventType::as_str).join(",");
    let (all, _, _) = fetch_page(&fixture, &format!("?limit=100&types={every_type}")).await;
    let default_types = &["product", "reservation", "order", "return"][..];
    for (filter, types) in [
        ("", default_types),
        ("&types=return", &["return"]),
        ("&types=order,%20return,order", &["order", "return"]),
    ] {
        let expected: Vec<Value> =
            all.iter().filter(|event| types.iter().any(|name| event["type"] == *name)).cloned().collect();
        assert!(expected.len() >= 10);
        for limit in [1, 3, 100] {
            assert_eq!(
                fetch_all_pages(&fixture, &format!("?limit={limit}{filter}")).await,
                expected,
                "{limit}{filter}"
            );
        }
    }
}

// A request stops scanning at a time limit or at an event limit. Time is paused so that only the event limit
// applies.
#[tokio::test(start_paused = true)]
async fn request_scans_a_bounded_number_of_filtered_out_events() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    fixture.reserve("phone", "alice").await;
    fixture.backend.repeat_newest_event(fixture.backend.product_view("phone").id.shard(SHARD_COUNT), 150_000);
    let (events, cursor, has_more) = fetch_page(&fixture, "?types=order").await;
    assert_eq!((events.len(), has_more), (0, true));
    let (events, _, has_more) = fetch_page(&fixture, &format!("?types=order&after={cursor}")).await;
    assert_eq!((events.len(), has_more, fixture.backend.events_read()), (0, false, 150_002));
}

#[tokio::test]
async fn full_page_does_not_scan_later_events_of_other_shards() {
    let fixture = gateway_without_buyer_auth().with_phone_product().await;
    let shard_of = |id: &str| id.parse::<ProductId>().expect("valid id").shard(SHARD_COUNT);
    let other_product = ["pad", "pod", "pen", "pin"].into_iter().find(|id| shard_of(id) != shard_of("phone"));
    let other_product = other_product.expect("a product on another shard");
    fixture.create_product(other_product, json!({})).await;
    fixture.backend.repeat_newest_event(shard_of(other_product), 10_000);
    fixture.buy("phone", "alice").await;
    fixture.backend.repeat_newest_event(shard_of("phone"), 100);
    let (events, _, has_more) = fetch_page(&fixture, "?types=order&limit=20").await;
    assert_eq!((events.len(), has_more), (20, true));
    assert!(fixture.backend.events_read() < 200, "{}", fixture.backend.events_read());
}

#[tokio::test]
async fn unknown_event_type_is_rejected() {
    let fixture = gateway_without_buyer_auth();
    for types in ["", "orders", "order,", "order;refund"] {
        let response = fixture.get(&format!("/v1/events?types={types}")).bearer_token(SERVICE_TOKEN).await;
        response.assert_invalid_request(&["`types`", "dispute, return"]);
    }
}
