//! Each group's funnel, timeline and tax. Unlike sales statistics, they cannot be derived from the records, which
//! are purged and archived.

use std::collections::BTreeMap;
use std::sync::Arc;

use bincode::{Decode, Encode};
use smol_str::SmolStr;

use super::product::{Product, Products};
use crate::containers::StorageSlot;
use crate::containers::paged_slab::{PagedSlab, SlabSnapshot};
use crate::state::state_hash::{DigestKind, DigestMixer, DigestSum};
use crate::types::limits::{REPORT_TAX_RATES_MAX, TIMELINE_POINTS_MAX};
use crate::types::report::{Funnel, TaxRateTotal, TaxTotal, TimelinePoint};
use crate::types::{ProductId, UnixMillis};

/// What a product adds to its group's report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Demand {
    pub(crate) refused: u64,
    pub(crate) extension: DemandExtension,
    /// When an order took the last unit, and how many were sold then.
    pub(crate) sold_out: Option<(UnixMillis, u64)>,
}

crate::extension! {
    #[derive(Copy)]
    pub(crate) struct DemandExtension {
        /// The sold units that were refunded or exchanged, but not restocked.
        1 => pub(crate) given_up_units: u64,
    }
}

crate::extension! {
    pub(crate) struct ReportExtension {
        /// Sorted by their keys.
        1 => pub(crate) tax_rates: Vec<TaxRateTotal>,
    }
}

#[derive(Clone, Encode, Decode)]
pub(crate) struct Report {
    /// Any product of the group. A group's name can be empty, so it is not a `GroupId`.
    pub(crate) product: ProductId,
    pub(crate) since: UnixMillis,
    pub(crate) extension: ReportExtension,
    /// At most one point per second, oldest first.
    pub(crate) timeline: Vec<TimelinePoint>,
    /// By currency.
    pub(crate) taxes: Vec<TaxTotal>,
}

impl Report {
    fn new(product: ProductId, since: UnixMillis) -> Report {
        Report {
            product,
            since,
            extension: ReportExtension::default(),
            timeline: Vec::new(),
            taxes: Vec::new(),
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let rates = self.extension.tax_rates.iter().map(|total| self.digest_of_rate(total));
        rates.fold(self.timeline_digest(), u64::wrapping_add)
    }

    /// Each rate counts by itself, so that an order's cost does not grow with their number.
    fn digest_of_rate(&self, total: &TaxRateTotal) -> u64 {
        DigestMixer::new(DigestKind::Report).mix_encoded(&(&self.product, total)).finish()
    }

    fn timeline_digest(&self) -> u64 {
        let history = self.timeline.split_last().map_or(&[][..], |(_, history)| history);
        let mixer = DigestMixer::new(DigestKind::Report).mix_encoded(&(&self.product, self.since, history));
        mixer.finish().wrapping_add(self.tail_digest())
    }

    /// Covers the parts that change with every batch.
    fn tail_digest(&self) -> u64 {
        let last = self
            .timeline
            .last()
            .into_iter()
            .flat_map(|last| [last.at.0].into_iter().chain(last.totals.counts()));
        let mixer = last.fold(DigestMixer::new(DigestKind::Report), DigestMixer::mix_u64);
        let mixer = match self.timeline.last().map_or(0, |last| last.totals.extension.repeated_checkouts) {
            0 => mixer,
            count => mixer.mix_u64(count),
        };
        let mixer = mixer.mix_text(Some(&self.product));
        if self.taxes.is_empty() { mixer.finish() } else { mixer.mix_encoded(&self.taxes).finish() }
    }

    fn count(&mut self, now: UnixMillis, added: Funnel, state_hash: &mut DigestSum) {
        let last = self.timeline.last().copied();
        let totals = last.map_or(added, |last| last.totals.combine(added, u64::saturating_add));
        let is_same_second = last.is_some_and(|last| last.at.0 / 1_000 == now.0 / 1_000);
        let digest = if is_same_second { Report::tail_digest } else { Report::timeline_digest };
        let old_digest = digest(self);
        self.timeline.pop_if(|_| is_same_second);
        self.timeline.push(TimelinePoint { at: now, totals });
        if self.timeline.len() > TIMELINE_POINTS_MAX {
            self.drop_quietest_point(totals);
        }
        state_hash.replace(old_digest, digest(self));
    }

    /// Drops the point around which the counts grew least, each relative to its total. A rush of a minute thus
    /// keeps its detail through months of single orders, and a hundred orders beside a million refusals.
    fn drop_quietest_point(&mut self, totals: Funnel) {
        let growth = |index: &usize| {
            let added =
                self.timeline[index + 1].totals.combine(self.timeline[index - 1].totals, u64::saturating_sub);
            let shares = added.combine(totals, |added, total| added.saturating_mul(1 << 20) / total.max(1));
            shares.counts().into_iter().fold(0, u64::saturating_add)
        };
        if let Some(index) = (1..self.timeline.len() - 1).min_by_key(growth) {
            self.timeline.remove(index);
        }
    }
}

#[derive(Default)]
pub(crate) struct Reports {
    records: PagedSlab<Arc<Report>>,
    by_group: BTreeMap<SmolStr, StorageSlot>,
    /// The earliest `since`. Older reservations and orders are not counted.
    started_at: Option<UnixMillis>,
    /// The counts of the current batch, by product. A command then costs one addition.
    pending: Vec<(StorageSlot, Funnel)>,
}

impl Reports {
    pub(crate) fn get(&self, group: &str) -> Option<&Report> {
        self.by_group.get(group).map(|&slot| &**self.records.at(slot))
    }

