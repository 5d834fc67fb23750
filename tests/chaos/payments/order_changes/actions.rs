//! What buyers, the shop, its staff and banks do to one hold and its order.

use std::time::Duration;

use cluster::{
    Api, ApiRequest, ApiResponse, AttemptRecord, Card, Checkout, Customer, Intent, NODES, Order, PRICE,
    ProviderApi, ProviderSimulator, TestRng, let_time_pass, until_some,
};
use serde_json::{Value, json};

use super::SILENT_INTENT_EVERY;
use super::outcome::Coverage;

pub(super) const QUANTITY_MAX: u64 = 4;
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(90);
/// Upper bound of the random pause before a change, which spreads the changes around a round's kill.
const PAUSE_MS_MAX: u64 = 700;
const PARTIAL_REFUND: u64 = 300;

/// The lists of cards that a buyer can have. The buyer tries the cards in order.
const WALLETS: [&[Card]; 5] = [
    &[Card::GOOD],
    &[Card::GOOD],
    &[Card::AUTH_SUCCEEDS],
    &[Card::INSUFFICIENT_FUNDS, Card::GOOD],
    &[Card::AUTH_CANCELLED, Card::GOOD],
];

#[derive(Clone, Copy, Debug)]
enum Change {
    DashboardRefund(Option<u64>),
    PartialRefund,
    /// A refund of the remaining amount through the API, with restocking.
    RefundRest,
    /// A partial refund in the dashboard at the same time as [`Change::RefundRest`].
    RacingRefunds,
    /// Opens a dispute. It is then won (`Some(true)`), lost (`Some(false)`) or left open (`None`).
    Dispute(Option<bool>),
    Return,
}

const CHANGES: [Change; 11] = [
    Change::DashboardRefund(None),
    Change::DashboardRefund(Some(PARTIAL_REFUND)),
    Change::PartialRefund,
    Change::RefundRest,
    Change::RacingRefunds,
    Change::Dispute(None),
    Change::Dispute(Some(true)),
    Change::Dispute(Some(false)),
    Change::Return,
    Change::Return,
    Change::RacingRefunds,
];

/// A paid order, and what the cluster acknowledged about it.
#[derive(Debug)]
pub(super) struct Sale {
    number: usize,
    pub(super) record: AttemptRecord,
    pub(super) order: String,
    pub(super) payment_id: String,
    pub(super) quantity: u64,
    pub(super) total: u64,
    /// Number of units in the accepted returns.
    pub(super) returned: u64,
    /// Id and initial amount of each accepted [`Change::RefundRest`] refund.
    pub(super) restocking_refunds: Vec<(String, Value)>,
}

pub(super) struct Shop<'a> {
    pub(super) api: Api,
    pub(super) checkout: Checkout,
    pub(super) dashboard: ProviderApi,
    pub(super) provider: &'a ProviderSimulator,
    pub(super) products: &'a [String],
    pub(super) seed: u64,
    pub(super) coverage: Coverage,
}

