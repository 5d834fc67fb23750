//! Resolves a [`Pick`] to an existing object.

use engine::ReservationId;

use super::moves::Pick;
use super::names;
use super::reference::{Reservation, Shop};

/// Picks a preferred reservation if `pick` is `Live` and there is one, otherwise an eligible one. Falls back
/// to an unknown id.
pub(crate) fn picked_reservation(
    pick: Pick,
    shop: &Shop,
    is_better: impl Fn(&Reservation) -> bool,
    will_do: impl Fn(&Reservation) -> bool,
) -> ReservationId {
    let ids_of = |will_do: &dyn Fn(&Reservation) -> bool| {
        let all = shop.reservations.iter().filter(|(_, one)| will_do(one));
        all.map(|(&id, _)| id).collect::<Vec<_>>()
    };
    let better = if matches!(pick, Pick::Live(_)) { ids_of(&is_better) } else { Vec::new() };
    let ids = if better.is_empty() { ids_of(&will_do) } else { better };
    picked(&ids, pick).unwrap_or(names::reservation(0))
}

pub(crate) fn picked<T: Copy>(things: &[T], pick: Pick) -> Option<T> {
    match pick {
        Pick::Live(nth) | Pick::Any(nth) => nth_newest(things.len(), nth).map(|at| things[at]),
        Pick::Unknown => None,
    }
}

/// Returns the index of the n-th item from the end, wrapping around.
pub(crate) fn nth_newest(many: usize, nth: u8) -> Option<usize> {
    (many > 0).then(|| many - 1 - usize::from(nth) % many)
}
