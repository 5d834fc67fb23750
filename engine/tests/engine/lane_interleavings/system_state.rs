//! The system whose states the tests explore: one product, a few buyers and a coordinator.
//!
//! The product's stock is split into lanes, one per shard. Each buyer reserves from one fixed lane, the home
//! lane. If that lane has too few units, the coordinator reads all lanes and runs the [`Rebalancer`]. The
//! rebalancer either plans transfers of units between lanes or finds that the product is sold out.

use std::rc::Rc;

use engine::command::Reserve;
use engine::lane::{LaneTransfer, LaneView, SyncLane};
use engine::lanes::{LaneDemand, Rebalancer, available_units, home_lane, total_units};
use engine::{ApplyOutcome, Command, ProductId, Proposal, Refusal, SaleTerms, Shard, ShardId};

use crate::fixtures::{
    self, INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, cancel_reservation_command, parse_valid,
    put_product, reserve_one_unit, sale_terms,
};

const PRODUCT_ID: &str = "shoe";
/// Maximum transfers in one explored sequence of transitions. More would mean that units bounce between
/// lanes.
const TRANSFERS_MAX: u64 = 16;

/// The stock, lanes, buyers and fault budget of one exploration.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) stock: u64,
    pub(crate) lane_count: u16,
    pub(crate) buyers: Vec<BuyerPlan>,
    /// The maximum number of responses to transfer commands that are lost.
    pub(crate) lost_responses_max: u8,
    /// The maximum number of times that a new coordinator takes over.
    pub(crate) failovers_max: u8,
}

/// A buyer's request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BuyerPlan {
    pub(crate) home_lane: u16,
    pub(crate) quantity: u32,
    /// Whether the buyer cancels the reservation after it is granted.
    pub(crate) cancels: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BuyerState {
    New,
    /// The home lane had too few units.
    Waiting {
        /// Whether the total available stock has been less than the buyer's quantity at any time during the
        /// wait.
        was_sold_out: bool,
    },
    Holding,
    Cancelled,
    Refused,
}

/// A transition from one state of the system to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    /// The buyer with this index takes its next step.
    Buyer(usize),
    /// The coordinator reads this lane. If no [`ReadRound`] is in progress, this starts one.
    Read(u16),
    /// The transfer with this index takes its next step.
    Transfer(usize),
    /// Like `Transfer`, but the response is lost, so the coordinator abandons the transfer.
    LoseResponse(usize),
    /// A new coordinator starts. The old coordinator's transfers continue concurrently.
    Failover,
}

/// A round in progress, in which the coordinator reads every lane once.
#[derive(Clone, Debug)]
struct ReadRound {
    /// The buyers that were waiting when the round started.
    buyers: Vec<usize>,
    views: Vec<Option<LaneView>>,
}

/// A transfer of units between lanes that has not finished.
#[derive(Clone, Debug)]
struct PendingTransfer {
    command: Command,
    /// Whether a previous coordinator started the transfer. If so, the current coordinator does not wait for
    /// it.
    is_orphan: bool,
}

/// One state of the system.
#[derive(Clone)]
pub(crate) struct SystemState {
    scenario: Rc<Scenario>,
    /// The commands applied at each lane.
    lane_logs: Vec<Rc<Vec<Command>>>,
    /// The current view of each lane, derived from `logs`.
    lane_views: Vec<LaneView>,
    buyers: Vec<BuyerState>,
    rebalancer: Rebalancer,
    read_round: Option<ReadRound>,
    pending_transfers: Vec<PendingTransfer>,
    lost_responses_left: u8,
    failovers_left: u8,
}