impl Shop<'_> {
    /// Reserves one unit, edits the hold at random, pays it and waits for the capture.
    pub(super) async fn check_out(&self, number: usize) -> Sale {
        let mut rng = TestRng::new(self.seed, (1 << 32) + number as u64);
        let customer = Customer::new(&self.products[number % self.products.len()], number, &[]);
        let_time_pass(Duration::from_millis(rng.below(PAUSE_MS_MAX))).await;
        let mut record = self.checkout.run(&customer, number as u64).await;
        let reservation = record.reservation().unwrap_or_else(|| panic!("no hold: {record:?}")).to_owned();
        let (quantity, total) = self.edit_hold(&reservation, &customer.buyer, &mut rng).await;
        let customer = Customer { cards: rng.pick(&WALLETS).to_vec(), ..customer };
        record.hold_state = self.checkout.pay(&customer, &reservation, &mut rng).await;
        let order = record.order().unwrap_or_else(|| panic!("not paid: {customer:?}, {record:?}")).to_owned();
        self.coverage.add("abandoned challenges", u64::from(customer.cards[0].cancels_challenge));
        let request = ApiRequest::get(format!("/v1/orders/{order}")).admin();
        let captured = until_some("the order is captured", CAPTURE_TIMEOUT, || async {
            let view = Order::from_json(&self.api.call(1, &request).await.body);
            if view.capture_status == "captured" {
                return Some(view);
            }
            let_time_pass(Duration::from_millis(100)).await;
            None
        });
        let payment_id = captured.await.payment_id;
        Sale {
            number,
            record,
            order,
            payment_id,
            quantity,
            total,
            returned: 0,
            restocking_refunds: Vec::new(),
        }
    }

    /// Lets the buyer, the shop, both or neither edit a hold. Returns its quantity and total.
    async fn edit_hold(&self, reservation: &str, buyer: &str, rng: &mut TestRng) -> (u64, u64) {
        let (mut quantity, mut charged) = (1, 0);
        if rng.below(2) == 0 {
            quantity = 2 + rng.below(QUANTITY_MAX - 1);
            let request = cluster::edit(reservation, json!({ "quantity": quantity })).buyer(buyer);
            self.send(&request.key("edit"), rng, &[200]).await;
            self.coverage.add("edits by the buyer", 1);
        }
        if rng.below(2) == 0 {
            (quantity, charged) = (1 + rng.below(QUANTITY_MAX), rng.below(900));
            let charges = json!([{ "type": "shipping", "amount": charged + 100 }, { "type": "discount", "amount": -100 }]);
            let request = cluster::edit(reservation, json!({ "quantity": quantity, "charges": charges }));
            self.send(&request.service(), rng, &[200]).await;
            self.coverage.add("edits by the shop", 1);
        }
        (quantity, quantity * PRICE + charged)
    }

    /// Makes one to three changes to the order. The first change cycles through [`CHANGES`] from sale to
    /// sale, so that even a short run covers every kind.
    pub(super) async fn change_order(&self, mut sale: Sale, intent: &Intent) -> Sale {
        let mut rng = TestRng::new(self.seed, (2 << 32) + sale.number as u64);
        for step in 0..=rng.below(3) {
            let change = if step == 0 { CHANGES[sale.number % CHANGES.len()] } else { rng.pick(&CHANGES) };
            let key = format!("{}-{step}", sale.order);
            let_time_pass(Duration::from_millis(rng.below(PAUSE_MS_MAX))).await;
            match change {
                Change::DashboardRefund(amount) => self.refund_in_dashboard(intent, amount).await,
                Change::PartialRefund => {
                    let request = cluster::refund(&sale.order, &key, json!({ "amount": PARTIAL_REFUND }));
                    self.send(&request, &mut rng, &[202, 400, 409]).await;
                }
                Change::RefundRest => self.refund_rest(&mut sale, &key, &mut rng).await,
                Change::RacingRefunds => {
                    let in_dashboard = self.refund_in_dashboard(intent, Some(PARTIAL_REFUND));
                    tokio::join!(in_dashboard, self.refund_rest(&mut sale, &key, &mut rng));
                }
                Change::Dispute(is_won) => self.dispute(intent, is_won, &mut rng).await,
                Change::Return => self.return_units(&mut sale, &key, &mut rng).await,
            }
        }
        sale
    }

    /// Refunds directly at the provider, which refuses if too little is left to refund or if the payment is
    /// disputed.
    async fn refund_in_dashboard(&self, intent: &Intent, amount: Option<u64>) {
        let response = self.dashboard.refund(intent, amount).await;
        assert!(matches!(response.status, 200 | 400), "{response:?}");
        let is_silent = response.status == 200 && intent.number.is_multiple_of(SILENT_INTENT_EVERY);
        self.coverage.add("dashboard refunds without any webhook", u64::from(is_silent));
    }

    async fn refund_rest(&self, sale: &mut Sale, key: &str, rng: &mut TestRng) {
        let request = cluster::refund(&sale.order, key, json!({ "restock": true }));
        // If an earlier refund has restocked the order, `restock` is refused with 400.
        let allowed: &[u16] = if sale.restocking_refunds.is_empty() { &[202, 409] } else { &[202, 400, 409] };
        let response = self.send(&request, rng, allowed).await;
        if response.is_success() {
            sale.restocking_refunds.push((response.text("id").to_owned(), response.body["amount"].clone()));
        }
    }

    async fn dispute(&self, intent: &Intent, is_won: Option<bool>, rng: &mut TestRng) {
        let opened = self.dashboard.open_dispute(intent).await;
        assert!(matches!(opened.status, 200 | 400), "{opened:?}");
        if let (200, Some(is_won)) = (opened.status, is_won) {
            let_time_pass(Duration::from_millis(rng.below(PAUSE_MS_MAX))).await;
            self.dashboard.decide_dispute(intent, opened.str_at("/id"), is_won).await;
        }
    }

    async fn return_units(&self, sale: &mut Sale, key: &str, rng: &mut TestRng) {
        let quantity = 1 + rng.below(sale.quantity);
        let allowed: &[u16] = match (sale.returned + quantity <= sale.quantity, &sale.restocking_refunds[..])
        {
            (false, _) => &[400],
            (true, []) => &[201],
            // The refund may have restocked the units already.
            (true, _) => &[201, 400],
        };
        if self.send(&cluster::return_units(&sale.order, key, quantity), rng, allowed).await.is_success() {
            sale.returned += quantity;
            self.coverage.add("returns", 1);
        }
    }

    /// Sends a request to a random node, and asserts that the response has one of the `allowed` statuses.
    async fn send(&self, request: &ApiRequest, rng: &mut TestRng, allowed: &[u16]) -> ApiResponse {
        let response = self.api.call(rng.pick(&NODES), request).await;
        assert!(allowed.contains(&response.status), "expected {allowed:?} for {request:?}: {response:?}");
        response
    }
}
