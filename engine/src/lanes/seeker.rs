//! Moves units to a lane that has run out, or proves that the product is sold out.

use super::collect::{self, Verdict};
use crate::vocabulary::command::Command;
use crate::vocabulary::lane::{LaneView, Transfer};
use crate::vocabulary::outcome::Outcome;
use crate::vocabulary::text::ProductId;

/// The next action for the caller of a [`Rebalancer`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Read this lane linearizably and pass the view to [`Rebalancer::on_read`].
    Read(u16),
    /// Propose the command at this lane until its outcome is known, then call [`Rebalancer::on_outcome`].
    Propose(u16, Command),
    /// The home lane had enough units when it was last read: retry the attempt.
    Room,
    /// Refuse the attempt: at some instant since the rebalancer started, all lanes together had too few
    /// units. This holds for every attempt of at least this quantity that was waiting at the start.
    SoldOut {
        /// An upper bound on the units available at that instant.
        available: u64,
        /// Whether any units could become available again.
        may_return: bool,
    },
}

/// Finds units for the attempts waiting at one lane. One rebalancer serves all attempts of at least its
/// quantity.
///
/// Concurrent rebalancers are safe, but two for different lanes could livelock by taking the same units from
/// each other. Run one at a time per product, for example on the leader of its lane 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeker {
    product: ProductId,
    home: u16,
    lanes: u16,
    quantity: u32,
    phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    /// Reading all lanes. `previous` holds the preceding round of reads, if any.
    Collect { before: Option<Vec<LaneView>>, read: Vec<LaneView> },
    /// Driving a transfer to completion.
    Move(Transfer, Step),
    /// The result is known.
    Over(Verdict),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Send,
    Receive,
    Settle,
}

impl Seeker {
    /// Creates a rebalancer that looks for `quantity` units for lane `home`.
    ///
    /// # Panics
    /// Panics if `home` is not less than `lanes`.
    pub fn new(product: ProductId, lanes: u16, home: u16, quantity: u32) -> Seeker {
        assert!(home < lanes, "lane {home} is out of range for {lanes} lanes");
        Seeker { product, home, lanes, quantity, phase: Phase::anew(None) }
    }

    /// Returns the next action without changing any state.
    pub fn next(&self) -> Next {
        match &self.phase {
            Phase::Collect { read, .. } => Next::Read(u16::try_from(read.len()).unwrap_or(u16::MAX)),
            Phase::Move(transfer, step) => {
                let transfer = transfer.clone();
                match step {
                    Step::Send => Next::Propose(transfer.from, Command::SendUnits(transfer)),
                    Step::Receive => Next::Propose(transfer.to, Command::ReceiveUnits(transfer)),
                    Step::Settle => Next::Propose(transfer.from, Command::SettleUnits(transfer)),
                }
            }
            Phase::Over(Verdict::SoldOut { available, may_return }) => {
                Next::SoldOut { available: *available, may_return: *may_return }
            }
            Phase::Over(_) => Next::Room,
        }
    }

    /// Handles the result of a [`RebalanceAction::Read`]. Ignores a view that was not requested.
    pub fn read(&mut self, view: LaneView) {
        if self.next() != Next::Read(view.lane) {
            return;
        }
        let Phase::Collect { read, before } = &mut self.phase else { return };
        read.push(view);
        if read.len() == usize::from(self.lanes) {
            let (before, read) = (before.take(), std::mem::take(read));
            self.phase = self.decide(before, read);
        }
    }

    /// Handles the outcome of a [`RebalanceAction::Propose`]. Does nothing if no proposal is pending.
    pub fn done(&mut self, outcome: &Outcome) {
        let Phase::Move(transfer, step) = &self.phase else { return };
        let is_done = matches!(outcome, Outcome::Done(_) | Outcome::Replayed(_));
        self.phase = match step {
            Step::Send if is_done => Phase::Move(transfer.clone(), Step::Receive),
            Step::Receive if is_done => Phase::Move(transfer.clone(), Step::Settle),
            // Settled, or another rebalancer took the units or sent the transfer first. Read again.
            _ => Phase::anew(None),
        };
    }

    fn decide(&self, before: Option<Vec<LaneView>>, read: Vec<LaneView>) -> Phase {
        let at_home = read[usize::from(self.home)].stock.available;
        let need = u64::from(self.quantity).saturating_sub(at_home);
        if need == 0 {
            return Phase::Over(Verdict::Enough);
        }
        if collect::available(&read) >= u64::from(self.quantity) {
            return self.bring(need, &read);
        }
        match before.map(|before| collect::judge(&before, &read, self.quantity)) {
            Some(verdict @ Verdict::SoldOut { .. }) => Phase::Over(verdict),
            // This round becomes the first of the next pair of reads.
            _ => Phase::anew(Some(read)),
        }
    }

    /// Chooses a transfer when other lanes or transfers have enough units. In-transit transfers complete
    /// first, whatever their destination. Otherwise the lane with the most units sends what is needed or half
    /// its stock, whichever is more, so that later attempts also find units.
    fn bring(&self, need: u64, read: &[LaneView]) -> Phase {
        let under_way = read.iter().flat_map(|from| (0..).zip(&from.neighbours).map(move |way| (from, way)));
        let first = under_way.filter(|(_, (_, neighbour))| neighbour.on_the_way > 0);
        // Prefer transfers to the home lane: each one blocks further transfers from its source.
        if let Some((from, (to, neighbour))) = first.min_by_key(|(_, (to, _))| *to != self.home) {
            let (number, units) = (neighbour.sent, neighbour.on_the_way);
            return Phase::Move(self.transfer(from.lane, to, number, units), Step::Receive);
        }
        let others = read.iter().filter(|lane| lane.lane != self.home);
        match others.max_by_key(|lane| lane.stock.available).filter(|lane| lane.stock.available > 0) {
            Some(giver) => {
                let units = need.max(giver.stock.available / 2).min(giver.stock.available);
                let number = giver.neighbours[usize::from(self.home)].sent + 1;
                Phase::Move(self.transfer(giver.lane, self.home, number, units), Step::Send)
            }
            None => Phase::anew(None),
        }
    }

    fn transfer(&self, from: u16, to: u16, number: u64, units: u64) -> Transfer {
        Transfer { product: self.product.clone(), from, to, number, units }
    }
}

impl Phase {
    fn anew(before: Option<Vec<LaneView>>) -> Phase {
        Phase::Collect { before, read: Vec::new() }
    }
}
