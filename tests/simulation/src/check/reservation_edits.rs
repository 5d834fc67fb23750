//! Checks that an accepted edit gives a reservation the requested values and the matching total price. The
//! simulation's other checks trust the edited quantity and expiry time, so only this one would notice a wrong
//! value.

use engine::view::{ReservationStatus, ReservationView};
use engine::{Command, CommandSuccess, EditReservation, Outcome};

use super::reference_shard::EntryEffects;
use crate::clients::unit_price;

pub(super) fn violations(effects: &EntryEffects<'_>) -> impl Iterator<Item = String> {
    let applied = effects.batch.proposals.iter().zip(&effects.outcomes);
    applied.filter_map(|(proposal, outcome)| match (&proposal.command, outcome) {
        (Command::EditReservation(edit), Outcome::Done(CommandSuccess::Reservation(view)))
            if !is_applied(edit, view) =>
        {
            Some(format!("hold edit: {edit:?} resulted in {view:?}"))
        }
        _ => None,
    })
}

fn is_applied(edit: &EditReservation, view: &ReservationView) -> bool {
    let charges = view.charges.iter().flatten().map(|charge| charge.amount).sum();
    let total = (unit_price().amount * u64::from(view.quantity)).checked_add_signed(charges);
    view.status == ReservationStatus::Held
        && total == Some(view.price.amount)
        && edit.quantity.is_none_or(|quantity| quantity == view.quantity)
        && edit.expires_at.is_none_or(|expires_at| expires_at == view.expires_at)
        && edit.charges.as_ref().is_none_or(|charges| *charges == *view.charges)
}
