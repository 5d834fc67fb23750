//! The system under exploration: the lanes of one product, each on its own shard, and a few buyers. A buyer
//! whose home lane is empty runs a rebalancer. A move is one step of one buyer.

use std::rc::Rc;

use engine::command::{Cancel, Found, PutLane, PutProduct, Reserve};
use engine::lane::LaneView;
use engine::lanes::{Next, Seeker, available, conserved};
use engine::{
    Batch, Command, Description, INITIAL_RULES, LogTime, OrderId, Outcome, PaymentMode, ProductId, Proposal,
    Refusal, ReservationId, Shard, ShardId, Span,
};

const NOW: LogTime = LogTime(1_795_737_600_000);
const PRODUCT: &str = "shoe";

/// The stock, lanes, buyers and fault budget of one exploration.
#[derive(Clone, Debug)]
pub(crate) struct Setting {
    pub(crate) stock: u64,
    pub(crate) lanes: u16,
    pub(crate) buyers: Vec<Plan>,
    /// The total number of proposal responses that may be lost.
    pub(crate) losses: u8,
    /// The total number of times that a rebalancer may crash and restart.
    pub(crate) deaths: u8,
    /// The maximum number of transfers on one path. Concurrent rebalancers can take units from each other
    /// forever.
    pub(crate) transfers: u64,
}

/// A buyer's request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    pub(crate) home: u16,
    pub(crate) quantity: u32,
    /// Whether the buyer cancels the hold afterwards.
    pub(crate) cancels: bool,
}

/// A buyer's progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stand {
    Comes,
    /// The home lane had too few units. `min_available` is the lowest total over all lanes at any instant
    /// since.
    Seeks {
        seeker: Seeker,
        least: u64,
    },
    Holds,
    Gone,
    Refused,
}

/// One step of the buyer with the given index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Move {
    /// The buyer takes its next step.
    Goes(usize),
    /// The buyer takes its next step, but the response to the proposal is lost.
    Unheard(usize),
    /// The buyer's rebalancer crashes and restarts.
    Dies(usize),
}

/// One state of the system.
#[derive(Clone)]
pub(crate) struct World {
    setting: Rc<Setting>,
    /// The commands applied at each lane.
    logs: Vec<Rc<Vec<Command>>>,
    /// The current view and state hash of each lane, derived from `logs`.
    views: Vec<LaneView>,
    hashes: Vec<u64>,
    buyers: Vec<Stand>,
    losses: u8,
    deaths: u8,
}

