//! Observes every replica and checks invariants as entries and snapshots are applied.
//!
//! Each shard has a reference copy that applies every committed entry once. The replicas are compared with
//! that copy. Violation messages cite the invariants by their numbers in `docs/reference/reliability.md`.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use draw::LocalRandomnessBeacon;
use engine::{
    ApplyOutcome, CommandSuccess, MAX_STATE_MACHINE_VERSION, Refusal, ReservationId, Shard, ShardId,
};
use node::replica::shard::message::CommittedEntry;
use node::replica::shard::request::LeaderRequest;
use raft::members::Members;
use raft::types::LogId;

use super::access::AccessCheck;
use super::cancellations::CancellationCheck;
use super::carts::CartCheck;
use super::delivery::DeliveryCheck;
use super::expiry::ExpiryCheck;
use super::fairness::FairnessCheck;
use super::inventory::InventoryCheck;
use super::lanes::LaneCheck;
use super::membership::MembershipCheck;
use super::payments::PaymentCheck;
use super::reference_shard::ReferenceShard;
use super::{coverage, reservation_edits};
use crate::clock::SimClock;
use crate::event_receiver::{Delivery, EventReceiverSettings};
use crate::timeline::RunTimeline;

/// Maximum number of violations kept. The earliest violations are the most informative.
const VIOLATIONS_MAX: usize = 20;

/// Checks invariants while the simulation runs, and collects all of the run's violations.
pub(crate) struct InvariantChecker {
    clock: SimClock,
    timeline: Rc<RunTimeline>,
    reference_shards: BTreeMap<ShardId, ReferenceShard>,
    inventory_checks: BTreeMap<ShardId, InventoryCheck>,
    delivery_checks: BTreeMap<ShardId, DeliveryCheck>,
    fairness_check: FairnessCheck,
    cart_checks: BTreeMap<ShardId, CartCheck>,
    pub(super) cancellation_check: CancellationCheck,
    pub(crate) expiry_check: ExpiryCheck,
    pub(crate) payment_check: PaymentCheck,
    pub(crate) membership_check: MembershipCheck,
    pub(crate) stock_lane_check: LaneCheck,
    /// The last entry that each replica has applied since it opened.
    last_applied: BTreeMap<(u64, ShardId), LogId>,
    violations: Vec<String>,
}

impl InvariantChecker {
    pub(crate) fn new(
        clock: SimClock,
        timeline: Rc<RunTimeline>,
        shard_count: u16,
        receiver_settings: EventReceiverSettings,
    ) -> InvariantChecker {
        let shards = (0..shard_count).map(ShardId);
        InvariantChecker {
            clock,
            timeline,
            reference_shards: shards.clone().map(|shard| (shard, ReferenceShard::new(shard))).collect(),
            delivery_checks: shards
                .clone()
                .map(|shard| (shard, DeliveryCheck::new(shard, receiver_settings)))
                .collect(),
            membership_check: MembershipCheck::new(shards.clone()),
            stock_lane_check: LaneCheck::default(),
            inventory_checks: shards.map(|shard| (shard, InventoryCheck::default())).collect(),
            fairness_check: FairnessCheck::default(),
            cart_checks: BTreeMap::new(),
            cancellation_check: CancellationCheck::default(),
            expiry_check: ExpiryCheck::default(),
            payment_check: PaymentCheck::default(),
            last_applied: BTreeMap::new(),
            violations: Vec::new(),
        }
    }

