//! Refunds of single units of an order.
//!
//! Units leave the packing list when their refund starts, and come back if it fails. They go back on sale only once it
//! has succeeded. A return and a refund in one line are taken to concern the same units, so none is restocked twice.
//! The exception is a refund without restock after the return: it is for another unit, such as a broken one.

use super::Shard;
use super::context::ApplyContext;
use crate::state::StorageSlot;
use crate::types::command::RefundLines;
use crate::types::money::nearest_share;
use crate::types::view::{OrderStatus, OrderView, RefundStatus, RefundView};
use crate::types::{ConflictingStatus, EventPayload, Feature, InvalidField, ProductId, Refusal};

/// Returns the units that no refund has named yet.
pub(super) fn remaining_units(order: &OrderView) -> Vec<(ProductId, u32)> {
    let lines = order.lines().into_iter().enumerate();
    lines
        .map(|(index, line)| (line.product, line.quantity.saturating_sub(order.refunded_units_of(index))))
        .filter(|&(_, units)| units > 0)
        .collect()
}

/// Returns the share of `lines` in the order's total. The last units also get shipping and fees. Returns `None` if
/// that is all that is `left`.
pub(super) fn amount_of(
    order: &OrderView,
    RefundLines { units, amount_step }: &RefundLines,
    left: u64,
) -> Result<Option<u64>, Refusal> {
    if units.is_empty() {
        return Err(Refusal::Invalid(InvalidField::RefundLine(0)));
    }

    let lines = order.lines();
    let line_amounts = order.line_amounts();
    let mut amount = 0;
    for (index, (product, quantity)) in (0..=u8::MAX).zip(units) {
        let is_repeated = units[..index.into()].iter().any(|(earlier, _)| earlier == product);
        let line = lines.iter().position(|line| line.product == *product && !is_repeated);
        let line = line.ok_or(Refusal::Invalid(InvalidField::RefundLine(index)))?;

        let refunded = order.refunded_units_of(line);
        let refundable = lines[line].quantity.saturating_sub(refunded);
        if !(1..=refundable).contains(quantity) {
            return Err(Refusal::Invalid(InvalidField::RefundQuantity { index, refundable }));
        }

        // A difference of two sums, so that a line's refunds add up to its amount.
        let amount_of_first =
            |units: u32| nearest_share(line_amounts[line], units.into(), lines[line].quantity.into());
        amount += amount_of_first(refunded + quantity) - amount_of_first(refunded);
    }

    let step = *amount_step.max(&1);
    if remaining_units(order).iter().all(|line| units.contains(line)) {
        amount += order.price.amount.saturating_sub(line_amounts.iter().sum());
        // Each earlier refund can have been rounded down to the step.
        let rounding_max =
            (step - 1).saturating_mul(order.refunded_units.iter().copied().map(u64::from).sum());
        if left <= amount.saturating_add(rounding_max) {
            return Ok(None);
        }
    }

    Ok(Some((amount - amount % step).min(left)))
}

/// Returns the returned units of a line that none of its `refunded` units stands for.
fn unrefunded_returns(order: &OrderView, index: usize, returned: u32, refunded: u32) -> u32 {
    let written_off = order.extension.written_off_units.get(index).copied().unwrap_or(0);
    returned.saturating_sub(refunded.saturating_sub(written_off))
}

/// What a refund without an amount would do, if the pending refunds succeed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RefundPreview {
    pub amount: u64,
    pub refundable_amount: u64,
    /// The units that `restock` would put on sale.
    pub restockable_units: u32,
}

/// Works on views, so that it serves archived orders too. `refunds` are all those of the order.
///
/// # Errors
/// Refuses `lines` as the refund would.
pub fn preview(
    order: &OrderView,
    refunds: &[RefundView],
    lines: Option<&RefundLines>,
    rules: u16,
) -> Result<RefundPreview, Refusal> {
    if matches!(order.status, OrderStatus::Refunded | OrderStatus::Cancelled) {
        return Err(Refusal::Conflict(ConflictingStatus::Order(order.status)));
    }

    let pending = || refunds.iter().filter(|refund| refund.status == RefundStatus::Pending);
    let spent = order.refunded_amount + pending().map(|refund| refund.price.amount).sum::<u64>();
    let refundable_amount = order.price.amount.saturating_sub(*order.uncaptured_amount + spent);
    let share = lines.map(|lines| amount_of(order, lines, refundable_amount)).transpose()?;

    let named = lines.map_or_else(|| remaining_units(order), |lines| lines.units.clone());
    let uncounted = || pending().filter(|refund| !refund.restock && Feature::RestockOnce.is_in(rules));
    let mut restockable_units = 0;
    for (index, line) in order.lines().into_iter().enumerate() {
        let units_in = |lines: &[(ProductId, u32)]| {
            lines.iter().find(|(id, _)| *id == line.product).map_or(0, |&(_, units)| units)
        };
        let refunded = order
            .refunded_units_of(index)
            .saturating_sub(uncounted().map(|refund| units_in(&refund.lines)).sum());
        restockable_units +=
            units_in(&named).saturating_sub(unrefunded_returns(order, index, line.returned_units, refunded));
    }

    Ok(RefundPreview {
        amount: share.flatten().unwrap_or(refundable_amount),
        refundable_amount,
        restockable_units,
    })
}

