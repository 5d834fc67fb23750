//! Tests pagination and filters on the list endpoints of the Stripe simulator.

use crate::client::TestClient;
use crate::fixture::{CLOCK_START_MS, INTENT_PARAMS, SimulatorFixture, authorize_and_capture};

async fn list_intent_ids(client: &TestClient, query: &str) -> (Vec<String>, bool) {
    let page = client.get_ok(&format!("/v1/payment_intents?{query}")).await;
    let data = page.body["data"].as_array().expect("data is an array");
    let ids = data.iter().map(|intent| intent["id"].as_str().expect("id is a string").to_owned()).collect();
    (ids, page.body["has_more"] == true)
}

#[tokio::test]
async fn intent_list_paginates_in_both_directions() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let mut newest_first = Vec::new();
    for _ in 0..7 {
        newest_first.insert(0, client.post_ok("/v1/payment_intents", INTENT_PARAMS).await.id());
        fixture.advance_secs(1);
    }
    let all = newest_first.as_slice();
    for (query, expected, has_more) in [
        (String::new(), all, false),
        ("limit=3".to_owned(), &all[..3], true),
        (format!("limit=3&starting_after={}", all[2]), &all[3..6], true),
        (format!("limit=3&starting_after={}", all[5]), &all[6..], false),
        (format!("limit=3&ending_before={}", all[5]), &all[2..5], true),
        (format!("ending_before={}", all[2]), &all[..2], false),
    ] {
        assert_eq!(list_intent_ids(&client, &query).await, (expected.to_vec(), has_more), "{query}");
    }
    let start = CLOCK_START_MS / 1_000;
    assert_eq!(
        list_intent_ids(&client, &format!("created[gt]={start}&created[lte]={}", start + 2)).await.0,
        all[4..6]
    );
    assert_eq!(list_intent_ids(&client, &format!("created={start}")).await.0, all[6..]);
}

#[tokio::test]
async fn rejects_invalid_list_parameters() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    client.get("/v1/payment_intents?limit=101").await.assert_error(400, "parameter_invalid_integer");
    client.get("/v1/payment_intents?limit=0").await.assert_error(400, "parameter_invalid_integer");
    client.get("/v1/payment_intents?starting_after=pi_none").await.assert_error(400, "resource_missing");
    client.get("/v1/payment_intents?page=2").await.assert_error(400, "parameter_unknown");
    client.get("/v1/payment_intents?expand[]=latest_charge").await.assert_status(400);
}

#[tokio::test]
async fn lists_support_expansion_and_filters() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let id = authorize_and_capture(&client, "pm_card_visa").await;
    authorize_and_capture(&client, "pm_card_visa").await;
    let listed = client.get_ok("/v1/payment_intents?expand[]=data.latest_charge").await;
    assert_eq!(listed.str_at("/data/1/latest_charge/payment_intent"), id);
    let charges = client.get_ok(&format!("/v1/charges?payment_intent={id}")).await;
    assert_eq!(charges.body["data"].as_array().map(Vec::len), Some(1));
    let events = client.get_ok("/v1/events?type=payment_intent.succeeded").await;
    assert_eq!(events.body["data"].as_array().map(Vec::len), Some(2));
    assert_eq!(events.str_at("/data/1/data/object/id"), id);
    let event = client.get_ok(&format!("/v1/events/{}", events.str_at("/data/1/id"))).await;
    assert_eq!(event.body, events.body["data"][1]);
    let type_filter = "types[]=charge.captured&types[]=payment_intent.created";
    let events = client.get_ok(&format!("/v1/events?{type_filter}")).await;
    assert_eq!(events.body["data"].as_array().map(Vec::len), Some(4));
}
