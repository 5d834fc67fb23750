//! Tests of Radar's reviews and early fraud warnings.

use crate::fixture::{SimulatorFixture, authorize, authorize_and_capture, event_types};

#[tokio::test]
async fn review_stays_open_through_capture_and_restart_until_it_is_closed() {
    let fixture = SimulatorFixture::new().await;
    let id = authorize_and_capture(&fixture.client(), "pm_card_riskLevelElevated").await;
    let fixture = fixture.restart().await;
    let client = fixture.client();
    let path = format!("/v1/payment_intents/{id}?expand[]=review&expand[]=latest_charge");
    let intent = client.get_ok(&path).await;
    assert_eq!(intent.body["review"]["open"], true);
    assert_eq!(intent.str_at("/latest_charge/review"), intent.str_at("/review/id"));
    assert_eq!(intent.str_at("/latest_charge/outcome/type"), "manual_review");
    assert_eq!(client.get_ok("/v1/reviews").await.str_at("/data/0/payment_intent"), id);

    let close = format!("/_simulator/payment_intents/{id}/review/close");
    client.post_ok(&close, &[]).await;
    client.post(&close, &[]).await.assert_status(400);
    assert_eq!(client.get_ok(&path).await.str_at("/review/closed_reason"), "approved");
    assert_eq!(event_types(&client, "type=review.*").await, ["review.opened", "review.closed"]);
}

#[tokio::test]
async fn cancellation_and_dispute_close_a_review() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let cancelled = authorize(&client, "pm_card_riskLevelElevated").await;
    client.post_ok(&format!("/v1/payment_intents/{}/cancel", cancelled.id()), &[]).await;
    let review = client.get_ok(&format!("/v1/reviews/{}", cancelled.str_at("/review"))).await;
    assert_eq!(review.str_at("/reason"), "canceled");

    let id = authorize_and_capture(&client, "pm_card_visa").await;
    let review = client.post_ok(&format!("/_simulator/payment_intents/{id}/review"), &[]).await.id();
    client.post_ok(&format!("/_simulator/payment_intents/{id}/dispute"), &[]).await;
    assert_eq!(client.get_ok(&format!("/v1/reviews/{review}")).await.str_at("/reason"), "disputed");
}

#[tokio::test]
async fn early_fraud_warning_is_actionable_until_the_full_refund() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let id = authorize_and_capture(&client, "pm_card_createIssuerFraudRecord").await;
    let other = authorize_and_capture(&client, "pm_card_visa").await;
    let warnings = async |id: &str| {
        client.get_ok(&format!("/v1/radar/early_fraud_warnings?payment_intent={id}")).await.body["data"]
            .take()
    };
    assert!(warnings(&other).await[0].is_null());

    client.post_ok("/v1/refunds", &[("payment_intent", &id), ("amount", "500")]).await;
    assert_eq!(warnings(&id).await[0]["actionable"], true);
    client.post_ok("/v1/refunds", &[("payment_intent", &id)]).await;
    assert_eq!(warnings(&id).await[0]["actionable"], false);
    let expected = ["radar.early_fraud_warning.created", "radar.early_fraud_warning.updated"];
    assert_eq!(event_types(&client, "type=radar.*").await, expected);

    client.post_ok(&format!("/_simulator/payment_intents/{other}/early_fraud_warning"), &[]).await;
    assert_eq!(warnings(&other).await[0]["actionable"], true);
}
