//! Checks that run after the simulation has healed all injected faults. Service must recover, clients must
//! finish and replicas must converge. Codes such as I10 in the messages are ids of the tested invariants.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use engine::saga::{PaymentTask, PaymentTaskStep};
use engine::{ApplyOutcome, ShardId};

use super::simulation::Simulation;
use super::{replica_placement_checks, storage_checks};
use crate::invariant_checks;
use crate::machine::NodeState;

/// Time after healing within which every node must serve every shard.
const RECOVERY_TIMEOUT_MS: u64 = 5_000;
/// Time for all clients to finish, given that each request may take five seconds.
const CLIENTS_TIMEOUT_MS: u64 = 60_000;
/// Time for a membership change that is in progress to finish.
const CLUSTER_CHANGE_TIMEOUT_MS: u64 = 40_000;
/// Time for stock lanes to finish transferring units and copying product edits. A lane is one shard's share
/// of a product's stock. The timeout exceeds the longest retry backoff of that work.
const STOCK_LANES_TIMEOUT_MS: u64 = 10_000;
/// Time for all holds to end. It exceeds the longest hold duration plus the allowed expiry delay.
const HOLDS_TIMEOUT_MS: u64 = 15_000;
/// Time for a draw to finish, and for every waiting buyer's turn to come and expire.
const ACCESS_TIMEOUT_MS: u64 = 60_000;
/// Time for all payments to settle. An abandoned payment expires after two minutes, and the retry backoff of
/// its cancellation may have grown to a minute.
const PAYMENTS_TIMEOUT_MS: u64 = 300_000;
/// Time for the cluster to find, by polling the payment provider, the changes whose webhooks were lost. The
/// simulated provider can still delay or fail some polls.
const PROVIDER_POLL_TIMEOUT_MS: u64 = 120_000;
/// Interval between comparisons of the orders with the provider's ledger.
const LEDGER_COMPARE_INTERVAL_MS: u64 = 100;
/// Time for the simulated event consumer to receive all events. In the worst case, the events of the whole
/// run are sent again in small batches.
const EVENT_DELIVERY_TIMEOUT_MS: u64 = 30_000;
/// Time for all replicas to apply the same log index.
const CONVERGENCE_TIMEOUT_MS: u64 = 10_000;

/// Waits for all activity to finish, then runs the final checks.
pub(super) fn run(sim: &mut Simulation) {
    wait_for_recovery(sim);
    // No more faults are injected, so holds must expire on time from now on.
    let now = sim.clock.now_ms();
    sim.checker.borrow_mut().expiry_check.healthy_since.get_or_insert(now);
    sim.clients.stop_new_work();
    run_until(sim, CLUSTER_CHANGE_TIMEOUT_MS, "membership (I19): a change did not finish", |sim| {
        !sim.layout.borrow().is_changing
    });
    run_until(sim, CLUSTER_CHANGE_TIMEOUT_MS, "healing (I19): the cluster did not heal", is_healed);
    run_until(sim, CLIENTS_TIMEOUT_MS, "recovery (I10): clients did not finish", |sim| {
        sim.clients.active_client_count() == 0
    });
    check_cancellations(sim);
    if sim.payment_provider.is_some() {
        wait_for_payments(sim);
        check_payments(sim);
        // A refund can fail, or a dispute end, while the payments settle.
        check_cancellations(sim);
    }
    sim.checker.borrow().count_cancelled_orders(&sim.timeline);
    run_until(sim, ACCESS_TIMEOUT_MS, "fair access (I16 to I18): a queue or draw did not finish", |sim| {
        sim.checker.borrow().is_access_idle()
    });
    run_until(sim, HOLDS_TIMEOUT_MS, "final status (I6): holds did not end", |sim| {
        sim.checker.borrow().live_reservations().next().is_none()
    });
    check_lanes(sim);
    replica_placement_checks::check_replica_placement(sim);
    run_until(sim, EVENT_DELIVERY_TIMEOUT_MS, "delivery (I13): events were not delivered", |sim| {
        sim.checker.borrow().are_events_delivered()
    });
    storage_checks::run(sim);
    run_until(
        sim,
        CONVERGENCE_TIMEOUT_MS,
        "replica agreement (I8): replicas did not reach the same index",
        have_replicas_converged,
    );
    audit_replicas(sim);
    sim.op_history.check();
    let violation = vacuous_run_violation(sim);
    sim.checker.borrow_mut().report_violations(violation);
}

pub(super) fn wait_for_recovery(sim: &mut Simulation) {
    let pending_probes = sim.clients.start_probes(sim.plan.shard_count);
    run_until(sim, RECOVERY_TIMEOUT_MS, "recovery (I10): not every node served every shard", |_| {
        pending_probes.get() == 0
    });
}

