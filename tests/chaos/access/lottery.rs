//! Buyers who enter a draw (lottery), save its commitment and check its proof.
//!
//! The commitment is a hash of the entries and the stock. A later round of the randomness beacon decides the
//! winners.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use cluster::{ApiRequest, Product, ReserveAttempt, TestBeacon, let_time_pass, timestamp, until_some};
use draw::{Proof, Ticket, VerifyOptions, parse_hex};
use futures_util::future::join_all;
use reqwest::Method;
use serde_json::{Value, json};

use super::{ARRIVAL_MS, Client, TIMEOUT, events_of, rfc3339, text};

const BUYERS: u64 = 40;
const UNITS: usize = 8;

pub(super) struct DrawSale<'a> {
    client: &'a Client,
    beacon: &'a TestBeacon,
    pub(super) product: String,
    pub(super) round_due_at: SystemTime,
}

/// What the buyers know before the result.
pub(super) struct Entrants {
    /// The buyer id for each ticket (the public id of an entry).
    buyers: BTreeMap<Ticket, String>,
    /// The draw's JSON after its commitment, read before the nodes could fetch the beacon's round.
    committed: Value,
}

impl<'a> DrawSale<'a> {
    pub(super) async fn create(
        client: &'a Client,
        product: Product,
        closes_at: SystemTime,
        beacon: &'a TestBeacon,
    ) -> DrawSale<'a> {
        beacon.set_available(false);
        client.api.put_product(&Product { stock: UNITS as u64, ..product.clone() }).await;
        let settings = json!({ "mode": "draw", "closes_at": rfc3339(closes_at), "draw_delay_seconds": 3 });
        let access = client.access(Method::PUT, &product.id, Some(settings)).await;
        let round_due_at = timestamp(&access["draw"], "round_due_at").expect("a time");
        DrawSale { client, beacon, product: product.id, round_due_at }
    }

    fn path(&self, rest: &str) -> String {
        format!("/v1/groups/{}/draw{rest}", self.product)
    }

    /// Enters all buyers, makes the beacon available after the commitment, and waits until the draw is done.
    pub(super) async fn run(&self) -> Entrants {
        let entries = join_all((0..BUYERS).map(|number| self.enter(number))).await;
        let committed = self.wait_for_status("committed").await;
        self.beacon.set_available(true);
        self.wait_for_status("done").await;
        Entrants { buyers: entries.into_iter().flatten().collect(), committed }
    }

    /// Enters a buyer, and returns the ticket and the buyer's id. Returns `None` if an election delayed the
    /// entry until the draw had closed.
    async fn enter(&self, number: u64) -> Option<(Ticket, String)> {
        let (client, rng) = (self.client, &mut self.client.rng(2_000 + number));
        let buyer = format!("entrant-{number}");
        // Enough buyers enter before the first kill for the draw to have losers.
        let delay_ms = if number < 2 * UNITS as u64 { 0 } else { rng.below(ARRIVAL_MS) };
        let_time_pass(Duration::from_millis(delay_ms)).await;
        let enter = ApiRequest::post(self.path("/entries")).buyer(&buyer);
        let enter = enter.body(json!({ "product_id": self.product }));
        let entry = client.call(rng, &enter).await;
        if entry.status == 409 {
            return None;
        }
        assert_eq!(entry.status, 200, "{entry:?}");
        let reserve = ReserveAttempt::new(&self.product, &buyer, &self.product).request();
        assert_eq!(client.call(rng, &reserve).await.text("code"), "not_admitted");
        assert_eq!(client.expect(rng, &enter).await["ticket"], entry.body["ticket"]);
        Some((parse_hex(entry.text("ticket")).expect("a ticket"), buyer))
    }

    async fn wait_for_status(&self, status: &str) -> Value {
        until_some(&format!("the draw is {status}"), TIMEOUT, || async {
            let draw = self.client.api.call(1, &ApiRequest::get(self.path(""))).await.body;
            (draw["status"] == status).then_some(draw)
        })
        .await
    }

    /// Checks the proof and every buyer's result, and returns the buyers in ranking order.
    pub(super) async fn check(&self, entrants: &Entrants) -> Vec<String> {
        let Entrants { buyers, committed } = entrants;
        let (client, rng) = (self.client, &mut self.client.rng(3_000));
        let request = ApiRequest::get(self.path("/proof"));
        let mut proofs = BTreeSet::new();
        for node in cluster::NODES {
            let fetch = || client.api.client.send_for_text(node, &request);
            proofs.insert(until_some("a node serves the proof", TIMEOUT, fetch).await);
        }
        assert_eq!(proofs.len(), 1, "the nodes serve different proofs: {proofs:?}");
        let mut proof = Proof::from_json(proofs.first().expect("a proof").as_bytes()).expect("a proof");
        // A slow election can delay the commitment until after the beacon's round is due. The proof must then
        // be marked late, and be otherwise valid.
        assert_eq!(proof.late, timestamp(committed, "committed_at") >= Some(self.round_due_at));
        proof.late = false;
        let commitment = Some(parse_hex(text(&committed["commitment"])).expect("a commitment"));
        let report = proof.verify(&self.beacon.chain(), &VerifyOptions { ticket: None, commitment });
        assert_eq!(report.expect("the proof is valid").winners, UNITS);
        assert!(proof.entries.iter().map(|entry| &entry.ticket).eq(buyers.keys()), "{proof:?}: {buyers:?}");

        let signature = self.beacon.sign(committed["round"].as_u64().expect("a round"));
        let ranking = proof.draw(signature).expect("a valid manifest").into_iter();
        let ranking: Vec<String> =
            ranking.map(|index| buyers[&proof.entries[index as usize].ticket].clone()).collect();
        assert!(ranking.len() > UNITS, "the draw has no losers");
        for (rank, buyer) in ranking.iter().enumerate() {
            let get = |path: String| ApiRequest::get(path).buyer(buyer);
            let entry = client.expect(rng, &get(self.path("/entries"))).await;
            if rank < UNITS {
                assert_eq!(entry["status"], "won", "{buyer}: {entry}");
                let path = format!("/v1/reservations/{}", text(&entry["reservation_id"]));
                assert_eq!(client.expect(rng, &get(path)).await["status"], "held", "{buyer}");
            } else {
                assert_eq!(entry["status"], "lost", "{buyer}: {entry}");
                let path = format!("/v1/products/{}/waitlist", self.product);
                assert_eq!(client.expect(rng, &get(path)).await["ahead"], rank - UNITS, "{buyer}");
            }
        }
        ranking
    }

    /// Each entry must be decided once, in ranking order, and only winners may get a hold.
    pub(super) fn violations(&self, ranking: &[String], events: &[Value]) -> Vec<String> {
        let (winners, losers) = ranking.split_at(UNITS);
        let events = events_of(events, &self.product);
        let compare = |(kind, expected): (&str, &[String])| {
            let found: Vec<&str> =
                events.iter().filter(|event| event.0 == kind).map(|event| event.1).collect();
            (found != expected).then(|| format!("expected {kind} events for {expected:?}, found {found:?}"))
        };
        let expected = [("draw_win", winners), ("reservation", winners), ("draw_loss", losers)];
        expected.into_iter().filter_map(compare).collect()
    }
}
