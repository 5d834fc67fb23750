//! Compares a product whose stock is split into lanes with a model: the same product on a single shard. Each
//! buyer always reserves from the same lane, the buyer's home lane. The split product and the model must look
//! the same and give buyers the same results, even while stock moves between lanes.

use engine::command::{ChangeStock, Confirm, Reserve, StockChange};
use engine::lane::{LaneTransfer, LaneUsage, LaneView, SharedProductState, SyncLane};
use engine::lanes::{LaneReset, check_lane_consistency, home_lane, merge_lane_views, total_units};
use engine::view::ProductView;
use engine::{
    ApplyOutcome, Command, CommandSuccess, EventPayload, ProductId, Proposal, Refusal, SaleTerms, Shard,
    ShardId,
};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, adjustment_id, apply, cancel_reservation_command,
    order_id, parse_valid, put_product, reload_from_snapshot, reservation_id, reserve_one_unit, sale_terms,
    usd,
};

const LANE_COUNT: u16 = 3;
const PRODUCT_ID: &str = "shoe";

#[derive(Clone, Debug)]
enum Action {
    Reserve {
        buyer: u8,
        quantity: u32,
    },
    Cancel(Index),
    Confirm(Index),
    /// Starts a transfer from lane `from` to lane `(from + distance) % LANE_COUNT`.
    SendUnits {
        from: u16,
        distance: u16,
        units: u64,
    },
    /// Delivers an earlier transfer to its destination lane, possibly not for the first time. If the flag is
    /// set, the source lane then marks the transfer as complete.
    ReceiveUnits(Index, bool),
    AdjustStock(StockChange),
    Pause(bool),
    SetBuyerLimit(u32),
    /// Sends the sale terms (price, limits and so on) from an earlier edit to all lanes except lane 0.
    ResyncTerms(Index),
    ReloadFromSnapshot(u16),
}

fn any_action() -> impl Strategy<Value = Action> {
    let stock_change = prop_oneof![
        (-4..=4_i64).prop_map(StockChange::Delta),
        (0..20_u64).prop_map(StockChange::Total),
        (0..20_u64).prop_map(StockChange::OnHand),
    ];
    prop_oneof![
        8 => (0..9_u8, 1..3_u32).prop_map(|(buyer, quantity)| Action::Reserve { buyer, quantity }),
        2 => any::<Index>().prop_map(Action::Cancel),
        2 => any::<Index>().prop_map(Action::Confirm),
        5 => (0..LANE_COUNT, 1..LANE_COUNT, 1..5_u64).prop_map(|(from, distance, units)| Action::SendUnits { from, distance, units }),
        6 => any::<(Index, bool)>().prop_map(|(index, completes_transfer)| Action::ReceiveUnits(index, completes_transfer)),
        2 => stock_change.prop_map(Action::AdjustStock),
        1 => prop::bool::weighted(0.3).prop_map(Action::Pause),
        1 => (1..4_u32).prop_map(Action::SetBuyerLimit),
        1 => any::<Index>().prop_map(Action::ResyncTerms),
        1 => (0..LANE_COUNT).prop_map(Action::ReloadFromSnapshot),
    ]
}

struct LanesAndModel {
    product_id: ProductId,
    lanes: Vec<Shard>,
    model: Shard,
    /// The lane and quantity of each granted reservation, indexed by reservation number.
    holds: Vec<(u16, u32)>,
    transfers: Vec<LaneTransfer>,
    /// The sale terms after each edit, oldest first. Lane 0 holds the authoritative copy of the terms.
    terms_history: Vec<SharedProductState>,
}

fn apply_and_check_invariants(shard: &mut Shard, command: Command) -> ApplyOutcome {
    let mut applied = apply(shard, START_TIME, [Proposal::new(command)]);
    let is_lane_0 = shard.lane_view(&parse_valid(PRODUCT_ID)).is_none_or(|view| view.lane == 0);
    for event in &applied.events {
        if let EventPayload::Product(view) = &event.payload {
            assert!(is_lane_0 && view.lane.is_none(), "an event shows one lane: {view:?}");
        }
    }
    assert_eq!(shard.state_hash(), shard.recompute_state_hash());
    applied.outcomes.remove(0)
}

/// Removes what differs between a product with lanes and one without.
fn without_lane_details(mut view: ProductView) -> ProductView {
    (view.terms.lane_count, view.stock.version) = (1, 0);
    view
}

fn comparable_outcome(mut outcome: ApplyOutcome) -> ApplyOutcome {
    match &mut outcome {
        ApplyOutcome::Done(CommandSuccess::Product { product, .. }) => {
            **product = without_lane_details((**product).clone())
        }
        ApplyOutcome::Done(CommandSuccess::Adjusted(adjustment)) => adjustment.stock.version = 0,
        _ => {}
    }
    outcome
}

