//! Recovery of the simulator's write-ahead log (the ledger) after restarts and corruption.

use std::fs;

use simulator::{Account, Error, Options, Simulator};

use crate::client::TestClient;
use crate::fixture::{
    INTENT_PARAMS, SimulatorFixture, authorize, authorize_and_capture, intent_status, test_options,
};

async fn start_error(options: Options) -> String {
    Simulator::start(options).await.err().expect("start should fail").to_string()
}

#[tokio::test]
async fn acknowledged_state_survives_restart() {
    let fixture = SimulatorFixture::new().await;
    let client = fixture.client();
    let id = authorize_and_capture(&client, "pm_card_visa").await;
    let refund = client.post_ok("/v1/refunds", &[("payment_intent", &id)]).await;
    let original_response =
        client.with_idempotency_key("order-1").post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    let pending_intent = authorize(&client, "pm_card_authenticationRequired").await.assert_status(200);
    let authorized = authorize(&client, "pm_card_visa").await.assert_status(200);
    let audit_before_restart = serde_json::to_value(fixture.simulator.audit()).expect("serialize audit");
    let events = client.get_ok("/v1/events?limit=100").await.text;

    let fixture = fixture.restart().await;
    let client = fixture.client();
    assert_eq!(
        serde_json::to_value(fixture.simulator.audit()).expect("serialize audit"),
        audit_before_restart
    );
    assert_eq!(client.get_ok("/v1/events?limit=100").await.text, events);
    client
        .post("/v1/refunds", &[("charge", refund.str_at("/charge"))])
        .await
        .assert_error(400, "charge_already_refunded");
    let replayed = client.with_idempotency_key("order-1").post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert_eq!(
        (replayed.text.as_str(), replayed.header("idempotent-replayed")),
        (original_response.text.as_str(), Some("true"))
    );
    let new_intent = client.post_ok("/v1/payment_intents", INTENT_PARAMS).await;
    assert!(
        !audit_before_restart.to_string().contains(new_intent.str_at("/id")),
        "ids must not be reused after a restart"
    );
    let old_url = pending_intent.str_at("/next_action/use_stripe_sdk/stripe_js");
    let path = old_url.split_once("/redirect").expect("URL contains /redirect").1;
    fixture.client_with_key("").post_ok(&format!("/redirect{path}"), &[("outcome", "succeed")]).await;
    fixture.advance_secs(8 * 24 * 60 * 60);
    let expired = client.get_ok(&format!("/v1/payment_intents/{}", authorized.str_at("/id"))).await;
    assert_eq!(expired.str_at("/status"), "canceled", "timers should be rebuilt on replay");
}

/// `released.ledger` was written by an earlier release, which had no disputes or customers. It has a
/// tokenized card, a payment of 2000 with that card and a refund of 500.
#[tokio::test]
async fn ledger_of_earlier_release_opens_and_accepts_new_objects() {
    let directory = tempfile::tempdir().expect("create temp dir");
    fs::write(directory.path().join("ledger"), include_bytes!("released.ledger")).expect("write ledger");
    let simulator = Simulator::start(test_options(&directory)).await.expect("start simulator");
    let fixture = SimulatorFixture { simulator, directory };
    let client = fixture.client();
    let charges = client.get_ok("/v1/charges").await;
    assert_eq!(charges.int_at("/data/0/amount_refunded"), 500);
    assert_eq!(charges.body["data"][0]["disputed"], false);
    let (intent, card) = (charges.str_at("/data/0/payment_intent"), charges.str_at("/data/0/payment_method"));
    let customer = client.post_ok("/v1/customers", &[]).await.id();
    client.post_ok(&format!("/v1/payment_methods/{card}/attach"), &[("customer", &customer)]).await;
    let token =
        client.post_ok("/v1/test_helpers/confirmation_tokens", &[("payment_method", card)]).await.id();
    client.post_ok(&format!("/_simulator/payment_intents/{intent}/dispute"), &[]).await;

    let fixture = fixture.restart().await;
    let client = fixture.client();
    client.get_ok(&format!("/v1/customers/{customer}")).await;
    let token = client.get_ok(&format!("/v1/confirmation_tokens/{token}")).await;
    assert_eq!(token.str_at("/payment_method_preview/customer"), customer);
    client.post("/v1/refunds", &[("payment_intent", intent)]).await.assert_error(400, "charge_disputed");
}

