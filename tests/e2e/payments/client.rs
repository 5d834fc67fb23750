//! The HTTP client that the payment tests use to send buyer and admin requests.

use std::time::Duration;

use cluster::{ApiRequest, ApiResponse, Cluster, PRODUCT_ID, ReservationRequest, wait_until_some};
use serde_json::{Value, json};

/// Time limit for a payment without injected faults.
pub(crate) const PAYMENT_WAIT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
pub(crate) struct ShopClient<'c> {
    pub(crate) cluster: &'c Cluster,
}

impl ShopClient<'_> {
    /// Sends a request. Retries on each node in turn until it gets a response other than 503 or 504.
    pub(crate) async fn send(&self, request: &ApiRequest) -> ApiResponse {
        self.cluster.api.call(1, request).await
    }

    /// Reserves one unit and returns the reservation's id.
    pub(crate) async fn reserve(&self, buyer: &str, product: &str) -> String {
        let held = self
            .send(&ReservationRequest::new(product, buyer, format!("hold-{product}")).to_api_request())
            .await;
        assert_eq!((held.status, held.str_field("status")), (201, "held"), "{held:?}");
        held.str_field("id").to_owned()
    }

    /// Starts a card payment for a reservation.
    pub(crate) async fn pay(
        &self,
        buyer: &str,
        reservation: &str,
        idempotency_key: &str,
        card: &str,
    ) -> ApiResponse {
        self.send(&cluster::pay_request(reservation, buyer, idempotency_key, card)).await
    }

    /// Returns a reservation as its buyer sees it.
    pub(crate) async fn get_reservation(&self, buyer: &str, reservation: &str) -> Value {
        let request = ApiRequest::get(format!("/v1/reservations/{reservation}")).buyer(buyer);
        self.send(&request).await.body
    }

    /// Waits until a reservation satisfies `condition`, and returns it.
    pub(crate) async fn wait_for_reservation(
        &self,
        buyer: &str,
        reservation: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Value {
        wait_until_some(
            &format!("reservation {reservation} of {buyer} reaches the expected state"),
            PAYMENT_WAIT_TIMEOUT,
            || async {
                let view = self.get_reservation(buyer, reservation).await;
                condition(&view).then_some(view)
            },
        )
        .await
    }

    /// Returns the state that a refused request must not change: the reservation, the product and the
    /// `payments` section of the cluster's audit report.
    pub(crate) async fn observable_state(&self, buyer: &str, reservation: &str) -> Value {
        let admin_get = |path: String| ApiRequest::get(path).with_admin_token();
        let product = self.send(&admin_get(format!("/v1/products/{PRODUCT_ID}"))).await.body;
        let audit = self.cluster.api.fetch_audit(1).await.expect("node responds");
        let mut state = [self.get_reservation(buyer, reservation).await, product, audit["payments"].clone()];
        for object in state.iter_mut().filter_map(Value::as_object_mut) {
            // This URL contains a signed token that differs on every read, so it cannot be compared.
            object.remove("stream_url");
        }
        json!(state)
    }
}

/// Asserts that a response has this status and problem code.
#[track_caller]
pub(crate) fn assert_refused(response: &ApiResponse, status: u16, code: &str) {
    assert_eq!((response.status, response.str_field("code")), (status, code), "{response:?}");
}
