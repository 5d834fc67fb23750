//! Simulated buyers for a sale with a queue or a draw, and a record of the responses that they get.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api_model::request::DrawEntryBody;
use api_model::{DrawEntryJson, EntryWord, QueuePlaceJson, WaitlistEntryJson};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::buyer::BuyerAttempt;
use super::generator::LoadGenerator;
use super::ration::BuyerRation;
use super::reservation;

/// The shortest interval at which a buyer polls a waitlist entry or a draw entry.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// One in this many winners of a draw has no valid card, and so fails to pay.
const WINNERS_PER_INVALID_CARD: u64 = 10;

/// What the buyers of a queue or draw were told.
#[derive(Debug, Default)]
pub(crate) struct QueueOrDrawStats {
    /// The buyers who joined the queue or entered the draw, by id.
    pub(crate) buyers: BTreeMap<String, EntrantRecord>,
    pub(crate) poll_count: u64,
    /// The hash of the draw's entries and stock, as published by the cluster. The hash must be fixed before
    /// the random value that decides the draw is known, so a hash that is first seen later is not recorded.
    pub(crate) entries_hash: Option<String>,
    /// Responses that a correct cluster does not give, such as reporting that a queued buyer has no place.
    pub(crate) violations: Vec<String>,
    winner_count: u64,
}

#[derive(Debug, Default)]
pub(crate) struct EntrantRecord {
    /// The public id of the buyer's draw entry.
    pub(crate) ticket: Option<String>,
    /// Whether the queue admitted the buyer, or the buyer won the draw.
    pub(crate) was_admitted_or_won: bool,
    /// Whether the waitlist reserved units for the buyer.
    pub(crate) has_waitlist_reservation: bool,
}

/// A buyer who goes through a queue or draw. Their URLs take a product group id. The load generator's product
/// is its own group, so the product id is used there.
///
/// The `buy_via_*` methods return `Some` only if the draw or the waitlist reserved units for the buyer.
pub(crate) struct QueueOrDrawBuyer {
    generator: Rc<LoadGenerator>,
    ration: Arc<BuyerRation>,
    attempt: BuyerAttempt,
    id: String,
}

impl QueueOrDrawBuyer {
    pub(crate) fn new(
        generator: &Rc<LoadGenerator>,
        ration: &Arc<BuyerRation>,
        attempt: BuyerAttempt,
    ) -> QueueOrDrawBuyer {
        QueueOrDrawBuyer {
            generator: Rc::clone(generator),
            ration: Arc::clone(ration),
            attempt,
            id: attempt.buyer_id(&generator.workload),
        }
    }

    /// Joins the queue, polls as instructed, and reserves when admitted. If the units are gone by then, joins
    /// the waitlist.
    pub(crate) async fn buy_via_queue(mut self) -> Option<()> {
        let path = format!("/v1/groups/{}/queue", self.generator.workload.product);
        let mut place: QueuePlaceJson = self.join(&path, "{}").await?;
        self.record_join(None);

        while place.status == EntryWord::Waiting {
            let is_sale_on =
                self.sleep_unless_sale_ends(Duration::from_secs(place.poll_after_seconds?)).await;
            place = self.poll(&path).await?;
            is_sale_on.then_some(())?;
        }
        (place.status == EntryWord::Admitted)
            .then(|| self.update_entrant_record(|buyer| buyer.was_admitted_or_won = true))?;

        self.ration.take().await;
        loop {
            let response = reservation::reserve(&self.generator, self.attempt).await?;
            (response.str_field("code") == Some("sold_out")).then_some(())?;
            self.attempt = self.attempt.next_attempt()?;
            // The waitlist refuses a buyer if a unit has just become available. Then try to reserve again.
            if self.join::<WaitlistEntryJson>(&self.waitlist_path(), "{}").await.is_some() {
                return self.await_waitlist_reservation().await;
            }
        }
    }

