//! A simulated buyer who joins queues, waitlists and draws. At random, the buyer also leaves these lists,
//! misses a turn, or tries to buy without joining.

use std::rc::Rc;

use engine::access::{AccessCommand, AccessListName, EntryStatus, EntryView, JoinRequest, QueueState};
use engine::view::ReservationStatus;
use engine::{Command, Query, ScopedIdempotencyKey, ShardResponse};
use node::replica::shard::request::ShardOp;

use super::{AccessSale, SaleKind, buyer_id, into_response};
use crate::clients::buyer::Buyer;
use crate::clients::catalog::SimProduct;
use crate::clients::client::{SimClient, into_reservation};
use crate::clients::hold_editor;

/// Percentage of turns to buy (queue admissions, waitlist offers and draw wins) that the buyer ignores.
const NO_SHOW_PERCENT: u64 = 25;
/// Percentage of polls after which the buyer leaves.
const LEAVE_PERCENT: u64 = 5;
/// Percentage of waiting buyers who leave their list when the simulation stops its clients. The others stay,
/// to test that the shard still gives them their turn.
const FINAL_LEAVE_PERCENT: u64 = 60;

/// Runs a buyer until the simulation stops its clients.
pub(in crate::clients) async fn run(client: SimClient, sale: Rc<AccessSale>, buyer_number: u64) {
    let buyer = Buyer { id: buyer_id(&sale, buyer_number), client };
    let (client, mut attempt_number) = (&buyer.client, 0);
    while client.may_start_work() {
        client.sleep_random_ms(50, 1_200).await;
        if !sale.is_configured.get() {
            continue;
        }
        attempt_number += 1;
        let product = client.rng.choose(&sale.products);
        let attempt = PurchaseAttempt { buyer: &buyer, client, sale: &sale, product, attempt_number };
        let reserve_percent = if sale.kind == SaleKind::Waitlist { 35 } else { 15 };
        match sale.kind {
            _ if client.rng.percent_chance(reserve_percent) => buyer.buy(product, attempt_number).await,
            SaleKind::Queue => attempt.use_queue().await,
            SaleKind::Waitlist => attempt.use_waitlist().await,
            SaleKind::Draw => attempt.use_draw().await,
        }
    }
}

/// Keeps trying in a buyer's name, so that attempts reach followers that have yet to apply an admission or a resume.
pub(in crate::clients) async fn run_impatient(client: SimClient, sale: Rc<AccessSale>, buyer_number: u64) {
    let buyer = Buyer { id: buyer_id(&sale, buyer_number), client };
    while buyer.client.may_start_work() {
        buyer.client.sleep_random_ms(10, 200).await;
        if sale.is_configured.get() {
            buyer.probe(buyer.client.rng.choose(&sale.products), None).await;
        }
    }
}

/// One attempt to get a product.
struct PurchaseAttempt<'a> {
    buyer: &'a Buyer,
    client: &'a SimClient,
    sale: &'a AccessSale,
    product: &'a SimProduct,
    attempt_number: u64,
}

