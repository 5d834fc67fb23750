//! Resolves a [`Pick`] to an existing object.

use engine::ReservationId;

use super::fixtures;
use super::moves::Pick;
use super::reference::{Reservation, Shop};

/// Picks a preferred reservation if `pick` is `Live` and there is one, otherwise an eligible one. Falls back
/// to an unknown id.
pub(crate) fn pick_reservation(
    pick: Pick,
    shop: &Shop,
    is_preferred: impl Fn(&Reservation) -> bool,
    is_eligible: impl Fn(&Reservation) -> bool,
) -> ReservationId {
    let ids_of = |predicate: &dyn Fn(&Reservation) -> bool| {
        let all = shop.reservations.iter().filter(|(_, reservation)| predicate(reservation));
        all.map(|(&id, _)| id).collect::<Vec<_>>()
    };
    let preferred = if matches!(pick, Pick::Live(_)) { ids_of(&is_preferred) } else { Vec::new() };
    let ids = if preferred.is_empty() { ids_of(&is_eligible) } else { preferred };
    pick_from(&ids, pick).unwrap_or(fixtures::reservation(0))
}

pub(crate) fn pick_from<T: Copy>(items: &[T], pick: Pick) -> Option<T> {
    match pick {
        Pick::Live(nth) | Pick::Any(nth) => nth_newest(items.len(), nth).map(|index| items[index]),
        Pick::Unknown => None,
    }
}

/// Returns the index of the n-th item from the end, wrapping around.
pub(crate) fn nth_newest(len: usize, nth: u8) -> Option<usize> {
    (len > 0).then(|| len - 1 - usize::from(nth) % len)
}