    pub(crate) fn report_violation(&mut self, violation: String) {
        self.timeline.log(format_args!("VIOLATION {violation}"));
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(violation);
        }
    }

    pub(crate) fn report_violations(&mut self, violations: impl IntoIterator<Item = String>) {
        violations.into_iter().for_each(|violation| self.report_violation(violation));
    }

    pub(crate) fn violations(&self) -> &[String] {
        &self.violations
    }

    pub(crate) fn reference_shard(&self, shard: ShardId) -> &ReferenceShard {
        self.reference_shards.get(&shard).expect("every shard has a reference copy")
    }

    pub(crate) fn reference_shards(&self) -> impl Iterator<Item = (ShardId, &ReferenceShard)> {
        self.reference_shards.iter().map(|(shard, reference)| (*shard, reference))
    }

    pub(crate) fn are_all_shards_upgraded(&self) -> bool {
        self.reference_shards()
            .all(|(_, shard)| shard.state().state_machine_version() == MAX_STATE_MACHINE_VERSION)
    }

    /// Returns the reservations that are not in a final status.
    pub(crate) fn live_reservations(&self) -> impl Iterator<Item = ReservationId> + '_ {
        self.inventory_checks.values().flat_map(InventoryCheck::live_reservations)
    }

    /// Returns the last entry that a replica has applied since it opened.
    pub(crate) fn last_applied(&self, node: u64, shard: ShardId) -> Option<LogId> {
        self.last_applied.get(&(node, shard)).copied()
    }

    /// Forgets which entries a node has applied, because its new process resumes from the state on disk.
    pub(crate) fn on_process_start(&mut self, node: u64) {
        self.last_applied.retain(|(replica_node, _), _| *replica_node != node);
        self.delivery_checks.values_mut().for_each(|check| check.on_process_start(node));
    }

    pub(crate) fn on_replica_opened(&mut self, node: u64, shard: ShardId) {
        self.last_applied.remove(&(node, shard));
        if self.membership_check.on_replica_opened(node, shard) {
            self.timeline.log(format_args!("node {node} opened shard {shard} again"));
            self.timeline.increment("replicas opened after a deletion");
        }
    }

    pub(crate) fn on_replica_deleted(&mut self, node: u64, shard: ShardId) {
        self.timeline.log(format_args!("node {node} is deleting its replica of shard {shard}"));
        self.timeline.increment("replicas deleted");
        self.last_applied.remove(&(node, shard));
        let violation = self.membership_check.on_replica_deleted(node, shard);
        self.report_violations(violation);
    }

    pub(crate) fn on_follower_refusal(&self, refusal: &Refusal) {
        self.timeline.increment(match refusal {
            Refusal::NotAdmitted(_) => "follower refusals: not admitted",
            Refusal::SalePaused | Refusal::SaleEnded => "follower refusals: paused or ended",
            Refusal::NotFound => "follower refusals: code required",
            Refusal::Line(_) => "follower refusals: carts",
            _ => "follower refusals: sold out or not started",
        });
    }

    /// Records that a replica applied a Raft membership. Returns whether it was the first replica to do so.
    pub(crate) fn on_membership(&mut self, shard: ShardId, members: &Members) -> bool {
        let is_new = self.membership_check.on_membership_applied(shard, members);
        if is_new {
            let (voters, nodes) = (&members.voter_sets, Vec::from_iter(members.nodes()));
            self.timeline
                .log(format_args!("shard {shard} has the voters {voters:?} among the members {nodes:?}"));
        }
        is_new
    }

    /// Records that `shard` starts paused, from a backup that consists of `entry`.
    pub(crate) fn on_paused_restore(&mut self, shard: ShardId, entry: &CommittedEntry) {
        let mut backup = Shard::new(shard);
        entry.batch.iter().for_each(|numbered| backup.apply_without_events(&numbered.batch, &mut Vec::new()));
        self.on_applied(entry.log_id.leader_id.node_id, shard, entry, backup.state_hash());
        self.reference_shards.get_mut(&shard).expect("every shard has a reference copy").mark_restored();
        self.expiry_check.paused_shards.insert(shard);
    }

    /// Starts to record the expected state of each order, to check that archiving does not alter it. Must be
    /// called before any order is archived.
    pub(crate) fn start_order_history(&mut self) {
        self.reference_shards.values_mut().for_each(ReferenceShard::start_order_history);
    }

    /// Enables the checks of queues, waitlists and draws. Must be called before any log entry is applied.
    pub(crate) fn enable_access_checks(&mut self, randomness_beacon: &LocalRandomnessBeacon) {
        for (shard, reference) in &mut self.reference_shards {
            reference.access_check = Some(AccessCheck::new(*shard, randomness_beacon.clone()));
        }
    }

    /// Returns whether every draw is over, and no queue or waitlist has anything more to do.
    pub(crate) fn is_access_idle(&self) -> bool {
        self.reference_shards.values().flat_map(|reference| &reference.access_check).all(AccessCheck::is_idle)
    }

    /// Allows replicas to drop stored events once the simulated event consumer has acknowledged them.
    pub(crate) fn allow_event_expiry(&mut self) {
        self.delivery_checks.values_mut().for_each(|check| check.may_drop_acknowledged = true);
    }

    /// Returns the event sequence number after which every replica must still store all events.
    pub(crate) fn retention_cursor(&self, shard: ShardId) -> u64 {
        self.delivery_checks[&shard].retention_cursor(self.reference_shard(shard))
    }

    pub(crate) fn are_events_delivered(&self) -> bool {
        self.reference_shards().all(|(shard, reference)| self.delivery_checks[&shard].is_complete(reference))
    }

    pub(crate) fn on_delivery(&mut self, delivery: &Delivery) {
        let Delivery { node, batch, outcome } = delivery;
        let (shard, count) = (batch.shard, batch.events.len());
        let summary =
            format!("node {node} sent {count} events of shard {shard} after {:?}", batch.start_position);
        self.timeline.log(format_args!("{summary}: {outcome:?}"));
        self.timeline.increment(outcome.counter_name());
        let applied_index = self.last_applied(*node, shard).map_or(0, |applied| applied.index);
        let check = self.delivery_checks.get_mut(&shard).expect("every shard has a delivery check");
        let checked =
            check.on_delivery(&self.reference_shards[&shard], delivery, applied_index, &self.timeline);
        self.report_violations(checked.err().map(|reason| format!("delivery (I13): {summary}: {reason}")));
    }

    pub(crate) fn on_requests<'a>(
        &mut self,
        node: u64,
        shard: ShardId,
        requests: impl Iterator<Item = &'a LeaderRequest>,
    ) {
        self.fairness_check.on_requests(node, shard, requests);
    }

    pub(crate) fn on_applied(&mut self, node: u64, shard: ShardId, entry: &CommittedEntry, state_hash: u64) {
        let (now, log_id) = (self.clock.now_ms(), entry.log_id);
        self.timeline.hash_numbers(&[
            1,
            node,
            shard.0.into(),
            log_id.index,
            log_id.leader_id.term,
            state_hash,
        ]);
        if let Some(previous) = self.last_applied.insert((node, shard), log_id)
            && previous.index + 1 != log_id.index
        {
            self.report_violation(format!(
                "replica agreement (I8): node {node} applied {log_id} of shard {shard} directly after \
                 {previous}"
            ));
        }
        let batch = entry.batch.as_ref().map(|numbered| &numbered.batch);
        let reference = self.reference_shards.get_mut(&shard).expect("every shard has a reference copy");
        let mut violations = Vec::new();
        match reference.on_applied(now, log_id, batch) {
            Err(reason) => {
                violations.push(format!("log conflict (I3, I8): node {node}, shard {shard}: {reason}"))
            }
            Ok(None) => {}
            Ok(Some(effects)) => {
                self.timeline.increment("entries with commands");
                let lag_ms = i128::from(self.clock.wall_ms()) - i128::from(effects.batch.now.0);
                self.timeline.log(format_args!(
                    "shard {shard} {log_id}, log time lag {lag_ms} ms: {}",
                    OutcomeSummary(&effects.outcomes)
                ));
                let inventory =
                    self.inventory_checks.get_mut(&shard).expect("every shard has an inventory check");
                violations.extend(
                    inventory.process_and_find_violations(&effects.events, &effects.changed_products),
                );
                violations.extend(self.cart_checks.entry(shard).or_default().violations(&effects, inventory));
                violations.extend(self.fairness_check.violations(shard, &effects));
                violations.extend(self.cancellation_check.check_entry(shard, &effects, &self.timeline));
                self.expiry_check.cancelled_groups.extend(self.cancellation_check.groups.keys().cloned());
                violations.extend(self.expiry_check.check_pause(now, shard, &effects, &self.timeline));
                violations.extend(self.expiry_check.check_events(now, &effects.events));
                violations.extend(reservation_edits::violations(&effects));
                coverage::counters_for_entry(&effects).for_each(|counter| self.timeline.increment(counter));
                self.payment_check.on_events(&effects.events);
                violations.extend(self.stock_lane_check.check_entry(
                    now,
                    (shard, log_id.index),
                    &effects,
                    &self.timeline,
                ));
                violations.extend(effects.limit_violations);
                self.stock_lane_check.record_terms(reference.state());
                let delivery =
                    self.delivery_checks.get_mut(&shard).expect("every shard has a delivery check");
                violations.extend(delivery.on_entry(reference));
                let check_and_batch = reference.access_check.as_mut().zip(batch);
                match check_and_batch
                    .map(|(access_check, batch)| access_check.on_batch(log_id.index, batch))
                    .transpose()
                {
                    Ok(counters) => {
                        counters.into_iter().flatten().for_each(|name| self.timeline.increment(name))
                    }
                    Err(reason) => {
                        violations.push(format!("fair access (I16 to I18): shard {shard}: {reason}"))
                    }
                }
            }
        }
        if node == log_id.leader_id.node_id {
            self.stock_lane_check.on_applied_by_leader(now, shard, log_id.index);
        }
        let expected = self.reference_shard(shard).entry(log_id.index).map(|entry| entry.state_hash);
        violations.extend(expected.filter(|expected| *expected != state_hash).map(|expected| {
            format!(
                "replica agreement (I8): node {node}, shard {shard} at {log_id}: state hash is {state_hash:x}, \
                 expected {expected:x}"
            )
        }));
        self.report_violations(violations);
    }

    pub(crate) fn on_snapshot_installed(
        &mut self,
        node: u64,
        shard: ShardId,
        applied: LogId,
        state_hash: u64,
    ) {
        self.timeline.log(format_args!("node {node} installed a snapshot of shard {shard} up to {applied}"));
        self.timeline.increment("snapshots installed");
        self.check_snapshot(node, shard, applied, state_hash);
    }

    pub(crate) fn on_snapshot_restored(
        &mut self,
        node: u64,
        shard: ShardId,
        applied: LogId,
        state_hash: u64,
    ) {
        self.timeline.log(format_args!("node {node} loaded its snapshot of shard {shard} up to {applied}"));
        self.timeline.increment("snapshots loaded");
        self.check_snapshot(node, shard, applied, state_hash);
    }

    fn check_snapshot(&mut self, node: u64, shard: ShardId, applied: LogId, state_hash: u64) {
        self.last_applied.insert((node, shard), applied);
        let expected =
            self.reference_shard(shard).entry(applied.index).map(|entry| (entry.log_id, entry.state_hash));
        if expected != Some((applied, state_hash)) {
            self.report_violation(format!(
                "replica agreement (I8): node {node}, shard {shard}: snapshot up to {applied} has hash \
                 {state_hash:x}, expected {expected:x?}"
            ));
        }
    }
}

