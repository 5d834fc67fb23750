//! Simulates buyers in a draw while the test repeatedly kills the shard's leader.
//!
//! When entry closes, the server publishes a *commitment*: a hash of the entries and the stock. A later value
//! (*round*) from a public randomness beacon decides the winners. The buyers then verify the published proof.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use cluster::{
    ApiRequest, Product, ReservationRequest, TestRandomnessBeacon, let_time_pass, timestamp_field,
    wait_until_some,
};
use draw::{Proof, Ticket, VerifyOptions, parse_hex};
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{ARRIVAL_WINDOW_MS, SaleClient, TIMEOUT, event_types_and_buyers, expect_str, rfc3339};

const BUYER_COUNT: u64 = 40;
const UNIT_COUNT: usize = 8;

pub(super) struct DrawSale<'a> {
    client: &'a SaleClient,
    randomness_beacon: &'a TestRandomnessBeacon,
    pub(super) product: String,
    pub(super) beacon_round_due_at: SystemTime,
}

/// What the buyers know before the winners are drawn.
pub(super) struct DrawObservations {
    /// The buyer id for each ticket.
    buyers_by_ticket: BTreeMap<Ticket, String>,
    /// The draw's JSON, read after the commitment was published and before the nodes could fetch the round.
    committed_draw: Value,
}

