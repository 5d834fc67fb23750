//! Checks the invariants of products whose stock is split into lanes. A lane is one shard's share of the
//! stock, and transfers move units between lanes. This check looks at all lanes of a product together,
//! whereas the simulation's other checks treat each lane as a separate product.
//!
//! Each lane has its own Raft log, so this check orders log entries by the time at which any replica first
//! applied them. A follower can apply an entry before the leader does, but clients see the entry only once
//! the leader has applied it.
//!
//! The check does not rely on the lanes' own counters. It derives the product's total stock from events, and
//! the units in transit from the logged commands.

use std::collections::{BTreeMap, BTreeSet};

use engine::lane::{LaneTransfer, SharedProductState};
use engine::view::{RefundStatus, ReservationStatus};
use engine::{
    ApplyOutcome, Command, Event, EventPayload, OrderId, ProductId, Refusal, ReservationId, Shard, ShardId,
    Stock,
};
use node::replica::shard::request::ShardOp;

use super::buyer_limit::BuyerLimitCheck;
use super::op_record::OpRecord;
use super::reference_shard::LogEntryEffects;
use super::value_history::ValueHistory;
use super::write_id::reservation_request_of_op;
use crate::timeline::RunTimeline;

#[derive(Default)]
pub(crate) struct LaneCheck {
    products: BTreeMap<ProductId, MultiLaneProduct>,
    /// The product of each reservation, and the smallest quantity that it has had.
    reservations: BTreeMap<ReservationId, (ProductId, u32)>,
    orders: BTreeSet<OrderId>,
    /// Counts each buyer's units over all lanes.
    buyer_limits: BuyerLimitCheck,
}

#[derive(Debug, Default)]
struct MultiLaneProduct {
    /// The initial stock plus all stock adjustments.
    total_units: u64,
    stock_by_lane: BTreeMap<u16, Stock>,
    terms_by_lane: BTreeMap<u16, SharedProductState>,
    /// For each `(from, to)` pair of lanes, the sequence number of the last transfer and its units in
    /// transit. The units become 0 when the transfer is received.
    transfers: BTreeMap<(u16, u16), (u64, u64)>,
    /// The units that are neither held nor sold, over all lanes.
    available_units: u64,
    /// The increases of `available_units` that no leader has applied yet, by shard and log index.
    pending_gains: BTreeMap<(ShardId, u64), u64>,
    /// What clients can observe at each simulated time: `available_units` minus `pending_gains`.
    visible_available_units: ValueHistory<u64>,
}

impl MultiLaneProduct {
    fn record_visible_units(&mut self, now: u64) {
        self.visible_available_units
            .push(now, self.available_units.saturating_sub(self.pending_gains.values().sum()));
    }

    fn units_in_transit(&self) -> u64 {
        self.transfers.values().map(|(_, units)| units).sum()
    }

    /// Records `transfer` as in transit, unless it is a repeat. Returns whether it is new.
    fn on_sent(&mut self, transfer: &LaneTransfer) -> bool {
        let last_transfer = self.transfers.entry((transfer.from, transfer.to)).or_default();
        let is_new = transfer.number > last_transfer.0;
        if is_new {
            *last_transfer = (transfer.number, transfer.units);
        }
        is_new
    }

    fn on_received(&mut self, transfer: &LaneTransfer) {
        let last_transfer = self.transfers.entry((transfer.from, transfer.to)).or_default();
        if transfer.number == last_transfer.0 {
            last_transfer.1 = 0;
        }
    }
}

impl LaneCheck {
    /// Returns the units that are neither held nor sold, or `None` if the product does not exist.
    pub(crate) fn available_units(&self, product: &ProductId) -> Option<u64> {
        self.products.get(product).map(|product| product.available_units)
    }

    /// Records that the log entry at `index` has been applied by the leader that proposed it. That leader has
    /// then applied all earlier entries too.
    pub(super) fn on_applied_by_leader(&mut self, now: u64, shard: ShardId, index: u64) {
        for product in self.products.values_mut() {
            product.pending_gains.retain(|entry, _| entry.0 != shard || entry.1 > index);
            product.record_visible_units(now);
        }
    }

