//! Counts holds, orders and refusals for the groups' reports, and reads them. Counting starts with rules 3.

use super::Shard;
use super::context::{ApplyContext, HandlerResult, OK_NO_RESPONSE};
use crate::containers::StorageSlot;
use crate::types::limits::REPORT_PRODUCTS_PER_PAGE;
use crate::types::report::{Funnel, ProductReport, ProductReportExtension, ReportView, TaxTotal};
use crate::types::view::ReservationStatus;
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
        let no_tax = TaxTotal { currency: order.currency, amount: 0, refunded_amount: 0 };
        self.count_tax_change(slot, no_tax);
        for (slot, _) in lines {
            let product = self.products.at(slot);
            // Selling a returned unit again does not move the time, but selling out added stock does.
            let sold = product.stock.sold;
            if product.room().unsold == 0 && product.demand.sold_out.is_none_or(|(_, before)| before < sold) {
                self.products.mark_digest_stale_mut(slot).demand.sold_out = Some((self.now, sold));
            }
        }
    }

    pub(super) fn count_tax_change(&mut self, slot: StorageSlot, old: TaxTotal) {
        let order = self.orders.at(slot);
        let new = order.tax_total();
        if new != old && self.reports.covers(order.created_at) {
            self.reports.replace_tax(self.products.at(order.product), (old, new), self.now, &mut self.digest);
        }
    }

    pub(super) fn report_view(&self, group: &GroupId, after: Option<&ProductId>) -> Option<ReportView> {
        self.sales.find(group)?;
        let slots = self.products.group_slots(group);
        let report = self.reports.get(group);
        let page = slots.iter().filter(|&&slot| Some(&self.products.at(slot).id) > after);
        Some(ReportView {
            since: report.map(|report| report.since),
            timeline: report.map(|report| report.timeline.clone()).unwrap_or_default(),
            taxes: report.map(|report| report.taxes.clone()).unwrap_or_default(),
            stats: self.stats.sum(&slots),
            products: page.take(REPORT_PRODUCTS_PER_PAGE).map(|&slot| self.product_report(slot)).collect(),
        })
    }

    fn product_report(&self, slot: StorageSlot) -> ProductReport {
        let product = self.products.at(slot);
        let shortfall = if self.has(Feature::ProtectedPayments) { product.stock.shortfall() } else { 0 };
        ProductReport {
            id: product.id.clone(),
            name: product.terms.name.clone(),
            opens_at: product.terms.opens_at,
            sold_units: product.stock.sold,
            unsold_units: product.room().unsold,
            sold_out_at: product.demand.sold_out.map(|(time, _)| time),
            refused: product.demand.refused,
            extension: ProductReportExtension { shortfall },
            waitlisted: self.waitlist_length(slot),
        }
    }
}
