//! Tests the events of queues, waitlists and draws. `GET /v1/events` returns them only if the client asks for
//! their types.

use serde_json::{Value, json};

use crate::draw_proof::{close_and_commit_draw, open_draw};
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth};

const ACCESS_TYPES_QUERY: &str = "?types=admission,offer,draw_win,draw_loss";

async fn fetch_events(gateway: &GatewayFixture, query: &str) -> Vec<Value> {
    let page =
        gateway.get(&format!("/v1/events{query}")).bearer_token(SERVICE_TOKEN).await.assert_status(200);
    page["data"].as_array().expect("a list").clone()
}

fn event_types(events: &[Value]) -> Vec<&str> {
    events.iter().map(|event| event["type"].as_str().expect("a type")).collect()
}

#[tokio::test]
async fn admission_event_is_opt_in_and_redacted_after_erasure() {
    let gateway = gateway_without_buyer_auth();
    gateway.create_product("phone.red", json!({})).await;
    let settings = json!({ "mode": "queue", "max_active": 1 });
    gateway.put("/v1/groups/phone/access").bearer_token(ADMIN_TOKEN).json(&settings).await.assert_status(200);
    gateway.post("/v1/groups/phone/queue").buyer("ann").await.assert_status(200);
    let queue_entry = gateway.get("/v1/groups/phone/queue").buyer("ann").await.assert_status(200);
    assert_eq!(event_types(&fetch_events(&gateway, "").await), ["product"]);

    let admissions = fetch_events(&gateway, ACCESS_TYPES_QUERY).await;
    assert_eq!(event_types(&admissions), ["admission"]);
    let expected = json!({
        "id": admissions[0]["id"], "created_at": admissions[0]["created_at"],
        "buyer_id": "ann", "group": "phone", "product_id": null, "quantity": null, "reservation_id": null,
        "ticket": null, "expires_at": queue_entry["expires_at"].as_str().expect("the buyer is admitted"),
    });
    assert_eq!(admissions[0]["data"], expected);

    assert_eq!(gateway.delete("/v1/groups/phone/queue").buyer("ann").await.status, 204);
    gateway.post("/v1/buyers/ann/erase").bearer_token(ADMIN_TOKEN).await.assert_status(200);
    assert_eq!(fetch_events(&gateway, ACCESS_TYPES_QUERY).await[0]["data"]["buyer_id"], "[erased]");
}

#[tokio::test]
async fn draw_reports_wins_losses_and_later_offers() {
    let gateway = gateway_without_buyer_auth();
    gateway.create_product("phone", json!({ "stock": 1 })).await;
    open_draw(&gateway, &["ann", "bob"]).await;
    close_and_commit_draw(&gateway);
    gateway.backend.finish_draws();
    let winning_entry = gateway.get("/v1/groups/phone/draw/entries").buyer("ann").await.assert_status(200);
    gateway.backend.advance_secs(91);
    let waitlist_entry = gateway.get("/v1/products/phone/waitlist").buyer("bob").await.assert_status(200);

    let events = fetch_events(&gateway, ACCESS_TYPES_QUERY).await;
    assert_eq!(event_types(&events), ["draw_win", "draw_loss", "offer"]);
    for (event, buyer, entry) in [(&events[0], "ann", &winning_entry), (&events[2], "bob", &waitlist_entry)] {
        let expected = json!({
            "id": event["id"], "created_at": event["created_at"],
            "buyer_id": buyer, "group": "phone", "product_id": "phone", "quantity": 1, "ticket": entry["ticket"],
            "reservation_id": entry["reservation_id"].as_str().expect("a hold"),
            "expires_at": entry["expires_at"].as_str().expect("a hold"),
        });
        assert_eq!(event["data"], expected);
    }
    let loss = &events[1]["data"];
    assert!(
        loss["buyer_id"] == "bob" && loss["ticket"].is_string() && loss["reservation_id"].is_null(),
        "{loss}"
    );
    assert_eq!(event_types(&fetch_events(&gateway, "?types=draw_loss").await), ["draw_loss"]);
    assert!(
        event_types(&fetch_events(&gateway, "").await)
            .iter()
            .all(|kind| ["product", "reservation"].contains(kind))
    );
}
