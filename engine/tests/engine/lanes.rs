//! Checks a product whose stock is split into lanes, one per shard, against a model: the same product on one
//! shard. Each buyer reserves from one fixed lane, the home lane. Whatever stock transfers between lanes are
//! in progress, both must show the same product and give buyers the same results.

use engine::command::{ChangeStock, Confirm, Reserve, StockChange};
use engine::lane::{LaneTerms, LaneUsage, LaneView, SyncLane, Transfer};
use engine::lanes::{home_lane, merge, total_units};
use engine::view::ProductView;
use engine::{Command, Done, EventPayload, Outcome, ProductId, Proposal, Refusal, SaleTerms, Shard, ShardId};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::fixtures::{
    ACTIVATE_RULES_2, INIT, START, adjustment_id, apply, cancel, one_unit, order_id, put_product, reloaded,
    reservation_id, sale_terms, text, usd,
};

const LANES: u16 = 3;
const PRODUCT: &str = "shoe";

#[derive(Clone, Debug)]
enum Move {
    Reserve {
        buyer: u8,
        quantity: u32,
    },
    Cancel(Index),
    Confirm(Index),
    /// Starts a transfer from lane `from` to lane `(from + distance) % LANES`.
    Send {
        from: u16,
        distance: u16,
        units: u64,
    },
    /// Receives an earlier transfer, possibly again, and settles it if the flag is set.
    Receive(Index, bool),
    Adjust(StockChange),
    Pause(bool),
    SetLimit(u32),
    /// Delivers an earlier version of the terms to all lanes.
    Resync(Index),
    Reload(u16),
}

fn any_move() -> impl Strategy<Value = Move> {
    let change = prop_oneof![
        (-4..=4_i64).prop_map(StockChange::Delta),
        (0..20_u64).prop_map(StockChange::Total),
        (0..20_u64).prop_map(StockChange::OnHand),
    ];
    prop_oneof![
        8 => (0..9_u8, 1..3_u32).prop_map(|(buyer, quantity)| Move::Reserve { buyer, quantity }),
        2 => any::<Index>().prop_map(Move::Cancel),
        2 => any::<Index>().prop_map(Move::Confirm),
        5 => (0..LANES, 1..LANES, 1..5_u64).prop_map(|(from, distance, units)| Move::Send { from, distance, units }),
        6 => any::<(Index, bool)>().prop_map(|(index, settles)| Move::Receive(index, settles)),
        2 => change.prop_map(Move::Adjust),
        1 => prop::bool::weighted(0.3).prop_map(Move::Pause),
        1 => (1..4_u32).prop_map(Move::SetLimit),
        1 => any::<Index>().prop_map(Move::Resync),
        1 => (0..LANES).prop_map(Move::Reload),
    ]
}

struct World {
    id: ProductId,
    lanes: Vec<Shard>,
    model: Shard,
    /// The lane and quantity of each granted reservation, by its number.
    holds: Vec<(u16, u32)>,
    transfers: Vec<Transfer>,
    /// Lane 0's terms after each edit, oldest first.
    terms: Vec<LaneTerms>,
}

fn run(shard: &mut Shard, command: Command) -> Outcome {
    let mut applied = apply(shard, START, [Proposal::new(command)]);
    let is_lane_0 = shard.lane(&text(PRODUCT)).is_none_or(|view| view.lane == 0);
    for event in &applied.events {
        if let EventPayload::Product(view) = &event.payload {
            assert!(is_lane_0 && view.lane.is_none(), "an event shows one lane: {view:?}");
        }
    }
    assert_eq!(shard.hash(), shard.recomputed_hash());
    applied.outcomes.remove(0)
}

/// Removes what differs between a product with lanes and one without.
fn comparable(mut view: ProductView) -> ProductView {
    (view.terms.lanes, view.stock.version) = (1, 0);
    view
}

fn comparable_outcome(mut outcome: Outcome) -> Outcome {
    match &mut outcome {
        Outcome::Done(Done::Product { product, .. }) => **product = comparable((**product).clone()),
        Outcome::Done(Done::Adjusted(adjustment)) => adjustment.stock.version = 0,
        _ => {}
    }
    outcome
}

impl World {
    fn new() -> World {
        let shard = |id| {
            let mut shard = Shard::new(ShardId(id));
            apply(&mut shard, START, [INIT, ACTIVATE_RULES_2].map(Proposal::new)).assert_done();
            shard
        };
        let (lanes, model) = ((0..LANES).map(shard).collect(), shard(0));
        let (holds, transfers, terms) = Default::default();
        let mut world = World { id: text(PRODUCT), lanes, model, holds, transfers, terms };
        world.put(2);
        world
    }

    fn run(&mut self, lane: u16, command: Command) -> Outcome {
        run(&mut self.lanes[usize::from(lane)], command)
    }

    /// Runs a command in a lane and in the model, and compares the outcomes. Skips the model if the lane has
    /// too few units for the command. Returns whether the command succeeded.
    fn compare(&mut self, lane: u16, command: Command, model_command: Command) -> bool {
        let outcome = comparable_outcome(self.run(lane, command));
        if !matches!(outcome, Outcome::Refused(Refusal::SoldOut { .. } | Refusal::StockCommitted { .. })) {
            assert_eq!(outcome, comparable_outcome(run(&mut self.model, model_command)));
        }
        matches!(outcome, Outcome::Done(_))
    }