/// Returns whether every node runs, and none knows of a cure in progress or of an evacuated node.
fn is_healed(sim: &Simulation) -> bool {
    sim.slots.iter().all(|slot| {
        let Some(NodeState::Up(node)) = slot.machine.state() else { return false };
        let layout = node.cluster_view.layout().unwrap_or_default();
        !node.membership.is_healing() && layout.healing.evacuated_nodes.is_empty()
    })
}

/// Waits until every order of a cancelled sale is refunded or listed, and reports those that are not in time.
fn check_cancellations(sim: &mut Simulation) {
    let deadline = sim.clock.now_ms() + PAYMENTS_TIMEOUT_MS;
    while sim.is_passing() {
        let violations = sim.checker.borrow().unfinished_cancellations();
        if violations.is_empty() || sim.clock.now_ms() >= deadline {
            return sim.checker.borrow_mut().report_violations(violations);
        }
        (0..LEDGER_COMPARE_INTERVAL_MS).for_each(|_| sim.tick());
    }
}

/// Checks that the stock lanes finish their transfers and edits without further requests, and that their
/// remaining units can be sold.
fn check_lanes(sim: &mut Simulation) {
    run_until(sim, STOCK_LANES_TIMEOUT_MS, "lanes (I20): a transfer or an edit did not finish", |sim| {
        sim.checker.borrow().stock_lane_check.is_settled()
    });
    // Sell only if no shard has archived orders yet, because archived products cannot be sold.
    if sim.checker.borrow().reference_shards().all(|(_, reference)| reference.order_history().is_none()) {
        sim.clients.sell_remaining_lane_stock();
        run_until(sim, CLIENTS_TIMEOUT_MS, "lanes (I20): the last units were not sold", |sim| {
            sim.clients.active_client_count() == 0
        });
    }
}

/// Returns a violation if no reservation was granted or no fault was injected, because such a run proves
/// nothing.
fn vacuous_run_violation(sim: &Simulation) -> Option<String> {
    let checker = sim.checker.borrow();
    let mut requests =
        checker.reference_shards().flat_map(|(_, reference)| reference.reserve_requests.values().flatten());
    let has_grants = requests.any(|request| matches!(request.outcome, ApplyOutcome::Done(_)));
    let has_faults = sim.fault_stats.has_injected_faults();
    (!has_grants || !has_faults)
        .then(|| format!("vacuous run: attempts granted: {has_grants}, faults injected: {has_faults}"))
}

pub(super) fn run_until(
    sim: &mut Simulation,
    timeout_ms: u64,
    failure: &str,
    is_done: impl Fn(&Simulation) -> bool,
) {
    if !sim.is_passing() {
        return;
    }
    let deadline = sim.clock.now_ms() + timeout_ms;
    while !is_done(sim) {
        if sim.clock.now_ms() == deadline {
            sim.report_violation(format!("{failure} within {timeout_ms} ms"));
            return;
        }
        sim.tick();
        if !sim.is_passing() {
            return;
        }
    }
}

/// Waits until the payments have settled, and reports the tasks that remain if they do not in time.
fn wait_for_payments(sim: &mut Simulation) {
    let deadline = sim.clock.now_ms() + PAYMENTS_TIMEOUT_MS;
    while sim.is_passing() && !are_payments_settled(sim) {
        if sim.clock.now_ms() == deadline {
            let tasks = open_payment_tasks(sim);
            return sim.report_violation(format!(
                "settlement (I5, I6): payments did not settle; open tasks: {tasks:?}"
            ));
        }
        sim.tick();
    }
}

fn open_payment_tasks(sim: &Simulation) -> Vec<PaymentTask> {
    let checker = sim.checker.borrow();
    // The cluster rechecks a refund for thirty days in case it fails later. Do not wait for those tasks.
    let is_open = |task: &PaymentTask| {
        !matches!(task.step, PaymentTaskStep::Recheck { .. }) || task.pending_event.is_some()
    };
    let sagas = checker.reference_shards().flat_map(|(_, reference)| reference.state().payment_tasks(None));
    sagas.flat_map(|saga| saga.tasks).filter(is_open).collect()
}

/// Returns whether all payment tasks, webhooks and reservations have finished.
fn are_payments_settled(sim: &Simulation) -> bool {
    open_payment_tasks(sim).is_empty()
        && sim
            .payment_provider
            .as_ref()
            .is_none_or(|provider| invariant_checks::is_ledger_settled(&provider.ledger()))
        && sim.clients.are_webhooks_delivered()
        && sim.checker.borrow().live_reservations().next().is_none()
}