#[tokio::test]
async fn torn_tail_is_truncated() {
    let fixture = SimulatorFixture::new().await;
    let id = authorize_and_capture(&fixture.client(), "pm_card_visa").await;
    let SimulatorFixture { simulator, directory } = fixture;
    simulator.shutdown().await;
    let path = directory.path().join("ledger");
    let original = fs::read(&path).expect("read ledger");
    // Append bytes that are not a valid frame: a fragment from the start of the ledger, then unrelated text.
    for torn_tail in [&original[7..19], b"half a frame"] {
        fs::write(&path, [&original[..], torn_tail].concat()).expect("write ledger");
        let simulator = Simulator::start(test_options(&directory)).await.expect("start simulator");
        let client = TestClient::new(simulator.url(), "sk_test_flashsale_0001");
        assert_eq!(intent_status(&client, &id).await, "succeeded");
        simulator.shutdown().await;
        assert_eq!(fs::read(&path).expect("read ledger"), original, "torn tail should be truncated");
    }
    fs::write(&path, &original[..original.len() - 1]).expect("write ledger");
    let simulator = Simulator::start(test_options(&directory)).await.expect("start simulator");
    let client = TestClient::new(simulator.url(), "sk_test_flashsale_0001");
    assert_eq!(intent_status(&client, &id).await, "requires_capture");
    client.post_ok(&format!("/v1/payment_intents/{id}/capture"), &[]).await;
    simulator.shutdown().await;
}

#[tokio::test]
async fn corruption_before_tail_prevents_start() {
    let fixture = SimulatorFixture::new().await;
    authorize_and_capture(&fixture.client(), "pm_card_visa").await;
    let SimulatorFixture { simulator, directory } = fixture;
    simulator.shutdown().await;
    let path = directory.path().join("ledger");
    let original = fs::read(&path).expect("read ledger");
    for offset in [8, 12, 16, 24, 60] {
        let mut corrupted = original.clone();
        corrupted[offset] ^= 1;
        fs::write(&path, corrupted).expect("write ledger");
        let error = start_error(test_options(&directory)).await;
        assert!(error.contains("ledger is corrupt at byte 8"), "byte {offset}: {error}");
    }
    fs::write(&path, b"something else").expect("write ledger");
    let error = start_error(test_options(&directory)).await;
    assert!(error.contains("is not a ledger in a supported format"), "{error}");
}

#[tokio::test]
async fn startup_errors_name_the_cause() {
    let fixture = SimulatorFixture::new().await;
    authorize_and_capture(&fixture.client(), "pm_card_visa").await;
    let in_use = start_error(test_options(&fixture.directory)).await;
    assert!(in_use.contains("in use by another simulator"), "{in_use}");
    let bound_address = fixture.simulator.address;
    let directory = tempfile::tempdir().expect("create temp dir");
    let mut options_with_used_port = test_options(&directory);
    options_with_used_port.listen = bound_address;
    assert!(
        matches!(Simulator::start(options_with_used_port).await.err(), Some(Error::Listen { address, .. }) if address == bound_address)
    );
    let mut duplicate_accounts = test_options(&directory);
    duplicate_accounts.accounts = vec![Account::numbered(1), Account::numbered(1)];
    assert!(matches!(Simulator::start(duplicate_accounts).await.err(), Some(Error::InvalidOptions(_))));
    let SimulatorFixture { simulator, directory } = fixture;
    simulator.shutdown().await;
    let mut missing_account = test_options(&directory);
    missing_account.accounts = vec![Account::numbered(2)];
    let error = start_error(missing_account).await;
    assert!(error.contains("acct_1flashsale0001"), "{error}");
}
