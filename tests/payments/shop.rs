//! HTTP client for single buyer and admin requests.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::sale::PRODUCT;
use cluster::{ADMIN, Answer, Cluster, Errand, until_some};

/// Time limit for a payment without injected faults.
pub(crate) const SOON: Duration = Duration::from_secs(30);

/// A client for a test cluster.
#[derive(Clone, Copy)]
pub(crate) struct Shop<'c> {
    pub(crate) cluster: &'c Cluster,
}

impl Shop<'_> {
    /// Sends a request, retrying on any node until the response is definite.
    pub(crate) async fn ask(&self, errand: &Errand) -> Answer {
        self.cluster.api.settle(1, errand).await.answer.expect("definite response")
    }

    /// Reserves one unit and returns the reservation's id.
    pub(crate) async fn holds(&self, buyer: &str, product: &str) -> String {
        let path = format!("/v1/products/{product}/reservations");
        let errand = Errand::new(Method::POST, path).by(buyer).key(format!("hold-{product}"));
        let held = self.ask(&errand.body(json!({ "quantity": 1 }))).await;
        assert_eq!((held.status, held.text("status")), (201, "held"), "{held:?}");
        held.text("id").to_owned()
    }

    /// Starts a card payment for a reservation.
    pub(crate) async fn pays(&self, buyer: &str, reservation: &str, key: &str, card: &str) -> Answer {
        self.ask(&payment(buyer, reservation, key, card)).await
    }

    /// Returns a reservation as its buyer sees it.
    pub(crate) async fn seen(&self, buyer: &str, reservation: &str) -> Value {
        let errand = Errand::new(Method::GET, format!("/v1/reservations/{reservation}")).by(buyer);
        self.ask(&errand).await.body
    }

    /// Waits until a reservation satisfies `condition`, and returns it.
    pub(crate) async fn becomes(
        &self,
        buyer: &str,
        reservation: &str,
        is_so: impl Fn(&Value) -> bool,
    ) -> Value {
        until_some(
            &format!("reservation {reservation} of {buyer} reaches the expected state"),
            SOON,
            || async {
                let seen = self.seen(buyer, reservation).await;
                is_so(&seen).then_some(seen)
            },
        )
        .await
    }

    /// Returns the reservation, the product and the audit's payment summary, which a refusal must not change.
    pub(crate) async fn state(&self, buyer: &str, reservation: &str) -> Value {
        let read = |path: String| Errand::new(Method::GET, path).token(ADMIN);
        let product = self.ask(&read(format!("/v1/products/{PRODUCT}"))).await.body;
        let audit = self.cluster.api.audit(1).await.expect("node responds");
        let mut state = [self.seen(buyer, reservation).await, product, audit["payments"].clone()];
        for object in state.iter_mut().filter_map(Value::as_object_mut) {
            // The URL contains a ticket that differs on every read.
            object.remove("stream_url");
        }
        json!(state)
    }
}

/// Builds an idempotent payment request.
pub(crate) fn payment(buyer: &str, reservation: &str, key: &str, card: &str) -> Errand {
    let path = format!("/v1/reservations/{reservation}/payment");
    Errand::new(Method::POST, path).by(buyer).key(key).body(json!({ "payment_method": card }))
}

/// Asserts that a response has this status and problem code.
#[track_caller]
pub(crate) fn assert_refused(answer: &Answer, status: u16, code: &str) {
    assert_eq!((answer.status, answer.text("code")), (status, code), "{answer:?}");
}