impl LanesAndModel {
    fn new() -> LanesAndModel {
        let new_shard = |id| {
            let mut shard = Shard::new(ShardId(id));
            apply(&mut shard, START_TIME, [INIT_SHARD, UPGRADE_STATE_MACHINE_TO_V2].map(Proposal::new))
                .assert_all_succeeded();
            shard
        };
        let (lanes, model) = ((0..LANE_COUNT).map(new_shard).collect(), new_shard(0));
        let (holds, transfers, terms_history) = Default::default();
        let mut system = LanesAndModel {
            product_id: parse_valid(PRODUCT_ID),
            lanes,
            model,
            holds,
            transfers,
            terms_history,
        };
        system.put_product_with_buyer_limit(2);
        system
    }

    fn apply_to_lane(&mut self, lane: u16, command: Command) -> ApplyOutcome {
        apply_and_check_invariants(&mut self.lanes[usize::from(lane)], command)
    }

    /// Runs a command in a lane and in the model, and compares the outcomes. Returns whether the command
    /// succeeded. If the lane has too few units for the command, the model is skipped: it holds the stock of
    /// all lanes, so it might accept the command.
    fn apply_and_compare(&mut self, lane: u16, command: Command, model_command: Command) -> bool {
        let outcome = comparable_outcome(self.apply_to_lane(lane, command));
        if !matches!(outcome, ApplyOutcome::Refused(Refusal::SoldOut { .. } | Refusal::StockCommitted { .. }))
        {
            assert_eq!(
                outcome,
                comparable_outcome(apply_and_check_invariants(&mut self.model, model_command))
            );
        }
        matches!(outcome, ApplyOutcome::Done(_))
    }

    fn put_product_with_buyer_limit(&mut self, limit: u32) {
        let put = |lane_count| put_product(PRODUCT_ID, SaleTerms { lane_count, ..sale_terms(12, limit) });
        self.edit_product(put(LANE_COUNT), put(1));
    }

    /// Edits the product as the server does. Lane 0 owns the terms, so it first receives every lane's stock
    /// counts and then applies the edit. Finally its terms are copied to the other lanes.
    fn edit_product(&mut self, command: Command, model_command: Command) {
        let usage_reports = self.lane_views().iter().map(LaneUsage::from).collect();
        self.apply_to_lane(0, Command::ReportLanes(self.product_id.clone(), usage_reports));
        self.apply_and_compare(0, command, model_command);
        self.terms_history.push(self.lanes[0].lane_terms(&self.product_id).expect("lane 0 exists"));
        self.sync_lanes(self.terms_history.len() - 1);
    }

    fn sync_lanes(&mut self, terms_index: usize) {
        for lane in 1..LANE_COUNT {
            let command = Command::SyncLane(Box::new(SyncLane {
                lane,
                shared_state: self.terms_history[terms_index].clone(),
            }));
            assert_eq!(self.apply_to_lane(lane, command), ApplyOutcome::Done(CommandSuccess::NoResponse));
        }
    }

    fn lane_views(&self) -> Vec<LaneView> {
        self.lanes.iter().filter_map(|shard| shard.lane_view(&self.product_id)).collect()
    }

