//! Finds the cursor of a record by its id.

use crate::shard::Shard;
use crate::types::list_cursor::ListCursor;
use crate::types::{OrderId, ReservationId, UnixMillis};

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
