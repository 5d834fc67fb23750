//! Delivers the provider's webhook events to random nodes until one accepts them. Events may be delayed,
//! duplicated or lost.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use engine::command::Notice;
use engine::{Command, RefundId, ReservationId};
use raft::shard::request::Ask;
use simulator::{AuditedIntent, AuditedRefund};
use tokio::task::spawn_local;

use super::asker::Asker;
use crate::bank::Bank;

/// Minimum and maximum delay of an event.
const LATE: (u64, u64) = (0, 5_000);
/// Percentage of payment intent events that are lost.
///
/// Refund events are never lost: the real provider retries them for days, and without the event a returned
/// refund is found only by the daily recheck.
const LOST_PERCENT: u64 = 30;
/// Percentage of events that are delivered twice.
const TWICE_PERCENT: u64 = 20;

/// Turns changes in the provider's ledger into webhook events.
pub(crate) struct Post {
    asker: Asker,
    bank: Rc<Bank>,
    /// The provider's change count when the ledger was last scanned.
    seen: Cell<u64>,
    known: RefCell<BTreeMap<String, String>>,
    owed: Cell<usize>,
    events: Cell<u64>,
}

impl Post {
    pub(super) fn new(asker: Asker, bank: Rc<Bank>) -> Rc<Post> {
        let (seen, owed, events) = (Cell::new(0), Cell::new(0), Cell::new(0));
        Rc::new(Post { asker, bank, seen, known: RefCell::default(), owed, events })
    }

    /// Returns whether all ledger changes have been scanned and all resulting events delivered.
    pub(crate) fn is_done(&self) -> bool {
        self.owed.get() == 0 && self.seen.get() == self.bank.changes()
    }

    /// Polls the ledger and sends events until the simulation ends.
    pub(super) async fn carry(self: Rc<Post>) {
        loop {
            self.asker.pause(20, 200).await;
            if self.seen.replace(self.bank.changes()) == self.bank.changes() {
                continue;
            }
            let books = self.bank.ledger();
            for intent in books.accounts.iter().flat_map(|account| &account.intents) {
                self.look(intent);
            }
        }
    }

    fn look(self: &Rc<Post>, intent: &AuditedIntent) {
        let Some(reservation) = intent.metadata.get("reservation").and_then(|id| id.parse().ok()) else {
            return;
        };
        let state = format!("{:?} {}", intent.status, intent.captured);
        if self.is_news(&intent.id, state) && !self.asker.chance.percent(LOST_PERCENT) {
            self.owe(intent, reservation, None);
        }
        for refund in &intent.refunds {
            if self.is_news(&refund.id, format!("{:?}", refund.status)) {
                self.owe(intent, reservation, wanted(refund));
            }
        }
    }

    fn is_news(&self, id: &str, state: String) -> bool {
        let mut known = self.known.borrow_mut();
        let is_news = known.get(id) != Some(&state);
        if is_news {
            known.insert(id.to_owned(), state);
        }
        is_news
    }

    fn owe(self: &Rc<Post>, intent: &AuditedIntent, reservation: ReservationId, refund: Option<RefundId>) {
        self.events.set(self.events.get() + 1);
        let event = format!("evt_{}", self.events.get()).parse().expect("valid event id");
        let intent = Some(intent.id.parse().expect("valid intent id"));
        let notice = Notice { event, reservation, intent, refund };
        let copies = 1 + u64::from(self.asker.chance.percent(TWICE_PERCENT));
        for _ in 0..copies {
            self.owed.set(self.owed.get() + 1);
            let (post, notice) = (Rc::clone(self), notice.clone());
            spawn_local(async move {
                post.asker.pause(LATE.0, LATE.1).await;
                let ask = || Ask::Command(Command::Notice(notice.clone()), None);
                while post.asker.settle(reservation.shard(), ask).await.is_none() {}
                post.owed.set(post.owed.get() - 1);
            });
        }
    }
}

/// Returns the id of the operator's refund that a provider refund belongs to.
fn wanted(refund: &AuditedRefund) -> Option<RefundId> {
    refund.metadata.get("refund").and_then(|id| id.parse().ok())
}
