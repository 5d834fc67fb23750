//! Tests actions taken in Stripe's dashboard, and the events that report them. The tests imitate such an
//! action with an API call that has no metadata and no idempotency key.

use serde_json::{Value, json};
use simulator::Account;

use crate::fixture::{CLOCK_START_MS, SimulatorFixture, authorize, authorize_and_capture, event_types};

#[tokio::test]
async fn refund_events_name_the_intent() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let id = authorize_and_capture(&client, "pm_card_refundFail").await;
    fixture.advance_secs(1);
    client.post_ok("/v1/refunds", &[("payment_intent", &id), ("amount", "500")]).await;
    fixture.advance_secs(5);
    let since_query = format!("created[gte]={}", CLOCK_START_MS / 1_000 + 1);
    assert_eq!(
        event_types(&client, &since_query).await,
        ["refund.created", "charge.refunded", "charge.refund.updated", "refund.updated", "refund.failed"]
    );
    for event in
        client.get_ok(&format!("/v1/events?{since_query}")).await.body["data"].as_array().expect("a list")
    {
        let object = &event["data"]["object"];
        assert_eq!((&object["payment_intent"], &object["metadata"]), (&json!(id), &json!({})));
        assert_eq!(event["request"]["idempotency_key"], Value::Null);
    }
    let refunded_events = client.get_ok("/v1/events?type=charge.refunded").await;
    assert_eq!(refunded_events.int_at("/data/0/data/object/amount_refunded"), 500);
    assert_eq!(refunded_events.body["data"][0]["data"]["object"]["refunded"], false);
}

#[tokio::test]
async fn partial_capture_and_cancel_create_no_refund() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let captured_intent_id = authorize(&client, "pm_card_visa").await.id();
    let canceled_intent_id = authorize(&client, "pm_card_visa").await.id();
    fixture.advance_secs(1);
    client
        .post_ok(
            &format!("/v1/payment_intents/{captured_intent_id}/capture"),
            &[("amount_to_capture", "1500")],
        )
        .await;
    client.post_ok(&format!("/v1/payment_intents/{canceled_intent_id}/cancel"), &[]).await;
    assert_eq!(
        event_types(&client, &format!("created[gt]={}", CLOCK_START_MS / 1_000)).await,
        ["charge.captured", "payment_intent.succeeded", "payment_intent.canceled"]
    );
    assert_eq!(client.get_ok("/v1/refunds").await.body["data"], json!([]));
    for (id, amount) in [(&captured_intent_id, 1500), (&canceled_intent_id, 0)] {
        let intent = client.get_ok(&format!("/v1/payment_intents/{id}?expand[]=latest_charge")).await;
        assert_eq!(intent.int_at("/amount_received"), amount);
        assert_eq!(intent.int_at("/latest_charge/amount_captured"), amount);
        assert_eq!(intent.int_at("/latest_charge/amount_refunded"), 0);
        assert_eq!(intent.body["latest_charge"]["refunded"], false);
    }
    assert_eq!(
        client.post_ok("/v1/refunds", &[("payment_intent", &captured_intent_id)]).await.int_at("/amount"),
        1500
    );
}

#[tokio::test]
async fn events_with_dropped_webhooks_are_listed_for_thirty_days() {
    let fixture = SimulatorFixture::with_faults("[[fault]]\nkind = 'webhook_drop'").await;
    fixture
        .simulator
        .set_webhook_endpoint(&Account::numbered(1), fixture.simulator.url(), &["*"])
        .expect("account exists");
    let client = fixture.client();
    let id = authorize_and_capture(&client, "pm_card_visa").await;
    client.post_ok("/v1/refunds", &[("payment_intent", &id)]).await;
    client.post_ok(&format!("/_simulator/payment_intents/{id}/dispute"), &[]).await;
    assert_eq!(fixture.simulator.fault_counts(), [fixture.simulator.audit().accounts[0].totals.events]);
    let types_query = "types[0]=refund.created&types[1]=charge.dispute.created";
    fixture.advance_secs(30 * 24 * 60 * 60);
    let newest_event_page = client.get_ok(&format!("/v1/events?{types_query}&limit=1")).await;
    assert_eq!(
        (newest_event_page.str_at("/data/0/type"), &newest_event_page.body["has_more"]),
        ("charge.dispute.created", &json!(true))
    );
    let newest_event_id = newest_event_page.str_at("/data/0/id");
    assert_eq!(
        event_types(&client, &format!("{types_query}&starting_after={newest_event_id}")).await,
        ["refund.created"]
    );
    fixture.advance_secs(1);
    assert!(event_types(&client, types_query).await.is_empty());
    client.get(&format!("/v1/events/{newest_event_id}")).await.assert_error(404, "resource_missing");
}
