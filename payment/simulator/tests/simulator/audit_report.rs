//! Tests the Stripe simulator's audit (a report of every payment object that it stores) and its clock routes.

use simulator::{IntentStatus, RefundStatus};

use crate::fixture::{SimulatorFixture, authorize, authorize_and_capture};

#[tokio::test]
async fn audit_reports_intents_refunds_and_idempotency_keys() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let id = authorize_and_capture(&client, "pm_card_visa").await;
    client
        .with_idempotency_key("refund-1")
        .post_ok("/v1/refunds", &[("payment_intent", &id), ("amount", "700")])
        .await;
    authorize(&client, "pm_card_chargeDeclined").await.assert_status(402);
    authorize(&client, "pm_card_visa").await.assert_status(200);
    let audit = fixture.simulator.audit();
    let account = &audit.accounts[0];
    assert_eq!(account.totals.violations, Vec::<String>::new());
    assert_eq!((account.totals.intents, account.totals.held), (3, 1));
    assert_eq!((account.totals.captured, account.totals.refunded), (2000, 700));
    let first = &account.intents[0];
    assert_eq!((first.id.as_str(), first.order, first.status), (id.as_str(), 1, IntentStatus::Succeeded));
    assert_eq!((first.captured, first.refunds[0].status), (2000, RefundStatus::Succeeded));
    assert_eq!(account.intents[1].charges[0].decline_code.as_deref(), Some("generic_decline"));
    assert_eq!((account.keys[0].key.as_str(), account.keys[0].path.as_str()), ("refund-1", "/v1/refunds"));

    let summary = client.get_ok("/_simulator/audit").await;
    assert_eq!(summary.body["totals"], serde_json::to_value(&account.totals).expect("serialize totals"));
    let page = client.get_ok("/_simulator/audit/intents?limit=2").await;
    assert_eq!((page.str_at("/data/0/id"), page.int_at("/next")), (id.as_str(), 2));
    let last_page = client.get_ok("/_simulator/audit/intents?from=2").await;
    assert!(last_page.body["next"].is_null() && last_page.str_at("/data/0/status") == "requires_capture");
    let keys = client.get_ok("/_simulator/audit/keys").await;
    assert_eq!(keys.str_at("/data/0/key"), "refund-1");
    fixture.client_with_key("").get("/_simulator/audit").await.assert_status(401);
    fixture.client_with_key("pk_test_flashsale_0001").get("/_simulator/audit").await.assert_status(403);
    fixture.client_with_key("").get_ok("/_simulator/health").await;
}

#[tokio::test]
async fn only_a_simulated_clock_can_be_advanced_over_http() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let before = client.get_ok("/_simulator/clock").await.int_at("/now_ms");
    let after = client.post_ok("/_simulator/clock/advance", &[("seconds", "90")]).await;
    assert_eq!(after.int_at("/now_ms"), before + 90_000);
    client.post("/_simulator/clock/advance", &[("seconds", "0")]).await.assert_status(400);
    let real_clock_fixture =
        SimulatorFixture::with_options(|options| options.clock = simulator::ClockMode::Real).await;
    real_clock_fixture
        .client()
        .post("/_simulator/clock/advance", &[("seconds", "90")])
        .await
        .assert_status(400);
}