impl PurchaseAttempt<'_> {
    async fn use_queue(&self) {
        let list = AccessListName::Queue(self.sale.group.clone());
        let joined = self.join(|| JoinRequest::Queue(self.sale.group.clone())).await;
        let Some(queue_entry) = self.poll_while_waiting(&list, joined).await else { return };
        match queue_entry.status {
            EntryStatus::Admitted if self.client.rng.percent_chance(NO_SHOW_PERCENT) => {
                self.client.sleep_random_ms(1_000, 3_000).await;
            }
            EntryStatus::Admitted if self.client.rng.percent_chance(80) => {
                self.buyer.buy(self.product, self.attempt_number).await;
            }
            // The buyer's turn is over. Joining the queue again requires leaving it first.
            EntryStatus::Done if self.client.rng.percent_chance(80) => self.leave(&list).await,
            _ => self.use_waitlist().await,
        }
    }

    async fn use_waitlist(&self) {
        let (product, quantity) = (&self.product.id, self.random_quantity());
        let joined = self.join(|| JoinRequest::Waitlist { product: product.clone(), quantity }).await;
        if joined.is_some() && quantity > 1 && self.client.rng.percent_chance(30) {
            self.join(|| JoinRequest::Waitlist { product: product.clone(), quantity: quantity - 1 }).await;
        }
        self.wait_for_waitlist_offer(AccessListName::Waitlist(product.clone()), joined).await;
    }

    async fn wait_for_waitlist_offer(&self, list: AccessListName, entry: Option<EntryView>) {
        match self.poll_while_waiting(&list, entry).await {
            Some(_) if self.client.rng.percent_chance(15) => self.leave(&list).await,
            Some(entry) => self.use_hold(&entry).await,
            None => {}
        }
    }

    async fn use_draw(&self) {
        let (list, quantity) = (AccessListName::Draw(self.sale.group.clone()), self.random_quantity());
        // Imitates the HTTP gateway, which generates a new random ticket for each retry.
        let request = || JoinRequest::Draw {
            product: self.product.id.clone(),
            quantity,
            ticket: std::array::from_fn(|_| self.client.rng.next_u64().to_le_bytes()[0]),
        };
        // A buyer who has already entered for a different product or quantity is refused, and reads the
        // existing entry instead.
        let entered = match self.join(request).await {
            None => self.read_entry(&list).await.flatten(),
            entered => entered,
        };
        let Some(entry) = self.poll_while_waiting(&list, entered).await else { return };
        if let (EntryStatus::Lost, Some((product, _))) = (entry.status, &entry.product_and_quantity) {
            let waitlist = AccessListName::Waitlist(product.clone());
            let entry = self.read_entry(&waitlist).await.flatten();
            self.wait_for_waitlist_offer(waitlist, entry).await;
        }
        self.use_hold(&entry).await;
        if self.client.rng.percent_chance(30) {
            self.use_waitlist().await;
        }
    }

    /// Polls the buyer's entry while its status is `Waiting`. Returns `None` if the buyer gave up or has no
    /// entry.
    async fn poll_while_waiting(&self, list: &AccessListName, entry: Option<EntryView>) -> Option<EntryView> {
        let (rng, mut entry) = (&self.client.rng, entry?);
        while entry.status == EntryStatus::Waiting {
            // Sometimes stop polling the queue, so that the caller tries the waitlist. Do so more often when
            // the queue's products are sold out, because the waitlist then accepts buyers who still wait in
            // the queue.
            if let Some(queue) = &entry.queue
                && rng.percent_chance(if queue.state == QueueState::SoldOut { 40 } else { 2 })
            {
                break;
            }
            self.client.sleep_random_ms(100, 900).await;
            let is_stopped = !self.client.may_start_work();
            if rng.percent_chance(if is_stopped { FINAL_LEAVE_PERCENT } else { LEAVE_PERCENT }) {
                self.leave(list).await;
                return None;
            }
            if is_stopped {
                return None;
            }
            entry = self.read_entry(list).await.unwrap_or(Some(entry))?;
        }
        Some(entry)
    }

    /// Pays for, cancels or ignores the reservation that the shard created for `entry`, if there is one.
    async fn use_hold(&self, entry: &EntryView) {
        let Some(id) = entry.reservation.filter(|_| !self.client.rng.percent_chance(NO_SHOW_PERCENT)) else {
            return;
        };
        let query_result =
            self.sale.query(self.client, Query::Reservation(id, Some(self.buyer.id.clone()))).await;
        let Some(mut hold) = query_result.and_then(into_reservation) else { return };
        if hold.status != ReservationStatus::Held {
            return;
        }
        if self.client.rng.percent_chance(30) {
            *hold = hold_editor::edit_hold(self.client, &hold).await;
        }
        let product = self.sale.products.iter().find(|product| product.id == hold.product);
        self.buyer
            .pay_cancel_or_abandon(product.expect("the hold is for a product of the sale"), &hold)
            .await;
    }

    async fn join(&self, make_request: impl Fn() -> JoinRequest) -> Option<EntryView> {
        let make_op = || {
            let join = AccessCommand::Join(self.buyer.id.clone(), make_request());
            // Each try has its own key, because the history expects an entry as it was during that try.
            let key = self.client.rng.percent_chance(50).then(|| ScopedIdempotencyKey {
                principal: self.buyer.id.to_string(),
                route: "join".to_owned(),
                key: self.client.rng.next_u64().to_string(),
            });
            ShardOp::Command(Command::Access(Box::new(join)), key)
        };
        into_entry(into_response(self.client.send_with_retry(self.sale.shard, make_op).await?)?)
    }

    async fn leave(&self, list: &AccessListName) {
        self.sale.submit(self.client, AccessCommand::Leave(self.buyer.id.clone(), list.clone())).await;
    }

    /// Reads the buyer's entry. Returns `Some(None)` if there is no entry, and `None` if the request failed.
    async fn read_entry(&self, list: &AccessListName) -> Option<Option<EntryView>> {
        let result = self.sale.query(self.client, Query::Entry(list.clone(), self.buyer.id.clone())).await?;
        Some(into_response(result).and_then(into_entry))
    }

    fn random_quantity(&self) -> u32 {
        *self.client.rng.choose(&[1, 1, 1, 2, 3])
    }
}

fn into_entry(response: ShardResponse) -> Option<EntryView> {
    match response {
        ShardResponse::Entry(entry) => Some(*entry),
        _ => None,
    }
}
