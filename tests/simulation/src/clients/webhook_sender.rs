//! Sends each webhook event of the simulated payment provider to random nodes until one node accepts it.
//! Events may be delayed, duplicated or lost.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use payment::webhook::{ProviderEventKind, VerifiedEvent};
use simulator::AuditedIntent;
use tokio::task::spawn_local;

use super::client::SimClient;
use crate::payment_provider::SimPaymentProvider;

/// Minimum and maximum delay of an event.
const DELAY_RANGE_MS: (u64, u64) = (0, 5_000);
/// Percentage of events that are delivered twice.
const DUPLICATE_PERCENT: u64 = 20;

/// Turns changes in the provider's ledger into webhook events.
pub(crate) struct WebhookSender {
    client: SimClient,
    payment_provider: Rc<SimPaymentProvider>,
    /// The provider's change count when the ledger was last scanned.
    scanned_change_count: Cell<u64>,
    last_seen_states: RefCell<BTreeMap<String, String>>,
    pending_delivery_count: Cell<usize>,
    event_count: Cell<u64>,
}

impl WebhookSender {
    pub(super) fn new(client: SimClient, payment_provider: Rc<SimPaymentProvider>) -> Rc<WebhookSender> {
        Rc::new(WebhookSender {
            client,
            payment_provider,
            scanned_change_count: Cell::new(0),
            last_seen_states: RefCell::default(),
            pending_delivery_count: Cell::new(0),
            event_count: Cell::new(0),
        })
    }

    /// Returns whether all ledger changes have been scanned and all resulting events delivered.
    pub(crate) fn is_done(&self) -> bool {
        self.pending_delivery_count.get() == 0
            && self.scanned_change_count.get() == self.payment_provider.change_count()
    }

    /// Polls the ledger and sends events until the simulation ends.
    pub(super) async fn run(self: Rc<WebhookSender>) {
        loop {
            self.client.sleep_random_ms(20, 200).await;
            if self.scanned_change_count.replace(self.payment_provider.change_count())
                == self.payment_provider.change_count()
            {
                continue;
            }
            let ledger = self.payment_provider.ledger();
            for account in &ledger.accounts {
                account.intents.iter().for_each(|intent| self.scan_intent(&account.account, intent));
            }
        }
    }

    fn scan_intent(self: &Rc<WebhookSender>, account: &str, intent: &AuditedIntent) {
        // As in a real event, the reservation and refund ids come from the metadata of the object that
        // changed.
        let send = |kind, metadata: &BTreeMap<String, String>| {
            self.event_count.set(self.event_count.get() + 1);
            self.send_event(&VerifiedEvent {
                id: format!("evt_{}", self.event_count.get()).parse().expect("valid event id"),
                // Half of the events name no merchant account. This imitates production, where the account is
                // unknown if several accounts share a webhook signing secret.
                account: account.parse().ok().filter(|_| self.client.rng.percent_chance(50)),
                intent: intent.id.parse().ok(),
                refund: None,
                operator_refund: metadata.get("refund").and_then(|id| id.parse().ok()),
                reservation: metadata.get("reservation").and_then(|id| id.parse().ok()),
                kind,
            });
        };
        if self.update_state(&intent.id, &format!("{:?} {}", intent.status, intent.captured)) {
            send(ProviderEventKind::Intent, &intent.metadata);
        }
        for refund in &intent.refunds {
            if self.update_state(&refund.id, &format!("{:?}", refund.status)) {
                send(ProviderEventKind::Refund, &refund.metadata);
            }
        }
        for dispute in &intent.disputes {
            if self.update_state(&dispute.id, &format!("{:?}", dispute.status)) {
                send(ProviderEventKind::Dispute, &BTreeMap::new());
            }
        }
    }

    /// Stores the state of an intent, refund or dispute and returns whether it changed.
    fn update_state(&self, id: &str, state: &str) -> bool {
        self.last_seen_states.borrow_mut().insert(id.to_owned(), state.to_owned()).as_deref() != Some(state)
    }

    fn send_event(self: &Rc<WebhookSender>, event: &VerifiedEvent) {
        if self.client.rng.percent_chance(self.payment_provider.plan.webhook_loss_percent) {
            return;
        }
        let copy_count = 1 + u64::from(self.client.rng.percent_chance(DUPLICATE_PERCENT));
        for _ in 0..copy_count {
            self.pending_delivery_count.set(self.pending_delivery_count.get() + 1);
            let (sender, event) = (Rc::clone(self), event.clone());
            spawn_local(async move {
                sender.client.sleep_random_ms(DELAY_RANGE_MS.0, DELAY_RANGE_MS.1).await;
                while !sender.client.send_webhook(&event).await {
                    sender.client.sleep_random_ms(20, 400).await;
                }
                sender.pending_delivery_count.set(sender.pending_delivery_count.get() - 1);
            });
        }
    }
}
