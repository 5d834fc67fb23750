//! The actions of a chaos test that changes paid orders. Each checkout edits and pays a reservation. The
//! resulting order is then refunded, disputed or returned at random.

use std::time::Duration;

use cluster::{
    Api, ApiRequest, ApiResponse, CheckoutClient, Customer, LedgerIntent, NODE_IDS, Order,
    PaymentProviderSimulator, ProviderApi, ReservationAttempt, TestCard, TestRng, UNIT_PRICE_CENTS,
    let_time_pass, wait_until_some,
};
use serde_json::{Value, json};

use super::DROP_WEBHOOKS_EVERY_NTH_INTENT;
use super::verification::ActionCoverage;

pub(super) const QUANTITY_MAX: u64 = 4;
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(90);
/// Upper bound of the random pause before an action. The test kills a shard's leader in each round, and the
/// pauses spread the actions before and after that kill.
const PAUSE_MS_MAX: u64 = 700;
const PARTIAL_REFUND_AMOUNT: u64 = 300;

/// The lists of cards that a buyer can have. The buyer tries the cards in order.
const CARD_SEQUENCES: [&[TestCard]; 5] = [
    &[TestCard::GOOD],
    &[TestCard::GOOD],
    &[TestCard::AUTH_SUCCEEDS],
    &[TestCard::INSUFFICIENT_FUNDS, TestCard::GOOD],
    &[TestCard::AUTH_CANCELLED, TestCard::GOOD],
];

#[derive(Clone, Copy, Debug)]
enum OrderChange {
    /// A refund in the payment provider's dashboard, of the given amount or else of all that remains.
    DashboardRefund(Option<u64>),
    PartialRefund,
    /// A refund of the remaining amount through the API, with restocking.
    RefundRemainder,
    /// A partial refund in the dashboard at the same time as [`OrderChange::RefundRemainder`].
    RacingRefunds,
    /// Opens a dispute. It is then won (`Some(true)`), lost (`Some(false)`) or left open (`None`).
    Dispute(Option<bool>),
    ReturnUnits,
}

const ORDER_CHANGES: [OrderChange; 11] = [
    OrderChange::DashboardRefund(None),
    OrderChange::DashboardRefund(Some(PARTIAL_REFUND_AMOUNT)),
    OrderChange::PartialRefund,
    OrderChange::RefundRemainder,
    OrderChange::RacingRefunds,
    OrderChange::Dispute(None),
    OrderChange::Dispute(Some(true)),
    OrderChange::Dispute(Some(false)),
    OrderChange::ReturnUnits,
    OrderChange::ReturnUnits,
    OrderChange::RacingRefunds,
];

/// A paid order, and what the cluster acknowledged about it.
#[derive(Debug)]
pub(super) struct PaidOrder {
    number: usize,
    pub(super) checkout_record: ReservationAttempt,
    pub(super) order_id: String,
    pub(super) payment_id: String,
    pub(super) quantity: u64,
    pub(super) total_cents: u64,
    /// Number of units in the accepted returns.
    pub(super) returned_units: u64,
    /// Id and initial amount of each accepted [`OrderChange::RefundRemainder`] refund.
    pub(super) restocking_refunds: Vec<(String, Value)>,
}

pub(super) struct OrderWorkload<'a> {
    pub(super) api: Api,
    pub(super) checkout: CheckoutClient,
    pub(super) provider_dashboard: ProviderApi,
    pub(super) provider: &'a PaymentProviderSimulator,
    pub(super) products: &'a [String],
    pub(super) seed: u64,
    pub(super) coverage: ActionCoverage,
}

