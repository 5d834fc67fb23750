//! The records that the ledger stores.

use serde::{Deserialize, Serialize};

use super::delivery::PendingDelivery;
use crate::idempotency::StoredResponse;
use crate::object::charge::Charge;
use crate::object::endpoint::WebhookEndpoint;
use crate::object::event::Event;
use crate::object::intent::Intent;
use crate::object::method::PaymentMethod;
use crate::object::refund::Refund;

/// The new value of an object.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    Intent(Box<Intent>),
    Charge(Box<Charge>),
    Refund(Box<Refund>),
    Event(Box<Event>),
    Endpoint(Box<WebhookEndpoint>),
    Method(Box<PaymentMethod>),
    Key(Box<StoredResponse>),
    Delivery(PendingDelivery),
    /// The delivery with this serial number was acknowledged or abandoned.
    Delivered(u64),
}

/// The changes of one transaction, written to the ledger atomically.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LedgerEntry {
    /// Account id.
    pub(crate) account: String,
    /// Time of the transaction, in milliseconds on the simulator's clock.
    pub(crate) at: i64,
    /// Last serial number issued.
    pub(crate) serial: u64,
    /// Highest order number reserved.
    pub(crate) orders: u64,
    pub(crate) changes: Vec<Change>,
}
