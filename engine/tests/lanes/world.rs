//! The system under exploration: the lanes of one product, each on its own shard, and a few buyers. A buyer
//! whose home lane is empty runs a rebalancer. A move is one step of one buyer.

use std::rc::Rc;

use engine::command::{PutLane, PutProduct, Reserve};
use engine::lane::LaneView;
use engine::lanes::{RebalanceAction, Rebalancer, available_units, total_units};
use engine::{Command, Outcome, ProductId, Proposal, Refusal, SaleTerms, Shard, ShardId};

use crate::fixtures::{self, INIT, START, cancel, one_unit, sale_terms};

const PRODUCT: &str = "shoe";

/// The stock, lanes, buyers and fault budget of one exploration.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) stock: u64,
    pub(crate) lanes: u16,
    pub(crate) buyers: Vec<BuyerPlan>,
    /// The total number of proposal responses that may be lost.
    pub(crate) lost_responses: u8,
    /// The total number of times that a rebalancer may crash and restart.
    pub(crate) crashes: u8,
    /// The maximum number of transfers on one path. Concurrent rebalancers can take units from each other
    /// forever.
    pub(crate) max_transfers: u64,
}

/// A buyer's request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BuyerPlan {
    pub(crate) home_lane: u16,
    pub(crate) quantity: u32,
    /// Whether the buyer cancels the hold afterwards.
    pub(crate) cancels: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BuyerState {
    New,
    /// The home lane had too few units. `min_available` is the lowest total availability of all lanes since
    /// the request began.
    Rebalancing {
        rebalancer: Rebalancer,
        min_available: u64,
    },
    Holding,
    Cancelled,
    Refused,
}

/// One step of the buyer with the given index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    /// The buyer takes its next step.
    Step(usize),
    /// The buyer takes its next step, but the response to the proposal is lost.
    LoseResponse(usize),
    /// The buyer's rebalancer crashes and restarts.
    Crash(usize),
}

/// One state of the system.
#[derive(Clone)]
pub(crate) struct World {
    scenario: Rc<Scenario>,
    /// The commands applied at each lane.
    logs: Vec<Rc<Vec<Command>>>,
    /// The current view and state hash of each lane, derived from `logs`.
    views: Vec<LaneView>,
    hashes: Vec<u64>,
    buyers: Vec<BuyerState>,
    losses_left: u8,
    crashes_left: u8,
}

impl World {
    pub(crate) fn new(scenario: Scenario) -> World {
        let scenario = Rc::new(scenario);
        let mut world = World {
            logs: (0..scenario.lanes).map(|_| Rc::default()).collect(),
            views: Vec::new(),
            hashes: Vec::new(),
            buyers: vec![BuyerState::New; scenario.buyers.len()],
            losses_left: scenario.lost_responses,
            crashes_left: scenario.crashes,
            scenario,
        };
        for lane in 0..world.scenario.lanes {
            let terms = SaleTerms { lanes: world.scenario.lanes, ..sale_terms(world.scenario.stock, 100) };
            let put = PutProduct { product: product(), terms, if_revision: None };
            let log = vec![INIT, Command::PutLane(Box::new(PutLane { put, lane }))];
            let (shard, outcomes) = replay(lane, &log);
            assert!(outcomes.iter().all(|outcome| matches!(outcome, Outcome::Done(_))), "{outcomes:?}");
            world.views.push(view(&shard));
            world.hashes.push(shard.hash());
            world.logs[usize::from(lane)] = Rc::new(log);
        }
        world
    }

    /// Returns a key that identifies this state.
    pub(crate) fn key(&self) -> String {
        format!("{:?} {:?} {} {}", self.hashes, self.buyers, self.losses_left, self.crashes_left)
    }