impl SystemState {
    /// Creates the lanes and lets the coordinator share out the stock.
    pub(crate) fn new(scenario: Scenario) -> SystemState {
        let terms = SaleTerms { lane_count: scenario.lane_count, ..sale_terms(scenario.stock, 100) };
        let mut logs = vec![vec![INIT_SHARD, UPGRADE_STATE_MACHINE_TO_V2, put_product(PRODUCT_ID, terms)]];
        let lane_zero_terms = replay_log(0, &logs[0]).0.lane_terms(&product_id()).expect("lane 0 exists");
        logs.extend((1..scenario.lane_count).map(|lane| {
            vec![
                INIT_SHARD,
                UPGRADE_STATE_MACHINE_TO_V2,
                Command::SyncLane(Box::new(SyncLane { lane, shared_state: lane_zero_terms.clone() })),
            ]
        }));
        let mut state = SystemState {
            lane_views: (0..).zip(&logs).map(|(lane, log)| lane_view(&replay_log(lane, log).0)).collect(),
            lane_logs: logs.into_iter().map(Rc::new).collect(),
            buyers: vec![BuyerState::New; scenario.buyers.len()],
            rebalancer: Rebalancer::new(product_id()),
            read_round: None,
            pending_transfers: Vec::new(),
            lost_responses_left: scenario.lost_responses_max,
            failovers_left: scenario.failovers_max,
            scenario: Rc::new(scenario),
        };
        (0..state.scenario.lane_count).for_each(|lane| state.read_lane(lane).expect("no buyer is waiting"));
        while !state.pending_transfers.is_empty() {
            state.advance_transfer(0, true);
        }
        state
    }

    /// Returns a key that identifies this state.
    pub(crate) fn state_key(&self) -> String {
        let SystemState {
            lane_views,
            buyers,
            rebalancer,
            read_round,
            lost_responses_left,
            failovers_left,
            ..
        } = self;
        let pending = &self.pending_transfers;
        format!(
            "{lane_views:?} {buyers:?} {rebalancer:?} {read_round:?} {pending:?} {lost_responses_left} {failovers_left}"
        )
    }

    pub(crate) fn enabled_transitions(&self) -> Vec<Transition> {
        let can_step = |&index: &usize| {
            let plan = self.scenario.buyers[index];
            match self.buyers[index] {
                BuyerState::New => true,
                BuyerState::Waiting { .. } => {
                    self.lane_views[usize::from(plan.home_lane)].stock.available >= u64::from(plan.quantity)
                }
                BuyerState::Holding => plan.cancels,
                BuyerState::Cancelled | BuyerState::Refused => false,
            }
        };
        let mut transitions: Vec<Transition> =
            (0..self.buyers.len()).filter(can_step).map(Transition::Buyer).collect();
        let has_work = !self.waiting_buyers().is_empty() || self.has_unsettled_transfer();
        let can_start_round = has_work && self.pending_transfers.iter().all(|transfer| transfer.is_orphan);
        let is_unread = |&lane: &u16| {
            self.read_round.as_ref().map_or(can_start_round, |round| round.views[usize::from(lane)].is_none())
        };
        transitions.extend((0..self.scenario.lane_count).filter(is_unread).map(Transition::Read));
        transitions.extend((0..self.pending_transfers.len()).map(Transition::Transfer));
        transitions.extend(
            (0..self.pending_transfers.len())
                .filter(|_| self.lost_responses_left > 0)
                .map(Transition::LoseResponse),
        );
        // Failovers are explored only during a transfer. At other times, the new coordinator would just
        // repeat the old one's reads.
        transitions.extend(
            (self.failovers_left > 0 && !self.pending_transfers.is_empty()).then_some(Transition::Failover),
        );
        transitions
    }

    /// Applies a transition and checks the invariants.
    ///
    /// # Errors
    /// Returns a description of the violated invariant.
    pub(crate) fn apply_transition(&mut self, transition: Transition) -> Result<(), String> {
        match transition {
            Transition::Buyer(index) => self.buy_or_cancel(index),
            Transition::Read(lane) => self.read_lane(lane)?,
            Transition::Transfer(index) => self.advance_transfer(index, true),
            Transition::LoseResponse(index) => {
                self.lost_responses_left -= 1;
                self.advance_transfer(index, false);
            }
            Transition::Failover => {
                self.failovers_left -= 1;
                (self.rebalancer, self.read_round) = (Rebalancer::new(product_id()), None);
                self.pending_transfers.iter_mut().for_each(|transfer| transfer.is_orphan = true);
            }
        }
        let available = available_units(&self.lane_views);
        for (buyer, plan) in self.buyers.iter_mut().zip(&self.scenario.buyers) {
            if let BuyerState::Waiting { was_sold_out } = buyer {
                *was_sold_out |= available < u64::from(plan.quantity);
            }
        }
        self.check_invariants()
    }

