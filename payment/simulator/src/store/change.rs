//! The records of the ledger, the simulator's write-ahead log.

use serde::{Deserialize, Serialize};

use crate::card::PaymentMethod;
use crate::idempotency::StoredResponse;
use crate::object::{
    Charge, ConfirmationToken, Customer, Dispute, EarlyFraudWarning, Event, Intent, Refund, Review,
    WebhookEndpoint,
};

/// A change to a simulated Stripe account: the new value of an object, or the end of a webhook delivery.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    Intent(Box<Intent>),
    Charge(Box<Charge>),
    Refund(Box<Refund>),
    Dispute(Box<Dispute>),
    Review(Box<Review>),
    EarlyFraudWarning(Box<EarlyFraudWarning>),
    Customer(Box<Customer>),
    ConfirmationToken(Box<ConfirmationToken>),
    Event(Box<Event>),
    Endpoint(Box<WebhookEndpoint>),
    Method(Box<PaymentMethod>),
    /// The response stored for an idempotency key.
    Key(Box<StoredResponse>),
    Delivery(PendingDelivery),
    /// The delivery with this serial number was acknowledged or abandoned.
    Delivered(u64),
    /// A write that was answered with a 500, and is executed at `due` (in milliseconds).
    Late {
        serial: u64,
        due: i64,
        request: LateRequest,
    },
    /// The late request with this serial number was executed.
    LateExecuted(u64),
}

/// A POST request, kept to be executed after its response.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LateRequest {
    pub(crate) path: String,
    pub(crate) body: String,
    pub(crate) api_version: String,
}

/// The changes of one transaction, written to the ledger atomically.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LedgerEntry {
    /// Account id.
    pub(crate) account: String,
    /// Time of the transaction, in milliseconds on the simulator's clock.
    pub(crate) at: i64,
    /// Last serial number issued. Every object and webhook delivery gets a serial number.
    pub(crate) serial: u64,
    /// The highest payment intent number reserved so far. Fault injection scripts select intents by number.
    pub(crate) orders: u64,
    pub(crate) changes: Vec<Change>,
}

/// An event that a webhook endpoint has not acknowledged yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PendingDelivery {
    pub(crate) serial: u64,
    pub(crate) event: String,
    pub(crate) endpoint: String,
    /// Number of failed attempts.
    pub(crate) failures: u32,
    /// Due time of the first attempt, in milliseconds.
    #[serde(rename = "since")]
    pub(crate) first_attempt_at: i64,
    /// Due time of the next attempt, in milliseconds.
    pub(crate) due: i64,
}