/// Formats outcomes compactly for the timeline.
struct OutcomeSummary<'a>(&'a [ApplyOutcome]);

impl fmt::Display for OutcomeSummary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("tick");
        }
        for outcome in self.0 {
            match outcome {
                ApplyOutcome::Done(CommandSuccess::Reserved(id)) => write!(f, "reserved {id} ")?,
                ApplyOutcome::Done(CommandSuccess::Ordered(id)) => write!(f, "ordered {id} ")?,
                ApplyOutcome::Done(CommandSuccess::Cancelled(id)) => write!(f, "cancelled {id} ")?,
                ApplyOutcome::Done(CommandSuccess::Confirmed(id)) => write!(f, "confirmed {id} ")?,
                ApplyOutcome::Done(CommandSuccess::Reservation(view)) => write!(f, "changed {} ", view.id)?,
                ApplyOutcome::Done(CommandSuccess::Returned(view)) => {
                    write!(f, "returned {} of {} ", view.quantity, view.order.id)?
                }
                ApplyOutcome::Done(CommandSuccess::Entry(view)) => write!(f, "joined as {:?} ", view.status)?,
                ApplyOutcome::Done(_) => f.write_str("done ")?,
                ApplyOutcome::Replayed(_) => f.write_str("replayed ")?,
                ApplyOutcome::Refused(refusal) => write!(f, "refused {refusal:?} ")?,
            }
        }
        Ok(())
    }
}
