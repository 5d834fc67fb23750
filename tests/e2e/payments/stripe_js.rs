//! Tests 3-D Secure without a `return_url`. Stripe.js runs the challenge inside the merchant's page. It needs
//! the publishable key, and the client secret from the reservation's `payment` field.

use std::time::Duration;

use cluster::{
    ApiRequest, ApiResponse, CardPaymentFixture, Cluster, ClusterSettings, NODE_IDS, PRODUCT_ID, ProviderApi,
    wait_until_some,
};
use reqwest::Method;
use serde_json::{Value, json};

const BUYER: &str = "alice";
const AUTHENTICATION_REQUIRED_CARD: &str = "pm_card_authenticationRequired";
const TIMEOUT: Duration = Duration::from_secs(30);
/// The most verbose log filter for flashsale's own crates.
const LOG_FILTER: &str = "flashsale=trace,gateway=trace,payment=trace,engine=trace,node=debug,raft=debug";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stripe_js_completes_authentication_in_page() {
    let settings =
        ClusterSettings { extra_log_filter: Some(LOG_FILTER), ..ClusterSettings::with_payment_provider() };
    let CardPaymentFixture { cluster, payment_simulator, .. } =
        CardPaymentFixture::start_with(settings, 2, |_| String::new()).await;
    let browser = ProviderApi::new(&cluster);
    let body = json!({ "quantity": 1, "payment_method": AUTHENTICATION_REQUIRED_CARD, "return_url": null });
    let purchase_response =
        send_as_buyer(&cluster, Method::POST, &format!("/v1/products/{PRODUCT_ID}/purchases"), Some(body))
            .await;
    assert_eq!(purchase_response.status, 202, "{purchase_response:?}");
    let path = format!("/v1/reservations/{}", purchase_response.str_field("id"));
    let awaiting_authentication = wait_for_reservation(&cluster, &path, |reservation| {
        reservation["payment"]["status"] == "requires_action"
    })
    .await;
    let action = &awaiting_authentication["payment"]["next_action"];
    assert_eq!(action["type"], "use_stripe_sdk", "{awaiting_authentication}");
    let client_secret = action["client_secret"].as_str().expect("action has a client secret").to_owned();
    check_secret_hidden(&cluster, &path, &client_secret).await;

    handle_next_action(&cluster, &browser, &client_secret).await;
    let paid = wait_for_reservation(&cluster, &path, |reservation| reservation["status"] == "paid").await;
    assert_eq!((&paid["payment"]["try"], &paid["payment"]["next_action"]), (&json!(1), &Value::Null));
    payment_simulator.wait_until_settled().await;
    assert_eq!(
        payment_simulator.ledger().iter().map(|intent| intent.captured_amount).collect::<Vec<_>>(),
        [1_000]
    );
    assert!(
        cluster.nodes.iter().all(|node| node.count_in_log(&client_secret) == 0),
        "a node logged the client secret"
    );
    assert!(
        cluster.nodes.iter().any(|node| node.count_in_log("payment") > 0),
        "payment logging should be enabled"
    );
}

/// Imitates `stripe.handleNextAction({ clientSecret })`, using only data available to the merchant's page.
async fn handle_next_action(cluster: &Cluster, browser: &ProviderApi, client_secret: &str) {
    let config = send_as_buyer(cluster, Method::GET, "/v1/payment-config", None).await;
    let publishable_key = config.str_field("publishable_key");
    let (intent, _) = client_secret.split_once("_secret_").expect("client secret starts with the intent id");
    let path = format!("/v1/payment_intents/{intent}?client_secret={client_secret}");
    let retrieved = browser.get(publishable_key, &path).await.assert_ok();
    assert_eq!(retrieved.str_at("/status"), "requires_action");
    browser
        .post(publishable_key, retrieved.str_at("/next_action/use_stripe_sdk/stripe_js"), "outcome=succeed")
        .await
        .assert_ok();
}

/// Checks on every node that admins see the type of the payment's `next_action`, but not the data needed to
/// complete that action.
async fn check_secret_hidden(cluster: &Cluster, path: &str, client_secret: &str) {
    for node in NODE_IDS {
        for path in [path, "/v1/reservations", &format!("/v1/products/{PRODUCT_ID}/reservations")] {
            let request = ApiRequest::get(path).with_admin_token();
            let description = format!("node {node} shows the pending action at {path}");
            let text = wait_until_some(&description, TIMEOUT, || async {
                let text = cluster.api.client.send_for_text(node, &request).await?;
                text.contains("use_stripe_sdk").then_some(text)
            })
            .await;
            assert!(
                !text.contains(client_secret) && !text.contains("stripe_js"),
                "node {node} {path}: {text}"
            );
        }
    }
}

async fn send_as_buyer(cluster: &Cluster, method: Method, path: &str, body: Option<Value>) -> ApiResponse {
    let request =
        ApiRequest { body, ..ApiRequest::new(method, path).buyer(BUYER).idempotency_key("only-one") };
    cluster.api.call(1, &request).await
}

async fn wait_for_reservation(cluster: &Cluster, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
    wait_until_some(path, TIMEOUT, || async {
        let reservation = send_as_buyer(cluster, Method::GET, path, None).await.body;
        condition(&reservation).then_some(reservation)
    })
    .await
}
