//! Validates and applies edits of unpaid reservations (holds) in the reference model.

use std::collections::BTreeMap;

use engine::view::ReservationStatus;
use engine::{
    CommandSuccess, ConflictingStatus, EditReservation, ExtraChargeKind, ExtraChargeLine, InvalidField,
    Metadata, MetadataPatch, PaymentMode, Refusal,
};

use super::holds::check_status;
use super::model_shard::ModelShard;
use super::products::hold_ms_max;
use super::records::{Reservation, add_millis};
use super::refusals::Refusals;

impl ModelShard {
    pub(crate) fn check_edit(
        &self,
        edit: &EditReservation,
        has_idempotency_key: bool,
        refusals: &mut Refusals,
    ) {
        let is_quantity_invalid = edit.quantity.is_some_and(|quantity| quantity == 0 || quantity > 1_000_000);
        refusals.add_if(is_quantity_invalid, Refusal::Invalid(InvalidField::Quantity));
        let charges = edit.charges.clone().flatten().unwrap_or_default();
        refusals.add_if(
            charges.len() > 20 || charges.iter().any(is_invalid_charge),
            Refusal::Invalid(InvalidField::Charges),
        );
        let Some(hold) = self.find_visible_reservation(edit.reservation, edit.buyer.as_ref()) else {
            return refusals.add(Refusal::NotFound);
        };
        refusals.add_if(has_idempotency_key && !self.is_below_key_limit(&hold.buyer), Refusal::TooManyKeys);
        check_status(hold, &[ReservationStatus::Held], refusals);
        if edit.is_from_buyer {
            let needs_permission = !edit.is_contact_details || edit.quantity.is_some();
            let has_permission = self.products[&hold.product].details.buyer_can_edit;
            refusals.add_if(needs_permission && !has_permission, Refusal::EditForbidden);
            refusals.add_if(edit.expires_at.is_some() || edit.charges.is_some(), Refusal::EditForbidden);
            let is_locked = hold.status == ReservationStatus::Held && hold.extra_charges.is_some();
            refusals.add_if(is_locked, Refusal::Conflict(ConflictingStatus::ChargesSet));
        }
        if refusals.is_empty() {
            self.check_edited_hold(hold, edit, refusals);
        }
    }

    fn check_edited_hold(&self, hold: &Reservation, edit: &EditReservation, refusals: &mut Refusals) {
        let payment_mode = self.products[&hold.product].terms.payment_mode;
        let (total, limits) = (
            total_after_edit(hold, edit),
            edit.provider_limits.filter(|_| payment_mode == PaymentMode::Provider),
        );
        // The payment provider's amount limits apply only if the edit changes the total.
        let is_total_valid = u64::try_from(total).is_ok_and(|total| {
            total == hold.price.amount
                || limits.is_none_or(|limits| {
                    limits.min <= total && total <= limits.max && total % limits.step == 0
                })
        });
        refusals.add_if(!is_total_valid, Refusal::Invalid(InvalidField::TotalAmount { total, limits }));
        let latest_expiry = add_millis(hold.created_at, hold_ms_max(payment_mode));
        let is_expiry_out_of_range = edit.expires_at.is_some_and(|at| at <= self.now || at > latest_expiry);
        refusals.add_if(
            is_expiry_out_of_range,
            Refusal::Invalid(InvalidField::ExpiresAt { latest: latest_expiry }),
        );
        refusals.add_if(metadata_after_edit(hold, edit).is_none(), Refusal::Invalid(InvalidField::Metadata));
        if let Some(quantity) = edit.quantity.filter(|&quantity| quantity > hold.quantity) {
            self.check_can_take_units(&hold.product, &hold.buyer, quantity - hold.quantity, refusals);
        }
    }

    pub(crate) fn edit_reservation(&mut self, edit: &EditReservation) -> CommandSuccess {
        let id = edit.reservation;
        let view_before = self.reservation_view(id);
        let hold = self.reservations.get_mut(&id).expect("existence was checked earlier");
        hold.price.amount = u64::try_from(total_after_edit(hold, edit)).expect("it was validated");
        hold.metadata = metadata_after_edit(hold, edit).expect("it was validated");
        hold.quantity = edit.quantity.unwrap_or(hold.quantity);
        hold.expires_at = edit.expires_at.unwrap_or(hold.expires_at);
        hold.extra_charges = edit.charges.clone().unwrap_or(hold.extra_charges.take());
        if self.reservation_view(id) != view_before {
            let hold = self.reservations.get_mut(&id).expect("existence was checked earlier");
            hold.is_edited = true;
            for payment in hold.payment_attempts.iter_mut().filter(|payment| payment.amount.is_none()) {
                payment.amount = Some(view_before.price.amount);
                self.edge_cases.push("hold is edited after a payment under rules version 1".into());
            }
        }
        CommandSuccess::Reservation(Box::new(self.reservation_view(id)))
    }
}

fn is_invalid_charge(charge: &ExtraChargeLine) -> bool {
    let has_wrong_sign =
        if charge.kind == ExtraChargeKind::Discount { charge.amount > 0 } else { charge.amount < 0 };
    has_wrong_sign || charge.amount.unsigned_abs() > 10_000_000_000_000
}

/// Returns the hold's total amount after the edit, including charges such as shipping.
fn total_after_edit(hold: &Reservation, edit: &EditReservation) -> i64 {
    let charges = edit.charges.as_ref().unwrap_or(&hold.extra_charges).iter().flatten();
    hold.unit_price.cast_signed() * i64::from(edit.quantity.unwrap_or(hold.quantity))
        + charges.map(|charge| charge.amount).sum::<i64>()
}

/// Returns the metadata after the edit, or `None` if it exceeds the limits.
fn metadata_after_edit(hold: &Reservation, edit: &EditReservation) -> Option<Metadata> {
    let entries = match &edit.metadata {
        None => return Some(hold.metadata.clone()),
        Some(MetadataPatch::Clear) => BTreeMap::new(),
        Some(MetadataPatch::Merge(changes)) => hold.metadata.iter().chain(changes.iter()).collect(),
    };
    let kept = entries.into_iter().filter(|(_, value)| !value.is_empty());
    Metadata::new(kept.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()).ok()
}
