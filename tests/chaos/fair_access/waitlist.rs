//! Simulates buyers on the waitlist of a sold-out product while the product is restocked. Each buyer is
//! eventually offered a reservation, and confirms or cancels it.

use std::cell::Cell;
use std::future::ready;
use std::time::{Duration, Instant};

use cluster::{
    ApiRequest, Product, ReservationRequest, cancel_reservation_request, confirm_payment_request,
    let_time_pass, wait_until,
};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::service_order::{self, AcknowledgedEntry};
use super::{ARRIVAL_WINDOW_MS, POLL_INTERVAL, SaleClient, TIMEOUT, event_types_and_buyers, expect_str};

const RESTOCK_COUNT: u64 = 12;
const UNITS_PER_RESTOCK: u64 = 2;
const BUYER_COUNT: u64 = RESTOCK_COUNT * UNITS_PER_RESTOCK;
const RESTOCK_INTERVAL: Duration = Duration::from_millis(400);

pub(super) struct WaitlistSale<'a> {
    client: &'a SaleClient,
    product_id: String,
    joined_count: Cell<u64>,
}

impl<'a> WaitlistSale<'a> {
    pub(super) async fn create(client: &'a SaleClient, product: Product) -> WaitlistSale<'a> {
        let response = client.api.put_product_with_fields(&product, json!({ "waitlist": true })).await;
        assert!(response.is_success(), "{response:?}");
        WaitlistSale { client, product_id: product.id, joined_count: Cell::new(0) }
    }

    /// Runs all buyers and restocks, and returns when every buyer has had an offer.
    pub(super) async fn run(&self) -> Vec<AcknowledgedEntry> {
        tokio::join!(join_all((0..BUYER_COUNT).map(|number| self.run_buyer(number))), self.restock()).0
    }

    /// Restocks the product in steps. At each step, a buyer who is not on the waitlist races for the new
    /// units.
    async fn restock(&self) {
        let rng = &mut self.client.rng(1_000);
        wait_until("every buyer has joined the waitlist", TIMEOUT, || {
            ready(self.joined_count.get() == BUYER_COUNT)
        })
        .await;
        for number in 0..RESTOCK_COUNT {
            let_time_pass(RESTOCK_INTERVAL).await;
            let key = format!("{}-{number}", self.product_id);
            let restock = ApiRequest::post(format!("/v1/products/{}/stock-adjustments", self.product_id));
            let restock = restock
                .idempotency_key(&key)
                .body(json!({ "delta": UNITS_PER_RESTOCK, "reason": "delivery" }));
            let reserve_request =
                ReservationRequest::new(&self.product_id, format!("outsider-{number}"), key).to_api_request();
            tokio::join!(self.client.call_as_admin(restock), self.client.call(rng, &reserve_request));
        }
    }

    async fn run_buyer(&self, number: u64) -> AcknowledgedEntry {
        let (client, rng) = (self.client, &mut self.client.rng(1_001 + number));
        let (buyer, path) =
            (format!("waiter-{number}"), format!("/v1/products/{}/waitlist", self.product_id));
        let_time_pass(Duration::from_millis(rng.next_below(ARRIVAL_WINDOW_MS))).await;
        let sent_at = Some(Instant::now());
        let mut entry = client.call_expecting_success(rng, &ApiRequest::post(&path).buyer(&buyer)).await;
        let (acknowledged_at, buyers_ahead) = (Instant::now(), entry["ahead"].as_u64().expect("a position"));
        self.joined_count.set(self.joined_count.get() + 1);
        while entry["status"] == "waiting" {
            assert!(acknowledged_at.elapsed() < TIMEOUT, "{buyer} is still waiting: {entry}");
            let_time_pass(POLL_INTERVAL).await;
            entry = client.call_expecting_success(rng, &ApiRequest::get(&path).buyer(&buyer)).await;
        }
        assert_eq!(entry["status"], "offered", "{entry}");
        let build_offer_response =
            if number.is_multiple_of(6) { cancel_reservation_request } else { confirm_payment_request };
        client
            .call_expecting_success(rng, &build_offer_response(expect_str(&entry["reservation_id"]), &buyer))
            .await;
        AcknowledgedEntry { buyer, sent_at, acknowledged_at, initial_positions: [buyers_ahead].into() }
    }

    pub(super) fn violations(&self, entries: &[AcknowledgedEntry], events: &[Value]) -> Vec<String> {
        let (mut offered_buyers, mut violations) = (Vec::new(), Vec::new());
        for (kind, buyer) in event_types_and_buyers(events, &self.product_id) {
            if kind == "offer" {
                offered_buyers.push(buyer);
            } else if buyer.starts_with("outsider") && offered_buyers.len() < entries.len() {
                violations.push(format!("{buyer} got a unit while buyers were on the waitlist"));
            }
        }
        violations.extend(service_order::find_order_violations(entries, &offered_buyers));
        violations
    }
}
