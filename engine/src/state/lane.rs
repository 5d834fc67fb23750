//! The state of a lane. When a product's stock is split across shards, each shard's share is a lane.

use bincode::{Decode, Encode};

use super::digest::Mixer;
use crate::types::Stock;
use crate::types::lane::{LaneShare, LaneUsage, LaneView, Neighbour};

/// A lane's state, in addition to the product's stock.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Lane {
    /// The zero-based lane index.
    pub(crate) index: u16,
    /// The units sent to other lanes, minus those received.
    pub(crate) exported: i64,
    /// The version of the product's terms. Lane 0 increments it with each edit, and the other lanes copy it
    /// with the terms.
    pub(crate) terms_version: u64,
    /// The newest reported counts of each other lane, in index order. Only lane 0 has any.
    pub(crate) reports: Vec<LaneUsage>,
    /// The number of times that this lane's available stock has increased.
    pub(crate) gain_count: u64,
    /// The state of stock transfers with each other lane, by lane index. This lane's own entry is unused.
    pub(crate) neighbours: Vec<Neighbour>,
}

impl Lane {
    pub(crate) fn new(index: u16, lanes: u16) -> Lane {
        let neighbours = vec![Neighbour::default(); usize::from(lanes)];
        Lane { index, exported: 0, terms_version: 1, reports: Vec::new(), gain_count: 0, neighbours }
    }

    /// Records another lane's counts, unless newer ones are known.
    pub(crate) fn record(&mut self, report: LaneUsage) {
        match self.reports.binary_search_by_key(&report.lane, |known| known.lane) {
            Ok(index) if self.reports[index].version < report.version => self.reports[index] = report,
            Ok(_) => {}
            Err(index) => self.reports.insert(index, report),
        }
    }

    pub(crate) fn share(&self) -> LaneShare {
        LaneShare { index: self.index, exported: self.exported, terms_version: self.terms_version }
    }

    /// Returns the transfer state for lane `peer`, or `None` if that is this lane or out of range.
    pub(crate) fn neighbour(&self, peer: u16) -> Option<&Neighbour> {
        if peer == self.index { None } else { self.neighbours.get(usize::from(peer)) }
    }

    pub(crate) fn neighbour_mut(&mut self, peer: u16) -> Option<&mut Neighbour> {
        if peer == self.index { None } else { self.neighbours.get_mut(usize::from(peer)) }
    }

    pub(crate) fn view(&self, stock: Stock) -> LaneView {
        LaneView {
            lane: self.index,
            stock,
            exported: self.exported,
            terms_version: self.terms_version,
            gain_count: self.gain_count,
            neighbours: self.neighbours.clone(),
        }
    }

    pub(crate) fn digest(&self, mix: Mixer) -> Mixer {
        let mix = mix.word(u64::from(self.index)).word(self.gain_count);
        let mix = mix.word(self.exported.cast_unsigned()).word(self.terms_version);
        let mix = self.reports.iter().fold(mix, |mix, LaneUsage { lane, held, sold, version }| {
            mix.word(u64::from(*lane)).word(*held).word(*sold).word(*version)
        });
        self.neighbours.iter().fold(mix, |mix, Neighbour { last_sent, in_transit, last_received }| {
            mix.word(*last_sent).word(*in_transit).word(*last_received)
        })
    }
}
