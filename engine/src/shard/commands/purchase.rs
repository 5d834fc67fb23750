//! Handles the `Purchase` command, which reserves units and starts a payment at the payment provider. If the
//! product needs no payment, the command creates the order immediately.

use super::{pay, reserve};
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::state::stock::StockCounter;
use crate::types::PaymentMode;
use crate::types::command::{Purchase, ReservationAttempt};

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Purchase) -> HandlerResult {
    let attempt = ReservationAttempt::from(command);
    let (product, buyer) = reserve::check_request(ctx, &attempt)?;
    if ctx.shard.products.at(product).terms.payment_mode == PaymentMode::None {
        return reserve::order_immediately(ctx, &command.reserve, product, buyer);
    }
    let slot = reserve::insert_reservation(ctx, &command.reserve, product, buyer, StockCounter::Held)?;
    Ok(pay::start_attempt(ctx, slot, command.reserve.order, &command.params))
}
