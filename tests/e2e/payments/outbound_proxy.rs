//! Tests the `outbound.proxy` setting. Calls to the payment provider and outgoing webhooks must go through
//! the proxy, unless their destination is a loopback address.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, Method, Uri};
use cluster::{CardPaymentFixture, ClusterSettings, Customer, HoldState, PRODUCT_ID, TestCard, wait_until};
use tokio::sync::watch;

use crate::e2e::payments::shared_cluster::serve_on_free_port;

/// Completes one purchase on a cluster that sends its webhooks to `shop_host`. Returns the destination hosts
/// of the requests that the proxy received.
async fn purchase_and_list_proxied_hosts(shop_host: &str) -> Vec<String> {
    let hosts = Arc::<Mutex<Vec<String>>>::default();
    let (proxied_hosts, client) =
        (Arc::clone(&hosts), cluster::http_client_builder().build().expect("a client"));
    let forward = async move |method: Method, uri: Uri, mut headers: HeaderMap, body: Bytes| {
        // `shop:password` in Base64.
        assert_eq!(headers.remove("proxy-authorization").expect("credentials"), "Basic c2hvcDpwYXNzd29yZA==");
        let host = uri.host().expect("an absolute URL");
        proxied_hosts.lock().expect("lock is not poisoned").push(host.to_owned());
        let request = client.request(method, uri.to_string().replacen(host, "127.0.0.1", 1));
        axum::http::Response::from(request.headers(headers).body(body).send().await.expect("a response"))
    };
    let proxy_port = serve_on_free_port(Router::new().fallback(forward)).await;
    let (delivered, has_delivered) = watch::channel(false);
    let shop_port =
        serve_on_free_port(Router::new().fallback(async move || delivered.send_modify(|flag| *flag = true)))
            .await;
    let settings = ClusterSettings {
        proxy_url: Some(format!("http://shop:password@127.0.0.1:{proxy_port}")),
        webhook_url: Some(format!("http://{shop_host}:{shop_port}/events")),
        ..ClusterSettings::with_payment_provider()
    };
    let sale = CardPaymentFixture::start_with(settings, 1, |_| String::new()).await;
    let checkout_record = sale.checkout_client.run(&Customer::new(PRODUCT_ID, 0, &[TestCard::GOOD]), 0).await;
    assert!(matches!(checkout_record.hold_state, HoldState::Paid { .. }));
    wait_until("the shop receives a webhook", Duration::from_secs(30), async || *has_delivered.borrow())
        .await;
    let mut hosts = hosts.lock().expect("lock is not poisoned").clone();
    hosts.sort();
    hosts.dedup();
    hosts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn remote_calls_use_the_proxy() {
    assert_eq!(purchase_and_list_proxied_hosts("shop.invalid").await, ["provider.invalid", "shop.invalid"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn loopback_calls_bypass_the_proxy() {
    assert_eq!(purchase_and_list_proxied_hosts("127.0.0.1").await, ["provider.invalid"]);
}
