//! The state of one simulated Stripe account.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::change::{Change, LateRequest, PendingDelivery};
use super::table::ObjectTable;
use crate::account::Account;
use crate::card::{PaymentMethod, TestCard};
use crate::idempotency::IdempotencyKeys;
use crate::object::{
    Charge, ConfirmationToken, Customer, Dispute, EarlyFraudWarning, Event, Intent, IntentStatus, Refund,
    Review, WebhookEndpoint,
};

/// A scheduled change to an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Expires the authorization of the PaymentIntent with this id.
    AuthorizationExpiry(String),
    /// Applies the scheduled status change of the refund with this id.
    RefundTransition(String),
    /// Executes the late request with this serial number.
    LateRequest(u64),
}

/// The objects, idempotency keys and scheduled work of one account.
#[derive(Debug, Default)]
pub(crate) struct AccountStore {
    pub(crate) id: String,
    pub(crate) is_live: bool,
    pub(crate) is_activated: bool,
    pub(crate) intents: ObjectTable<Intent>,
    pub(crate) charges: ObjectTable<Charge>,
    pub(crate) refunds: ObjectTable<Refund>,
    pub(crate) disputes: ObjectTable<Dispute>,
    pub(crate) reviews: ObjectTable<Review>,
    pub(crate) early_fraud_warnings: ObjectTable<EarlyFraudWarning>,
    pub(crate) customers: ObjectTable<Customer>,
    pub(crate) confirmation_tokens: ObjectTable<ConfirmationToken>,
    pub(crate) events: ObjectTable<Event>,
    pub(crate) webhook_endpoints: ObjectTable<WebhookEndpoint>,
    pub(crate) payment_methods: ObjectTable<PaymentMethod>,
    pub(crate) idempotency_keys: IdempotencyKeys,
    /// The late requests that are still to be executed, by serial number.
    pub(crate) late_requests: BTreeMap<u64, LateRequest>,
    pub(crate) pending_webhook_deliveries: HashMap<u64, PendingDelivery>,
    /// Number of pending webhook deliveries per event id.
    pending_count_by_event: HashMap<String, u64>,
    /// Timers, ordered by due time. An entry is ignored if its object no longer has that due time.
    pub(crate) timers: BTreeSet<(i64, Timer)>,
    /// Due time and serial number of each pending webhook delivery that is not in flight. Entries can be
    /// stale, as in `timers`.
    pub(crate) delivery_queue: BTreeSet<(i64, u64)>,
}

impl AccountStore {
    pub(crate) fn new(account: &Account) -> AccountStore {
        AccountStore {
            id: account.id.clone(),
            is_live: account.is_live(),
            is_activated: account.is_activated,
            ..AccountStore::default()
        }
    }

    /// Applies a change, either from a transaction or from replaying the write-ahead log.
    pub(crate) fn apply(&mut self, change: Change) {
        match change {
            Change::Intent(intent) => self.intents.put(*intent),
            Change::Charge(charge) => {
                if let Some(capture_before) =
                    charge.capture_before.filter(|_| !charge.captured && !charge.expired)
                {
                    self.timers.insert((
                        capture_before.saturating_mul(1_000),
                        Timer::AuthorizationExpiry(charge.intent.clone()),
                    ));
                }
                self.charges.put(*charge);
            }
            Change::Refund(refund) => {
                if let Some(transition) = refund.transition {
                    self.timers.insert((transition.at, Timer::RefundTransition(refund.id.clone())));
                }
                self.refunds.put(*refund);
            }
            Change::Dispute(dispute) => self.disputes.put(*dispute),
            Change::Review(review) => self.reviews.put(*review),
            Change::EarlyFraudWarning(warning) => self.early_fraud_warnings.put(*warning),
            Change::Customer(customer) => self.customers.put(*customer),
            Change::ConfirmationToken(token) => self.confirmation_tokens.put(*token),
            Change::Event(event) => self.events.put(*event),
            Change::Endpoint(endpoint) => self.webhook_endpoints.put(*endpoint),
            Change::Method(method) => self.payment_methods.put(*method),
            Change::Key(record) => self.idempotency_keys.insert(*record),
            Change::Delivery(delivery) => self.schedule_delivery(delivery),
            Change::Delivered(serial) => self.remove_delivery(serial),
            Change::Late { serial, due, request } => {
                self.timers.insert((due, Timer::LateRequest(serial)));
                self.late_requests.insert(serial, request);
            }
            Change::LateExecuted(serial) => {
                self.late_requests.remove(&serial);
            }
        }
    }

    /// Returns the test card behind a payment method id: either a card that this account tokenized or a
    /// built-in test card.
    pub(crate) fn find_test_card(&self, payment_method_id: &str) -> Option<&'static TestCard> {
        TestCard::by_payment_method_id(
            self.payment_methods.get(payment_method_id).map_or(payment_method_id, |stored| &stored.card),
        )
    }

    pub(crate) fn latest_charge(&self, intent: &Intent) -> Option<&Charge> {
        self.charges.get(intent.latest_charge.as_deref()?)
    }

    /// Returns the disputes of a charge, oldest first.
    pub(crate) fn charge_disputes(&self, charge: &Charge) -> impl Iterator<Item = &Dispute> {
        charge.disputes.iter().filter_map(|id| self.disputes.get(id))
    }

    pub(crate) fn pending_webhook_count(&self, event_id: &str) -> u64 {
        self.pending_count_by_event.get(event_id).copied().unwrap_or(0)
    }

    /// Returns when the intent's authorization expires, in milliseconds, if it is awaiting capture.
    pub(crate) fn authorization_expiry_ms(&self, intent_id: &str) -> Option<i64> {
        let intent =
            self.intents.get(intent_id).filter(|intent| intent.status == IntentStatus::RequiresCapture)?;
        Some(self.latest_charge(intent)?.capture_before?.saturating_mul(1_000))
    }

    fn schedule_delivery(&mut self, delivery: PendingDelivery) {
        self.delivery_queue.insert((delivery.due, delivery.serial));
        let event = delivery.event.clone();
        if self.pending_webhook_deliveries.insert(delivery.serial, delivery).is_none() {
            *self.pending_count_by_event.entry(event).or_default() += 1;
        }
    }

    fn remove_delivery(&mut self, serial: u64) {
        let Some(delivery) = self.pending_webhook_deliveries.remove(&serial) else { return };
        if let Some(pending) = self.pending_count_by_event.get_mut(&delivery.event) {
            *pending -= 1;
            if *pending == 0 {
                self.pending_count_by_event.remove(&delivery.event);
            }
        }
    }
}
