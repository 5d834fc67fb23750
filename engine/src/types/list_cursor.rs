//! Pagination cursors.

use std::cmp::Reverse;

use bincode::{Decode, Encode};

use super::time::UnixMillis;
use super::view::{OrderView, ReservationView};

/// The position of a reservation or order in a list. Lists are sorted newest first, and the random bits of
/// the id break ties. A record's cursor never changes and is the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ListCursor {
    created_at: Reverse<UnixMillis>,
    id_random_bits: u64,
}

impl ListCursor {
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

    /// Returns the 48 bits of the time and the first 16 random bits. They sort like cursors, except for rare
    /// ties, and take half the space in an index.
    pub(crate) fn sort_key(self) -> u64 {
        let age = (u64::MAX >> 16).checked_sub(self.created_at().0);
        age.map_or(0, |age| age << 16 | self.id_random_bits >> 48)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_of_newest_record_sorts_first() {
        let cursor = |millis, random| ListCursor::new(UnixMillis(millis), random);
        let cursors = [
            cursor(u64::MAX, u64::MAX),
            cursor(300, u64::MAX),
            cursor(200, 3),
            cursor(200, 9 << 48),
            cursor(0, 0),
        ];
        assert!(cursors.is_sorted() && cursors.is_sorted_by(|a, b| a.sort_key() < b.sort_key()));
    }
}