/// Waits until the orders match the provider's ledger, and reports the differences if they do not in time.
fn check_payments(sim: &mut Simulation) {
    let Some(provider) = sim.payment_provider.clone() else { return };
    let deadline = sim.clock.now_ms() + PROVIDER_POLL_TIMEOUT_MS;
    while sim.is_passing() {
        let (ledger, is_past_deadline) = (provider.ledger(), sim.clock.now_ms() >= deadline);
        let violations = sim.checker.borrow().payment_check.violations(&ledger);
        if is_past_deadline || (violations.is_empty() && are_payments_settled(sim)) {
            let captured_charge_count =
                ledger.accounts.iter().map(|account| account.totals.captured_charges).sum();
            sim.timeline.increment_by("payments captured", captured_charge_count);
            sim.checker.borrow_mut().report_violations(violations);
            return;
        }
        (0..LEDGER_COMPARE_INTERVAL_MS).for_each(|_| sim.tick());
    }
}

fn have_replicas_converged(sim: &Simulation) -> bool {
    let checker = sim.checker.borrow();
    checker.reference_shards().all(|(shard, reference)| {
        checker.membership_check.voters(shard).into_iter().all(|node| {
            let last_applied = checker.last_applied(node, shard);
            last_applied.is_some_and(|last_applied| last_applied.index == reference.last_index())
        })
    })
}

/// Audits every replica's state, and compares its hash with that of the checker's reference copy of the
/// shard.
fn audit_replicas(sim: &mut Simulation) {
    if !sim.is_passing() {
        return;
    }
    let converged_indexes: BTreeMap<ShardId, u64> = sim
        .checker
        .borrow()
        .reference_shards()
        .map(|(shard, reference)| (shard, reference.last_index()))
        .collect();
    let (snapshots, pending_snapshot_count) =
        (Rc::new(RefCell::new(Vec::new())), Rc::new(Cell::new(0_usize)));
    for slot in &sim.slots {
        let node_id = slot.machine.node_id;
        let is_voter = |shard: &ShardId| sim.checker.borrow().membership_check.is_voter(node_id, *shard);
        for shard in (0..sim.plan.shard_count).map(ShardId).filter(is_voter) {
            let Some(process) = slot.machine.process() else {
                sim.report_violation(format!("recovery (I10): node {node_id} is not running at the end"));
                continue;
            };
            let (snapshots, pending_snapshot_count) =
                (Rc::clone(&snapshots), Rc::clone(&pending_snapshot_count));
            pending_snapshot_count.set(pending_snapshot_count.get() + 1);
            let is_spawned = process.spawn_job(|node| async move {
                let snapshot = node.replicas.state_snapshot(shard).await;
                snapshots.borrow_mut().push((node_id, shard, snapshot));
                pending_snapshot_count.set(pending_snapshot_count.get() - 1);
            });
            assert!(is_spawned, "a serving node accepts jobs");
        }
    }
    run_until(sim, 1_000, "a replica did not return a state snapshot", |_| pending_snapshot_count.get() == 0);
    for (node, shard, snapshot) in snapshots.take() {
        let Some(snapshot) = snapshot else {
            let violation = format!("recovery (I10): node {node}, shard {shard}: no state to audit");
            sim.report_violation(violation);
            continue;
        };
        // Background tasks may have added log entries since the replicas converged, so accept the hash of any
        // state since then.
        let expected = sim.checker.borrow().reference_shard(shard).hashes_from(converged_indexes[&shard]);
        let mut violations = Vec::new();
        if !expected.contains(&snapshot.state_hash())
            || snapshot.recompute_state_hash() != snapshot.state_hash()
        {
            violations.push(format!(
                "replica agreement (I8): node {node}, shard {shard}: state hash is {:x} (recomputed: {:x}), \
                 expected one of {expected:x?}",
                snapshot.state_hash(),
                snapshot.recompute_state_hash()
            ));
        }
        let audits = snapshot.audit_stock(None);
        violations.extend(audits.iter().filter(|audit| !audit.is_consistent()).map(|audit| {
            format!("unit conservation (I2): node {node}, shard {shard}: audit found a mismatch: {audit:?}")
        }));
        let payment_audit = snapshot.audit_payments(None);
        if !payment_audit.is_consistent() {
            violations.push(format!(
                "settlement (I5): node {node}, shard {shard}: audit found a mismatch: {payment_audit:?}"
            ));
        }
        sim.checker.borrow_mut().report_violations(violations);
    }
}
