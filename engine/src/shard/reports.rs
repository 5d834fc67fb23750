//! Counts holds, orders and refusals for the groups' reports, and reads them. Counting starts with rules 3.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use super::lines::Lines;
use crate::containers::StorageSlot;
use crate::state::orders::order::Order;
use crate::types::limits::REPORT_PRODUCTS_PER_PAGE;
use crate::types::report::{
    Funnel, ProductReport, ProductReportExtension, ReportView, ReportViewExtension, TaxRateTotal, TaxTotal,
};
use crate::types::view::{OrderStatus, ReservationStatus};
use crate::types::{Feature, GroupId, ProductId};

pub(super) fn count_refusals(ctx: &mut ApplyContext<'_>, counts: &[(ProductId, u64)]) -> HandlerResult {
    ctx.check_operator_idempotency_key_limit()?;
    ctx.check_idempotency_key_unused()?;
    let shard = &mut *ctx.shard;
    for (product, count) in counts {
        let Some(slot) = shard.products.slot_of(product) else { continue };
        let demand = &mut shard.products.mark_digest_stale_mut(slot).demand;
        for total in [&mut demand.refused, &mut shard.reports.pending_mut(slot, shard.now).refused] {
            *total = total.saturating_add(*count);
        }
    }
    OK_NO_RESPONSE
}

/// What an order adds to the stored totals of its report.
pub(super) struct OrderPart {
    tax: TaxTotal,
    tax_rate: Option<TaxRateTotal>,
    given_up_units: Lines,
}

impl Shard {
    #[inline]
    pub(super) fn count_hold(&mut self, product: StorageSlot) {
        if self.has(Feature::Reports) {
            self.reports.pending_mut(product, self.now).held += 1;
        }
    }

    /// Counts a reservation's new status, if the reservation itself was counted.
    pub(super) fn count_status_change(&mut self, slot: StorageSlot) {
        let hold = self.reservations.at(slot);
        let count: fn(&mut Funnel) -> &mut u64 = match hold.status {
            ReservationStatus::Held => return,
            ReservationStatus::Paying => |funnel| &mut funnel.checkouts,
            ReservationStatus::Paid => |funnel| &mut funnel.ordered,
            ReservationStatus::Expired => |funnel| &mut funnel.expired,
            ReservationStatus::Cancelled => |funnel| &mut funnel.cancelled,
        };
        if !self.reports.covers(hold.created_at) {
            return;
        }

        let funnel = self.reports.pending_mut(hold.product_slot, self.now);
        *count(funnel) += 1;
        if hold.status == ReservationStatus::Paying && hold.optional.sale().extension.was_paying {
            funnel.extension.repeated_checkouts += 1;
        }
    }

    /// Counts the tax of a new order, and notes the products that it sold out.
    pub(super) fn count_order(&mut self, slot: StorageSlot) {
        if !self.has(Feature::Reports) {
            return;
        }
        let order = self.orders.at(slot);
        let lines = self.sold_lines(order);
        if order.optional.details().is_some() {
            let tax = TaxTotal { currency: order.currency, amount: 0, refunded_amount: 0 };
            self.count_order_change(slot, &OrderPart { tax, tax_rate: None, given_up_units: Lines::new() });
        }
        for (product, _) in lines {
            self.note_if_sold_out(product);
        }
    }

    #[inline]
    pub(super) fn note_if_sold_out(&mut self, slot: StorageSlot) {
        let product = self.products.at(slot);
        // Selling a returned unit again does not move the time, but selling out added stock does.
        let sold = product.stock.sold;
        if product.room().unsold == 0 && product.demand.sold_out.is_none_or(|(_, before)| before < sold) {
            self.products.mark_digest_stale_mut(slot).demand.sold_out = Some((self.now, sold));
        }
    }

    pub(super) fn part_in_report(&self, slot: StorageSlot) -> OrderPart {
        let order = self.orders.at(slot);
        OrderPart {
            tax: order.tax_total(),
            tax_rate: order.tax_rate_total(),
            given_up_units: self.given_up_units(order),
        }
    }

