//! Checks that an accepted edit gives a reservation the requested values and the matching total price. The
//! simulation's other checks trust the edited quantity and expiry time, so only this one would notice a wrong
//! value.

use std::collections::BTreeMap;

use engine::view::{ReservationStatus, ReservationView};
use engine::{ApplyOutcome, Command, CommandSuccess, EditReservation};

use super::reference_shard::LogEntryEffects;
use crate::clients::unit_price;

pub(super) fn violations(effects: &LogEntryEffects<'_>) -> impl Iterator<Item = String> {
    let proposals_with_outcomes = effects.batch.proposals.iter().zip(&effects.outcomes);
    proposals_with_outcomes.filter_map(|(proposal, outcome)| match (&proposal.command, outcome) {
        (Command::EditReservation(edit), ApplyOutcome::Done(CommandSuccess::Reservation(view)))
            if !view_reflects_edit(edit, view) =>
        {
            Some(format!("hold edit: {edit:?} resulted in {view:?}"))
        }
        _ => None,
    })
}

fn view_reflects_edit(edit: &EditReservation, view: &ReservationView) -> bool {
    let extra_charges_total = view.charges.iter().flatten().map(|charge| charge.amount).sum();
    let units: u32 = view.lines().iter().map(|line| line.quantity).sum();
    let expected_total = (unit_price().amount * u64::from(units)).checked_add_signed(extra_charges_total);
    let kept = BTreeMap::from_iter(edit.extension.lines.iter().filter(|line| line.1 > 0).cloned());
    let lines = BTreeMap::from_iter(view.lines().into_iter().map(|line| (line.product, line.quantity)));

    view.status == ReservationStatus::Held
        && (edit.extension.lines.is_empty() || kept == lines)
        && expected_total == Some(view.price.amount)
        && edit.quantity.is_none_or(|quantity| quantity == view.quantity)
        && edit.expires_at.is_none_or(|expires_at| expires_at == view.expires_at)
        && edit.charges.as_ref().is_none_or(|charges| match view.tax.is_some_and(|tax| tax.is_from_rates()) {
            true => charges.is_none(),
            false => *charges == *view.charges,
        })
}
