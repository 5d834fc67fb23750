//! Tests a sale with a queue. Buyers join the queue before or after it opens. Once admitted, they buy, leave
//! or do nothing.
//!
//! Early buyers join before the opening and are shuffled when the queue opens. The queue stays paused until
//! each of them has seen a position, and nobody leaves while waiting. The buyers must therefore be admitted
//! in exactly the order of those positions.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::future::ready;
use std::time::{Duration, Instant, SystemTime};

use cluster::{
    ApiRequest, Product, ReservationRequest, TestRng, confirm_payment_request, let_time_pass, wait_until,
};
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::service_order::{self, AcknowledgedEntry};
use super::{
    ARRIVAL_WINDOW_MS, POLL_INTERVAL, SaleClient, TIMEOUT, event_types_and_buyers, expect_str, rfc3339,
};

const EARLY_BUYER_COUNT: u64 = 36;
const BUYER_COUNT: u64 = 56;

pub(super) struct QueueSale<'a> {
    client: &'a SaleClient,
    product_id: String,
    /// The number of early buyers who have seen a position.
    buyers_with_position: Cell<u64>,
    order_count: Cell<u64>,
}

impl<'a> QueueSale<'a> {
    pub(super) async fn create(
        client: &'a SaleClient,
        product: Product,
        opens_at: SystemTime,
    ) -> QueueSale<'a> {
        // Use more stock than the buyers can take, because a sell-out could make the queue admit a buyer
        // twice.
        client.api.put_product(&Product { stock: 2 * BUYER_COUNT, ..product.clone() }).await;
        let settings = json!({
            "mode": "queue", "max_active": 12, "admission_seconds": 3, "opens_at": rfc3339(opens_at), "paused": true,
        });
        client.call_access_mode_endpoint(Method::PUT, &product.id, Some(settings)).await;
        QueueSale {
            client,
            product_id: product.id,
            buyers_with_position: Cell::new(0),
            order_count: Cell::new(0),
        }
    }

    /// Runs all buyers, and waits until the queue is empty and no admission is active.
    pub(super) async fn run(&self) -> Vec<AcknowledgedEntry> {
        let resume_queue = async {
            wait_until("the queue is shuffled", TIMEOUT, || {
                ready(self.buyers_with_position.get() == EARLY_BUYER_COUNT)
            })
            .await;
            self.client
                .call_access_mode_endpoint(Method::PATCH, &self.product_id, Some(json!({ "paused": false })))
                .await;
        };
        let (entries, ()) =
            tokio::join!(join_all((0..BUYER_COUNT).map(|number| self.run_buyer(number))), resume_queue);
        let fetch_queue_state = async || {
            self.client.call_access_mode_endpoint(Method::GET, &self.product_id, None).await["queue"].take()
        };
        wait_until("every slot is free", TIMEOUT, || async { fetch_queue_state().await["active"] == 0 })
            .await;
        let queue_state = fetch_queue_state().await;
        assert!(queue_state["waiting"] == 0 && queue_state["admitted_total"] == BUYER_COUNT, "{queue_state}");
        assert!(queue_state["seed"].is_string() && self.order_count.get() > 0, "{queue_state}");
        entries
    }

    async fn run_buyer(&self, number: u64) -> AcknowledgedEntry {
        let (client, rng, buyer) = (self.client, &mut self.client.rng(number), format!("buyer-{number}"));
        let queue_request = |method| {
            ApiRequest::new(method, format!("/v1/groups/{}/queue", self.product_id)).buyer(buyer.clone())
        };
        let is_early = number < EARLY_BUYER_COUNT;
        wait_until("the queue opens", TIMEOUT, || ready(is_early || self.buyers_with_position.get() > 0))
            .await;
        let_time_pass(Duration::from_millis(rng.next_below(ARRIVAL_WINDOW_MS))).await;
        let sent_at = (!is_early).then(Instant::now);
        let mut place = client.call_expecting_success(rng, &queue_request(Method::POST)).await;
        let (acknowledged_at, mut initial_positions) = (Instant::now(), BTreeSet::new());
        let reserve_request =
            ReservationRequest::new(&self.product_id, &buyer, &self.product_id).to_api_request();
        while place["status"] == "waiting" {
            assert!(acknowledged_at.elapsed() < TIMEOUT, "{buyer} is still waiting: {place}");
            if let Some(ahead) = place["ahead"].as_u64().filter(|_| place["state"] == "paused") {
                self.buyers_with_position.set(
                    self.buyers_with_position.get() + u64::from(is_early && initial_positions.is_empty()),
                );
                initial_positions.insert(ahead);
            }
            let_time_pass(POLL_INTERVAL).await;
            if rng.next_below(10) == 0 {
                // Try to reserve while still waiting. If this succeeds, the buyer must have just been
                // admitted. [`Self::violations`] checks that in the server's events.
                let response = client.call(rng, &reserve_request).await;
                assert!(
                    response.status == 201 || response.str_field("code") == "not_admitted",
                    "{response:?}"
                );
            }
            // Joining again must return the same place. Test this only before admissions start: a buyer whose
            // admission has expired would get a new place by joining again.
            let joins_again = self.buyers_with_position.get() == 0 && rng.next_below(4) == 0;
            place = client
                .call_expecting_success(
                    rng,
                    &queue_request(if joins_again { Method::POST } else { Method::GET }),
                )
                .await;
        }
        match number % 8 {
            0 => {}
            1 => {
                // 404 is possible: the retry of an interrupted request finds that the buyer has already left.
                let response = client.call(rng, &queue_request(Method::DELETE)).await;
                assert!(matches!(response.status, 204 | 404), "{response:?}");
            }
            _ => self.buy(rng, &buyer, &reserve_request).await,
        }
        AcknowledgedEntry { buyer, sent_at, acknowledged_at, initial_positions }
    }

    async fn buy(&self, rng: &mut TestRng, buyer: &str, reserve_request: &ApiRequest) {
        let response = self.client.call(rng, reserve_request).await;
        if response.status == 201 {
            self.client
                .call_expecting_success(
                    rng,
                    &confirm_payment_request(expect_str(&response.body["id"]), buyer),
                )
                .await;
            self.order_count.set(self.order_count.get() + 1);
        } else {
            // The admission has a time limit, which can run out during a Raft leader election.
            assert_eq!(response.str_field("code"), "not_admitted", "{response:?}");
            let place_request = ApiRequest::get(format!("/v1/groups/{}/queue", self.product_id)).buyer(buyer);
            wait_until("the refused buyer's admission has expired", TIMEOUT, || async {
                let_time_pass(POLL_INTERVAL).await;
                self.client.api.call(response.node, &place_request).await.str_field("status") == "expired"
            })
            .await;
        }
    }

    pub(super) fn violations(&self, entries: &[AcknowledgedEntry], events: &[Value]) -> Vec<String> {
        let (mut admitted, mut violations) = (Vec::new(), Vec::new());
        for (event_type, buyer) in event_types_and_buyers(events, &self.product_id) {
            if event_type == "admission" {
                admitted.push(buyer);
            } else if !admitted.contains(&buyer) {
                violations.push(format!("{buyer} got units without an admission"));
            }
        }
        violations.extend(service_order::find_order_violations(entries, &admitted));
        violations
    }
}
