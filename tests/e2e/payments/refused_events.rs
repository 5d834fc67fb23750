//! Tests payment provider webhooks that are forged, oversized or about unknown payments. Each must get the
//! expected HTTP status and change nothing.

use std::time::Duration;

use cluster::{
    ApiRequest, CardPaymentFixture, Cluster, PRODUCT_ID, PROVIDER_WEBHOOK_PATH, PaymentProviderSimulator,
    TestCard, http_client_builder, provider_event_body, stripe_signature,
};
use serde_json::{Value, json};

use crate::e2e::payments::client::ShopClient;

/// A well-formed id of a reservation that does not exist.
const UNKNOWN_RESERVATION: &str = "0193a0c0-7000-7a3b-8000-3f0c5a1d2e4f";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_and_invalid_events_change_nothing() {
    let CardPaymentFixture { cluster, payment_simulator, .. } = CardPaymentFixture::start(2, "").await;
    let client = ShopClient { cluster: &cluster };
    let reservation_id = client.reserve("alice", PRODUCT_ID).await;
    let state_before = client.observable_state("alice", &reservation_id).await;
    let intent =
        |metadata: Value| json!({ "object": "payment_intent", "id": "pi_unknown", "metadata": metadata });
    for (number, object) in [
        intent(json!({})),
        intent(json!({ "reservation": "of another shop" })),
        intent(json!({ "reservation": UNKNOWN_RESERVATION })),
        // This reservation exists, but has no payment.
        intent(json!({ "reservation": reservation_id })),
    ]
    .into_iter()
    .enumerate()
    {
        let event = provider_event_body(&format!("evt_{number}"), "payment_intent.succeeded", &object);
        let response = post_event(
            &cluster,
            &stripe_signature(webhook_secret(&payment_simulator), &event, Duration::ZERO),
            event.clone(),
        )
        .await;
        assert_eq!(response, (200, String::new()), "{event}");
        assert_eq!(webhook_count(&cluster, "unknown").await, number as u64 + 1, "{event}");
    }
    let forged = provider_event_body(
        "evt_forged",
        "payment_intent.succeeded",
        &intent(json!({ "reservation": reservation_id })),
    );
    let (status, problem) =
        post_event(&cluster, &stripe_signature("whsec_guessed", &forged, Duration::ZERO), forged).await;
    assert!(status == 400 && problem.contains("\"invalid_request\""), "{status} {problem}");
    let oversized = " ".repeat(300_000);
    let (status, problem) = post_event(
        &cluster,
        &stripe_signature(webhook_secret(&payment_simulator), &oversized, Duration::ZERO),
        oversized,
    )
    .await;
    assert!(status == 413 && problem.contains("\"invalid_request\""), "{status} {problem}");
    assert_eq!((webhook_count(&cluster, "refused").await, webhook_count(&cluster, "taken").await), (2, 0));

    assert_eq!(client.observable_state("alice", &reservation_id).await, state_before);
    assert_eq!(client.send(&ApiRequest::get("/v1/orders").with_admin_token()).await.body["data"], json!([]));
    assert_eq!(
        client.pay("alice", &reservation_id, "card", TestCard::GOOD.payment_method).await.status,
        202,
        "the hold should still be payable"
    );
    client
        .wait_for_reservation("alice", &reservation_id, |reservation| reservation["status"] == "paid")
        .await;
    payment_simulator.wait_until_settled().await;
}

/// Returns the webhook signing secret of the first simulated Stripe account. Its events go to node 1.
fn webhook_secret(payment_simulator: &PaymentProviderSimulator) -> &str {
    payment_simulator.webhook_secret(&simulator::Account::numbered(1).id)
}

async fn post_event(cluster: &Cluster, signature: &str, event: String) -> (u16, String) {
    let http = http_client_builder().build().expect("build HTTP client");
    let request = http.post(format!("http://{}{PROVIDER_WEBHOOK_PATH}", cluster.ports.http_address(1)));
    let response =
        request.header("Stripe-Signature", signature).body(event).send().await.expect("request succeeds");
    (response.status().as_u16(), response.text().await.expect("read response body"))
}

async fn webhook_count(cluster: &Cluster, outcome: &str) -> u64 {
    let label = format!("outcome=\"{outcome}\"");
    cluster.api.metric_sum(1, "flashsale_webhooks_total", &label).await.expect("node responds")
}
