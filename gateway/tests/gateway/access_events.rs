//! The opt-in events of queues, waitlists and draws (lotteries).

use serde_json::{Value, json};

use crate::draw_proof::{close_and_commit, open_draw};
use crate::fixture::{ADMIN, Fixture, SERVICE, open_mode};

const ACCESS_TYPES: &str = "?types=admission,offer,draw_win,draw_loss";

async fn events(shop: &Fixture, query: &str) -> Vec<Value> {
    let page = shop.get(&format!("/v1/events{query}")).token(SERVICE).await.assert_status(200);
    page["data"].as_array().expect("a list").clone()
}

fn types(events: &[Value]) -> Vec<&str> {
    events.iter().map(|event| event["type"].as_str().expect("a type")).collect()
}

#[tokio::test]
async fn admission_is_sent_only_on_request_and_is_erased() {
    let shop = open_mode();
    shop.create_product("phone.red", json!({})).await;
    let settings = json!({ "mode": "queue", "max_active": 1 });
    shop.put("/v1/groups/phone/access").token(ADMIN).json(&settings).await.assert_status(200);
    shop.post("/v1/groups/phone/queue").buyer("ann").await.assert_status(200);
    let place = shop.get("/v1/groups/phone/queue").buyer("ann").await.assert_status(200);
    assert_eq!(types(&events(&shop, "").await), ["product"]);

    let admissions = events(&shop, ACCESS_TYPES).await;
    assert_eq!(types(&admissions), ["admission"]);
    let expected = json!({
        "id": admissions[0]["id"], "created_at": admissions[0]["created_at"],
        "buyer_id": "ann", "group": "phone", "product_id": null, "quantity": null, "reservation_id": null,
        "ticket": null, "expires_at": place["expires_at"].as_str().expect("the buyer is admitted"),
    });
    assert_eq!(admissions[0]["data"], expected);

    assert_eq!(shop.delete("/v1/groups/phone/queue").buyer("ann").await.status, 204);
    shop.post("/v1/buyers/ann/erase").token(ADMIN).await.assert_status(200);
    assert_eq!(events(&shop, ACCESS_TYPES).await[0]["data"]["buyer_id"], "[erased]");
}

#[tokio::test]
async fn draw_reports_wins_losses_and_later_offers() {
    let shop = open_mode();
    shop.create_product("phone", json!({ "stock": 1 })).await;
    open_draw(&shop, &["ann", "bob"]).await;
    close_and_commit(&shop);
    shop.backend.finish_draws();
    let won = shop.get("/v1/groups/phone/draw/entries").buyer("ann").await.assert_status(200);
    shop.backend.advance_secs(91);
    let offered = shop.get("/v1/products/phone/waitlist").buyer("bob").await.assert_status(200);

    let results = events(&shop, ACCESS_TYPES).await;
    assert_eq!(types(&results), ["draw_win", "draw_loss", "offer"]);
    for (event, buyer, entry) in [(&results[0], "ann", &won), (&results[2], "bob", &offered)] {
        let expected = json!({
            "id": event["id"], "created_at": event["created_at"],
            "buyer_id": buyer, "group": "phone", "product_id": "phone", "quantity": 1, "ticket": entry["ticket"],
            "reservation_id": entry["reservation_id"].as_str().expect("a hold"),
            "expires_at": entry["expires_at"].as_str().expect("a hold"),
        });
        assert_eq!(event["data"], expected);
    }
    let loss = &results[1]["data"];
    assert!(
        loss["buyer_id"] == "bob" && loss["ticket"].is_string() && loss["reservation_id"].is_null(),
        "{loss}"
    );
    assert_eq!(types(&events(&shop, "?types=draw_loss").await), ["draw_loss"]);
    assert!(types(&events(&shop, "").await).iter().all(|kind| ["product", "reservation"].contains(kind)));
}
