//! Replaces units of an order by those of another product, without moving money (ADR 41).

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::{ApplyContext, HandlerResult, IdempotencyTarget};
use crate::shard::shared::reservation_checks as checks;
use crate::state::InvariantViolation;
use crate::state::optional_fields::LineRefunds;
use crate::state::orders::order::Order;
use crate::state::products::stock::StockCounter;
use crate::types::cart::Line;
use crate::types::exchange::{Exchange, ExchangeConflict, ExchangeUnits};
use crate::types::limits::{CART_LINES_MAX, EXCHANGES_PER_ORDER};
use crate::types::view::{CaptureStatus, OrderView};
use crate::types::{CommandSuccess, ConflictingStatus, InvalidField, Money, Refusal};

pub(in crate::shard) fn run(ctx: &mut ApplyContext<'_>, command: &ExchangeUnits) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    let slot = ctx.shard.orders.find(command.order).ok_or(Refusal::NotFound)?;
    ctx.check_idempotency_key_unused()?;

    let plan = Plan::new(ctx.shard, slot, command)?;
    ctx.check_not_frozen(plan.from)?;
    check_limits(ctx.shard, &plan)?;
    checks::check_room(
        ctx.shard.room_for_exchange(plan.to, (plan.from, plan.restocked_units)),
        plan.quantity,
    )?;

    let moved = move_units(ctx, &plan);
    ctx.freeze_on_violation(plan.to, moved)?;
    ctx.shard.note_if_sold_out(plan.to);

    let first_product =
        ctx.shard.products.slot_of(&plan.lines[0].product).expect("products are never removed");
    ctx.shard.change_order(slot, |order| plan.store(order, first_product));
    ctx.emit_line_change(slot);
    Ok((CommandSuccess::Order(Box::new(ctx.shard.order_view(slot))), IdempotencyTarget::Admin))
}

/// An exchange that the order allows, with the order's lines after it.
struct Plan {
    buyer: StorageSlot,
    from: StorageSlot,
    to: StorageSlot,
    quantity: u32,
    /// The old units that no return has put on sale yet.
    unreturned_units: u32,
    /// Those of them that go on sale now.
    restocked_units: u32,
    lines: Vec<Line>,
    /// For each of `lines`, its index before the exchange, unless it is new.
    old_indexes: Vec<Option<usize>>,
    record: Exchange,
}

fn conflict(conflict: ExchangeConflict) -> Refusal {
    Refusal::Conflict(ConflictingStatus::Exchange(conflict))
}

impl Plan {
    fn new(shard: &Shard, slot: StorageSlot, command: &ExchangeUnits) -> Result<Plan, Refusal> {
        let order = shard.orders.at(slot);
        let view = shard.order_view(slot);
        let lines = view.lines();
        let index = match &command.from {
            Some(product) => lines.iter().position(|line| line.product == *product),
            None => (lines.len() == 1).then_some(0),
        };
        let index = index.ok_or(Refusal::Invalid(InvalidField::ExchangedLine))?;
        let (from, _) = shard.sold_lines(order)[index];
        check_order(shard, order, from)?;
        let to = find_new_product(shard, command, from, &view, &lines[index])?;

        let exchangeable = lines[index].quantity.saturating_sub(view.refunded_units_of(index));
        if !(1..=exchangeable).contains(&command.quantity) {
            return Err(Refusal::Invalid(InvalidField::ExchangeQuantity { exchangeable }));
        }

        // Staff may have recorded the parcel first. Taking its units for these never restocks one twice.
        let returned_units = command.quantity.min(shard.unrefunded_returns(slot, index));
        let unreturned_units = command.quantity - returned_units;
        let restocked_units = if command.restock { unreturned_units } else { 0 };
        let record = Exchange {
            from: lines[index].product.clone(),
            to: command.to.clone(),
            quantity: command.quantity,
            returned_units: returned_units + restocked_units,
            replaced_first_line: index == 0 && command.quantity == lines[0].quantity,
            created_at: shard.now,
        };
        let new_line = Line {
            product: command.to.clone(),
            sku: shard.products.at(to).details.sku.clone(),
            quantity: command.quantity,
            unit_amount: lines[index].unit_amount,
            returned_units: 0,
        };

        let (old_indexes, lines): (Vec<_>, Vec<_>) =
            replace_units(lines, index, returned_units, new_line).unzip();
        if lines.len() > CART_LINES_MAX || view.extension.exchanges.len() >= EXCHANGES_PER_ORDER {
            return Err(conflict(ExchangeConflict::TooMany));
        }
        debug_assert_eq!(Line::total(&lines), Line::total(&view.lines()), "an exchange moves no money");

        let buyer = order.buyer;
        let quantity = command.quantity;
        Ok(Plan { buyer, from, to, quantity, unreturned_units, restocked_units, lines, old_indexes, record })
    }

    fn store(mut self, order: &mut Order, first_product: StorageSlot) {
        let first = self.lines.remove(0);
        order.product = first_product;
        order.sku = first.sku;
        order.quantity = first.quantity;
        order.returned_units = first.returned_units;
        order.optional.change_details(|details| details.more_lines.0 = self.lines);

        order.optional.change_history(|history| {
            history.extension.exchanges.push(self.record);
            let LineRefunds { units, restocked_units, extension, leaves_units: _ } =
                &mut history.line_refunds.0;
            let lists =
                [units, restocked_units, &mut extension.written_off_units, &mut extension.matched_units];
            for list in lists.into_iter().filter(|list| !list.is_empty()) {
                let number_of = |&index: &Option<usize>| index.and_then(|index| list.get(index).copied());
                *list = self.old_indexes.iter().map(|index| number_of(index).unwrap_or(0)).collect();
            }
        });
    }
}