impl OrderWorkload<'_> {
    /// Reserves one unit, edits the hold at random, pays it and waits for the capture.
    pub(super) async fn check_out(&self, number: usize) -> PaidOrder {
        let mut rng = TestRng::new(self.seed, (1 << 32) + number as u64);
        let customer = Customer::new(&self.products[number % self.products.len()], number, &[]);
        let_time_pass(Duration::from_millis(rng.next_below(PAUSE_MS_MAX))).await;
        let mut checkout_record = self.checkout.run(&customer, number as u64).await;
        let reservation = checkout_record
            .reservation()
            .unwrap_or_else(|| panic!("no hold: {checkout_record:?}"))
            .to_owned();
        let (quantity, total_cents) = self.edit_hold(&reservation, &customer.buyer, &mut rng).await;
        let customer = Customer { cards: rng.pick(&CARD_SEQUENCES).to_vec(), ..customer };
        checkout_record.hold_state = self.checkout.pay(&customer, &reservation, &mut rng).await;
        let order_id = checkout_record
            .order()
            .unwrap_or_else(|| panic!("not paid: {customer:?}, {checkout_record:?}"))
            .to_owned();
        self.coverage.add("abandoned challenges", u64::from(customer.cards[0].cancels_challenge));
        let request = ApiRequest::get(format!("/v1/orders/{order_id}")).with_admin_token();
        let captured = wait_until_some("the order is captured", CAPTURE_TIMEOUT, || async {
            let view = Order::from_json(&self.api.call(1, &request).await.body);
            if view.capture_status == "captured" {
                return Some(view);
            }
            let_time_pass(Duration::from_millis(100)).await;
            None
        });
        let payment_id = captured.await.payment_id;
        PaidOrder {
            number,
            checkout_record,
            order_id,
            payment_id,
            quantity,
            total_cents,
            returned_units: 0,
            restocking_refunds: Vec::new(),
        }
    }

    /// Lets the buyer, the shop, both or neither edit a hold. Returns its quantity and total.
    async fn edit_hold(&self, reservation: &str, buyer: &str, rng: &mut TestRng) -> (u64, u64) {
        let (mut quantity, mut charges_total) = (1, 0);
        if rng.next_below(2) == 0 {
            quantity = 2 + rng.next_below(QUANTITY_MAX - 1);
            let request =
                cluster::edit_reservation_request(reservation, json!({ "quantity": quantity })).buyer(buyer);
            self.send(&request.idempotency_key("edit"), rng, &[200]).await;
            self.coverage.add("edits by the buyer", 1);
        }
        if rng.next_below(2) == 0 {
            (quantity, charges_total) = (1 + rng.next_below(QUANTITY_MAX), rng.next_below(900));
            let charges = json!([{ "type": "shipping", "amount": charges_total + 100 }, { "type": "discount", "amount": -100 }]);
            let request = cluster::edit_reservation_request(
                reservation,
                json!({ "quantity": quantity, "charges": charges }),
            );
            self.send(&request.with_service_token(), rng, &[200]).await;
            self.coverage.add("edits by the shop", 1);
        }
        (quantity, quantity * UNIT_PRICE_CENTS + charges_total)
    }

    /// Makes one to three changes to the order. The order's number selects the first change from
    /// [`ORDER_CHANGES`], so that even a short run covers every kind.
    pub(super) async fn change_order(&self, mut paid_order: PaidOrder, intent: &LedgerIntent) -> PaidOrder {
        let mut rng = TestRng::new(self.seed, (2 << 32) + paid_order.number as u64);
        for step in 0..=rng.next_below(3) {
            let change = if step == 0 {
                ORDER_CHANGES[paid_order.number % ORDER_CHANGES.len()]
            } else {
                rng.pick(&ORDER_CHANGES)
            };
            let idempotency_key = format!("{}-{step}", paid_order.order_id);
            let_time_pass(Duration::from_millis(rng.next_below(PAUSE_MS_MAX))).await;
            match change {
                OrderChange::DashboardRefund(amount) => self.refund_in_dashboard(intent, amount).await,
                OrderChange::PartialRefund => {
                    let request = cluster::refund_request(
                        &paid_order.order_id,
                        &idempotency_key,
                        json!({ "amount": PARTIAL_REFUND_AMOUNT }),
                    );
                    self.send(&request, &mut rng, &[202, 400, 409]).await;
                }
                OrderChange::RefundRemainder => {
                    self.refund_remainder(&mut paid_order, &idempotency_key, &mut rng).await
                }
                OrderChange::RacingRefunds => {
                    let in_dashboard = self.refund_in_dashboard(intent, Some(PARTIAL_REFUND_AMOUNT));
                    tokio::join!(
                        in_dashboard,
                        self.refund_remainder(&mut paid_order, &idempotency_key, &mut rng)
                    );
                }
                OrderChange::Dispute(is_won) => self.dispute(intent, is_won, &mut rng).await,
                OrderChange::ReturnUnits => {
                    self.return_units(&mut paid_order, &idempotency_key, &mut rng).await
                }
            }
        }
        paid_order
    }

    /// Refunds directly at the provider, which refuses if too little is left to refund or if the payment is
    /// disputed.
    async fn refund_in_dashboard(&self, intent: &LedgerIntent, amount: Option<u64>) {
        let response = self.provider_dashboard.refund(intent, amount).await;
        assert!(matches!(response.status, 200 | 400), "{response:?}");
        let is_silent =
            response.status == 200 && intent.sequence_number.is_multiple_of(DROP_WEBHOOKS_EVERY_NTH_INTENT);
        self.coverage.add("dashboard refunds without any webhook", u64::from(is_silent));
    }

    async fn refund_remainder(&self, paid_order: &mut PaidOrder, idempotency_key: &str, rng: &mut TestRng) {
        let request =
            cluster::refund_request(&paid_order.order_id, idempotency_key, json!({ "restock": true }));
        // If an earlier refund has restocked the order, `restock` is refused with 400.
        let allowed: &[u16] =
            if paid_order.restocking_refunds.is_empty() { &[202, 409] } else { &[202, 400, 409] };
        let response = self.send(&request, rng, allowed).await;
        if response.is_success() {
            paid_order
                .restocking_refunds
                .push((response.str_field("id").to_owned(), response.body["amount"].clone()));
        }
    }

    async fn dispute(&self, intent: &LedgerIntent, is_won: Option<bool>, rng: &mut TestRng) {
        let opened = self.provider_dashboard.open_dispute(intent).await;
        assert!(matches!(opened.status, 200 | 400), "{opened:?}");
        if let (200, Some(is_won)) = (opened.status, is_won) {
            let_time_pass(Duration::from_millis(rng.next_below(PAUSE_MS_MAX))).await;
            self.provider_dashboard.decide_dispute(intent, opened.str_at("/id"), is_won).await;
        }
    }

    async fn return_units(&self, paid_order: &mut PaidOrder, idempotency_key: &str, rng: &mut TestRng) {
        let quantity = 1 + rng.next_below(paid_order.quantity);
        let allowed: &[u16] = match (
            paid_order.returned_units + quantity <= paid_order.quantity,
            &paid_order.restocking_refunds[..],
        ) {
            (false, _) => &[400],
            (true, []) => &[201],
            // An earlier refund with `restock` may have put the units back on sale already.
            (true, _) => &[201, 400],
        };
        if self
            .send(
                &cluster::return_units_request(&paid_order.order_id, idempotency_key, quantity),
                rng,
                allowed,
            )
            .await
            .is_success()
        {
            paid_order.returned_units += quantity;
            self.coverage.add("returns", 1);
        }
    }

    /// Sends a request to a random node, and asserts that the response has one of the `allowed_statuses`.
    async fn send(&self, request: &ApiRequest, rng: &mut TestRng, allowed_statuses: &[u16]) -> ApiResponse {
        let response = self.api.call(rng.pick(&NODE_IDS), request).await;
        assert!(
            allowed_statuses.contains(&response.status),
            "expected {allowed_statuses:?} for {request:?}: {response:?}"
        );
        response
    }
}