    /// Returns whether every buyer has been granted or refused, and no unit is left in transit.
    pub(crate) fn is_final(&self) -> bool {
        let (granted, refused) = self.granted_and_refused_counts();
        granted + refused == self.buyers.len() && !self.has_unsettled_transfer()
    }

    pub(crate) fn granted_and_refused_counts(&self) -> (usize, usize) {
        let count = |state: BuyerState| self.buyers.iter().filter(|buyer| **buyer == state).count();
        (count(BuyerState::Holding) + count(BuyerState::Cancelled), count(BuyerState::Refused))
    }

    /// Returns the number of transfers, excluding those that first shared out the stock.
    pub(crate) fn transfer_count(&self) -> u64 {
        let links = self.lane_views.iter().flat_map(|view| &view.transfer_states);
        links.map(|link| link.last_sent_number).sum::<u64>() - u64::from(self.scenario.lane_count - 1)
    }

    fn has_unsettled_transfer(&self) -> bool {
        self.lane_views.iter().flat_map(|view| &view.transfer_states).any(|link| link.units_in_transit > 0)
    }

    fn waiting_buyers(&self) -> Vec<usize> {
        (0..self.buyers.len())
            .filter(|&index| matches!(self.buyers[index], BuyerState::Waiting { .. }))
            .collect()
    }

    fn buy_or_cancel(&mut self, index: usize) {
        let (plan, reservation_number) = (self.scenario.buyers[index], index as u64 + 1);
        if self.buyers[index] == BuyerState::Holding {
            self.apply_to_lane(plan.home_lane, cancel_reservation_command(reservation_number));
            self.buyers[index] = BuyerState::Cancelled;
            return;
        }
        let is_at_home = |name: &String| {
            home_lane(&product_id(), &parse_valid(name), self.scenario.lane_count) == plan.home_lane
        };
        let name =
            (0..).map(|suffix: u32| format!("buyer-{index}-{suffix}")).find(is_at_home).expect("a name");
        let reserve =
            Reserve { quantity: plan.quantity, ..reserve_one_unit(reservation_number, PRODUCT_ID, &name) };
        self.buyers[index] = match self.apply_to_lane(plan.home_lane, Command::Reserve(reserve)) {
            ApplyOutcome::Done(_) => BuyerState::Holding,
            ApplyOutcome::Refused(Refusal::SoldOut { .. }) => BuyerState::Waiting { was_sold_out: false },
            other => panic!("expected a hold or a sold-out refusal, got {other:?}"),
        };
    }

    /// Reads a lane. After the last read of a round, carries out the rebalancer's plan: refuses buyers if the
    /// product is sold out, and starts transfers.
    fn read_lane(&mut self, lane: u16) -> Result<(), String> {
        let (current_round, lane) = (self.read_round.take(), usize::from(lane));
        let mut round = current_round.unwrap_or_else(|| ReadRound {
            buyers: self.waiting_buyers(),
            views: vec![None; self.lane_views.len()],
        });
        round.views[lane] = Some(self.lane_views[lane].clone());
        if round.views.contains(&None) {
            self.read_round = Some(round);
            return Ok(());
        }
        let demand = |&index: &usize| {
            let BuyerPlan { home_lane, quantity, .. } = self.scenario.buyers[index];
            LaneDemand { lane: home_lane, first_request_units: quantity.into(), other_request_units: 0 }
        };
        let demands: Vec<LaneDemand> = round.buyers.iter().map(demand).collect();
        let plan = self.rebalancer.plan_from_reads(&round.views, &demands);
        for (&index, demand) in round.buyers.iter().zip(&demands) {
            if let BuyerState::Waiting { was_sold_out } = self.buyers[index]
                && let Some(refusal) =
                    plan.stock_bound.and_then(|bound| bound.sold_out_refusal(demand.first_request_units))
            {
                if !was_sold_out {
                    return Err(format!(
                        "buyer {index} got {refusal:?}, but enough units were always available"
                    ));
                }
                self.buyers[index] = BuyerState::Refused;
            }
        }
        let commands = plan.unfinished_transfers.into_iter().map(Command::ReceiveUnits);
        let commands = commands.chain(plan.new_transfers.into_iter().map(Command::SendUnits));
        self.pending_transfers.extend(commands.map(|command| PendingTransfer { command, is_orphan: false }));
        Ok(())
    }

