//! Sets of event sequence numbers.

use std::ops::RangeInclusive;

pub(crate) type SequenceRange = RangeInclusive<u64>;

/// A set of sequence numbers, stored as sorted ranges that neither overlap nor touch. This is compact for a
/// shard's stored events, whose numbers are consecutive apart from occasional gaps.
#[derive(Clone, Debug, Default)]
pub(crate) struct RangeSet(Vec<SequenceRange>);

impl RangeSet {
    pub(crate) fn insert(&mut self, range: SequenceRange) {
        if range.is_empty() {
            return;
        }
        let (first, last) = range.into_inner();
        let start_index = self.0.partition_point(|range| range.end().saturating_add(1) < first);
        let end_index = self.0.partition_point(|range| *range.start() <= last.saturating_add(1));
        let touching_ranges = &self.0[start_index..end_index];
        let merged = touching_ranges.first().map_or(first, |range| first.min(*range.start()))
            ..=touching_ranges.last().map_or(last, |range| last.max(*range.end()));
        self.0.splice(start_index..end_index, [merged]);
    }

    pub(super) fn remove(&mut self, removed: &SequenceRange) {
        let removed = RangeSet(vec![removed.clone()]);
        self.0 = self.0.iter().flat_map(|range| removed.gaps(range.clone())).collect();
    }

    /// Returns the first part of `within` that is in the set.
    pub(super) fn first_overlap(&self, within: &SequenceRange) -> Option<SequenceRange> {
        let range = self.0.iter().find(|range| range.end() >= within.start())?;
        let common = *range.start().max(within.start())..=*range.end().min(within.end());
        (!common.is_empty()).then_some(common)
    }

    /// Iterates over the parts of `within` that are in the set.
    pub(super) fn overlaps(&self, within: SequenceRange) -> impl Iterator<Item = SequenceRange> {
        let (first, last) = within.into_inner();
        let parts = self.0.iter().map(move |range| first.max(*range.start())..=last.min(*range.end()));
        parts.filter(|part| !part.is_empty())
    }

    /// Iterates over the parts of `within` that are not in the set.
    pub(crate) fn gaps(&self, within: SequenceRange) -> impl Iterator<Item = SequenceRange> {
        let (first, last) = within.into_inner();
        let starts = std::iter::once(0).chain(self.0.iter().map(|range| range.end().saturating_add(1)));
        let ends = self.0.iter().map(|range| range.start().checked_sub(1)).chain([Some(u64::MAX)]);
        let gaps = starts.zip(ends).filter_map(move |(start, end)| Some(start.max(first)..=end?.min(last)));
        gaps.filter(|gap| !gap.is_empty())
    }
}
