//! Tests the Stripe simulator's disputes.

use serde_json::json;
use simulator::DisputeStatus;

use crate::client::{TestClient, TestResponse};
use crate::fixture::{CLOCK_START_MS, SimulatorFixture, authorize, authorize_and_capture, event_types};

/// Disputes the charge of the PaymentIntent `intent`, as the buyer's bank would.
async fn open_dispute(client: &TestClient, intent: &str, form: &[(&str, &str)]) -> TestResponse {
    client.post(&format!("/_simulator/payment_intents/{intent}/dispute"), form).await
}

async fn create_refund(client: &TestClient, intent: &str) -> TestResponse {
    client.post("/v1/refunds", &[("payment_intent", intent), ("amount", "100")]).await
}

#[tokio::test]
async fn capturing_a_dispute_test_card_opens_a_dispute() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    for (card, dispute_count, status, reason) in [
        ("pm_card_createDispute", 1, "needs_response", "fraudulent"),
        ("pm_card_createDisputeProductNotReceived", 1, "needs_response", "product_not_received"),
        ("pm_card_createDisputeInquiry", 1, "warning_needs_response", "fraudulent"),
        ("pm_card_createMultipleDisputes", 2, "needs_response", "product_not_received"),
    ] {
        let intent_id = authorize(&client, card).await.id();
        let list_path = format!("/v1/disputes?payment_intent={intent_id}&limit=100&expand[]=data.charge");
        assert_eq!(client.get_ok(&list_path).await.body["data"], json!([]));
        client
            .post_ok(&format!("/v1/payment_intents/{intent_id}/capture"), &[("amount_to_capture", "1500")])
            .await;
        let listed = client.get_ok(&list_path).await;
        assert_eq!(listed.body["data"].as_array().map(Vec::len), Some(dispute_count), "{card}");
        assert_eq!((listed.str_at("/data/0/status"), listed.str_at("/data/0/reason")), (status, reason));
        assert_eq!((listed.int_at("/data/0/amount"), listed.str_at("/data/0/currency")), (1500, "usd"));
        assert_eq!(listed.str_at("/data/0/payment_intent"), intent_id);
        assert_eq!(listed.int_at("/data/0/evidence_details/due_by"), CLOCK_START_MS / 1_000 + 9 * 86_400 - 1);
        assert_eq!(listed.body["data"][0]["charge"]["disputed"], true);
    }
}

#[tokio::test]
async fn submitted_evidence_determines_dispute_outcome() {
    for (is_inquiry, evidence, status, is_refundable, events) in [
        ("false", "winning_evidence", "won", true, "created funds_withdrawn updated funds_reinstated closed"),
        ("false", "losing_evidence", "lost", false, "created funds_withdrawn updated closed"),
        ("false", "It was delivered.", "under_review", false, "created funds_withdrawn updated"),
        ("true", "losing_evidence", "warning_closed", true, "created updated closed"),
        ("true", "It was delivered.", "warning_under_review", true, "created updated"),
        (
            "true",
            "escalate_inquiry_evidence",
            "needs_response",
            false,
            "created updated updated funds_withdrawn",
        ),
    ] {
        let fixture = SimulatorFixture::new().await;
        let client = fixture.client();
        let intent_id = authorize_and_capture(&client, "pm_card_visa").await;
        let path = format!(
            "/v1/disputes/{}",
            open_dispute(&client, &intent_id, &[("inquiry", is_inquiry)]).await.id()
        );
        let submitted = client.post_ok(&path, &[("evidence[uncategorized_text]", evidence)]).await;
        assert!(submitted.str_at("/status").ends_with("under_review"), "{}", submitted.text);
        let decided = client.get_ok(&path).await;
        assert_eq!(decided.str_at("/status"), status);
        assert_eq!(decided.body["is_charge_refundable"], is_refundable, "{status}");
        let emitted = event_types(&client, "type=charge.dispute.*").await.join(" ");
        assert_eq!(emitted.replace("charge.dispute.", ""), events);
        let refund_response = create_refund(&client, &intent_id).await;
        if is_refundable {
            refund_response.assert_status(200);
        } else {
            refund_response.assert_error(400, "charge_disputed");
        }
    }
}

#[tokio::test]
async fn unsubmitted_evidence_keeps_status_and_closing_is_final() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let intent_id = authorize_and_capture(&client, "pm_card_visa").await;
    let path = format!("/v1/disputes/{}", open_dispute(&client, &intent_id, &[]).await.id());
    let winning_evidence = ("evidence[uncategorized_text]", "winning_evidence");
    client.post_ok(&path, &[winning_evidence, ("submit", "false")]).await;
    let staged = client.get_ok(&path).await;
    assert_eq!(staged.str_at("/status"), "needs_response");
    assert_eq!(staged.str_at("/evidence/uncategorized_text"), "winning_evidence");
    client.post(&path, &[("evidence[color]", "red")]).await.assert_error(400, "parameter_unknown");
    assert_eq!(client.post_ok(&format!("{path}/close"), &[]).await.str_at("/status"), "lost");
    client.post(&format!("{path}/close"), &[]).await.assert_status(400);
    client.post(&path, &[winning_evidence]).await.assert_status(400);
    assert_eq!(fixture.simulator.audit().accounts[0].intents[0].disputes[0].status, DisputeStatus::Lost);
}

#[tokio::test]
async fn only_captured_amounts_can_be_disputed() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    open_dispute(&client, &authorize(&client, "pm_card_visa").await.id(), &[]).await.assert_status(400);
    let intent_id = authorize_and_capture(&client, "pm_card_visa").await;
    open_dispute(&fixture.client_with_key("sk_test_flashsale_0002"), &intent_id, &[])
        .await
        .assert_status(404);
    for invalid in [("amount", "2001"), ("amount", "0"), ("reason", "none")] {
        assert_eq!(
            open_dispute(&client, &intent_id, &[invalid]).await.assert_status(400).str_at("/error/param"),
            invalid.0
        );
    }
    assert_eq!(client.get_ok("/v1/disputes").await.body["data"], json!([]));
    let opened = open_dispute(&client, &intent_id, &[("amount", "700"), ("reason", "duplicate")])
        .await
        .assert_status(200);
    assert_eq!((opened.int_at("/amount"), opened.str_at("/reason")), (700, "duplicate"));
    client.get("/v1/disputes/du_none").await.assert_error(404, "resource_missing");
}