    /// Enters the draw, and reads the result once `draw_done` completes. A loser then polls the waitlist.
    pub(crate) async fn buy_via_draw(mut self, draw_done: impl Future<Output = ()>) -> Option<()> {
        let product = &self.generator.workload.product;
        let path = format!("/v1/groups/{product}/draw/entries");
        let body = serde_json::json!(DrawEntryBody { product_id: product.to_string(), quantity: None });
        let mut entry: DrawEntryJson = self.join(&path, &body.to_string()).await?;
        self.record_join(Some(entry.ticket));

        draw_done.await;
        entry = self.poll(&path).await?;
        // Keep polling, because the node that responds may lag behind the node that reported the draw's end.
        while entry.status == EntryWord::Entered {
            self.sleep_unless_sale_ends(POLL_INTERVAL).await.then_some(())?;
            entry = self.poll(&path).await?;
        }
        if entry.status != EntryWord::Won {
            self.attempt = self.attempt.next_attempt()?;
            return self.await_waitlist_reservation().await;
        }

        self.update_entrant_record(|buyer| buyer.was_admitted_or_won = true);
        {
            let winner_count = &mut self.generator.stats.borrow_mut().queue_or_draw_stats.winner_count;
            self.attempt.has_valid_card = !winner_count.is_multiple_of(WINNERS_PER_INVALID_CARD);
            *winner_count += 1;
        }
        self.ration.take().await;
        reservation::start_checkout(&self.generator, self.attempt, &entry.reservation_id?);
        Some(())
    }

    /// Polls the waitlist until it has reserved units for the buyer, and starts the checkout. Gives up after
    /// one last poll when the sale has ended.
    async fn await_waitlist_reservation(&self) -> Option<()> {
        let mut is_sale_on = true;
        loop {
            let entry: WaitlistEntryJson = self.poll(&self.waitlist_path()).await?;
            if let Some(reservation) = entry.reservation_id {
                self.update_entrant_record(|buyer| buyer.has_waitlist_reservation = true);
                self.ration.take().await;
                reservation::start_checkout(&self.generator, self.attempt, &reservation);
                return Some(());
            }
            is_sale_on.then_some(())?;
            // Buyers further back poll less often, which bounds the total rate.
            let stock_quarters_ahead = u64::from(entry.ahead?) * 4 / self.generator.workload.initial_stock;
            is_sale_on = self
                .sleep_unless_sale_ends(POLL_INTERVAL * u32::try_from(1 + stock_quarters_ahead).ok()?)
                .await;
        }
    }

    fn waitlist_path(&self) -> String {
        format!("/v1/products/{}/waitlist", self.generator.workload.product)
    }

    /// Sleeps for `duration`. Returns false if the sale ends first.
    async fn sleep_unless_sale_ends(&self, duration: Duration) -> bool {
        timeout(duration, self.generator.sale_ended.cancelled()).await.is_err()
    }

    async fn join<T: DeserializeOwned>(&self, path: &str, body: &str) -> Option<T> {
        self.send("POST", path, body).await.ok()
    }

    /// Reads the buyer's entry in a queue, waitlist or draw. The cluster has acknowledged the entry, so a
    /// failure is recorded as a violation.
    async fn poll<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let result = self.send("GET", path, "").await;
        let stats = &mut self.generator.stats.borrow_mut().queue_or_draw_stats;
        stats.poll_count += 1;
        result.map_err(|reason| stats.violations.push(format!("GET {path} for {}: {reason}", self.id))).ok()
    }

    async fn send<T: DeserializeOwned>(&self, method: &str, path: &str, body: &str) -> Result<T, String> {
        let LoadGenerator { reservation_pool, request_factory, .. } = &*self.generator;
        let result =
            reservation_pool.send(|| request_factory.json_request(method, path, &self.id, body), true).await;
        let response = result.response.map_err(|_| "no response".to_owned())?;
        serde_json::from_slice(&response.body)
            .map_err(|_| String::from_utf8_lossy(&response.body).into_owned())
    }

    fn record_join(&self, ticket: Option<String>) {
        self.generator.progress.arrived_buyers.add(1);
        self.update_entrant_record(|buyer| buyer.ticket = ticket);
    }

    fn update_entrant_record(&self, change: impl FnOnce(&mut EntrantRecord)) {
        change(
            self.generator.stats.borrow_mut().queue_or_draw_stats.buyers.entry(self.id.clone()).or_default(),
        );
    }
}
