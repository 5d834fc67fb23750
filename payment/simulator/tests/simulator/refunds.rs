//! Tests the Stripe simulator's refund endpoints.

use crate::fixture::{SimulatorFixture, authorize, authorize_and_capture};

#[tokio::test]
async fn partial_refunds_cannot_exceed_captured_amount() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let intent_id = authorize_and_capture(&client, "pm_card_visa").await;
    let partial_refund_params =
        |amount: &'static str| [("payment_intent", intent_id.as_str()), ("amount", amount)];
    let too_large = client.post("/v1/refunds", &partial_refund_params("2001")).await.assert_status(400);
    assert!(
        too_large.str_at("/error/message").contains("greater than charge amount ($20.00)"),
        "{}",
        too_large.text
    );
    let first_refund = client.post_ok("/v1/refunds", &partial_refund_params("1500")).await;
    assert_eq!((first_refund.str_at("/status"), first_refund.int_at("/amount")), ("succeeded", 1500));
    let too_large = client.post("/v1/refunds", &partial_refund_params("501")).await.assert_status(400);
    assert!(too_large.str_at("/error/message").contains("greater than unrefunded amount on charge ($5.00)"));
    let remainder_refund = client.post_ok("/v1/refunds", &[("charge", first_refund.str_at("/charge"))]).await;
    assert_eq!(remainder_refund.int_at("/amount"), 500);
    client
        .post("/v1/refunds", &[("payment_intent", intent_id.as_str())])
        .await
        .assert_error(400, "charge_already_refunded");
    let charge =
        client.get_ok(&format!("/v1/charges/{}?expand[]=refunds", first_refund.str_at("/charge"))).await;
    assert_eq!(charge.body["refunded"], true);
    assert_eq!(charge.body.pointer("/refunds/data/0/id"), remainder_refund.body.pointer("/id"));
    let listed = client.get_ok(&format!("/v1/refunds?payment_intent={intent_id}&limit=1")).await;
    assert_eq!(
        (listed.str_at("/data/0/id"), &listed.body["has_more"]),
        (remainder_refund.str_at("/id"), &true.into())
    );
}

#[tokio::test]
async fn rejects_refund_without_captured_charge() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let authorized = authorize(&client, "pm_card_visa").await.assert_status(200);
    client.post("/v1/refunds", &[("payment_intent", authorized.str_at("/id"))]).await.assert_status(400);
    client.post("/v1/refunds", &[("charge", authorized.str_at("/latest_charge"))]).await.assert_status(400);
    client.post("/v1/refunds", &[("payment_intent", "pi_none")]).await.assert_error(404, "resource_missing");
    client.post("/v1/refunds", &[("amount", "1")]).await.assert_error(400, "parameter_missing");
}

#[tokio::test]
async fn special_cards_make_refunds_fail_or_stay_pending() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    for (card, initial_status, final_status, refunded_amount) in [
        ("pm_card_refundFail", "succeeded", "failed", 0),
        ("pm_card_pendingRefund", "pending", "succeeded", 2000),
    ] {
        let intent_id = authorize_and_capture(&client, card).await;
        let refund = client.post_ok("/v1/refunds", &[("payment_intent", intent_id.as_str())]).await;
        assert_eq!(refund.str_at("/status"), initial_status);
        fixture.advance_secs(5);
        let path = format!("/v1/refunds/{}?expand[]=charge", refund.str_at("/id"));
        let settled = client.get_ok(&path).await;
        assert_eq!(settled.str_at("/status"), final_status);
        assert_eq!(settled.int_at("/charge/amount_refunded"), refunded_amount);
        assert_eq!(settled.body.get("failure_reason").is_some(), final_status == "failed");
    }
}

#[tokio::test]
async fn injected_faults_make_refunds_fail() {
    let script = "
        [[fault]]
        kind = 'refund_fails'
        seconds = 60
        order = 1
        [[fault]]
        kind = 'refund_pends_then_fails'
        seconds = 60
        order = 2
    ";
    let fixture = SimulatorFixture::with_faults(script).await;
    let client = fixture.client();
    for initial_status in ["succeeded", "pending"] {
        let intent_id = authorize_and_capture(&client, "pm_card_visa").await;
        let refund = client.post_ok("/v1/refunds", &[("payment_intent", intent_id.as_str())]).await;
        assert_eq!(refund.str_at("/status"), initial_status);
        fixture.advance_secs(60);
        let settled = client.get_ok(&format!("/v1/refunds/{}", refund.str_at("/id"))).await;
        assert_eq!(settled.str_at("/status"), "failed");
        client.post_ok("/v1/refunds", &[("payment_intent", intent_id.as_str())]).await;
    }
    assert_eq!(fixture.simulator.fault_counts(), [2, 2]);
}
