//! Abandons an external payment. The reservation is held again, or expires if its hold has run out.

use super::order;
use crate::shard::context::{ApplyContext, CommandTarget, HandlerResult};
use crate::types::command::Release;
use crate::types::outcome::Done;
use crate::types::refusal::{ConflictState, Refusal};
use crate::types::view::ReservationStatus;

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Release) -> HandlerResult {
    let slot = ctx.shard.find_reservation(command.reservation, command.buyer.as_ref())?;
    let reservation = ctx.shard.reservations.at(slot);
    let (status, product) = (reservation.status, reservation.product);
    let in_time = ctx.now() < reservation.expires_at();
    ctx.check_key_unused()?;
    match status {
        ReservationStatus::Paying => ctx.check_not_frozen(product)?,
        ReservationStatus::Expired => return Err(Refusal::ReservationExpired),
        ReservationStatus::Held | ReservationStatus::Paid | ReservationStatus::Cancelled => {
            return Err(Refusal::Conflict(ConflictState::Reservation(status)));
        }
    }
    order::check_external_payment(ctx.shard, slot)?;
    let hold_check = ctx.check_hold(slot);
    ctx.or_freeze(product, hold_check)?;
    if in_time {
        ctx.set_live_status(slot, ReservationStatus::Held);
        return Ok((Done::Released(command.reservation), CommandTarget::Reservation(slot)));
    }
    let freed = ctx.free_units(slot);
    ctx.or_freeze(product, freed)?;
    ctx.finish(slot, ReservationStatus::Expired);
    Ok((Done::ReleasedToExpired(command.reservation), CommandTarget::Reservation(slot)))
}
