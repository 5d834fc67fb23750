//! Transactions: the changes that one request or timer writes atomically to the ledger (write-ahead log).

use super::account::AccountStore;
use super::change::{Change, LateRequest, LedgerEntry, PendingDelivery};
use super::intent_numbers::IntentNumberAllocator;
use crate::api_version::DEFAULT_API_VERSION_NAME;
use crate::card::PaymentMethod;
use crate::faults::{FaultInjector, OutcomeOverride, WebhookFault};
use crate::id;
use crate::object::{Charge, Event, EventObject, Intent, Refund, WebhookEndpoint};

/// Maximum number of pending webhook deliveries per account. Beyond it, events are stored but not sent, so
/// that an unresponsive endpoint cannot exhaust memory.
const PENDING_DELIVERIES_MAX: usize = 100_000;
/// Maximum number of objects in a ledger, so that the state fits in memory.
const LEDGER_OBJECTS_MAX: u64 = 20_000_000;

/// Counters shared by all accounts.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdCounters {
    /// Last serial number issued. Every object and webhook delivery gets a serial number.
    pub(crate) last_serial: u64,
    pub(crate) intent_numbers: IntentNumberAllocator,
}

/// The inputs of a transaction: its time, originating request and injected fault.
#[derive(Clone, Debug)]
pub(crate) struct TransactionContext {
    /// Milliseconds on the simulator's clock.
    pub(crate) now_ms: i64,
    pub(crate) id_seed: u64,
    /// Request id, if an API request started the transaction.
    pub(crate) request_id: Option<String>,
    pub(crate) idempotency_key: Option<String>,
    /// If the request creates an intent, the sequence number reserved for that intent. Fault scripts select
    /// intents by this number.
    pub(crate) intent_number: Option<u64>,
    /// Outcome forced by an injected fault.
    pub(crate) outcome_override: Option<OutcomeOverride>,
    /// Prefix of the URLs that the simulator generates.
    pub(crate) base_url: String,
}

/// An open transaction. Changes apply to the store immediately and are appended to the ledger on commit.
pub(crate) struct Transaction<'a> {
    pub(crate) store: &'a mut AccountStore,
    pub(crate) context: &'a TransactionContext,
    id_counters: &'a mut IdCounters,
    fault_injector: &'a mut FaultInjector,
    changes: Vec<Change>,
}

