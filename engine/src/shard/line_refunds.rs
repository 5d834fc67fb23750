//! Refunds of single units of an order.
//!
//! Units leave the packing list when their refund starts, and are due again if it fails. They go back on sale only once it
//! has succeeded. A return and a refund with restock in one line are taken to concern the same units, so none is
//! restocked twice. A refund without restock is taken to be for another unit, such as a broken one. No guess is needed
//! for a refund that says how many units go back on sale, or for a return that says that all do.

use super::Shard;
use super::context::ApplyContext;
use crate::containers::StorageSlot;
use crate::state::optional_fields::LineRefundsExtension;
use crate::types::command::{Refund, RefundLines, RestockOptions};
use crate::types::money::nearest_share;
use crate::types::view::{OrderStatus, OrderView, RefundStatus, RefundView};
use crate::types::{ConflictingStatus, EventPayload, Feature, InvalidField, ProductId, Refusal};

/// Returns the units that no refund has named yet.
///
/// This module's differences saturate without an assertion, because an order can come from an archive file, which
/// apply cannot verify.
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
        // Each earlier refund can have been rounded down to the step. An exchange shares the total among the
        // lines again, which rounds differently.
        let drift = if order.extension.exchanges.is_empty() { 0 } else { 2 };
        let rounding_max =
            (step - 1 + drift).saturating_mul(order.refunded_units.iter().copied().map(u64::from).sum());
        if left <= amount.saturating_add(rounding_max) {
            return Ok(None);
        }
    }

    Ok(Some((amount - amount % step).min(left)))
}

/// Returns the units of a line whose `refunds` stand for no return, in the view of a refund with these options. None of
/// the refunds may have failed.
fn written_off_units(
    order: &OrderView,
    (index, product): (usize, &ProductId),
    refunds: &[&RefundView],
    options: &RestockOptions,
    rules: u16,
) -> u32 {
    let restocked = |refund: &RefundView| {
        let named = if refund.restock { units_in(&refund.lines, product) } else { 0 };
        refund.extension.exact_units_of(&refund.lines, product).unwrap_or(named)
    };
    let unrestocked =
        |refund: &&RefundView| units_in(&refund.lines, product).saturating_sub(restocked(refund));

    if options.ignores_write_offs {
        return 0;
    }
    if Feature::MatchedReturns.is_in(rules) {
        return refunds.iter().map(unrestocked).sum();
    }

    // Earlier rules write off only a refund that restocks nothing, and only if it follows the return.
    let recorded = order.extension.written_off_units.get(index).copied().unwrap_or(0);
    let will_be_recorded = |refund: &&&RefundView| {
        Feature::RestockOnce.is_in(rules) && refund.status == RefundStatus::Pending && restocked(refund) == 0
    };
    recorded + refunds.iter().filter(will_be_recorded).map(unrestocked).sum::<u32>()
}

/// Returns the returned units of a line that none of its `refunded` units stands for.
fn unrefunded_returns(returned: u32, refunded: u32, written_off: u32) -> u32 {
    returned.saturating_sub(refunded.saturating_sub(written_off))
}

fn units_in(lines: &[(ProductId, u32)], product: &ProductId) -> u32 {
    lines.iter().find(|(id, _)| id == product).map_or(0, |&(_, units)| units)
}

fn pending(refunds: &[RefundView]) -> impl Iterator<Item = &RefundView> {
    refunds.iter().filter(|refund| refund.status == RefundStatus::Pending)
}

/// Returns the units of a product that pending refunds have said they will restock.
fn promised_units(refunds: &[RefundView], product: &ProductId) -> u32 {
    pending(refunds).filter_map(|refund| refund.extension.exact_units_of(&refund.lines, product)).sum()
}