impl<'a> DrawSale<'a> {
    pub(super) async fn create(
        client: &'a SaleClient,
        product: Product,
        closes_at: SystemTime,
        randomness_beacon: &'a TestRandomnessBeacon,
    ) -> DrawSale<'a> {
        randomness_beacon.set_relay_available(false);
        client.api.put_product(&Product { stock: UNIT_COUNT as u64, ..product.clone() }).await;
        let settings = json!({ "mode": "draw", "closes_at": rfc3339(closes_at), "draw_delay_seconds": 3 });
        let applied_settings =
            client.call_access_mode_endpoint(Method::PUT, &product.id, Some(settings)).await;
        let beacon_round_due_at = timestamp_field(&applied_settings["draw"], "round_due_at").expect("a time");
        DrawSale { client, randomness_beacon, product: product.id, beacon_round_due_at }
    }

    fn draw_path(&self, rest: &str) -> String {
        format!("/v1/groups/{}/draw{rest}", self.product)
    }

    /// Enters all buyers, makes the beacon available after the commitment, and waits until the draw is done.
    pub(super) async fn run(&self) -> DrawObservations {
        let entries = join_all((0..BUYER_COUNT).map(|number| self.enter(number))).await;
        let committed_draw = self.wait_for_status("committed").await;
        self.randomness_beacon.set_relay_available(true);
        self.wait_for_status("done").await;
        DrawObservations { buyers_by_ticket: entries.into_iter().flatten().collect(), committed_draw }
    }

    /// Enters a buyer, and returns the ticket and the buyer's id. Returns `None` if a Raft election delayed
    /// the entry until the draw had closed.
    async fn enter(&self, number: u64) -> Option<(Ticket, String)> {
        let (client, rng) = (self.client, &mut self.client.rng(2_000 + number));
        let buyer = format!("entrant-{number}");
        // The first buyers enter at once, before any leader is killed, so that entries outnumber the units.
        let delay_ms = if number < 2 * UNIT_COUNT as u64 { 0 } else { rng.next_below(ARRIVAL_WINDOW_MS) };
        let_time_pass(Duration::from_millis(delay_ms)).await;
        let entry_request = ApiRequest::post(self.draw_path("/entries")).buyer(&buyer);
        let entry_request = entry_request.body(json!({ "product_id": self.product }));
        let entry = client.call(rng, &entry_request).await;
        if entry.status == 409 {
            return None;
        }
        assert_eq!(entry.status, 200, "{entry:?}");
        let reserve_request = ReservationRequest::new(&self.product, &buyer, &self.product).to_api_request();
        assert_eq!(client.call(rng, &reserve_request).await.str_field("code"), "not_admitted");
        assert_eq!(client.call_expecting_success(rng, &entry_request).await["ticket"], entry.body["ticket"]);
        Some((parse_hex(entry.str_field("ticket")).expect("a ticket"), buyer))
    }

    async fn wait_for_status(&self, status: &str) -> Value {
        wait_until_some(&format!("the draw is {status}"), TIMEOUT, || async {
            let draw = self.client.api.call(1, &ApiRequest::get(self.draw_path(""))).await.body;
            (draw["status"] == status).then_some(draw)
        })
        .await
    }

    /// Checks the proof and every buyer's result, and returns the buyers in ranking order.
    pub(super) async fn check_proof_and_results(&self, observations: &DrawObservations) -> Vec<String> {
        let DrawObservations { buyers_by_ticket, committed_draw } = observations;
        let (client, rng) = (self.client, &mut self.client.rng(3_000));
        let request = ApiRequest::get(self.draw_path("/proof"));
        let mut proofs = BTreeSet::new();
        for node in cluster::NODE_IDS {
            let fetch = || client.api.client.send_for_text(node, &request);
            proofs.insert(wait_until_some("a node serves the proof", TIMEOUT, fetch).await);
        }
        assert_eq!(proofs.len(), 1, "the nodes serve different proofs: {proofs:?}");
        let mut proof = Proof::from_json(proofs.first().expect("a proof").as_bytes()).expect("a proof");
        // A slow election can delay the commitment until after the beacon's round is due. The proof must then
        // be marked late, and be otherwise valid.
        assert_eq!(
            proof.committed_late,
            timestamp_field(committed_draw, "committed_at") >= Some(self.beacon_round_due_at)
        );
        proof.committed_late = false;
        let commitment = Some(parse_hex(expect_str(&committed_draw["commitment"])).expect("a commitment"));
        let report =
            proof.verify(&self.randomness_beacon.chain(), &VerifyOptions { ticket: None, commitment });
        assert_eq!(report.expect("the proof is valid").winner_count, UNIT_COUNT);
        assert!(
            proof.entries.iter().map(|entry| &entry.ticket).eq(buyers_by_ticket.keys()),
            "{proof:?}: {buyers_by_ticket:?}"
        );

        let signature = self.randomness_beacon.sign(committed_draw["round"].as_u64().expect("a round"));
        let ranking = proof.draw_winners(signature).expect("a valid manifest").into_iter();
        let ranking: Vec<String> =
            ranking.map(|index| buyers_by_ticket[&proof.entries[index as usize].ticket].clone()).collect();
        assert!(ranking.len() > UNIT_COUNT, "the draw has no losers");
        for (rank, buyer) in ranking.iter().enumerate() {
            let get = |path: String| ApiRequest::get(path).buyer(buyer);
            let entry = client.call_expecting_success(rng, &get(self.draw_path("/entries"))).await;
            if rank < UNIT_COUNT {
                assert_eq!(entry["status"], "won", "{buyer}: {entry}");
                let path = format!("/v1/reservations/{}", expect_str(&entry["reservation_id"]));
                assert_eq!(client.call_expecting_success(rng, &get(path)).await["status"], "held", "{buyer}");
            } else {
                assert_eq!(entry["status"], "lost", "{buyer}: {entry}");
                let path = format!("/v1/products/{}/waitlist", self.product);
                assert_eq!(
                    client.call_expecting_success(rng, &get(path)).await["ahead"],
                    rank - UNIT_COUNT,
                    "{buyer}"
                );
            }
        }
        ranking
    }

    /// Checks `events` and describes each violation. Every draw entry must win or lose exactly once, in
    /// `ranking` order, and only winners may get a reservation.
    pub(super) fn event_violations(&self, ranking: &[String], events: &[Value]) -> Vec<String> {
        let (winners, losers) = ranking.split_at(UNIT_COUNT);
        let events = event_types_and_buyers(events, &self.product);
        let compare = |(kind, expected): (&str, &[String])| {
            let actual: Vec<&str> =
                events.iter().filter(|event| event.0 == kind).map(|event| event.1).collect();
            (actual != expected).then(|| format!("expected {kind} events for {expected:?}, found {actual:?}"))
        };
        let expected = [("draw_win", winners), ("reservation", winners), ("draw_loss", losers)];
        expected.into_iter().filter_map(compare).collect()
    }
}
