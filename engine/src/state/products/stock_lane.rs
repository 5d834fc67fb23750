//! The state of a lane. When a product's stock is split across shards, each shard's share is a lane.

use bincode::{Decode, Encode};

use crate::state::state_hash::DigestMixer;
use crate::types::Stock;
use crate::types::lane::{LaneTransferState, LaneUsage, LaneView, ProductViewLane};

/// The state that a lane needs besides its stock counters, which are in the product record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Lane {
    /// The zero-based lane index.
    pub(crate) index: u16,
    /// The units sent to other lanes, minus those received.
    pub(crate) net_exported_units: i64,
    /// The version of the product's sale terms, such as its price. Lane 0 owns the terms and increments the
    /// version with each edit. The other lanes copy the terms and the version.
    pub(crate) terms_version: u64,
    /// The held and sold units that each other lane last reported, in index order. Empty except in lane 0.
    pub(crate) usage_reports: Vec<LaneUsage>,
    /// The number of times that this lane's available stock has increased.
    pub(crate) stock_increase_count: u64,
    /// The state of stock transfers with each other lane, by lane index. This lane's own entry is unused.
    pub(crate) transfer_states: Vec<LaneTransferState>,
}

impl Lane {
    pub(crate) fn new(index: u16, lane_count: u16) -> Lane {
        let transfer_states = vec![LaneTransferState::default(); usize::from(lane_count)];
        Lane {
            index,
            net_exported_units: 0,
            terms_version: 1,
            usage_reports: Vec::new(),
            stock_increase_count: 0,
            transfer_states,
        }
    }

    /// Records another lane's held and sold units, unless a newer report is already known.
    pub(crate) fn record_usage(&mut self, report: LaneUsage) {
        match self.usage_reports.binary_search_by_key(&report.lane, |known| known.lane) {
            Ok(index) if self.usage_reports[index].stock_version < report.stock_version => {
                self.usage_reports[index] = report
            }
            Ok(_) => {}
            Err(index) => self.usage_reports.insert(index, report),
        }
    }

    pub(crate) fn to_product_view_lane(&self) -> ProductViewLane {
        ProductViewLane {
            index: self.index,
            net_exported_units: self.net_exported_units,
            sync_version: self.terms_version,
        }
    }

    /// Returns the transfer state for lane `other_lane`, or `None` if that is this lane or out of range.
    pub(crate) fn transfer_state(&self, other_lane: u16) -> Option<&LaneTransferState> {
        if other_lane == self.index { None } else { self.transfer_states.get(usize::from(other_lane)) }
    }

    pub(crate) fn transfer_state_mut(&mut self, other_lane: u16) -> Option<&mut LaneTransferState> {
        if other_lane == self.index { None } else { self.transfer_states.get_mut(usize::from(other_lane)) }
    }

    pub(crate) fn view(&self, stock: Stock) -> LaneView {
        LaneView {
            lane: self.index,
            stock,
            net_exported_units: self.net_exported_units,
            sync_version: self.terms_version,
            stock_increase_count: self.stock_increase_count,
            transfer_states: self.transfer_states.clone(),
        }
    }

    pub(crate) fn mix_into(&self, mixer: DigestMixer) -> DigestMixer {
        let mix = mixer.mix_u64(u64::from(self.index)).mix_u64(self.stock_increase_count);
        let mix = mix.mix_u64(self.net_exported_units.cast_unsigned()).mix_u64(self.terms_version);
        let mix =
            self.usage_reports.iter().fold(mix, |mix, LaneUsage { lane, held, sold, stock_version }| {
                mix.mix_u64(u64::from(*lane)).mix_u64(*held).mix_u64(*sold).mix_u64(*stock_version)
            });
        self.transfer_states.iter().fold(
            mix,
            |mix, LaneTransferState { last_sent_number, units_in_transit, last_received_number }| {
                mix.mix_u64(*last_sent_number).mix_u64(*units_in_transit).mix_u64(*last_received_number)
            },
        )
    }
}
