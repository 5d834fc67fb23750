//! HTTP client for single buyer and admin requests.

use std::time::Duration;

use cluster::{ADMIN_TOKEN, ApiRequest, ApiResponse, Cluster, until_some};
use reqwest::Method;
use serde_json::{Value, json};

use crate::payments::sale::PRODUCT;

/// Time limit for a payment without injected faults.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// A client for a test cluster.
#[derive(Clone, Copy)]
pub(crate) struct ShopClient<'c> {
    pub(crate) cluster: &'c Cluster,
}

impl ShopClient<'_> {
    /// Sends a request, retrying on any node until the response is definite.
    pub(crate) async fn send(&self, request: &ApiRequest) -> ApiResponse {
        self.cluster.api.send_with_retry(1, request).await.response.expect("definite response")
    }

    /// Reserves one unit and returns the reservation's id.
    pub(crate) async fn reserve(&self, buyer: &str, product: &str) -> String {
        let path = format!("/v1/products/{product}/reservations");
        let request = ApiRequest::new(Method::POST, path).buyer(buyer).key(format!("hold-{product}"));
        let held = self.send(&request.body(json!({ "quantity": 1 }))).await;
        assert_eq!((held.status, held.text("status")), (201, "held"), "{held:?}");
        held.text("id").to_owned()
    }

    /// Starts a card payment for a reservation.
    pub(crate) async fn pay(&self, buyer: &str, reservation: &str, key: &str, card: &str) -> ApiResponse {
        self.send(&payment_request(buyer, reservation, key, card)).await
    }

    /// Returns a reservation as its buyer sees it.
    pub(crate) async fn get_reservation(&self, buyer: &str, reservation: &str) -> Value {
        let request = ApiRequest::new(Method::GET, format!("/v1/reservations/{reservation}")).buyer(buyer);
        self.send(&request).await.body
    }

    /// Waits until a reservation satisfies `condition`, and returns it.
    pub(crate) async fn wait_for(
        &self,
        buyer: &str,
        reservation: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        until_some(
            &format!("reservation {reservation} of {buyer} reaches the expected state"),
            TIMEOUT,
            || async {
                let view = self.get_reservation(buyer, reservation).await;
                condition(&view).then_some(view)
            },
        )
        .await
    }

    /// Returns the reservation, the product and the audit's payment summary, which a refusal must not change.
    pub(crate) async fn state(&self, buyer: &str, reservation: &str) -> Value {
        let read = |path: String| ApiRequest::new(Method::GET, path).token(ADMIN_TOKEN);
        let product = self.send(&read(format!("/v1/products/{PRODUCT}"))).await.body;
        let audit = self.cluster.api.audit(1).await.expect("node responds");
        let mut state = [self.get_reservation(buyer, reservation).await, product, audit["payments"].clone()];
        for object in state.iter_mut().filter_map(Value::as_object_mut) {
            // The URL contains a ticket that differs on every read.
            object.remove("stream_url");
        }
        json!(state)
    }
}

/// Builds an idempotent payment request.
pub(crate) fn payment_request(buyer: &str, reservation: &str, key: &str, card: &str) -> ApiRequest {
    let path = format!("/v1/reservations/{reservation}/payment");
    ApiRequest::new(Method::POST, path).buyer(buyer).key(key).body(json!({ "payment_method": card }))
}

/// Asserts that a response has this status and problem code.
#[track_caller]
pub(crate) fn assert_refused(response: &ApiResponse, status: u16, code: &str) {
    assert_eq!((response.status, response.text("code")), (status, code), "{response:?}");
}