impl World {
    pub(crate) fn new(setting: Setting) -> World {
        let setting = Rc::new(setting);
        let mut world = World {
            logs: (0..setting.lanes).map(|_| Rc::default()).collect(),
            views: Vec::new(),
            hashes: Vec::new(),
            buyers: vec![Stand::Comes; setting.buyers.len()],
            losses: setting.losses,
            deaths: setting.deaths,
            setting,
        };
        for lane in 0..world.setting.lanes {
            let description = description(&world.setting);
            let put = PutProduct { product: product(), description, if_revision: None };
            let log = vec![
                Command::Found(Found { secret: [7; 16] }),
                Command::PutLane(Box::new(PutLane { put, lane })),
            ];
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
        format!("{:?} {:?} {} {}", self.hashes, self.buyers, self.losses, self.deaths)
    }

    pub(crate) fn moves(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for (number, buyer) in self.buyers.iter().enumerate() {
            match buyer {
                Stand::Comes => moves.push(Move::Goes(number)),
                Stand::Holds if self.setting.buyers[number].cancels => moves.push(Move::Goes(number)),
                Stand::Holds | Stand::Gone | Stand::Refused => {}
                Stand::Seeks { seeker, .. } => {
                    let sends = matches!(seeker.next(), Next::Propose(_, Command::SendUnits(_)));
                    if sends && self.transfers() >= self.setting.transfers {
                        continue;
                    }
                    moves.push(Move::Goes(number));
                    if self.losses > 0 && matches!(seeker.next(), Next::Propose(..)) {
                        moves.push(Move::Unheard(number));
                    }
                    if self.deaths > 0 {
                        moves.push(Move::Dies(number));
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
    pub(crate) fn go(&mut self, one: Move) -> Result<(), String> {
        match one {
            Move::Goes(number) => self.step(number, true)?,
            Move::Unheard(number) => {
                self.losses -= 1;
                self.step(number, false)?;
            }
            Move::Dies(number) => {
                self.deaths -= 1;
                if let Stand::Seeks { least, .. } = self.buyers[number] {
                    self.buyers[number] = Stand::Seeks { seeker: self.seeker(number), least };
                }
            }
        }
        let now = available(&self.views);
        for buyer in &mut self.buyers {
            if let Stand::Seeks { least, .. } = buyer {
                *least = now.min(*least);
            }
        }
        self.check()
    }

    /// Returns whether every buyer has been granted or refused.
    pub(crate) fn is_over(&self) -> bool {
        self.buyers.iter().all(|buyer| matches!(buyer, Stand::Holds | Stand::Gone | Stand::Refused))
    }

    pub(crate) fn outcome(&self) -> (usize, usize) {
        let count = |stand: Stand| self.buyers.iter().filter(|buyer| **buyer == stand).count();
        (count(Stand::Holds) + count(Stand::Gone), count(Stand::Refused))
    }

    /// Returns whether the transfer limit is reached, which cuts the search short.
    pub(crate) fn is_cut(&self) -> bool {
        self.transfers() >= self.setting.transfers
    }

    /// Returns the number of transfers sent.
    pub(crate) fn transfers(&self) -> u64 {
        self.views.iter().flat_map(|view| &view.neighbours).map(|neighbour| neighbour.sent).sum()
    }

    fn step(&mut self, number: usize, is_heard: bool) -> Result<(), String> {
        let plan = self.setting.buyers[number];
        match self.buyers[number].clone() {
            Stand::Comes => self.attempt(number, plan),
            Stand::Holds => {
                let reservation = reservation(number);
                self.apply(plan.home, Command::Cancel(Cancel { reservation, buyer: None }));
                self.buyers[number] = Stand::Gone;
            }
            Stand::Gone | Stand::Refused => {}
            Stand::Seeks { mut seeker, least } => match seeker.next() {
                Next::Read(lane) => {
                    seeker.read(self.views[usize::from(lane)].clone());
                    self.buyers[number] = Stand::Seeks { seeker, least };
                }
                Next::Propose(lane, command) => {
                    let outcome = self.apply(lane, command);
                    if is_heard {
                        seeker.done(&outcome);
                    }
                    self.buyers[number] = Stand::Seeks { seeker, least };
                }
                Next::Room => self.attempt(number, plan),
                Next::SoldOut { available, .. } => {
                    if least >= u64::from(plan.quantity) {
                        return Err(format!(
                            "buyer {number} was refused with {available} available, but at least {least} \
                             were always available"
                        ));
                    }
                    self.buyers[number] = Stand::Refused;
                }
            },
        }
        Ok(())
    }

    fn attempt(&mut self, number: usize, plan: Plan) {
        let reserve = Reserve {
            reservation: reservation(number),
            order: OrderId([0; 16]),
            product: product(),
            buyer: format!("buyer-{number}").parse().expect("an id"),
            quantity: plan.quantity,
            metadata: Default::default(),
            reference: None,
            purchase: false,
        };
        self.buyers[number] = match self.apply(plan.home, Command::Reserve(reserve)) {
            Outcome::Done(_) => Stand::Holds,
            Outcome::Refused(Refusal::SoldOut { .. }) => {
                // The request is still in progress, so the current availability counts.
                let least = available(&self.views);
                Stand::Seeks { seeker: self.seeker(number), least }
            }
            other => panic!("expected a hold or a sold-out refusal, got {other:?}"),
        };
    }

    fn seeker(&self, number: usize) -> Seeker {
        let Plan { home, quantity, .. } = self.setting.buyers[number];
        Seeker::new(product(), self.setting.lanes, home, quantity)
    }

    fn apply(&mut self, lane: u16, command: Command) -> Outcome {
        let at = usize::from(lane);
        Rc::make_mut(&mut self.logs[at]).push(command);
        let (shard, outcomes) = replay(lane, &self.logs[at]);
        (self.views[at], self.hashes[at]) = (view(&shard), shard.hash());
        let outcome = outcomes.into_iter().next_back().expect("one outcome per command");
        if matches!(outcome, Outcome::Refused(_)) {
            // A refused command has no effect, so it need not be replayed.
            Rc::make_mut(&mut self.logs[at]).pop();
        }
        outcome
    }

    /// Checks that units are conserved across the lanes and not oversold.
    fn check(&self) -> Result<(), String> {
        let (all, stock) = (conserved(&self.views), self.setting.stock);
        if all != stock {
            return Err(format!("lanes have {all} units, expected {stock}: {:#?}", self.views));
        }
        let holding = self.buyers.iter().zip(&self.setting.buyers);
        let held: u64 = holding
            .filter(|(buyer, _)| **buyer == Stand::Holds)
            .map(|(_, plan)| u64::from(plan.quantity))
            .sum();
        let by_lanes: u64 = self.views.iter().map(|view| view.stock.held).sum();
        if held != by_lanes || held > stock {
            return Err(format!(
                "buyers hold {held} of {stock} units, but the lanes count {by_lanes} as held"
            ));
        }
        Ok(())
    }
}

fn description(setting: &Setting) -> Description {
    Description {
        name: "Shoe".parse().expect("a name"),
        price: engine::Money { amount: 100, currency: "usd".parse().expect("a currency") },
        stock: setting.stock,
        max_per_buyer: 100,
        max_per_buyer_in_group: None,
        hold: Span::from_secs(600),
        opens_at: LogTime(0),
        closes_at: None,
        payment: PaymentMode::External,
        lanes: setting.lanes,
    }
}

fn product() -> ProductId {
    PRODUCT.parse().expect("an id")
}

fn reservation(number: usize) -> ReservationId {
    ReservationId::new(ShardId(0), NOW.0, number as u64 + 1)
}

fn view(shard: &Shard) -> LaneView {
    shard.lane(&product()).expect("the lane exists")
}

fn replay(lane: u16, log: &[Command]) -> (Shard, Vec<Outcome>) {
    let mut shard = Shard::new(ShardId(lane));
    let (mut outcomes, mut events) = (Vec::new(), Vec::new());
    for command in log {
        let proposals = vec![Proposal::of(command.clone())];
        shard.apply(&Batch { now: NOW, rules: INITIAL_RULES, proposals }, &mut outcomes, &mut events);
    }
    (shard, outcomes)
}