/// Checks the exact numbers of a refund, if it has any, against the most that `restockable` allows for each line.
fn check_exact_units(refund: &Refund, restockable: impl Fn(&ProductId, u32) -> u32) -> Result<(), Refusal> {
    let exact_units = &refund.extension.exact_units;
    if exact_units.is_empty() {
        return Ok(());
    }

    let lines = refund.lines.as_ref().map_or(&[][..], |lines| &lines.units);
    if exact_units.len() != lines.len() || refund.restock != exact_units.iter().any(|&units| units > 0) {
        return Err(Refusal::Invalid(InvalidField::Restock));
    }
    for (index, ((product, named), &units)) in (0..=u8::MAX).zip(lines.iter().zip(exact_units)) {
        let restockable = restockable(product, *named);
        if units > restockable {
            return Err(Refusal::Invalid(InvalidField::RestockQuantity { index, restockable }));
        }
    }
    Ok(())
}

/// What a refund would do, if the pending refunds succeed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RefundPreview {
    /// What a refund without an amount would return.
    pub amount: u64,
    pub refundable_amount: u64,
    /// The lines that the refund names, or else all that are left.
    pub lines: Vec<LinePreview>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinePreview {
    pub product: ProductId,
    pub restocked_units: u32,
    /// The highest exact number that the refund could give.
    pub restockable_units: u32,
}

/// Works on views, so that it serves archived orders too. `refunds` are all those of the order.
///
/// # Errors
/// Refuses the lines as the refund would.
pub fn preview(
    order: &OrderView,
    refunds: &[RefundView],
    refund: &Refund,
    rules: u16,
) -> Result<RefundPreview, Refusal> {
    if matches!(order.status, OrderStatus::Refunded | OrderStatus::Cancelled) {
        return Err(Refusal::Conflict(ConflictingStatus::Order(order.status)));
    }

    let spent = order.refunded_amount + pending(refunds).map(|refund| refund.price.amount).sum::<u64>();
    let refundable_amount = order.price.amount.saturating_sub(*order.uncaptured_amount + spent);
    let share =
        refund.lines.as_deref().map(|lines| amount_of(order, lines, refundable_amount)).transpose()?;

    let named = refund.lines.as_deref().map_or_else(|| remaining_units(order), |lines| lines.units.clone());
    let unfailed = Vec::from_iter(refunds.iter().filter(|refund| refund.status != RefundStatus::Failed));
    let mut lines = Vec::new();
    for (index, line) in order.lines().into_iter().enumerate() {
        let units = units_in(&named, &line.product);
        if units == 0 {
            continue;
        }

        let promised = promised_units(refunds, &line.product);
        let restocked_units = match refund.extension.exact_units_of(&named, &line.product) {
            Some(exact) => exact,
            None if refund.restock => {
                let written_off =
                    written_off_units(order, (index, &line.product), &unfailed, &refund.extension, rules);
                let returned = line.returned_units + promised;
                units.saturating_sub(unrefunded_returns(
                    returned,
                    order.refunded_units_of(index),
                    written_off,
                ))
            }
            None => 0,
        };
        let restockable_units = units.min(line.sold_units().saturating_sub(promised));
        lines.push(LinePreview { product: line.product, restocked_units, restockable_units });
    }
    check_exact_units(refund, |product, _| {
        lines.iter().find(|line| line.product == *product).map_or(0, |line| line.restockable_units)
    })?;

    Ok(RefundPreview { amount: share.flatten().unwrap_or(refundable_amount), refundable_amount, lines })
}

impl Shard {
    /// Call it once the refund's lines are known to be valid.
    pub(super) fn check_exact_restock(
        &self,
        order_slot: StorageSlot,
        refund: &Refund,
    ) -> Result<(), Refusal> {
        check_exact_units(refund, |product, named| {
            let order = self.order_view(order_slot);
            let lines = order.lines();
            let Some(index) = lines.iter().position(|line| line.product == *product) else { return 0 };
            let refunds = self.refund_views(order_slot);

            // The units of a refund that the bank has sent back are on sale already. Without this bound, repeating
            // that refund would also sell units that the buyer keeps.
            let restocked =
                self.orders.at(order_slot).line_refunds().map_or(0, |it| it.restocked_units[index]);
            let refunded_and_sold = (order.refunded_units_of(index) + named).saturating_sub(restocked);
            let sold = refunded_and_sold.min(lines[index].sold_units());
            named.min(sold.saturating_sub(promised_units(&refunds, product)))
        })
    }