    pub(super) fn count_order_change(&mut self, slot: StorageSlot, old: &OrderPart) {
        let new = self.part_in_report(slot);
        let order = self.orders.at(slot);
        let product = self.products.at(order.product);
        if new.tax != old.tax && self.reports.covers(order.created_at) {
            self.reports.replace_tax(product, (old.tax, new.tax), self.now, &mut self.digest);
        }
        if let Some(total) = new.tax_rate.filter(|_| new.tax_rate != old.tax_rate) {
            self.reports.replace_tax_rate_total(product, (old.tax_rate, total), self.now, &mut self.digest);
        }
        if new.given_up_units != old.given_up_units {
            self.count_given_up_units(&new.given_up_units, u64::saturating_add);
            // An order that was archived before rules 8 was never counted.
            self.count_given_up_units(&old.given_up_units, u64::saturating_sub);
        }
    }

    /// Returns the units of an order that count as sold, although they were refunded or exchanged.
    fn given_up_units(&self, order: &Order) -> Lines {
        let is_untouched = order.status == OrderStatus::Confirmed && order.optional.history().is_none();
        if is_untouched || !self.has(Feature::PurchaseFacts) {
            return Lines::new();
        }

        let quantities = [order.quantity].into_iter().chain(order.more_lines().map(|line| line.quantity));
        let mut lines = self.sold_lines(order);
        for (index, ((_, units), quantity)) in lines.iter_mut().zip(quantities).enumerate() {
            let refunded = order.line_refunds().and_then(|it| it.units.get(index)).copied().unwrap_or(0);
            let kept = if order.can_be_withdrawn() { quantity.saturating_sub(refunded) } else { 0 };
            *units = units.saturating_sub(kept);
        }
        lines.extend(
            order.awaited_units().filter_map(|(id, units)| Some((self.products.slot_of(id)?, units))),
        );
        lines.retain(|line| line.1 > 0);
        lines
    }

    fn count_given_up_units(&mut self, lines: &Lines, op: fn(u64, u64) -> u64) {
        for &(product, units) in lines {
            let count = &mut self.products.mark_digest_stale_mut(product).demand.extension.given_up_units;
            *count = op(*count, units.into());
        }
    }

    /// Counts what the refunds under earlier rules have left sold.
    pub(super) fn count_earlier_refunds(&mut self) {
        for order in self.orders.snapshot().iter() {
            self.count_given_up_units(&self.given_up_units(order), u64::saturating_add);
        }
    }

    pub(super) fn report_view(&self, group: &GroupId, after: Option<&ProductId>) -> Option<ReportView> {
        let is_sale_cancelled =
            self.sales.find(group)?.cancellation.is_some() && self.has(Feature::PurchaseFacts);
        let slots = self.products.group_slots(group);
        let report = self.reports.get(group);
        let page = slots.iter().filter(|&&slot| Some(&self.products.at(slot).id) > after);
        Some(ReportView {
            since: report.map(|report| report.since),
            extension: ReportViewExtension {
                tax_rates: report.map(|report| report.extension.tax_rates.clone()).unwrap_or_default(),
                is_sale_cancelled,
            },
            timeline: report.map(|report| report.timeline.clone()).unwrap_or_default(),
            taxes: report.map(|report| report.taxes.clone()).unwrap_or_default(),
            stats: self.stats.sum(&slots),
            products: page.take(REPORT_PRODUCTS_PER_PAGE).map(|&slot| self.product_report(slot)).collect(),
        })
    }

    fn product_report(&self, slot: StorageSlot) -> ProductReport {
        let product = self.products.at(slot);
        let shortfall = if self.has(Feature::ProtectedPayments) { product.stock.shortfall() } else { 0 };
        let mut revenues = self.stats.sum(&[slot]).revenues().to_vec();
        revenues.retain(|revenue| revenue.ordered_amount > 0 && self.has(Feature::PurchaseFacts));
        let given_up_units = product.demand.extension.given_up_units;
        ProductReport {
            id: product.id.clone(),
            name: product.terms.name.clone(),
            opens_at: product.terms.opens_at,
            sold_units: product.stock.sold,
            unsold_units: product.room().unsold,
            sold_out_at: product.demand.sold_out.map(|(time, _)| time),
            refused: product.demand.refused,
            extension: ProductReportExtension { shortfall, given_up_units, revenues },
            waitlisted: self.waitlist_length(slot),
        }
    }
}
