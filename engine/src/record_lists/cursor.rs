//! Pagination cursors.

use std::cmp::Reverse;

use bincode::{Decode, Encode};

use crate::shard::Shard;
use crate::types::view::{OrderView, ReservationView};
use crate::types::{OrderId, ReservationId, UnixMillis};

/// The position of a reservation or order in a list. Lists are sorted newest first, and the random bits of
/// the id break ties. A record's cursor never changes and is the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ListCursor {
    created_at: Reverse<UnixMillis>,
    id_random_bits: u64,
}

impl ListCursor {
    /// The cursor that sorts before every record.
    pub(super) const FIRST: ListCursor =
        ListCursor { created_at: Reverse(UnixMillis(u64::MAX)), id_random_bits: 0 };

    pub(crate) fn new(created_at: UnixMillis, id_random_bits: u64) -> ListCursor {
        ListCursor { created_at: Reverse(created_at), id_random_bits }
    }

    pub fn of_reservation(reservation: &ReservationView) -> ListCursor {
        ListCursor::new(reservation.created_at, reservation.id.random_bits())
    }

    pub fn of_order(order: &OrderView) -> ListCursor {
        ListCursor::new(order.created_at, order.id.random_bits())
    }

    pub fn created_at(self) -> UnixMillis {
        self.created_at.0
    }
}

impl Shard {
    /// Returns a reservation's cursor in O(1). If the reservation has been deleted, the timestamp in its id
    /// stands in for the creation time. The cursor is then approximate, because that timestamp comes from the
    /// node that received the request, not from the shard's clock.
    pub fn reservation_cursor(&self, id: ReservationId) -> ListCursor {
        let created_at = self.reservations.find(id).map(|slot| self.reservations.at(slot).created_at);
        ListCursor::new(created_at.unwrap_or(UnixMillis(id.timestamp_ms())), id.random_bits())
    }

    pub fn order_cursor(&self, id: OrderId) -> ListCursor {
        let created_at = self.orders.find(id).map(|slot| self.orders.at(slot).created_at);
        ListCursor::new(created_at.unwrap_or(UnixMillis(id.timestamp_ms())), id.random_bits())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_of_newest_record_sorts_first() {
        let cursor = |millis, random| ListCursor::new(UnixMillis(millis), random);
        assert!(
            [ListCursor::FIRST, cursor(300, 1), cursor(200, 3), cursor(200, 9), cursor(0, 0)].is_sorted()
        );
    }
}
