//! Tests that request log lines carry the request id, and that no secret is logged at any level.

use cluster::{ADMIN_TOKEN, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, Product, TestCard};
use reqwest::Method;
use simulator::Account;

use crate::e2e::observability::buyer_client::BuyerClient;

/// Turns on verbose logging in every crate that handles a payment, so that a logged secret would show up.
const LOG_FILTER: &str = "flashsale=trace,gateway=trace,payment=trace,node::jobs::payments=trace,node=debug,raft=debug,hyper=trace,\
    hyper_util=trace,hyper_rustls=trace,reqwest=trace,rustls=trace";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_have_request_ids_and_no_secrets() {
    let mut cluster = Cluster::prepare(ClusterSettings {
        extra_log_filter: Some(LOG_FILTER),
        ..ClusterSettings::with_payment_provider()
    });
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    cluster.start_all().await;
    cluster.api.put_product(&Product::new("shoe", 10).with_provider_payment()).await;

    let admin_client =
        BuyerClient::new(&cluster, 1, "alice").with_header("Authorization", &format!("Bearer {ADMIN_TOKEN}"));
    let paid_reservation_path =
        admin_client.with_header("X-Request-Id", "cart-77").buy("shoe", TestCard::GOOD.payment_method).await;
    let alice = BuyerClient::new(&cluster, 2, "alice");
    alice.wait_for_reservation(&paid_reservation_path, |reservation| reservation["status"] == "paid").await;
    let bob = BuyerClient::new(&cluster, 3, "bob");
    let challenged_reservation_path = bob.buy("shoe", TestCard::AUTH_ABANDONED.payment_method).await;
    let challenged_reservation = bob
        .wait_for_reservation(&challenged_reservation_path, |reservation| {
            reservation["payment"]["next_action"].is_object()
        })
        .await;
    let (_, request_id) = bob.send(Method::GET, "/v1/payment-config", None).await;

    cluster.node(1).wait_for_log("request_id=cart-77").await;
    cluster.node(3).wait_for_log(&format!("request_id={request_id}")).await;
    let logs: Vec<String> = NODE_IDS
        .map(|node| std::fs::read_to_string(&cluster.node(node).log_path).expect("read log file"))
        .into();
    let all_logs = logs.concat();
    assert!(logs[0].lines().any(|line| line.contains("path=\"/v1/products/shoe/reservations\"")
        && line.contains(&format!("made=\"{paid_reservation_path}\""))
        && line.ends_with(" request_id=cart-77")));
    assert!(logs[2].lines().any(
        |line| line.contains("request answered") && line.ends_with(&format!(" request_id={request_id}"))
    ));

    let client_secret = &challenged_reservation["payment"]["next_action"]["use_stripe_sdk"]["client_secret"];
    let client_secret =
        client_secret.as_str().or(challenged_reservation["payment"]["next_action"]["client_secret"].as_str());
    let mut secrets =
        vec![ADMIN_TOKEN.to_owned(), client_secret.expect("action has a client secret").to_owned()];
    for number in 1..=4 {
        let account = Account::numbered(number);
        secrets.extend([provider.webhook_secret(&account.id).to_owned(), account.secret_key]);
    }
    secrets.extend([TestCard::GOOD, TestCard::AUTH_ABANDONED].map(|card| card.payment_method.to_owned()));
    for secret in secrets {
        let line = all_logs.lines().find(|line| line.contains(&secret));
        assert_eq!(line, None, "{secret} is in a log");
    }
}
