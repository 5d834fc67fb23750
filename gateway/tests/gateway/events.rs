//! Reading the event log with cursors.

use std::collections::{BTreeMap, BTreeSet};

use engine::{Command, Proposal, ShardId};
use gateway::{Buyers, Config, EventType};
use serde_json::{Value, json};

use crate::fixture::{ADMIN, Fixture, SERVICE, VIEWER, config, open};

/// Fetches a page and returns its events, `next_cursor` and `has_more`.
async fn page(shop: &Fixture, query: &str) -> (Vec<Value>, String, bool) {
    let page = shop.get(&format!("/v1/events{query}")).token(SERVICE).send().await.done(200);
    let events = page["data"].as_array().expect("JSON array").clone();
    let cursor = page["next_cursor"].as_str().expect("`next_cursor` is always set").to_owned();
    (events, cursor, page["has_more"] == true)
}

/// Summarizes each event as its type and status.
fn told(events: &[Value]) -> Vec<String> {
    let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    events
        .iter()
        .map(|event| format!("{} {}", word(&event["type"]), word(&event["data"]["status"])))
        .collect()
}

#[tokio::test]
async fn everything_that_happens_is_told_in_order() {
    let shop = open();
    shop.put_product("phone", json!({})).await.done(201);
    let order = shop.buy("phone", "alice").await;
    let refund = json!({ "amount": null, "restock": true });
    let refund = shop.post(&format!("/v1/orders/{order}/refunds")).token(ADMIN).key("r").json(&refund);
    refund.send().await.done(202);
    let more = json!({ "delta": 5, "reason": "a box" });
    let more = shop.post("/v1/products/phone/stock-adjustments").token(ADMIN).key("a").json(&more);
    more.send().await.done(201);

    let (events, cursor, has_more) = page(&shop, "").await;
    let all = [
        "product open",
        "reservation held",
        "reservation paid",
        "order confirmed",
        "refund succeeded",
        "order refunded",
        "adjustment ",
    ];
    assert_eq!(told(&events), all);
    let types: BTreeSet<&str> = events.iter().filter_map(|event| event["type"].as_str()).collect();
    assert_eq!(types, EventType::ALL.map(EventType::as_str).into(), "every event type occurs");
    assert_eq!(events[3]["data"]["id"], *order);
    assert!(!has_more);
    let ids: BTreeSet<&str> = events.iter().filter_map(|event| event["id"].as_str()).collect();
    assert_eq!(ids.len(), events.len(), "event ids are unique");

    assert_eq!(page(&shop, "").await.0, events, "a second read returns identical events");
    let (nothing, same, _) = page(&shop, &format!("?after={cursor}")).await;
    assert_eq!((nothing.len(), &same), (0, &cursor));
    shop.reserve("phone", "bob").await;
    let (next, _, _) = page(&shop, &format!("?after={cursor}")).await;
    assert_eq!(told(&next), ["reservation held"]);
    assert_eq!(next[0]["data"]["buyer_id"], "bob");
    assert_eq!(
        next[0]["data"]["stream_url"],
        Value::Null,
        "events must not expose the buyer's stream ticket"
    );
}

#[tokio::test]
async fn pages_of_several_shards_follow_each_other_without_gap_or_overlap() {
    let shop = open();
    let products = ["phone", "pad", "pod", "pen", "pin"];
    for product in products {
        shop.put_product(product, json!({})).await.done(201);
    }
    for buyer in ["a", "b", "c"] {
        for product in products {
            shop.attempt(product, buyer, &format!("{product}-{buyer}"), 1).send().await.done(201);
            shop.house.advance_secs(1);
        }
    }
    let (all, _, _) = page(&shop, "?limit=100").await;
    assert_eq!(all.len(), 4 * products.len());
    let (mut told, mut query) = (Vec::new(), "?limit=3".to_owned());
    loop {
        let (events, cursor, has_more) = page(&shop, &query).await;
        told.extend(events);
        query = format!("?limit=3&after={cursor}");
        if !has_more {
            break;
        }
    }
    assert_eq!(told, all);
    let times: Vec<&str> = all.iter().filter_map(|event| event["created_at"].as_str()).collect();
    assert!(times.is_sorted(), "events are sorted by time");
    let mut of_products: BTreeMap<&str, usize> = BTreeMap::new();
    for product in all.iter().filter_map(|event| event["data"]["product_id"].as_str()) {
        *of_products.entry(product).or_default() += 1;
    }
    assert_eq!(of_products, products.map(|product| (product, 3)).into());
}

#[tokio::test]
async fn whoever_begins_now_is_told_of_what_comes() {
    let shop = open();
    shop.put_product("phone", json!({})).await.done(201);
    let (nothing, cursor, _) = page(&shop, "?after=now").await;
    assert_eq!(nothing, Vec::<Value>::new());
    shop.reserve("phone", "alice").await;
    assert_eq!(told(&page(&shop, &format!("?after={cursor}")).await.0), ["reservation held"]);
}

#[tokio::test]
async fn who_missed_events_is_told_so() {
    let shop = open();
    shop.put_product("phone", json!({})).await.done(201);
    let (_, cursor, _) = page(&shop, "?limit=1").await;
    for shard in 0..crate::house::SHARDS {
        // Unsubscribing the only consumer discards the retained events.
        let name = || "events".parse().expect("valid name");
        let commands = [Command::Unsubscribe(name()), Command::Subscribe(name())];
        shop.house.apply(ShardId(shard), commands.into_iter().map(Proposal::of).collect());
    }
    assert_eq!(
        page(&shop, &format!("?after={cursor}")).await.0.len(),
        0,
        "the cursor had already passed every discarded event"
    );
    let (_, before, _) = page(&shop, "").await;
    shop.reserve("phone", "alice").await;
    for shard in 0..crate::house::SHARDS {
        let gone = Command::Unsubscribe("events".parse().expect("valid name"));
        shop.house.apply(ShardId(shard), vec![Proposal::of(gone)]);
    }
    let missed = shop.get(&format!("/v1/events?after={before}")).token(SERVICE).send().await;
    missed.problem(410, "events_missed");

    let renamed = Config { cluster: "restored".to_owned(), ..config(Buyers::Open) };
    let restored = Fixture::with(renamed);
    restored
        .get(&format!("/v1/events?after={cursor}"))
        .token(SERVICE)
        .send()
        .await
        .problem(410, "events_missed");
}

#[tokio::test]
async fn events_are_for_services_and_cursors_for_their_cluster() {
    let shop = open();
    shop.get("/v1/events").buyer("alice").send().await.problem(401, "unauthenticated");
    shop.get("/v1/events").token(VIEWER).send().await.problem(403, "forbidden");
    shop.get("/v1/events").token(ADMIN).send().await.done(200);
    let after = async |after| shop.get(&format!("/v1/events?after={after}")).token(SERVICE).send().await;
    for foreign in ["then", "NOW", "AQAA", "AQAB____________"] {
        after(foreign).await.problem(410, "events_missed");
    }
    for wrong in ["", "%00", "now.", "2026-12-01T00:00:00Z"] {
        after(wrong).await.names(400, "invalid_request", &["`after`", "next_cursor"]);
    }
}