    fn put(&mut self, limit: u32) {
        let put = |lanes| put_product(PRODUCT, SaleTerms { lanes, ..sale_terms(12, limit) });
        self.edit(put(LANES), put(1));
    }

    /// Edits the product as the gateway does: reports every lane's counts to lane 0, edits lane 0, and copies
    /// its terms to the other lanes.
    fn edit(&mut self, command: Command, model_command: Command) {
        let reports = self.lane_views().iter().map(LaneUsage::from).collect();
        self.run(0, Command::ReportLanes(self.id.clone(), reports));
        self.compare(0, command, model_command);
        self.terms.push(self.lanes[0].lane_terms(&self.id).expect("lane 0 exists"));
        self.sync(self.terms.len() - 1);
    }

    fn sync(&mut self, index: usize) {
        for lane in 1..LANES {
            let command = Command::SyncLane(Box::new(SyncLane { lane, source: self.terms[index].clone() }));
            assert_eq!(self.run(lane, command), Outcome::Done(Done::Internal));
        }
    }

    fn lane_views(&self) -> Vec<LaneView> {
        self.lanes.iter().filter_map(|shard| shard.lane(&self.id)).collect()
    }

    fn product(&self) -> ProductView {
        let views: Vec<_> = self.lanes.iter().filter_map(|shard| shard.product(&self.id)).collect();
        merge(views.iter().rev()).expect("lane 0 exists")
    }

    fn play(&mut self, step: Move) {
        match step {
            Move::Reserve { buyer, quantity } => {
                let number = self.holds.len() as u64;
                let reserve = Reserve { quantity, ..one_unit(number, PRODUCT, &format!("buyer-{buyer}")) };
                let (lane, command) = (home_lane(&self.id, &reserve.buyer, LANES), Command::Reserve(reserve));
                let elsewhere = self.run((lane + 1) % LANES, command.clone());
                assert_eq!(elsewhere, Outcome::Refused(Refusal::WrongLane { lanes: LANES }));
                if self.compare(lane, command.clone(), command) {
                    self.holds.push((lane, quantity));
                }
            }
            Move::Cancel(index) | Move::Confirm(index) if !self.holds.is_empty() => {
                let number = index.index(self.holds.len());
                let ((lane, quantity), number) = (self.holds[number], number as u64);
                let confirm = Command::Confirm(Confirm {
                    reservation: reservation_id(number),
                    buyer: None,
                    order: order_id(number),
                    payment: text("paid"),
                    paid: usd(100 * u64::from(quantity)),
                });
                let command = if matches!(step, Move::Cancel(_)) { cancel(number) } else { confirm };
                self.compare(lane, command.clone(), command);
            }
            Move::Send { from, distance, units } => {
                let to = (from + distance) % LANES;
                let number = self.lane_views()[usize::from(from)].neighbours[usize::from(to)].last_sent + 1;
                let transfer = Transfer { product: self.id.clone(), from, to, number, units };
                if matches!(self.run(from, Command::SendUnits(transfer.clone())), Outcome::Done(_)) {
                    self.transfers.push(transfer);
                }
            }
            Move::Receive(index, settles) if !self.transfers.is_empty() => {
                let transfer = index.get(&self.transfers).clone();
                assert_eq!(
                    self.run(transfer.to, Command::ReceiveUnits(transfer.clone())),
                    Outcome::Done(Done::Internal)
                );
                if settles {
                    self.run(transfer.from, Command::SettleUnits(transfer));
                }
            }
            Move::Adjust(change) => {
                let command = Command::ChangeStock(Box::new(ChangeStock {
                    id: adjustment_id(1),
                    product: self.id.clone(),
                    change,
                    reason: text("recount"),
                    expected_sold: Some(self.product().stock.sold),
                    if_revision: None,
                }));
                self.edit(command.clone(), command);
            }
            Move::Pause(paused) => {
                let id = self.id.clone();
                let command = if paused { Command::PauseProduct(id) } else { Command::ResumeProduct(id) };
                self.edit(command.clone(), command);
            }
            Move::SetLimit(limit) => self.put(limit),
            Move::Resync(index) => self.sync(index.index(self.terms.len())),
            Move::Reload(lane) => self.lanes[usize::from(lane)] = reloaded(&self.lanes[usize::from(lane)]),
            Move::Cancel(_) | Move::Confirm(_) | Move::Receive(..) => {}
        }
    }
}

proptest! {
    #[test]
    fn lanes_behave_like_one_product(moves in prop::collection::vec(any_move(), 1..60)) {
        let mut world = World::new();
        for step in moves {
            let version = world.product().stock.version;
            world.play(step);
            let (product, expected) = (world.product(), world.model.product(&world.id).expect("the product exists"));
            prop_assert!(product.stock.version >= version);
            prop_assert_eq!(total_units(&world.lane_views()), expected.stock.total);
            prop_assert_eq!(comparable(product), comparable(expected));
        }
    }
}
