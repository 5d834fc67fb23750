//! Pagination cursors.

use std::cmp::Reverse;

use crate::shard::Shard;
use crate::vocabulary::id::{OrderId, ReservationId};
use crate::vocabulary::time::LogTime;

/// A record's position in every list: newest first, with ties broken by the random bits of the id. It never
/// changes and is the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    created_at: Reverse<LogTime>,
    random: u64,
}

impl Place {
    /// The smallest cursor.
    pub(super) const FIRST: Place = Place { created_at: Reverse(LogTime(u64::MAX)), random: 0 };

    pub(super) fn new(created_at: LogTime, random: u64) -> Place {
        Place { created_at: Reverse(created_at), random }
    }
}

impl Shard {
    /// Returns a reservation's cursor in O(1). For a purged reservation it is approximated from the id's
    /// timestamp, which comes from the gateway's clock and is close to log time.
    pub fn place_of_reservation(&self, id: ReservationId) -> Place {
        let found = self.reservations.find(id).map(|slot| self.reservations.at(slot).created_at);
        Place::new(found.unwrap_or(LogTime(id.millis())), id.random())
    }

    /// Returns an order's cursor.
    pub fn place_of_order(&self, id: OrderId) -> Place {
        let found = self.orders.find(id).map(|slot| self.orders.at(slot).created_at);
        Place::new(found.unwrap_or(LogTime(id.millis())), id.random())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_stands_first() {
        let place = |at, random| Place::new(LogTime(at), random);
        assert!([Place::FIRST, place(300, 1), place(200, 3), place(200, 9), place(0, 0)].is_sorted());
    }
}
