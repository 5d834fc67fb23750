//! Reserves units and starts a provider payment, or orders immediately if no payment is needed.

use super::{attempt, pay, reserve};
use crate::shard::context::{ApplyContext, HandlerResult};
use crate::state::stock::Pool;
use crate::types::command::{Attempt, Purchase};
use crate::types::product::PaymentMode;
use crate::types::refusal::Refusal;

pub(super) fn run(ctx: &mut ApplyContext<'_>, command: &Purchase) -> HandlerResult {
    let secret = ctx.shard.secret.ok_or(Refusal::NotReady)?;
    let attempt = Attempt { reserve: &command.reserve, has_payment_params: true };
    let buyer = attempt::find_buyer(ctx.shard, &secret, attempt.reserve, ctx.buyer_hash);
    ctx.check_buyer_key_limit(buyer.slot)?;
    let product = attempt::find_product(ctx.shard, &secret, &attempt)?;
    ctx.check_key_unused()?;
    attempt::admit(ctx.shard, &attempt, product, buyer)?;
    if ctx.shard.products.at(product).description.payment == PaymentMode::None {
        return reserve::order_immediately(ctx, &command.reserve, product, buyer);
    }
    let taken = reserve::take_units(ctx, &command.reserve, product, Pool::Held);
    ctx.or_freeze(product, taken)?;
    let slot = reserve::insert_reservation(ctx, &command.reserve, product, buyer);
    Ok(pay::start(ctx, slot, command.reserve.order, &command.params))
}
