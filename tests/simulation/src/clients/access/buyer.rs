//! A buyer that joins queues, waitlists and draws (lotteries). It also leaves them, misses its turn and tries
//! to bypass them.

use std::rc::Rc;

use engine::access::{AccessCommand, EntryStatus, EntryView, JoinRequest, ListName, QueueState};
use engine::view::ReservationStatus;
use engine::{Command, Query, ShardResponse};
use node::shard::request::ShardOp;

use super::{AccessSale, SaleKind, buyer_id, response_in};
use crate::clients::buyer::Buyer;
use crate::clients::catalog::SimProduct;
use crate::clients::client::{SimClient, reservation_in};
use crate::clients::editor;

/// Percentage of admissions, offers and wins that the buyer ignores.
const NO_SHOW_PERCENT: u64 = 25;
/// Percentage of polls after which the buyer leaves.
const LEAVE_PERCENT: u64 = 5;
/// Percentage of waiting buyers who leave their list when the clients are stopped. The shard must still serve
/// the buyers who stay.
const FINAL_LEAVE_PERCENT: u64 = 60;

/// Runs a buyer until the clients are stopped.
pub(in crate::clients) async fn run(client: SimClient, sale: Rc<AccessSale>, number: u64) {
    let buyer = Buyer { id: buyer_id(&sale, number), client };
    let (client, mut round) = (&buyer.client, 0);
    while client.may_start_work() {
        client.pause(50, 1_200).await;
        if !sale.is_ready.get() {
            continue;
        }
        round += 1;
        let product = client.rng.choose(&sale.products);
        let visit = Visit { buyer: &buyer, client, sale: &sale, product, round };
        let reserve_percent = if sale.kind == SaleKind::Waitlist { 35 } else { 15 };
        match sale.kind {
            _ if client.rng.percent(reserve_percent) => buyer.buy(product, round).await,
            SaleKind::Queue => visit.use_queue().await,
            SaleKind::Waitlist => visit.use_waitlist().await,
            SaleKind::Draw => visit.use_draw().await,
        }
    }
}

/// One attempt to get a product.
struct Visit<'a> {
    buyer: &'a Buyer,
    client: &'a SimClient,
    sale: &'a AccessSale,
    product: &'a SimProduct,
    round: u64,
}

impl Visit<'_> {
    async fn use_queue(&self) {
        let list = ListName::Queue(self.sale.group.clone());
        let joined = self.join(|| JoinRequest::Queue(self.sale.group.clone())).await;
        let Some(place) = self.wait(&list, joined).await else { return };
        match place.status {
            EntryStatus::Admitted if self.client.rng.percent(NO_SHOW_PERCENT) => {
                self.client.pause(1_000, 3_000).await;
            }
            EntryStatus::Admitted if self.client.rng.percent(80) => {
                self.buyer.buy(self.product, self.round).await;
            }
            // A buyer who is done must leave before joining again.
            EntryStatus::Done if self.client.rng.percent(80) => self.leave(&list).await,
            _ => self.use_waitlist().await,
        }
    }

    async fn use_waitlist(&self) {
        let (product, quantity) = (&self.product.id, self.random_quantity());
        let joined = self.join(|| JoinRequest::Waitlist { product: product.clone(), quantity }).await;
        self.follow_waitlist(ListName::Waitlist(product.clone()), joined).await;
    }

    async fn follow_waitlist(&self, list: ListName, entry: Option<EntryView>) {
        match self.wait(&list, entry).await {
            Some(_) if self.client.rng.percent(15) => self.leave(&list).await,
            Some(entry) => self.use_hold(&entry).await,
            None => {}
        }
    }

    async fn use_draw(&self) {
        let (list, quantity) = (ListName::Draw(self.sale.group.clone()), self.random_quantity());
        // The gateway generates a new ticket for each retry.
        let request = || JoinRequest::Draw {
            product: self.product.id.clone(),
            quantity,
            ticket: std::array::from_fn(|_| self.client.rng.next_u64().to_le_bytes()[0]),
        };
        // A buyer who has already entered for a different product or quantity is refused, and reads the
        // existing entry instead.
        let entered = match self.join(request).await {
            None => self.read(&list).await.flatten(),
            entered => entered,
        };
        let Some(entry) = self.wait(&list, entered).await else { return };
        if let (EntryStatus::Lost, Some((product, _))) = (entry.status, &entry.units) {
            let waitlist = ListName::Waitlist(product.clone());
            let entry = self.read(&waitlist).await.flatten();
            self.follow_waitlist(waitlist, entry).await;
        }
        self.use_hold(&entry).await;
        if self.client.rng.percent(30) {
            self.use_waitlist().await;
        }
    }

    /// Polls an entry while it waits. Returns `None` if the buyer gave up or has no entry.
    async fn wait(&self, list: &ListName, entry: Option<EntryView>) -> Option<EntryView> {
        let (rng, mut entry) = (&self.client.rng, entry?);
        while entry.status == EntryStatus::Waiting {
            // The waitlist accepts a waiting buyer only when the group is sold out.
            if let Some(queue) = &entry.queue
                && rng.percent(if queue.state == QueueState::SoldOut { 40 } else { 2 })
            {
                break;
            }
            self.client.pause(100, 900).await;
            let is_stopped = !self.client.may_start_work();
            if rng.percent(if is_stopped { FINAL_LEAVE_PERCENT } else { LEAVE_PERCENT }) {
                self.leave(list).await;
                return None;
            }
            if is_stopped {
                return None;
            }
            entry = self.read(list).await.unwrap_or(Some(entry))?;
        }
        Some(entry)
    }

    /// Pays for, cancels or ignores the hold that the shard created for `entry`, if there is one.
    async fn use_hold(&self, entry: &EntryView) {
        let Some(id) = entry.reservation.filter(|_| !self.client.rng.percent(NO_SHOW_PERCENT)) else {
            return;
        };
        let read = self.sale.query(self.client, Query::Reservation(id, Some(self.buyer.id.clone()))).await;
        let Some(mut hold) = read.and_then(reservation_in) else { return };
        if hold.status != ReservationStatus::Held {
            return;
        }
        if self.client.rng.percent(30) {
            *hold = editor::edit(self.client, &hold).await;
        }
        let product = self.sale.products.iter().find(|product| product.id == hold.product);
        self.buyer.settle(product.expect("the hold is for a product of the sale"), &hold).await;
    }

    async fn join(&self, make_request: impl Fn() -> JoinRequest) -> Option<EntryView> {
        let make_op = || {
            let join = AccessCommand::Join(self.buyer.id.clone(), make_request());
            ShardOp::Command(Command::Access(Box::new(join)), None)
        };
        entry_in(response_in(self.client.send_with_retry(self.sale.shard, make_op).await?)?)
    }

    async fn leave(&self, list: &ListName) {
        self.sale.submit(self.client, AccessCommand::Leave(self.buyer.id.clone(), list.clone())).await;
    }

    /// Reads the buyer's entry. Returns `Some(None)` if there is no entry, and `None` if the request failed.
    async fn read(&self, list: &ListName) -> Option<Option<EntryView>> {
        let result = self.sale.query(self.client, Query::Entry(list.clone(), self.buyer.id.clone())).await?;
        Some(response_in(result).and_then(entry_in))
    }

    fn random_quantity(&self) -> u32 {
        *self.client.rng.choose(&[1, 1, 1, 2, 3])
    }
}

fn entry_in(response: ShardResponse) -> Option<EntryView> {
    match response {
        ShardResponse::Entry(entry) => Some(*entry),
        _ => None,
    }
}
