//! Checks that views of a product's lanes form a consistent cut: although taken at different instants, they
//! could have existed together. A lane is one shard's share of a product's stock. Lane 0 receives all edits
//! of the product's sale terms, and the other lanes copy them.

use crate::types::lane::{LaneView, Neighbour};

/// The reason why a set of lanes is not a consistent cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CutError {
    #[error("lane {lane} has newer terms than lane 0")]
    NewerTerms { lane: u16 },
    #[error("lane {to} has received units that lane {from} has not sent")]
    Duplicated { from: u16, to: u16 },
    #[error("lane {from} has settled a transfer that lane {to} has not received")]
    Lost { from: u16, to: u16 },
    /// The units do not add up although the lanes agree on all transfers, so the timing of the views is not
    /// the cause.
    #[error("the lanes and their transfers have {counted} units, but the product's total is {total}")]
    Total { counted: u64, total: u64 },
}

/// Checks the lanes of one product, in any order. A missing lane counts as not created yet.
///
/// # Errors
/// Fails if continuing from these lanes would duplicate or lose units, or keep an edit that lane 0 lacks.
pub fn check_cut(lanes: &[LaneView]) -> Result<(), CutError> {
    let first = lanes.iter().find(|view| view.lane == 0);
    let is_newer = |view: &&LaneView| first.is_none_or(|first| view.terms_version > first.terms_version);
    if let Some(newer) = lanes.iter().find(is_newer) {
        return Err(CutError::NewerTerms { lane: newer.lane });
    }
    let Some(first) = first else { return Ok(()) };
    let view_of = |lane: u16| lanes.iter().find(|view| view.lane == lane);
    let by_index: Vec<_> = (0..).zip(&first.neighbours).map(|(lane, _)| (lane, view_of(lane))).collect();
    let neighbour = |view: Option<&LaneView>, peer: u16| {
        view.and_then(|view| view.neighbours.get(usize::from(peer))).copied().unwrap_or_default()
    };
    let mut counted = lanes.iter().map(|view| view.stock.total).fold(0, u64::saturating_add);
    for &(from, source) in &by_index {
        for &(to, destination) in &by_index {
            let Neighbour { last_sent, in_transit, .. } = neighbour(source, to);
            match last_sent.checked_sub(neighbour(destination, from).last_received) {
                None => return Err(CutError::Duplicated { from, to }),
                Some(0) => {}
                Some(1) if in_transit > 0 => counted = counted.saturating_add(in_transit),
                Some(_) => return Err(CutError::Lost { from, to }),
            }
        }
    }
    let total = first.stock.total.saturating_add_signed(first.exported);
    if counted == total { Ok(()) } else { Err(CutError::Total { counted, total }) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Stock;

    fn view(lane: u16, total: u64, exported: i64, other: Neighbour) -> LaneView {
        let mut neighbours = vec![Neighbour::default(); 2];
        neighbours[usize::from(1 - lane)] = other;
        let stock = Stock { total, available: total, ..Stock::default() };
        LaneView { lane, stock, exported, terms_version: 1, gain_count: 0, neighbours }
    }

    #[test]
    fn only_states_that_can_coexist_pass() {
        let sent = |in_transit| Neighbour { last_sent: 1, in_transit, last_received: 0 };
        let none = Neighbour::default();
        let (before, sending, settled) =
            (view(0, 10, 0, none), view(0, 6, 4, sent(4)), view(0, 6, 4, sent(0)));
        let (empty, received) = (view(1, 0, 0, none), view(1, 4, -4, Neighbour { last_received: 1, ..none }));
        let check = |lanes: &[&LaneView]| check_cut(&lanes.iter().copied().cloned().collect::<Vec<_>>());

        for lanes in [[&before, &empty], [&sending, &empty], [&sending, &received], [&received, &settled]] {
            assert_eq!(check(&lanes), Ok(()), "{lanes:?}");
        }
        assert_eq!((check(&[]), check(&[&before]), check(&[&sending])), (Ok(()), Ok(()), Ok(())));
        assert_eq!(check(&[&before, &received]), Err(CutError::Duplicated { from: 0, to: 1 }));
        assert_eq!(check(&[&settled, &empty]), Err(CutError::Lost { from: 0, to: 1 }));
        assert_eq!(check(&[&settled]), Err(CutError::Lost { from: 0, to: 1 }));
        assert_eq!(check(&[&empty]), Err(CutError::NewerTerms { lane: 1 }));
        let edited = LaneView { terms_version: 2, ..empty };
        assert_eq!(check(&[&before, &edited]), Err(CutError::NewerTerms { lane: 1 }));
        let inflated = view(1, 5, -5, Neighbour { last_received: 1, ..none });
        assert_eq!(check(&[&settled, &inflated]), Err(CutError::Total { counted: 11, total: 10 }));
    }
}