    /// Returns the units of a line that refunds have restocked or will restock, and that no return has named.
    ///
    /// A pending refund without an exact number is left out, because it allows for returns when it succeeds.
    pub(super) fn awaited_returns(&self, order_slot: StorageSlot, index: usize) -> u32 {
        let order = self.orders.at(order_slot);
        let Some(refunds) = order.line_refunds() else { return 0 };
        let (product, _) = self.sold_lines(order)[index];

        let promised = promised_units(&self.refund_views(order_slot), &self.products.at(product).id);
        let matched = refunds.extension.matched_units.get(index).copied().unwrap_or(0);
        (refunds.restocked_units[index] + promised).saturating_sub(matched)
    }

    /// Returns the returned units of a line that no refund stands for.
    pub(super) fn unrefunded_returns(&self, order_slot: StorageSlot, index: usize) -> u32 {
        let order = self.order_view(order_slot);
        let line = &order.lines()[index];
        let refunds = self.refund_views(order_slot);
        let unfailed = Vec::from_iter(refunds.iter().filter(|refund| refund.status != RefundStatus::Failed));
        let options = RestockOptions::default();
        let written_off = written_off_units(
            &order,
            (index, &line.product),
            &unfailed,
            &options,
            self.state_machine_version(),
        );
        unrefunded_returns(line.returned_units, order.refunded_units_of(index), written_off)
    }

    /// A return that restocks all its units may correct an earlier match, so the refunded units can still come back.
    pub(super) fn release_matched_units(&mut self, order_slot: StorageSlot, index: usize, units: u32) {
        let refunds = self.orders.at(order_slot).line_refunds();
        let Some(&matched) = refunds.and_then(|it| it.extension.matched_units.get(index)) else { return };

        self.change_order(order_slot, |order| {
            order.optional.change_history(|history| {
                history.line_refunds.0.extension.matched_units[index] = matched.saturating_sub(units);
            });
        });
    }

    fn refund_views(&self, order: StorageSlot) -> Vec<RefundView> {
        self.refunds.iter_for_order(order, None).map(|slot| self.refund_view(slot)).collect()
    }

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
        let refunds = self.shard.refund_views(refund.order);
        let succeeded = Vec::from_iter(refunds.iter().filter(|it| it.status == RefundStatus::Succeeded));
        let rules = self.shard.state_machine_version();
        for (index, (line, (product, _))) in view.lines().into_iter().zip(products).enumerate() {
            let named = units_in(&refund.lines, &line.product);
            let exact = refund.restock_options.exact_units_of(&refund.lines, &line.product);
            let written_off =
                written_off_units(&view, (index, &line.product), &succeeded, &refund.restock_options, rules);
            let returned =
                unrefunded_returns(line.returned_units, refunded[index].saturating_sub(named), written_off);
            if !refund.wants_restock || exact == Some(0) {
                if !Feature::MatchedReturns.is_in(rules) {
                    let units = named.min(returned);
                    self.count_line_units(refund.order, index, units, |it| &mut it.written_off_units);
                }
                continue;
            }

            // Units can have been returned while the refund was pending.
            let units = exact.map_or(named.saturating_sub(returned), |units| units.min(line.sold_units()));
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

    /// Adds `units` to the number of the line at `index` in one of the order's lists.
    pub(super) fn count_line_units(
        &mut self,
        order: StorageSlot,
        index: usize,
        units: u32,
        list: fn(&mut LineRefundsExtension) -> &mut Vec<u32>,
    ) {
        if units == 0 {
            return;
        }

        self.shard.change_order(order, |order| {
            order.optional.change_history(|history| {
                let counts = list(&mut history.line_refunds.0.extension);
                counts.resize(counts.len().max(index + 1), 0);
                counts[index] = counts[index].saturating_add(units);
            });
        });
    }

    /// Announces a change of only what to ship. A second `order` event of a confirmed order could ship it twice.
    pub(super) fn emit_line_change(&mut self, order: StorageSlot) {
        self.announced_marks = self.shard.order_marks(order);
        self.emit(|shard| EventPayload::OrderCorrection(Box::new(shard.order_view(order))));
    }
}
