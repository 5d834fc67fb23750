//! JSON for an entry in an operator's list of a queue, waitlist or draw.

use engine::ReservationId;
use engine::access::{AccessListName, EntryStatus, ListedEntry};
use serde::Serialize;
use utoipa::ToSchema;

use crate::json::{SerializeAsString, Timestamp};
use crate::openapi::ResponseObject;
use crate::schemas;

/// A buyer's entry in a queue, waitlist or draw.
#[derive(Serialize, ToSchema)]
#[schema(as = ListedEntry)]
pub(crate) struct ListedEntryJson<'a> {
    buyer_id: &'a str,
    /// The `status` that the buyer sees in the `Place`, `WaitlistEntry` or `DrawEntry`.
    status: &'static str,
    /// Null unless the entry is waiting in a waitlist or a shuffled queue.
    #[schema(required)]
    position: Option<u32>,
    /// Null in a queue.
    #[schema(required)]
    product_id: Option<&'a str>,
    #[schema(required)]
    quantity: Option<u32>,
    #[schema(schema_with = schemas::uuid_or_null, required)]
    reservation_id: Option<SerializeAsString<'a, ReservationId>>,
    /// When the admission or the offered hold ends.
    #[schema(schema_with = schemas::time_or_null, required)]
    expires_at: Option<Timestamp>,
    /// The entry's identifier in the proof of a draw.
    #[schema(required)]
    ticket: Option<String>,
}

impl ResponseObject for ListedEntryJson<'_> {}

impl<'a> ListedEntryJson<'a> {
    pub(crate) fn new(list: &AccessListName, ListedEntry { buyer, entry, .. }: &'a ListedEntry) -> Self {
        let status = match (entry.status, list) {
            (EntryStatus::Waiting, AccessListName::Draw(_)) => "entered",
            (EntryStatus::Waiting, _) => "waiting",
            (EntryStatus::Done, AccessListName::Waitlist(_)) => "purchased",
            (EntryStatus::Done, _) => "done",
            (EntryStatus::Admitted, _) => "admitted",
            (EntryStatus::Expired, _) => "expired",
            (EntryStatus::Offered, _) => "offered",
            (EntryStatus::Declined, _) => "declined",
            (EntryStatus::LimitReached, _) => "limit_reached",
            (EntryStatus::SaleEnded, _) => "sale_ended",
            (EntryStatus::Won, _) => "won",
            (EntryStatus::Lost, _) => "lost",
        };
        ListedEntryJson {
            buyer_id: buyer,
            status,
            position: entry.entries_ahead.map(|ahead| ahead + 1),
            product_id: entry.product_and_quantity.as_ref().map(|(product, _)| &**product),
            quantity: entry.product_and_quantity.as_ref().map(|&(_, quantity)| quantity),
            reservation_id: entry.reservation.as_ref().map(SerializeAsString),
            expires_at: entry.expires_at.map(Timestamp),
            ticket: entry.ticket.map(hex::encode),
        }
    }
}
