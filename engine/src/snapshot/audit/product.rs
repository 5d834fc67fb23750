//! Checks each product's stock counters against a recount of its reservations and orders.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::PaymentStats;
use crate::codec::OmittedIfDefault;
use crate::snapshot::StateSnapshot;
use crate::types::lane::LaneView;
use crate::types::{ProductId, Stock};

/// A product's stock counters and the result of the recount.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProductAudit {
    pub product: ProductId,
    /// Set if the product's stock is split across shards. The counts then cover only this shard's share (its
    /// lane).
    pub lane: OmittedIfDefault<Option<Box<LaneView>>>,
    /// The recorded stock counters.
    pub stock: Stock,
    /// Units in reservations that are still active: awaiting payment, or with a payment in progress.
    pub counted_held: u64,
    /// Units in orders, excluding the units that were put back on sale by a return or a refund.
    pub counted_sold: u64,
    pub order_count: u64,
    /// Whether the recounted units exceed the capacity of one of the product's quotas.
    pub is_over_quota: OmittedIfDefault<bool>,
    pub frozen: bool,
    pub payments: PaymentStats,
}

impl ProductAudit {
    /// Returns whether the counters add up and match the recount. A frozen product is never consistent.
    pub fn is_consistent(&self) -> bool {
        crate::state::products::stock::check_invariant(&self.stock).is_ok()
            && self.counted_held == self.stock.held
            && self.counted_sold == self.stock.sold
            && !*self.is_over_quota
            && !self.frozen
    }
}

impl StateSnapshot {
    /// Recounts `product`, or all products in id order if it is `None`. The time is linear in the number of
    /// reservations and orders, plus O(n log n), where n is the number paid through the payment provider.
    pub fn audit_stock(&self, product: Option<&ProductId>) -> Vec<ProductAudit> {
        let audits = self.products.iter().map(|product| ProductAudit {
            product: product.id.clone(),
            lane: OmittedIfDefault(product.lane.as_ref().map(|lane| Box::new(lane.view(product.stock)))),
            stock: product.stock,
            counted_held: 0,
            counted_sold: 0,
            order_count: 0,
            is_over_quota: OmittedIfDefault(false),
            frozen: product.frozen,
            payments: PaymentStats::default(),
        });
        let mut audits = audits.collect::<Vec<_>>();
        let indexes: BTreeMap<&str, usize> =
            self.products.iter().map(|product| &*product.id).zip(0..).collect();
        self.recount_units(&mut audits, &indexes);
        for (audit, payments) in audits.iter_mut().zip(self.recount_payments()) {
            audit.payments = payments;
        }
        self.add_archived_totals(&mut audits, &indexes);
        self.check_quotas(&mut audits);
        audits.retain(|audit| product.is_none_or(|product| audit.product == *product));
        audits.sort_by(|a, b| a.product.cmp(&b.product));
        audits
    }

    fn check_quotas(&self, audits: &mut [ProductAudit]) {
        for quota in self.quotas.iter() {
            let members = quota.products.iter().map(|&slot| slot as usize);
            let units =
                members.clone().flat_map(|index| [audits[index].counted_held, audits[index].counted_sold]);
            if units.fold(0, u64::saturating_add) > quota.capacity {
                for index in members {
                    audits[index].is_over_quota.0 = true;
                }
            }
        }
    }

    /// Adds the orders of finished sales. Those orders are in archive files, so this uses the totals recorded for
    /// each file. The node verifies the files against those totals separately.
    fn add_archived_totals(&self, audits: &mut [ProductAudit], indexes: &BTreeMap<&str, usize>) {
        for file in self.archive.files() {
            for (product, totals) in file.line_totals.iter() {
                add_units(audits, indexes.get(&**product), 0, totals.sold_units);
            }
            let Some(&index) = indexes.get(&*file.product) else { continue };
            let audit = &mut audits[index];
            audit.order_count = audit.order_count.saturating_add(file.totals.order_count(None));
            audit.counted_sold = audit.counted_sold.saturating_add(file.totals.sold_units);
            audit.payments.add(&PaymentStats::of_archive_file(file));
        }
    }

    /// Adds each active reservation and each order to its product's audit. `audits[i]` must belong to the
    /// product stored at index `i`. Products are never removed, so the indexes have no gaps.
    fn recount_units(&self, audits: &mut [ProductAudit], indexes: &BTreeMap<&str, usize>) {
        for hold in self.reservations.iter().filter(|reservation| reservation.status.is_live()) {
            add_units(audits, Some(&(hold.product_slot as usize)), hold.quantity.into(), 0);
            for line in hold.optional.more_lines() {
                add_units(audits, indexes.get(&*line.product), line.quantity.into(), 0);
            }
        }
        for order in self.orders.iter() {
            audits[order.product as usize].order_count += 1;
            add_units(audits, Some(&(order.product as usize)), 0, order.sold_units().into());
            for line in order.more_lines() {
                add_units(audits, indexes.get(&*line.product), 0, line.sold_units().into());
            }
            for (product, units) in order.awaited_units() {
                add_units(audits, indexes.get(&**product), 0, units.into());
            }
        }
    }
}

fn add_units(audits: &mut [ProductAudit], index: Option<&usize>, held: u64, sold: u64) {
    if let Some(audit) = index.map(|&index| &mut audits[index]) {
        audit.counted_held = audit.counted_held.saturating_add(held);
        audit.counted_sold = audit.counted_sold.saturating_add(sold);
    }
}
