//! Delivers the provider's webhook events to random nodes until one accepts them. Events may be delayed,
//! duplicated or lost.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use engine::command::ProviderEvent;
use engine::{Command, RefundId, ReservationId};
use node::shard::request::ShardOp;
use simulator::{AuditedIntent, AuditedRefund};
use tokio::task::spawn_local;

use super::client::SimClient;
use crate::provider::SimProvider;

/// Minimum and maximum delay of an event.
const DELAY_MS: (u64, u64) = (0, 5_000);
/// Percentage of payment intent events that are lost.
///
/// Refund events are never lost: the real provider retries them for days, and without the event a returned
/// refund is found only by the daily recheck.
const LOSS_PERCENT: u64 = 30;
/// Percentage of events that are delivered twice.
const DUPLICATE_PERCENT: u64 = 20;

/// Turns changes in the provider's ledger into webhook events.
pub(crate) struct WebhookSender {
    client: SimClient,
    provider: Rc<SimProvider>,
    /// The provider's change count when the ledger was last scanned.
    scanned_version: Cell<u64>,
    object_states: RefCell<BTreeMap<String, String>>,
    pending_count: Cell<usize>,
    event_count: Cell<u64>,
}

impl WebhookSender {
    pub(super) fn new(client: SimClient, provider: Rc<SimProvider>) -> Rc<WebhookSender> {
        Rc::new(WebhookSender {
            client,
            provider,
            scanned_version: Cell::new(0),
            object_states: RefCell::default(),
            pending_count: Cell::new(0),
            event_count: Cell::new(0),
        })
    }

    /// Returns whether all ledger changes have been scanned and all resulting events delivered.
    pub(crate) fn is_done(&self) -> bool {
        self.pending_count.get() == 0 && self.scanned_version.get() == self.provider.change_count()
    }

    /// Polls the ledger and sends events until the simulation ends.
    pub(super) async fn run(self: Rc<WebhookSender>) {
        loop {
            self.client.pause(20, 200).await;
            if self.scanned_version.replace(self.provider.change_count()) == self.provider.change_count() {
                continue;
            }
            let ledger = self.provider.ledger();
            for intent in ledger.accounts.iter().flat_map(|account| &account.intents) {
                self.scan_intent(intent);
            }
        }
    }

    fn scan_intent(self: &Rc<WebhookSender>, intent: &AuditedIntent) {
        let Some(reservation) = intent.metadata.get("reservation").and_then(|id| id.parse().ok()) else {
            return;
        };
        let state = format!("{:?} {}", intent.status, intent.captured);
        if self.update_state(&intent.id, &state) && !self.client.rng.percent(LOSS_PERCENT) {
            self.send_event(intent, reservation, None);
        }
        for refund in &intent.refunds {
            if self.update_state(&refund.id, &format!("{:?}", refund.status)) {
                self.send_event(intent, reservation, refund_id(refund));
            }
        }
    }

    /// Stores the state of an intent or refund and returns whether it changed.
    fn update_state(&self, id: &str, state: &str) -> bool {
        self.object_states.borrow_mut().insert(id.to_owned(), state.to_owned()).as_deref() != Some(state)
    }

    fn send_event(
        self: &Rc<WebhookSender>,
        intent: &AuditedIntent,
        reservation: ReservationId,
        refund: Option<RefundId>,
    ) {
        self.event_count.set(self.event_count.get() + 1);
        let event = format!("evt_{}", self.event_count.get()).parse().expect("valid event id");
        let intent = Some(intent.id.parse().expect("valid intent id"));
        let provider_event = ProviderEvent { event, reservation, intent, refund };
        let copies = 1 + u64::from(self.client.rng.percent(DUPLICATE_PERCENT));
        for _ in 0..copies {
            self.pending_count.set(self.pending_count.get() + 1);
            let (sender, provider_event) = (Rc::clone(self), provider_event.clone());
            spawn_local(async move {
                sender.client.pause(DELAY_MS.0, DELAY_MS.1).await;
                let make_op = || ShardOp::Command(Command::ProviderEvent(provider_event.clone()), None);
                while sender.client.send_with_retry(reservation.shard(), make_op).await.is_none() {}
                sender.pending_count.set(sender.pending_count.get() - 1);
            });
        }
    }
}

/// Returns the id of the operator's refund that a provider refund belongs to.
fn refund_id(refund: &AuditedRefund) -> Option<RefundId> {
    refund.metadata.get("refund").and_then(|id| id.parse().ok())
}