    fn merged_product(&self) -> ProductView {
        let views: Vec<_> = self.lanes.iter().filter_map(|shard| shard.product(&self.product_id)).collect();
        merge_lane_views(views.iter().rev()).expect("lane 0 exists")
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::Reserve { buyer, quantity } => {
                let reservation_number = self.holds.len() as u64;
                let reserve = Reserve {
                    quantity,
                    ..reserve_one_unit(reservation_number, PRODUCT_ID, &format!("buyer-{buyer}"))
                };
                let (lane, command) =
                    (home_lane(&self.product_id, &reserve.buyer, LANE_COUNT), Command::Reserve(reserve));
                let wrong_lane_outcome = self.apply_to_lane((lane + 1) % LANE_COUNT, command.clone());
                assert_eq!(
                    wrong_lane_outcome,
                    ApplyOutcome::Refused(Refusal::WrongLane { lane_count: LANE_COUNT })
                );
                if self.apply_and_compare(lane, command.clone(), command) {
                    self.holds.push((lane, quantity));
                }
            }
            Action::Cancel(index) | Action::Confirm(index) if !self.holds.is_empty() => {
                let number = index.index(self.holds.len());
                let ((lane, quantity), number) = (self.holds[number], number as u64);
                let confirm = Command::Confirm(Confirm {
                    reservation: reservation_id(number),
                    buyer: None,
                    order: order_id(number),
                    payment: parse_valid("paid"),
                    paid: usd(100 * u64::from(quantity)),
                    options: Default::default(),
                });
                let command = if matches!(action, Action::Cancel(_)) {
                    cancel_reservation_command(number)
                } else {
                    confirm
                };
                self.apply_and_compare(lane, command.clone(), command);
            }
            Action::SendUnits { from, distance, units } => {
                let to = (from + distance) % LANE_COUNT;
                let transfer_number = self.lane_views()[usize::from(from)].transfer_states[usize::from(to)]
                    .last_sent_number
                    + 1;
                let transfer = LaneTransfer {
                    product: self.product_id.clone(),
                    from,
                    to,
                    number: transfer_number,
                    units,
                };
                if matches!(
                    self.apply_to_lane(from, Command::SendUnits(transfer.clone())),
                    ApplyOutcome::Done(_)
                ) {
                    self.transfers.push(transfer);
                }
            }
            Action::ReceiveUnits(index, completes_transfer) if !self.transfers.is_empty() => {
                let transfer = index.get(&self.transfers).clone();
                assert_eq!(
                    self.apply_to_lane(transfer.to, Command::ReceiveUnits(transfer.clone())),
                    ApplyOutcome::Done(CommandSuccess::NoResponse)
                );
                if completes_transfer {
                    self.apply_to_lane(transfer.from, Command::SettleUnits(transfer));
                }
            }
            Action::AdjustStock(change) => {
                let command = Command::ChangeStock(Box::new(ChangeStock {
                    extension: Default::default(),
                    id: adjustment_id(1),
                    product: self.product_id.clone(),
                    change,
                    reason: parse_valid("recount"),
                    expected_sold: Some(self.merged_product().stock.sold),
                    if_revision: None,
                }));
                self.edit_product(command.clone(), command);
            }
            Action::Pause(paused) => {
                let id = self.product_id.clone();
                let command = if paused { Command::PauseProduct(id) } else { Command::ResumeProduct(id) };
                self.edit_product(command.clone(), command);
            }
            Action::SetBuyerLimit(limit) => self.put_product_with_buyer_limit(limit),
            Action::ResyncTerms(index) => self.sync_lanes(index.index(self.terms_history.len())),
            Action::ReloadFromSnapshot(lane) => {
                self.lanes[usize::from(lane)] = reload_from_snapshot(&self.lanes[usize::from(lane)])
            }
            Action::Cancel(_) | Action::Confirm(_) | Action::ReceiveUnits(..) => {}
        }
    }
}

proptest! {
    /// One lane is lost after `before`, or even before the product was created.
    #[test]
    fn reset_of_inconsistent_lanes_keeps_orders_and_frees_no_units(
        before in prop::option::of(prop::collection::vec(any_action(), 0..20)),
        after in prop::collection::vec(any_action(), 10..30),
        stale_lane in 0..LANE_COUNT,
    ) {
        let (mut system, mut stale) = (LanesAndModel::new(), Shard::new(ShardId(stale_lane)));
        apply(&mut stale, START_TIME, [Proposal::new(INIT_SHARD)]);
        if let Some(actions) = before {
            actions.into_iter().for_each(|action| system.perform(action));
            stale = reload_from_snapshot(&system.lanes[usize::from(stale_lane)]);
        }
        after.into_iter().for_each(|action| system.perform(action));
        system.lanes[usize::from(stale_lane)] = stale;
        let (id, views) = (system.product_id.clone(), system.lane_views());
        let lanes = system.lanes.iter().filter_map(|shard| shard.lane_view(&id).zip(shard.lane_terms(&id)));
        let Some(reset) = LaneReset::plan(lanes.collect()) else { return Ok(()) };
        for (lane, shard) in (0..).zip(&mut system.lanes) {
            shard.mark_restored(false);
            shard.reset_lane(lane, &reset);
            *shard = reload_from_snapshot(shard);
            apply_and_check_invariants(shard, INIT_SHARD);
            prop_assert!(shard.lane_terms(&id).is_some_and(|terms| terms.paused));
        }
        let (held, sold) = views.iter().fold((0, 0), |sum, lane| (sum.0 + lane.stock.held, sum.1 + lane.stock.sold));
        let stock = system.merged_product().stock;
        prop_assert_eq!((stock.available, stock.held, stock.sold), (0, held, sold));
        system.apply_to_lane(0, Command::ChangeStock(Box::new(ChangeStock {
extension: Default::default(),
            id: adjustment_id(1),
            product: id,
            change: StockChange::OnHand(held + 5),
            reason: parse_valid("recount"),
            expected_sold: Some(sold),
            if_revision: None,
        })));
        prop_assert_eq!(system.merged_product().stock.available, 5);
        prop_assert_eq!(check_lane_consistency(&system.lane_views()), Ok(()));
    }

    #[test]
    fn lanes_behave_like_one_product(actions in prop::collection::vec(any_action(), 1..60)) {
        let mut system = LanesAndModel::new();
        for action in actions {
            let stock_version_before = system.merged_product().stock.version;
            system.perform(action);
            let (product, expected) = (system.merged_product(), system.model.product(&system.product_id).expect("the product exists"));
            prop_assert!(product.stock.version >= stock_version_before);
            prop_assert_eq!(total_units(&system.lane_views()), expected.stock.total);
            prop_assert_eq!(without_lane_details(product), without_lane_details(expected));
        }
    }
}