    pub(crate) fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for (index, buyer) in self.buyers.iter().enumerate() {
            match buyer {
                BuyerState::New => moves.push(Move::Step(index)),
                BuyerState::Holding if self.scenario.buyers[index].cancels => moves.push(Move::Step(index)),
                BuyerState::Holding | BuyerState::Cancelled | BuyerState::Refused => {}
                BuyerState::Rebalancing { rebalancer, .. } => {
                    let sends_units = matches!(
                        rebalancer.next_action(),
                        RebalanceAction::Propose(_, Command::SendUnits(_))
                    );
                    if sends_units && self.transfers() >= self.scenario.max_transfers {
                        continue;
                    }
                    moves.push(Move::Step(index));
                    if self.losses_left > 0
                        && matches!(rebalancer.next_action(), RebalanceAction::Propose(..))
                    {
                        moves.push(Move::LoseResponse(index));
                    }
                    if self.crashes_left > 0 {
                        moves.push(Move::Crash(index));
                    }
                }
            }
        }
        moves
    }

    /// Applies a move and checks the invariants.
    ///
    /// # Errors
    /// Returns a description of the violated invariant.
    pub(crate) fn apply_move(&mut self, step: Move) -> Result<(), String> {
        match step {
            Move::Step(index) => self.step(index, true)?,
            Move::LoseResponse(index) => {
                self.losses_left -= 1;
                self.step(index, false)?;
            }
            Move::Crash(index) => {
                self.crashes_left -= 1;
                if let BuyerState::Rebalancing { min_available, .. } = self.buyers[index] {
                    self.buyers[index] =
                        BuyerState::Rebalancing { rebalancer: self.rebalancer(index), min_available };
                }
            }
        }
        let total_available = available_units(&self.views);
        for buyer in &mut self.buyers {
            if let BuyerState::Rebalancing { min_available, .. } = buyer {
                *min_available = total_available.min(*min_available);
            }
        }
        self.check()
    }

    /// Returns whether every buyer has been granted or refused.
    pub(crate) fn is_final(&self) -> bool {
        self.buyers
            .iter()
            .all(|buyer| matches!(buyer, BuyerState::Holding | BuyerState::Cancelled | BuyerState::Refused))
    }

    pub(crate) fn granted_and_refused(&self) -> (usize, usize) {
        let count = |state: BuyerState| self.buyers.iter().filter(|buyer| **buyer == state).count();
        (count(BuyerState::Holding) + count(BuyerState::Cancelled), count(BuyerState::Refused))
    }

    /// Returns whether the transfer limit is reached, which cuts the search short.
    pub(crate) fn is_at_transfer_limit(&self) -> bool {
        self.transfers() >= self.scenario.max_transfers
    }

    pub(crate) fn transfers(&self) -> u64 {
        self.views.iter().flat_map(|view| &view.neighbours).map(|neighbour| neighbour.last_sent).sum()
    }

    fn step(&mut self, index: usize, gets_response: bool) -> Result<(), String> {
        let plan = self.scenario.buyers[index];
        match self.buyers[index].clone() {
            BuyerState::New => self.reserve(index, plan),
            BuyerState::Holding => {
                self.apply(plan.home_lane, cancel(index as u64 + 1));
                self.buyers[index] = BuyerState::Cancelled;
            }
            BuyerState::Cancelled | BuyerState::Refused => {}
            BuyerState::Rebalancing { mut rebalancer, min_available } => match rebalancer.next_action() {
                RebalanceAction::Read(lane) => {
                    rebalancer.on_read(self.views[usize::from(lane)].clone());
                    self.buyers[index] = BuyerState::Rebalancing { rebalancer, min_available };
                }
                RebalanceAction::Propose(lane, command) => {
                    let outcome = self.apply(lane, command);
                    if gets_response {
                        rebalancer.on_outcome(&outcome);
                    }
                    self.buyers[index] = BuyerState::Rebalancing { rebalancer, min_available };
                }
                RebalanceAction::Available => self.reserve(index, plan),
                RebalanceAction::SoldOut { available, .. } => {
                    if min_available >= u64::from(plan.quantity) {
                        return Err(format!(
                            "buyer {index} was refused with {available} available, but at least {min_available} \
                             were always available"
                        ));
                    }
                    self.buyers[index] = BuyerState::Refused;
                }
            },
        }
        Ok(())
    }

    fn reserve(&mut self, index: usize, plan: BuyerPlan) {
        let reserve = one_unit(index as u64 + 1, PRODUCT, &format!("buyer-{index}"));
        let reserve = Reserve { quantity: plan.quantity, ..reserve };
        self.buyers[index] = match self.apply(plan.home_lane, Command::Reserve(reserve)) {
            Outcome::Done(_) => BuyerState::Holding,
            Outcome::Refused(Refusal::SoldOut { .. }) => {
                // The request is still in progress, so the current availability counts.
                let min_available = available_units(&self.views);
                BuyerState::Rebalancing { rebalancer: self.rebalancer(index), min_available }
            }
            other => panic!("expected a hold or a sold-out refusal, got {other:?}"),
        };
    }

    fn rebalancer(&self, index: usize) -> Rebalancer {
        let BuyerPlan { home_lane, quantity, .. } = self.scenario.buyers[index];
        Rebalancer::new(product(), self.scenario.lanes, home_lane, quantity)
    }

    fn apply(&mut self, lane: u16, command: Command) -> Outcome {
        let index = usize::from(lane);
        Rc::make_mut(&mut self.logs[index]).push(command);
        let (shard, outcomes) = replay(lane, &self.logs[index]);
        (self.views[index], self.hashes[index]) = (view(&shard), shard.hash());
        let outcome = outcomes.into_iter().next_back().expect("one outcome per command");
        if matches!(outcome, Outcome::Refused(_)) {
            // A refused command has no effect, so it need not be replayed.
            Rc::make_mut(&mut self.logs[index]).pop();
        }
        outcome
    }

    /// Checks that units are conserved across the lanes and not oversold.
    fn check(&self) -> Result<(), String> {
        let (total, stock) = (total_units(&self.views), self.scenario.stock);
        if total != stock {
            return Err(format!("lanes have {total} units, expected {stock}: {:#?}", self.views));
        }
        let holding = self.buyers.iter().zip(&self.scenario.buyers);
        let held: u64 = holding
            .filter(|(buyer, _)| **buyer == BuyerState::Holding)
            .map(|(_, plan)| u64::from(plan.quantity))
            .sum();
        let held_in_lanes: u64 = self.views.iter().map(|view| view.stock.held).sum();
        if held != held_in_lanes || held > stock {
            return Err(format!(
                "buyers hold {held} of {stock} units, but the lanes count {held_in_lanes} as held"
            ));
        }
        Ok(())
    }
}

fn product() -> ProductId {
    PRODUCT.parse().expect("an id")
}

fn view(shard: &Shard) -> LaneView {
    shard.lane(&product()).expect("the lane exists")
}

fn replay(lane: u16, log: &[Command]) -> (Shard, Vec<Outcome>) {
    let mut shard = Shard::new(ShardId(lane));
    let apply =
        |command: &Command| fixtures::apply(&mut shard, START, [Proposal::new(command.clone())]).outcomes;
    let outcomes = log.iter().flat_map(apply).collect();
    (shard, outcomes)
}