    /// Processes a log entry that was first applied at `now`, and returns any violations. `entry_id` is the
    /// entry's shard and log index.
    pub(super) fn check_entry(
        &mut self,
        now: u64,
        entry_id: (ShardId, u64),
        effects: &LogEntryEffects<'_>,
        timeline: &RunTimeline,
    ) -> Vec<String> {
        let mut lane_indexes = BTreeMap::new();
        for view in effects.changed_products.iter().filter(|view| view.terms.lane_count > 1) {
            let new_product =
                || MultiLaneProduct { total_units: view.terms.stock, ..MultiLaneProduct::default() };
            self.products
                .entry(view.id.clone())
                .or_insert_with(new_product)
                .stock_by_lane
                .insert(view.lane_index(), view.stock);
            lane_indexes.insert(&view.id, view.lane_index());
        }
        for (proposal, outcome) in effects.batch.proposals.iter().zip(&effects.outcomes) {
            if let (Command::SendUnits(transfer) | Command::ReceiveUnits(transfer), ApplyOutcome::Done(_)) =
                (&proposal.command, outcome)
                && let Some(product) = self.products.get_mut(&transfer.product)
            {
                if matches!(proposal.command, Command::SendUnits(_)) {
                    timeline.increment_by("lanes: transfers", product.on_sent(transfer).into());
                } else {
                    product.on_received(transfer);
                }
            }
        }
        let mut violations = Vec::new();
        for event in &effects.events {
            violations.extend(self.check_product_event(event, &lane_indexes));
            self.on_event(now, event).into_iter().for_each(|counter| timeline.increment(counter));
        }
        violations.extend(self.buyer_limits.violations(&effects.changed_products));
        for (id, product) in self.products.iter_mut().filter(|(id, _)| lane_indexes.contains_key(id)) {
            let (stocks, in_transit) = (product.stock_by_lane.values(), product.units_in_transit());
            let held_or_sold: u64 = stocks.clone().map(|stock| stock.held + stock.sold).sum();
            if stocks.map(|stock| stock.total).sum::<u64>() + in_transit != product.total_units {
                violations.push(format!(
                    "unit conservation (I2): {id} has {} units, but {in_transit} are in transit and its \
                     lanes have {:?}",
                    product.total_units, product.stock_by_lane
                ));
            }
            let available = product.total_units.saturating_sub(held_or_sold);
            if available > product.available_units {
                product.pending_gains.insert(entry_id, available - product.available_units);
            }
            // A decrease may take units that this shard gained in entries that its leader has not applied
            // yet. Cancel those pending gains first, so that the same units are not subtracted twice.
            let mut loss = product.available_units.saturating_sub(available);
            for (_, gain) in product.pending_gains.range_mut((entry_id.0, 0)..entry_id).rev() {
                let cancelled = loss.min(*gain);
                (*gain, loss) = (*gain - cancelled, loss - cancelled);
            }
            product.available_units = available;
            product.record_visible_units(now);
        }
        violations
    }

    /// Records the product settings of each lane in `state`, so that `check_terms` can compare them with
    /// those of lane 0. Called after the shard has applied a log entry.
    pub(super) fn record_terms(&mut self, state: &Shard) {
        for (id, product) in &mut self.products {
            product.terms_by_lane.extend(state.lane_view(id).map(|view| view.lane).zip(state.lane_terms(id)));
        }
    }

    /// Checks that a product event or stock adjustment event comes from lane 0 and reports the total stock of
    /// all lanes.
    fn check_product_event(
        &mut self,
        event: &Event,
        lane_indexes: &BTreeMap<&ProductId, u16>,
    ) -> Option<String> {
        let (id, delta, stock) = match &event.payload {
            EventPayload::Product(view) => (&view.id, 0, view.stock),
            EventPayload::Adjustment(adjustment) => (&adjustment.product, adjustment.delta, adjustment.stock),
            _ => return None,
        };
        let product = self.products.get_mut(id)?;
        product.total_units = product.total_units.saturating_add_signed(delta);
        let lane = lane_indexes.get(id).copied().unwrap_or(0);
        (lane > 0 || stock.total != product.total_units).then(|| {
            format!("lanes (I20): {id} has {} units, but lane {lane} emitted {event:?}", product.total_units)
        })
    }

