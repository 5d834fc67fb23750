//! With `outbound.proxy`, provider calls and webhooks go through the proxy.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use cluster::{Card, CardSale, Customer, HoldState, PRODUCT, Settings, until};
use tokio::net::TcpListener;

/// Serves `app` on a free port and returns the address.
async fn serve(app: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    drop(tokio::spawn(axum::serve(listener, app).into_future()));
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_calls_and_webhooks_use_the_proxy() {
    let paths = Arc::<Mutex<Vec<String>>>::default();
    let (forwarded, client) = (Arc::clone(&paths), cluster::http_client_builder().build().expect("a client"));
    let forward = async move |method: Method, uri: Uri, mut headers: HeaderMap, body: Bytes| {
        // `shop:password` in Base64.
        assert_eq!(headers.remove("proxy-authorization").expect("credentials"), "Basic c2hvcDpwYXNzd29yZA==");
        let response = client.request(method, uri.to_string()).headers(headers).body(body).send().await;
        forwarded.lock().expect("lock is not poisoned").push(uri.path().to_owned());
        axum::http::Response::from(response.expect("the target is reachable"))
    };
    let proxy = serve(Router::new().fallback(forward)).await;
    let shop = serve(Router::new().fallback(async || StatusCode::NO_CONTENT)).await;
    let settings = Settings {
        proxy: Some(format!("http://shop:password@{proxy}")),
        webhook: Some(format!("http://{shop}/events")),
        ..Settings::with_provider()
    };
    let sale = CardSale::start_with(settings, 1, |_| String::new()).await;

    let records = sale.checkout.run_all(vec![Customer::new(PRODUCT, 0, &[Card::GOOD])], 1).await;
    assert!(matches!(records[0].hold_state, HoldState::Paid { .. }));
    for path in ["/v1/payment_intents", "/events"] {
        let is_forwarded =
            async || paths.lock().expect("lock is not poisoned").iter().any(|seen| seen == path);
        until(&format!("the proxy forwards {path}"), Duration::from_secs(30), is_forwarded).await;
    }
}