impl<'a> Transaction<'a> {
    pub(crate) fn new(
        store: &'a mut AccountStore,
        id_counters: &'a mut IdCounters,
        fault_injector: &'a mut FaultInjector,
        context: &'a TransactionContext,
    ) -> Transaction<'a> {
        Transaction { store, context, id_counters, fault_injector, changes: Vec::new() }
    }

    /// Returns the transaction's time in seconds since the Unix epoch.
    pub(crate) fn now_secs(&self) -> i64 {
        self.context.now_ms.div_euclid(1_000)
    }

    /// Issues the next serial number and returns it with its object id.
    pub(crate) fn next_id(&mut self, prefix: &str) -> (String, u64) {
        self.id_counters.last_serial += 1;
        (
            id::object_id(prefix, self.context.id_seed, self.id_counters.last_serial),
            self.id_counters.last_serial,
        )
    }

    /// Returns whether the ledger has reached its maximum number of objects.
    pub(crate) fn is_ledger_full(&self) -> bool {
        self.id_counters.last_serial >= LEDGER_OBJECTS_MAX
    }

    /// Marks the sequence number that was reserved for the new intent as used, and returns it.
    pub(crate) fn assign_intent_number(&mut self) -> u64 {
        // A late request gave up its number when it was answered.
        let number = self.context.intent_number.unwrap_or_else(|| self.id_counters.intent_numbers.reserve());
        self.id_counters.intent_numbers.assign(number);
        number
    }

    pub(crate) fn schedule_late_request(&mut self, request: LateRequest, delay_ms: i64) {
        self.id_counters.last_serial += 1;
        let due = self.context.now_ms.saturating_add(delay_ms);
        self.put(Change::Late { serial: self.id_counters.last_serial, due, request });
    }

    pub(crate) fn put_intent(&mut self, intent: Intent) {
        self.put(Change::Intent(Box::new(intent)));
    }

    pub(crate) fn put_charge(&mut self, charge: Charge) {
        self.put(Change::Charge(Box::new(charge)));
    }

    pub(crate) fn put_refund(&mut self, refund: Refund) {
        self.put(Change::Refund(Box::new(refund)));
    }

    pub(crate) fn put_endpoint(&mut self, endpoint: WebhookEndpoint) {
        self.put(Change::Endpoint(Box::new(endpoint)));
    }

    pub(crate) fn put_payment_method(&mut self, method: PaymentMethod) {
        self.put(Change::Method(Box::new(method)));
    }

    pub(crate) fn put(&mut self, change: Change) {
        self.changes.push(change.clone());
        self.store.apply(change);
    }

    /// Creates an event and schedules its delivery to every subscribed endpoint.
    pub(crate) fn emit_event(&mut self, event_type: &str, object: EventObject) {
        let intent_number = self.find_intent_number(&object);
        let (id, serial) = self.next_id("evt");
        let event = Event {
            id: id.clone(),
            serial,
            created: self.now_secs(),
            event_type: event_type.to_owned(),
            api_version: DEFAULT_API_VERSION_NAME.to_owned(),
            request: self.context.request_id.clone(),
            idempotency_key: self.context.idempotency_key.clone(),
            object,
        };
        self.put(Change::Event(Box::new(event)));
        let subscribed =
            self.store.webhook_endpoints.rows().iter().filter(|endpoint| endpoint.is_subscribed(event_type));
        let endpoints: Vec<String> = subscribed.map(|endpoint| endpoint.id.clone()).collect();
        for endpoint in endpoints {
            self.schedule_delivery(event_type, &id, &endpoint, intent_number);
        }
    }

    fn schedule_delivery(&mut self, event_type: &str, event: &str, endpoint: &str, intent_number: u64) {
        let (copies, delay_ms) =
            match self.fault_injector.webhook_fault(&self.store.id, event_type, intent_number) {
                None => (1, 0),
                Some(WebhookFault::Drop) => (0, 0),
                Some(WebhookFault::Duplicate { copies }) => (copies, 0),
                Some(WebhookFault::Delay { ms }) => (1, ms),
            };
        for _ in 0..copies {
            if self.store.pending_webhook_deliveries.len() >= PENDING_DELIVERIES_MAX {
                tracing::warn!(event, endpoint, "too many pending webhook deliveries; dropping this one");
                return;
            }
            self.id_counters.last_serial += 1;
            let due = self.context.now_ms.saturating_add(delay_ms);
            self.put(Change::Delivery(PendingDelivery {
                serial: self.id_counters.last_serial,
                event: event.to_owned(),
                endpoint: endpoint.to_owned(),
                failures: 0,
                first_attempt_at: due,
                due,
            }));
        }
    }

    fn find_intent_number(&self, object: &EventObject) -> u64 {
        // An intent's `order` field holds its sequence number.
        let intent = match object {
            EventObject::Intent(intent) => return intent.order,
            EventObject::Charge(charge) => &charge.intent,
            EventObject::Refund(refund) => &refund.intent,
            EventObject::Dispute(dispute) => &dispute.intent,
            EventObject::Review(review) => &review.intent,
            EventObject::EarlyFraudWarning(warning) => &warning.intent,
        };
        self.store.intents.get(intent).map_or(0, |intent| intent.order)
    }

    /// Returns the entry to append to the ledger, or `None` if nothing changed.
    pub(crate) fn commit(self) -> Option<LedgerEntry> {
        (!self.changes.is_empty()).then(|| LedgerEntry {
            account: self.store.id.clone(),
            at: self.context.now_ms,
            serial: self.id_counters.last_serial,
            orders: self.id_counters.intent_numbers.highest_reserved(),
            changes: self.changes,
        })
    }
}
