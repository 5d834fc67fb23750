//! Runs one buyer's session in a chaos test. The buyer either pays and possibly gets a refund, or abandons
//! the payment. An abandoned payment is polled until it ends.

use std::time::{Duration, SystemTime};

use cluster::{
    Api, ApiRequest, CheckoutClient, Customer, HoldState, NODE_IDS, ReservationAttempt, TestCard, TestRng,
    Timeline, UNIT_PRICE_CENTS, timestamp_field,
};
use serde_json::{Value, json};

/// Percentage of orders that are fully or partly refunded.
const REFUND_PERCENT: u64 = 30;
/// Interval at which an abandoned payment is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time allowed for an abandoned payment to end. A buyer has two minutes to pay. The cluster then cancels the
/// payment, and must retry the cancellation if the payment provider's responses are lost.
const ABANDONED_TIMEOUT: Duration = Duration::from_secs(420);

/// Result of a buyer's session.
#[derive(Clone, Debug)]
pub(crate) struct BuyerSession {
    pub(crate) checkout_record: ReservationAttempt,
    pub(crate) refund: Option<RequestedRefund>,
    pub(crate) abandoned_payment: Option<AbandonedPayment>,
}

/// A refund that the cluster accepted.
#[derive(Clone, Debug)]
pub(crate) struct RequestedRefund {
    pub(crate) id: String,
    /// Whether the units are restocked if the refund succeeds.
    pub(crate) restock: bool,
}

/// Observations of an abandoned payment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AbandonedPayment {
    /// Start of the last poll at which the payment could still be authorized.
    pub(crate) last_payable_at: SystemTime,
    /// Start of the last poll that returned `paying`.
    pub(crate) last_paying_at: SystemTime,
}

/// Runs buyer sessions against a cluster.
#[derive(Clone, Debug)]
pub(crate) struct SessionRunner {
    pub(crate) api: Api,
    pub(crate) checkout_client: CheckoutClient,
    pub(crate) timeline: Timeline,
    pub(crate) seed: u64,
}

impl SessionRunner {
    /// Runs a customer's checkout, then refunds the order with a probability of `REFUND_PERCENT`.
    pub(crate) async fn run(&self, customer: &Customer, customer_number: usize) -> BuyerSession {
        let mut rng = TestRng::new(self.seed, (2 << 32) + customer_number as u64);
        let checkout_record = self.checkout_client.run(customer, customer_number as u64).await;
        let refund = match &checkout_record.hold_state {
            // The test must include a refund that fails after its units were restocked. Few customers use the
            // card whose refunds fail, so refund every order that was paid with that card.
            HoldState::Paid { order } if last_card_is(customer, TestCard::REFUND_FAILS) => {
                self.request_refund(order, rng.pick(&NODE_IDS), None, true).await
            }
            HoldState::Paid { order } if rng.next_below(100) < REFUND_PERCENT => {
                let (amount, restock) = match rng.next_below(4) {
                    0 => (Some(UNIT_PRICE_CENTS / 4), false),
                    1 => (None, false),
                    _ => (None, true),
                };
                self.request_refund(order, rng.pick(&NODE_IDS), amount, restock).await
            }
            _ => None,
        };
        BuyerSession { checkout_record, refund, abandoned_payment: None }
    }

    /// Requests a refund through `node`, in full unless `amount` is given. Returns `None` if the node refuses
    /// the refund with 409.
    async fn request_refund(
        &self,
        order: &str,
        node: u64,
        amount: Option<u64>,
        restock: bool,
    ) -> Option<RequestedRefund> {
        let body = json!({ "amount": amount, "restock": restock });
        let response =
            self.api.call(node, &cluster::refund_request(order, &format!("refund-{order}"), body)).await;
        if response.status == 409 {
            self.timeline.record(format!("cannot refund {order}: {response:?}"));
            return None;
        }
        assert_eq!(response.status, 202, "{response:?}");
        Some(RequestedRefund { id: response.str_field("id").to_owned(), restock })
    }

    /// Polls the session's payment until it ends, if it was abandoned.
    pub(crate) async fn poll_if_abandoned(&self, mut session: BuyerSession) -> BuyerSession {
        let (HoldState::Paying, Some(reservation)) =
            (&session.checkout_record.hold_state, session.checkout_record.reservation())
        else {
            return session;
        };
        let poll_request =
            ApiRequest::get(format!("/v1/reservations/{reservation}")).buyer(&session.checkout_record.buyer);
        let started_at = SystemTime::now();
        let mut observed = AbandonedPayment { last_payable_at: started_at, last_paying_at: started_at };
        for node in NODE_IDS.into_iter().cycle() {
            let now = SystemTime::now();
            let Some(response) = self.api.send_with_retry(node, &poll_request).await.response else {
                continue;
            };
            if response.str_field("status") != "paying" {
                break;
            }
            let waited = now.duration_since(started_at).unwrap_or_default();
            assert!(waited < ABANDONED_TIMEOUT, "abandoned payment did not end: {response:?}");
            observed.last_paying_at = now;
            if is_payable(&response.body) {
                observed.last_payable_at = now;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        session.abandoned_payment = Some(observed);
        session
    }
}

/// Returns whether the customer's last card has the same payment method as `card`.
fn last_card_is(customer: &Customer, card: TestCard) -> bool {
    customer.cards.last().is_some_and(|last| last.payment_method == card.payment_method)
}

/// Returns whether the reservation's payment would still create an order if the card were authorized now.
fn is_payable(reservation: &Value) -> bool {
    let status = reservation["payment"]["status"].as_str();
    status.is_some_and(|status| matches!(status, "queued" | "processing" | "requires_action"))
}

/// Returns a reservation's authorization deadline and the deadline for releasing its units.
pub(crate) fn payment_deadlines(reservation: &Value) -> Option<(SystemTime, SystemTime)> {
    const PAYMENT_GRACE_PERIOD: Duration = Duration::from_secs(15 * 60);
    Some((
        timestamp_field(&reservation["payment"], "pay_by")?,
        timestamp_field(reservation, "expires_at")? + PAYMENT_GRACE_PERIOD,
    ))
}
