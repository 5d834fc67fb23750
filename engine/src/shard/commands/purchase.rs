//! Handles the `Purchase` command, which reserves units and starts a payment at the payment provider. If the
//! product needs no payment, the command creates the order immediately.

use super::{pay, reserve};
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::shard::shared::reserve::insert_reservation;
use crate::state::products::stock::StockCounter;
use crate::types::PaymentMode;
use crate::types::command::{Purchase, ReservationAttempt};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &Purchase) -> HandlerResult {
    let request = ReservationAttempt::from(command);
    let (product_slot, buyer_lookup) = reserve::check_request(ctx, &request)?;
    if ctx.shard.products.at(product_slot).terms.payment_mode == PaymentMode::None {
        return reserve::order_immediately(ctx, &command.reserve, product_slot, buyer_lookup);
    }
    let reservation_slot =
        insert_reservation(ctx, &command.reserve, product_slot, buyer_lookup, StockCounter::Held)?;
    Ok(pay::start_payment_attempt(ctx, reservation_slot, command.reserve.order, &command.params))
}