    /// Returns whether the reports count a record that was created at `time`.
    pub(crate) fn covers(&self, time: UnixMillis) -> bool {
        self.started_at.is_some_and(|started_at| started_at <= time)
    }

    /// Returns the counts that [`Reports::flush`] will add to the report of the product's group.
    #[inline]
    pub(crate) fn pending_mut(&mut self, product: StorageSlot, now: UnixMillis) -> &mut Funnel {
        if self.pending.last().is_none_or(|&(last, _)| last != product) {
            self.started_at.get_or_insert(now);
            self.pending.push((product, Funnel::default()));
        }
        &mut self.pending.last_mut().expect("an entry was just checked or added").1
    }

    pub(crate) fn flush(&mut self, products: &Products, now: UnixMillis, state_hash: &mut DigestSum) {
        let mut pending = std::mem::take(&mut self.pending);
        let group_of = |&(product, _): &_| products.at(product).group_number;
        for run in pending.chunk_by(|a, b| group_of(a) == group_of(b)) {
            let (product, first) = run[0];
            let added = run[1..].iter().fold(first, |sum, &(_, more)| sum.combine(more, u64::saturating_add));
            self.report_mut(products.at(product), now, state_hash).count(now, added, state_hash);
        }

        pending.clear();
        self.pending = pending;
    }

    /// Replaces an order's tax `old` with `new`.
    pub(crate) fn replace_tax(
        &mut self,
        product: &Product,
        (old, new): (TaxTotal, TaxTotal),
        now: UnixMillis,
        state_hash: &mut DigestSum,
    ) {
        let report = self.report_mut(product, now, state_hash);
        let old_digest = report.tail_digest();
        let index = report.taxes.binary_search_by_key(&new.currency, |tax| tax.currency);
        let index = index.unwrap_or_else(|index| {
            report.taxes.insert(index, TaxTotal { amount: 0, refunded_amount: 0, ..new });
            index
        });

        // A sum that has saturated can later be less than an amount that it contains.
        let tax = &mut report.taxes[index];
        tax.amount = tax.amount.saturating_add(new.amount).saturating_sub(old.amount);
        tax.refunded_amount =
            tax.refunded_amount.saturating_add(new.refunded_amount).saturating_sub(old.refunded_amount);
        state_hash.replace(old_digest, report.tail_digest());
    }

    /// Replaces an order's part `old` in the totals of its country and rate with `new`.
    pub(crate) fn replace_tax_rate_total(
        &mut self,
        product: &Product,
        (old, new): (Option<TaxRateTotal>, TaxRateTotal),
        now: UnixMillis,
        state_hash: &mut DigestSum,
    ) {
        let report = self.report_mut(product, now, state_hash);
        let totals = &mut report.extension.tax_rates;
        match totals.binary_search_by_key(&new.key(), TaxRateTotal::key) {
            Ok(index) => {
                let before = totals[index];
                let added = before.combine(new, u64::saturating_add);
                let after = old.map_or(added, |old| added.combine(old, u64::saturating_sub));
                totals[index] = after;
                state_hash.replace(report.digest_of_rate(&before), report.digest_of_rate(&after));
            }
            Err(index) if totals.len() < REPORT_TAX_RATES_MAX => {
                totals.insert(index, new);
                state_hash.add(report.digest_of_rate(&new));
            }
            // The order stays in the sale's totals, like one that records no country.
            Err(_) => {}
        }
    }

    /// Adds a report, and returns whether its group already had one.
    pub(crate) fn add(&mut self, report: Report, state_hash: &mut DigestSum) -> bool {
        state_hash.add(report.digest());
        self.started_at = Some(self.started_at.map_or(report.since, |time| time.min(report.since)));
        self.by_group.insert(report.product.group().into(), self.records.insert(Arc::new(report))).is_some()
    }

    pub(crate) fn snapshot(&self) -> SlabSnapshot<Arc<Report>> {
        self.records.snapshot()
    }

    fn report_mut(&mut self, product: &Product, now: UnixMillis, state_hash: &mut DigestSum) -> &mut Report {
        let group = product.id.group();
        let slot = self.by_group.get(group).copied().unwrap_or_else(|| {
            self.add(Report::new(product.id.clone(), now), state_hash);
            self.by_group[group]
        });
        Arc::make_mut(self.records.at_mut(slot))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeline_is_bounded_and_keeps_a_rush_through_months_of_single_orders() {
        let product = "gig".parse().expect("valid id");
        let mut report = Report::new(product, UnixMillis(0));
        let mut state_hash = DigestSum::default();
        state_hash.add(report.digest());
        for tenth in 0..600 {
            let added = Funnel { refused: 1_000, held: 10, ..Funnel::default() };
            report.count(UnixMillis(tenth * 100), added, &mut state_hash);
        }
        for hour in 1..=2_000 {
            let added = Funnel { held: 1, ordered: 1, ..Funnel::default() };
            report.count(UnixMillis(hour * 3_600_000), added, &mut state_hash);
        }
        assert_eq!(report.timeline.len(), TIMELINE_POINTS_MAX);
        assert_eq!(report.timeline.iter().filter(|point| point.at.0 < 60_000).count(), 60);
        let totals = Funnel { refused: 600_000, held: 8_000, ordered: 2_000, ..Funnel::default() };
        assert_eq!(report.timeline.last().map(|point| point.totals), Some(totals));
        assert_eq!(state_hash.sum(), report.digest());
    }
}
