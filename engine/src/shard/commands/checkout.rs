//! Starts an external payment. The deadline is fixed, so repeated checkouts cannot extend the hold.

use super::order;
use crate::shard::context::{ApplyContext, CommandTarget, HandlerResult};
use crate::types::command::Checkout;
use crate::types::outcome::Done;
use crate::types::refusal::{ConflictState, Refusal};
use crate::types::view::ReservationStatus;

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Checkout) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let (status, product, pay_by) = (reservation.status, reservation.product, reservation.release_by());
    ctx.check_buyer_key_limit(Some(reservation.buyer))?;
    ctx.check_key_unused()?;
    match status {
        ReservationStatus::Held => ctx.check_not_frozen(product)?,
        ReservationStatus::Expired => return Err(Refusal::ReservationExpired),
        ReservationStatus::Paying | ReservationStatus::Paid | ReservationStatus::Cancelled => {
            return Err(Refusal::Conflict(ConflictState::Reservation(status)));
        }
    }
    order::check_external_payment(ctx.shard, slot)?;
    let hold_check = ctx.check_hold(slot);
    ctx.or_freeze(product, hold_check)?;
    ctx.set_live_status(slot, ReservationStatus::Paying);
    let reservation = command.reservation;
    Ok((Done::CheckedOut { reservation, pay_by }, CommandTarget::Reservation(slot)))
}