    fn advance_transfer(&mut self, index: usize, gets_response: bool) {
        let command = self.pending_transfers[index].command.clone();
        let (lane, next) = match command.clone() {
            Command::SendUnits(transfer) => (transfer.from, Some(Command::ReceiveUnits(transfer))),
            Command::ReceiveUnits(transfer) => (transfer.to, Some(Command::SettleUnits(transfer))),
            Command::SettleUnits(LaneTransfer { from, .. }) => (from, None),
            other => panic!("expected a step of a transfer, got {other:?}"),
        };
        let is_done = matches!(self.apply_to_lane(lane, command), ApplyOutcome::Done(_));
        match next.filter(|_| is_done && gets_response) {
            Some(next) => self.pending_transfers[index].command = next,
            None => drop(self.pending_transfers.remove(index)),
        }
    }

    fn apply_to_lane(&mut self, lane: u16, command: Command) -> ApplyOutcome {
        let index = usize::from(lane);
        Rc::make_mut(&mut self.lane_logs[index]).push(command);
        let (shard, outcomes) = replay_log(lane, &self.lane_logs[index]);
        let before = std::mem::replace(&mut self.lane_views[index], lane_view(&shard));
        if before == self.lane_views[index] {
            // The command had no effect, so it need not be replayed.
            Rc::make_mut(&mut self.lane_logs[index]).pop();
        }
        outcomes.into_iter().next_back().expect("one outcome per command")
    }

    /// Checks that units are conserved across the lanes, are not oversold, and do not keep moving between
    /// lanes.
    fn check_invariants(&self) -> Result<(), String> {
        let (total, stock) = (total_units(&self.lane_views), self.scenario.stock);
        if total != stock {
            return Err(format!("lanes have {total} units, expected {stock}: {:#?}", self.lane_views));
        }
        let states_and_plans = self.buyers.iter().zip(&self.scenario.buyers);
        let held: u64 = states_and_plans
            .filter(|(buyer, _)| **buyer == BuyerState::Holding)
            .map(|(_, plan)| u64::from(plan.quantity))
            .sum();
        let held_in_lanes: u64 = self.lane_views.iter().map(|view| view.stock.held).sum();
        if held != held_in_lanes || held > stock {
            return Err(format!(
                "buyers hold {held} of {stock} units, but the lanes count {held_in_lanes} as held"
            ));
        }
        if self.transfer_count() > TRANSFERS_MAX {
            return Err(format!("more than {TRANSFERS_MAX} transfers"));
        }
        Ok(())
    }
}

fn product_id() -> ProductId {
    parse_valid(PRODUCT_ID)
}

/// Returns the view of the shard's lane, with the stock's change counter (`version`) set to 0. No decision
/// depends on that counter, and clearing it leaves fewer distinct states to explore.
fn lane_view(shard: &Shard) -> LaneView {
    let mut view = shard.lane_view(&product_id()).expect("the lane exists");
    view.stock.version = 0;
    view
}

fn replay_log(lane: u16, log: &[Command]) -> (Shard, Vec<ApplyOutcome>) {
    let mut shard = Shard::new(ShardId(lane));
    let apply = |command: &Command| {
        fixtures::apply(&mut shard, START_TIME, [Proposal::new(command.clone())]).outcomes
    };
    let outcomes = log.iter().flat_map(apply).collect();
    (shard, outcomes)
}
