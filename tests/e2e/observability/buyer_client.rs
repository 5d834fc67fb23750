//! An HTTP client that acts as a buyer and can send extra headers, such as a request id or a trace context.

use std::time::Duration;

use cluster::{Cluster, http_client_builder, wait_until_some};
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A buyer that sends all requests to one node.
pub(crate) struct BuyerClient {
    http: reqwest::Client,
    base_url: String,
    buyer_id: &'static str,
    extra_headers: Vec<(&'static str, String)>,
}

impl BuyerClient {
    pub(crate) fn new(cluster: &Cluster, node: u64, buyer_id: &'static str) -> BuyerClient {
        let http = http_client_builder().timeout(TIMEOUT).build().expect("build HTTP client");
        BuyerClient {
            http,
            base_url: format!("http://{}", cluster.ports.http_address(node)),
            buyer_id,
            extra_headers: Vec::new(),
        }
    }

    /// Adds a header to every later request.
    pub(crate) fn with_header(mut self, header: &'static str, value: &str) -> BuyerClient {
        self.extra_headers.push((header, value.to_owned()));
        self
    }

    /// Sends a request and returns the response body and request id. Retries on 503, which guarantees that
    /// the request had no effect.
    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<Value>) -> (Value, String) {
        let mut request =
            self.http.request(method, format!("{}{path}", self.base_url)).header("Buyer-Id", self.buyer_id);
        for (name, value) in &self.extra_headers {
            request = request.header(*name, value);
        }
        if let Some(body) = body {
            request = request.header("Idempotency-Key", path).json(&body);
        }
        let response = wait_until_some(path, TIMEOUT, || async {
            let request = request.try_clone().expect("request body is cloneable");
            let response = request.send().await.expect("node responds");
            (response.status() != StatusCode::SERVICE_UNAVAILABLE).then_some(response)
        });
        let response = response.await;
        let request_id = response.headers()["x-request-id"].to_str().expect("valid UTF-8").to_owned();
        let status = response.status();
        let body = response.json().await.expect("valid JSON");
        assert!(status.is_success(), "{status}: {body}");
        (body, request_id)
    }

    /// Reserves one unit, starts a card payment and returns the reservation's path.
    pub(crate) async fn buy(&self, product: &str, card: &str) -> String {
        let body = json!({ "quantity": 1 });
        let (reservation, _) =
            self.send(Method::POST, &format!("/v1/products/{product}/reservations"), Some(body)).await;
        let path = format!("/v1/reservations/{}", reservation["id"].as_str().expect("valid id"));
        self.send(Method::POST, &format!("{path}/payment"), Some(json!({ "payment_method": card }))).await;
        path
    }

    /// Waits until a reservation satisfies `condition`, and returns it.
    pub(crate) async fn wait_for_reservation(&self, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait_until_some(path, TIMEOUT, || async {
            let (reservation, _) = self.send(Method::GET, path, None).await;
            condition(&reservation).then_some(reservation)
        })
        .await
    }
}