/// Moves the units of `new_line` out of the line at `index`, and returns the lines with their old indexes. A line
/// without units goes, so that a reader of an order's own `product_id` sees what to ship.
fn replace_units(
    lines: Vec<Line>,
    index: usize,
    returned_units: u32,
    new_line: Line,
) -> impl Iterator<Item = (Option<usize>, Line)> {
    let mut lines = Vec::from_iter((0..).map(Some).zip(lines));
    let (_, old_line) = &mut lines[index];
    old_line.quantity -= new_line.quantity;
    old_line.returned_units -= returned_units;
    debug_assert!(old_line.returned_units <= old_line.quantity, "its other returns belong to refunded units");

    match lines.iter().position(|(_, line)| line.product == new_line.product) {
        Some(position) => {
            lines[position].1.quantity += new_line.quantity;
            // A free line must not become the first of a paid order.
            if lines[index].1.quantity == 0 && index < position {
                lines.swap(index, position);
            }
        }
        None => lines.insert(index + 1, (None, new_line)),
    }
    lines.into_iter().filter(|(_, line)| line.quantity > 0)
}

fn check_order(shard: &Shard, order: &Order, from: StorageSlot) -> Result<(), Refusal> {
    let has_pending_refund = order.provider_payment.as_ref().is_some_and(|it| it.pending_refund_amount > 0);
    let conflicts = [
        (shard.products.at(from).lane.is_some(), ExchangeConflict::Lanes),
        (shard.cancellation_of(from).is_some(), ExchangeConflict::SaleCancelled),
        (shard.is_paused(), ExchangeConflict::Restored),
        (shard.has_undecided_draw(from), ExchangeConflict::UndecidedDraw),
        (shard.buyers.id(order.buyer).is_erased(), ExchangeConflict::BuyerErased),
    ];
    if let Some((_, reason)) = conflicts.into_iter().find(|&(applies, _)| applies) {
        return Err(conflict(reason));
    }

    if !order.can_be_withdrawn() {
        return Err(Refusal::Conflict(ConflictingStatus::Order(order.status)));
    }
    // A failed capture cancels the order.
    if order.capture_status() == CaptureStatus::Pending {
        return Err(Refusal::Conflict(ConflictingStatus::CapturePending(order.status)));
    }
    if order.restocked {
        return Err(conflict(ExchangeConflict::Restocked));
    }
    if has_pending_refund || order.has_unpaid_refund() {
        return Err(conflict(ExchangeConflict::OpenRefund));
    }
    Ok(())
}

fn find_new_product(
    shard: &Shard,
    command: &ExchangeUnits,
    from: StorageSlot,
    order: &OrderView,
    old_line: &Line,
) -> Result<StorageSlot, Refusal> {
    let to = shard
        .products
        .slot_of(&command.to)
        .filter(|&to| to != from && command.to.group() == order.product.group());
    let to = to.ok_or(Refusal::Invalid(InvalidField::ExchangeProduct))?;
    let product = shard.products.at(to);
    if product.lane.is_some() {
        return Err(conflict(ExchangeConflict::Lanes));
    }
    if !product.is_editable() || product.details.extension.is_draft {
        return Err(conflict(ExchangeConflict::Unavailable(product.status(shard.now))));
    }

    // Sizes whose price has changed together since the order are still worth the same.
    let paid = Money { amount: old_line.unit_amount, ..order.price };
    let has_same_price = [paid, shard.products.at(from).terms.price].contains(&product.terms.price);
    let has_other_line = |line: &Line| line.product == command.to && line.unit_amount != paid.amount;
    if !has_same_price || order.lines().iter().any(has_other_line) {
        return Err(conflict(ExchangeConflict::OtherPrice));
    }
    Ok(to)
}

/// The old units stop counting, so a limit that covers both products sees only those that had been returned.
fn check_limits(shard: &Shard, plan: &Plan) -> Result<(), Refusal> {
    let buyer = Some(plan.buyer);
    let added_units = plan.quantity - plan.unreturned_units;
    checks::check_product_allowance(shard, plan.quantity, plan.to, buyer)?;
    checks::check_group_allowance(shard, added_units, plan.to, buyer)?;

    match if shard.is_same_article(plan.to, plan.from) { added_units } else { plan.quantity } {
        0 => Ok(()),
        units => checks::check_article_limit(shard, plan.to, buyer, &[(plan.to, units)]),
    }
}

/// The old units go first, because the new ones may need their room in a quota.
fn move_units(ctx: &mut ApplyContext<'_>, plan: &Plan) -> Result<(), InvariantViolation> {
    if plan.restocked_units > 0 {
        ctx.move_units(&[(plan.from, plan.restocked_units)], StockCounter::Sold, StockCounter::Available)?;
    }
    ctx.move_units(&[(plan.to, plan.quantity)], StockCounter::Available, StockCounter::Sold)?;

    ctx.shard.add_buyer_units(plan.buyer, &[(plan.to, plan.quantity)]);
    if plan.unreturned_units > 0 {
        ctx.shard.remove_buyer_units(plan.buyer, &[(plan.from, plan.unreturned_units)]);
    }
    Ok(())
}