    /// Records the reservation or order in `event`. Returns the name of the simulation counter that counts
    /// this kind of event, if there is one.
    fn on_event(&mut self, now: u64, event: &Event) -> Option<&'static str> {
        self.buyer_limits.on_event(now, event);
        match &event.payload {
            EventPayload::Reservation(view) if self.products.contains_key(&view.product) => {
                let new_record = || (view.product.clone(), view.quantity);
                let (_, quantity_min) = self.reservations.entry(view.id).or_insert_with(new_record);
                *quantity_min = view.quantity.min(*quantity_min);
                self.orders.extend(view.order);
                match view.status {
                    ReservationStatus::Held if view.quantity > *quantity_min => Some("lanes: holds enlarged"),
                    ReservationStatus::Paid => Some("lanes: purchases"),
                    ReservationStatus::Expired => Some("lanes: holds expired"),
                    _ => None,
                }
            }
            EventPayload::Adjustment(adjustment) if self.products.contains_key(&adjustment.product) => {
                Some(if adjustment.delta > 0 { "lanes: restocks" } else { "lanes: stock reductions" })
            }
            EventPayload::Refund(refund) if self.orders.contains(&refund.order) => {
                (refund.status == RefundStatus::Succeeded).then_some("lanes: refunds")
            }
            _ => None,
        }
    }

    /// Checks each request that was refused as sold out: at some instant during the request, all lanes
    /// together must have had fewer available units than requested.
    pub(super) fn sold_out_violations(&self, records: &[OpRecord], timeline: &RunTimeline) -> Vec<String> {
        let refused =
            records.iter().filter(|record| matches!(record.refusal(), Some(Refusal::SoldOut { .. })));
        let violations = refused.filter_map(|record| {
            let (id, units) = self.requested_units(&record.op)?;
            let (available, from, to) = (&self.products.get(id)?.visible_available_units, record.invoked_at, record.completed_at?);
            timeline.increment("lanes: sold-out refusals");
            available.first_matching_index(from, to, |&available| available < u64::from(units)).is_none().then(|| {
                format!(
                    "linearizability across lanes (I20): {id} had at least {units} units available from {from} to \
                     {to}, but {:?} was refused as sold out",
                    record.op
                )
            })
        });
        violations.collect()
    }

    /// Returns the product that `op` takes units from, and an upper bound on the number of units.
    fn requested_units<'a>(&'a self, op: &'a ShardOp) -> Option<(&'a ProductId, u32)> {
        let ShardOp::Command(Command::EditReservation(edit), _) = op else {
            return reservation_request_of_op(op).map(|reserve| (&reserve.product, reserve.quantity));
        };
        let (product, quantity_min) = self.reservations.get(&edit.reservation)?;
        Some((product, edit.quantity?.saturating_sub(*quantity_min)))
    }

    /// Checks that all lanes of the product exist and have the terms of lane 0.
    pub(crate) fn check_terms(&self, id: &ProductId) -> Option<String> {
        let terms = &self.products.get(id)?.terms_by_lane;
        let lane_zero_terms = terms.get(&0)?;
        let is_synced = terms.len() == usize::from(lane_zero_terms.terms.lane_count)
            && terms.values().all(|other| other == lane_zero_terms);
        (!is_synced).then(|| format!("lanes (I20): a lane of {id} is missing or lacks an edit: {terms:?}"))
    }

    /// Returns whether every lane has its product's terms, and no units are in transit.
    pub(crate) fn is_settled(&self) -> bool {
        self.products
            .iter()
            .all(|(id, product)| product.units_in_transit() == 0 && self.check_terms(id).is_none())
    }
}
