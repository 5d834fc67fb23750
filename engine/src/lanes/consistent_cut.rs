//! Checks that the views of a product's lanes, which are read at different instants, could have existed
//! together. Such views form a consistent cut. A lane is one shard's share of the product's stock, and lanes
//! transfer units to each other.

use crate::types::lane::{LaneTransferState, LaneUsage, LaneView, SharedProductState};

/// The reason why a set of lanes is not a consistent cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InconsistentLanesError {
    #[error("lane {lane} has newer terms than lane 0")]
    NewerTerms { lane: u16 },
    #[error("lane {to} has received units that lane {from} has not sent")]
    UnitsDuplicated { from: u16, to: u16 },
    #[error("lane {from} has settled a transfer that lane {to} has not received")]
    UnitsLost { from: u16, to: u16 },
    /// The units do not add up although the lanes agree on all transfers, so the timing of the views is not
    /// the cause.
    #[error("the lanes and their transfers have {counted} units, but the product's total is {total}")]
    TotalMismatch { counted: u64, total: u64 },
}

/// Checks the lanes of one product, in any order. A missing lane counts as not created yet.
///
/// # Errors
/// Fails if resuming the sale from these views would duplicate or lose units. Also fails if a lane has newer
/// sale terms than lane 0, because all edits go to lane 0 and the other lanes only copy them.
pub fn check_lane_consistency(lanes: &[LaneView]) -> Result<(), InconsistentLanesError> {
    let lane_zero = lanes.iter().find(|view| view.lane == 0);
    let has_newer_terms =
        |view: &&LaneView| lane_zero.is_none_or(|first| view.sync_version > first.sync_version);
    if let Some(newer) = lanes.iter().find(has_newer_terms) {
        return Err(InconsistentLanesError::NewerTerms { lane: newer.lane });
    }
    let Some(lane_zero) = lane_zero else { return Ok(()) };

    let view_of = |lane: u16| lanes.iter().find(|view| view.lane == lane);
    let views_by_lane: Vec<_> =
        (0..).zip(&lane_zero.transfer_states).map(|(lane, _)| (lane, view_of(lane))).collect();
    let transfer_state_with = |view: Option<&LaneView>, peer: u16| {
        view.and_then(|view| view.transfer_states.get(usize::from(peer))).copied().unwrap_or_default()
    };

    let mut counted_units = lanes.iter().map(|view| view.stock.total).fold(0, u64::saturating_add);
    for &(from, source) in &views_by_lane {
        for &(to, destination) in &views_by_lane {
            let LaneTransferState { last_sent_number, units_in_transit, .. } =
                transfer_state_with(source, to);
            match last_sent_number.checked_sub(transfer_state_with(destination, from).last_received_number) {
                None => return Err(InconsistentLanesError::UnitsDuplicated { from, to }),
                Some(0) => {}
                Some(1) if units_in_transit > 0 => {
                    counted_units = counted_units.saturating_add(units_in_transit)
                }
                Some(_) => return Err(InconsistentLanesError::UnitsLost { from, to }),
            }
        }
    }

    let total = lane_zero.stock.total.saturating_add_signed(lane_zero.net_exported_units);
    if counted_units == total {
        Ok(())
    } else {
        Err(InconsistentLanesError::TotalMismatch { counted: counted_units, total })
    }
}

/// Makes the lanes of a backup consistent; see [`Shard::reset_lane`](crate::Shard::reset_lane). They keep
/// their orders and holds, and lose their available units and transfers. The product is also paused, because a
/// hold that expires would otherwise put a unit on sale that another lane may have sold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaneReset {
    /// The newest terms that any lane has.
    pub shared_state: SharedProductState,
    /// The counts of the lanes other than lane 0.
    pub(crate) other_lanes: Vec<LaneUsage>,
}

impl LaneReset {
    /// Returns `None` if the lanes of this product are a consistent cut.
    pub fn plan(lanes: Vec<(LaneView, SharedProductState)>) -> Option<LaneReset> {
        let (views, terms): (Vec<_>, Vec<_>) = lanes.into_iter().unzip();
        check_lane_consistency(&views).err()?;
        let newest = terms.into_iter().max_by_key(|terms| terms.sync_version)?;
        Some(LaneReset {
            shared_state: SharedProductState {
                sync_version: newest.sync_version + 1,
                paused: true,
                ..newest
            },
            other_lanes: views.iter().filter(|view| view.lane > 0).map(LaneUsage::from).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Stock;

    fn lane_view(
        lane: u16,
        total: u64,
        net_exported_units: i64,
        transfer_state: LaneTransferState,
    ) -> LaneView {
        let mut transfer_states = vec![LaneTransferState::default(); 2];
        transfer_states[usize::from(1 - lane)] = transfer_state;
        let stock = Stock { total, available: total, ..Stock::default() };
        LaneView {
            lane,
            stock,
            net_exported_units,
            sync_version: 1,
            stock_increase_count: 0,
            transfer_states,
        }
    }

    #[test]
    fn check_accepts_only_lane_views_that_can_coexist() {
        let state_after_send = |units_in_transit| LaneTransferState {
            last_sent_number: 1,
            units_in_transit,
            last_received_number: 0,
        };
        let no_transfers = LaneTransferState::default();
        let (before, sending, settled) = (
            lane_view(0, 10, 0, no_transfers),
            lane_view(0, 6, 4, state_after_send(4)),
            lane_view(0, 6, 4, state_after_send(0)),
        );
        let (empty, received) = (
            lane_view(1, 0, 0, no_transfers),
            lane_view(1, 4, -4, LaneTransferState { last_received_number: 1, ..no_transfers }),
        );
        let check =
            |lanes: &[&LaneView]| check_lane_consistency(&lanes.iter().copied().cloned().collect::<Vec<_>>());

        for lanes in [[&before, &empty], [&sending, &empty], [&sending, &received], [&received, &settled]] {
            assert_eq!(check(&lanes), Ok(()), "{lanes:?}");
        }
        assert_eq!((check(&[]), check(&[&before]), check(&[&sending])), (Ok(()), Ok(()), Ok(())));
        assert_eq!(
            check(&[&before, &received]),
            Err(InconsistentLanesError::UnitsDuplicated { from: 0, to: 1 })
        );
        assert_eq!(check(&[&settled, &empty]), Err(InconsistentLanesError::UnitsLost { from: 0, to: 1 }));
        assert_eq!(check(&[&settled]), Err(InconsistentLanesError::UnitsLost { from: 0, to: 1 }));
        assert_eq!(check(&[&empty]), Err(InconsistentLanesError::NewerTerms { lane: 1 }));
        let edited = LaneView { sync_version: 2, ..empty };
        assert_eq!(check(&[&before, &edited]), Err(InconsistentLanesError::NewerTerms { lane: 1 }));
        let inflated = lane_view(1, 5, -5, LaneTransferState { last_received_number: 1, ..no_transfers });
        assert_eq!(
            check(&[&settled, &inflated]),
            Err(InconsistentLanesError::TotalMismatch { counted: 11, total: 10 })
        );
    }
}