impl Shard {
    /// Sums, for each line of an order, the units in the refunds that `counts` selects.
    fn refunded_units(&self, order: StorageSlot, counts: fn(RefundStatus) -> bool) -> Vec<u32> {
        let units_of = |&(product, _): &(StorageSlot, u32)| {
            let refunds = self.refunds.iter_for_order(order, None).map(|slot| self.refunds.at(slot));
            let lines = refunds.filter(|refund| counts(refund.status())).flat_map(|refund| &refund.lines);
            lines.filter(|(id, _)| *id == self.products.at(product).id).map(|&(_, units)| units).sum()
        };
        self.sold_lines(self.orders.at(order)).iter().map(units_of).collect()
    }
}

impl ApplyContext<'_> {
    /// Updates an order's lines after a refund was added or has changed its status. Call it before the order's status
    /// is set, which depends on them.
    pub(super) fn update_refunded_lines(&mut self, refund_slot: StorageSlot) {
        let shard = &*self.shard;
        let refund = shard.refunds.at(refund_slot);
        let order_slot = refund.order;
        if refund.lines.is_empty() && shard.orders.at(order_slot).line_refunds().is_none() {
            return;
        }
        let settles = refund.status() == RefundStatus::Succeeded
            && (refund.wants_restock || shard.has(Feature::RestockOnce));
        let units = shard.refunded_units(order_slot, |status| status != RefundStatus::Failed);
        let newest = shard
            .refunds
            .iter_for_order(order_slot, None)
            .map(|slot| shard.refunds.at(slot))
            .find(|refund| refund.status() != RefundStatus::Failed);
        let leaves_units = newest.is_some_and(|refund| !refund.lines.is_empty())
            && shard
                .order_view(order_slot)
                .lines()
                .iter()
                .zip(&units)
                .any(|(line, &units)| units < line.quantity);

        self.shard.change_order(order_slot, |order| {
            order.optional.change_history(|history| {
                let refunds = &mut history.line_refunds.0;
                refunds.restocked_units.resize(units.len(), 0);
                refunds.units = units;
                refunds.leaves_units = leaves_units;
            });
        });
        if settles {
            self.restock_or_write_off(refund_slot);
        }
    }

    fn restock_or_write_off(&mut self, refund_slot: StorageSlot) {
        let refund = self.shard.refunds.at(refund_slot).clone();
        let refunded = self.shard.refunded_units(refund.order, |status| status == RefundStatus::Succeeded);
        let order = self.shard.orders.at(refund.order);
        let buyer = order.buyer;
        let products = self.shard.sold_lines(order);
        let view = self.shard.order_view(refund.order);
        for (index, (line, (product, _))) in view.lines().into_iter().zip(products).enumerate() {
            let named =
                refund.lines.iter().find(|(id, _)| *id == line.product).map_or(0, |&(_, units)| units);
            let returned =
                unrefunded_returns(&view, index, line.returned_units, refunded[index].saturating_sub(named));
            if !refund.wants_restock {
                self.write_off(refund.order, index, named.min(returned));
                continue;
            }

            let units = named.saturating_sub(returned);
            if units == 0 {
                continue;
            }
            let result = self.restock_units(buyer, &[(product, units)]);
            if self.freeze_on_violation(product, result).is_ok() {
                self.shard.change_order(refund.order, |order| {
                    order.add_returned_units(index, units);
                    order
                        .optional
                        .change_history(|history| history.line_refunds.0.restocked_units[index] += units);
                });
            }
        }
    }

    fn write_off(&mut self, order: StorageSlot, index: usize, units: u32) {
        if units == 0 {
            return;
        }

        self.shard.change_order(order, |order| {
            order.optional.change_history(|history| {
                let written_off = &mut history.line_refunds.0.extension.written_off_units;
                written_off.resize(written_off.len().max(index + 1), 0);
                written_off[index] = written_off[index].saturating_add(units);
            });
        });
    }

    /// Announces a change of only the units to ship. A second `order` event of a confirmed order could ship it twice.
    pub(super) fn emit_line_change(&mut self, order: StorageSlot) {
        self.emit(|shard| EventPayload::OrderCorrection(Box::new(shard.order_view(order))));
    }
}
