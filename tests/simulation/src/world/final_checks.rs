//! The end of a fault phase. With all faults healed, service must recover, clients must finish and replicas
//! must converge.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use engine::saga::{Task, TaskStep};
use engine::{Outcome, ShardId};

use super::world::World;
use super::{placement_checks, storage_checks};
use crate::check;

/// Time after healing within which every node must serve every shard.
const RECOVERY_TIMEOUT_MS: u64 = 5_000;
/// Time for all clients to finish, given that each request may take five seconds.
const CLIENTS_TIMEOUT_MS: u64 = 60_000;
/// Time for the cluster change in progress to finish.
const CHANGE_TIMEOUT_MS: u64 = 40_000;
/// Time for lanes (the shards' shares of a product's stock) to finish transferring units and copying product
/// edits. Exceeds the longest backoff of the coordinators that do this work.
const LANES_TIMEOUT_MS: u64 = 10_000;
/// Time for all holds to end. Exceeds the longest hold plus its allowed lateness.
const HOLDS_TIMEOUT_MS: u64 = 15_000;
/// Time for a draw (lottery) to finish, and for every waiting buyer to get a turn and miss it.
const LISTS_TIMEOUT_MS: u64 = 60_000;
/// Time for all payments to settle. An abandoned payment expires after two minutes, and the retry backoff of
/// its cancellation may have grown to a minute.
const PAYMENTS_TIMEOUT_MS: u64 = 300_000;
/// Time for the event poller to find the changes whose webhooks were lost. The provider's fault script can
/// still delay or fail some polls.
const POLL_TIMEOUT_MS: u64 = 120_000;
/// Interval between comparisons of the orders with the provider's ledger.
const COMPARE_INTERVAL_MS: u64 = 100;
/// Time for the receiver to get all events, which may be a replay of the whole run in small batches.
const DELIVERY_TIMEOUT_MS: u64 = 30_000;
/// Time for all replicas to reach the same index.
const CONVERGENCE_TIMEOUT_MS: u64 = 10_000;

/// Waits for all activity to finish, then runs the final checks.
pub(super) fn run(world: &mut World) {
    let pending_probes = world.clients.probe(world.plan.shards);
    run_until(world, RECOVERY_TIMEOUT_MS, "recovery (I10): not every node served every shard", |_| {
        pending_probes.get() == 0
    });
    // No more faults are injected, so holds must expire on time from now on.
    let now = world.clock.now();
    world.checker.borrow_mut().expiry.healthy_since.get_or_insert(now);
    world.clients.stop_new_work();
    run_until(world, CHANGE_TIMEOUT_MS, "membership (I19): a change did not finish", |world| {
        !world.roster.borrow().is_changing
    });
    run_until(world, CLIENTS_TIMEOUT_MS, "recovery (I10): clients did not finish", |world| {
        world.clients.active_count() == 0
    });
    if world.provider.is_some() {
        run_until(
            world,
            PAYMENTS_TIMEOUT_MS,
            "settlement (I5, I6): payments did not settle",
            are_payments_settled,
        );
        check_payments(world);
    }
    run_until(world, LISTS_TIMEOUT_MS, "fair access (I16 to I18): a queue or draw did not finish", |world| {
        world.checker.borrow().are_lists_idle()
    });
    run_until(world, HOLDS_TIMEOUT_MS, "final status (I6): holds did not end", |world| {
        world.checker.borrow().live_reservations().next().is_none()
    });
    check_lanes(world);
    placement_checks::run(world);
    run_until(world, DELIVERY_TIMEOUT_MS, "delivery (I13): events were not delivered", |world| {
        world.checker.borrow().are_events_delivered()
    });
    storage_checks::run(world);
    run_until(
        world,
        CONVERGENCE_TIMEOUT_MS,
        "replica agreement (I8): replicas did not reach the same index",
        have_replicas_converged,
    );
    audit_replicas(world);
    world.history.check();
    let violation = check_not_vacuous(world);
    world.checker.borrow_mut().report_violations(violation);
}

/// Checks that the lanes settle without further requests, and that their remaining units can be sold.
fn check_lanes(world: &mut World) {
    run_until(world, LANES_TIMEOUT_MS, "lanes (I20): a transfer or an edit did not finish", |world| {
        world.checker.borrow().lanes.is_settled()
    });
    // Skip this check after the archive phase, because archived products cannot be sold.
    if world.checker.borrow().references().all(|(_, reference)| reference.order_history().is_none()) {
        world.clients.sell_remainders();
        run_until(world, CLIENTS_TIMEOUT_MS, "lanes (I20): the last units were not sold", |world| {
            world.clients.active_count() == 0
        });
    }
}

/// Returns a violation if no reservation was granted or no fault was injected, because such a run proves
/// nothing.
fn check_not_vacuous(world: &World) -> Option<String> {
    let checker = world.checker.borrow();
    let mut requests =
        checker.references().flat_map(|(_, reference)| reference.reserve_requests.values().flatten());
    let has_grants = requests.any(|request| matches!(request.outcome, Outcome::Done(_)));
    let has_faults = world.fault_stats.has_injected();
    (!has_grants || !has_faults)
        .then(|| format!("vacuous run: attempts granted: {has_grants}, faults injected: {has_faults}"))
}

pub(super) fn run_until(world: &mut World, timeout_ms: u64, failure: &str, is_done: impl Fn(&World) -> bool) {
    if !world.is_passing() {
        return;
    }
    let deadline = world.clock.now() + timeout_ms;
    while !is_done(world) {
        if world.clock.now() == deadline {
            world.report_violation(format!("{failure} within {timeout_ms} ms"));
            return;
        }
        world.tick();
        if !world.is_passing() {
            return;
        }
    }
}

/// Returns whether all payment tasks, webhooks and reservations have finished.
fn are_payments_settled(world: &World) -> bool {
    let checker = world.checker.borrow();
    // The cluster rechecks a refund for thirty days in case it fails later. Do not wait for those tasks.
    let is_open = |task: &Task| !matches!(task.step, TaskStep::Recheck { .. });
    let tasks = checker.references().flat_map(|(_, reference)| reference.state().tasks(None));
    let has_open_tasks =
        tasks.flat_map(|saga| saga.tasks).any(|task| is_open(&task) || task.pending_event.is_some());
    let ledger = world.provider.as_ref().map(|provider| provider.ledger());
    !has_open_tasks
        && ledger.is_none_or(|ledger| check::is_settled(&ledger))
        && world.clients.are_webhooks_delivered()
        && checker.live_reservations().next().is_none()
}

/// Waits until the orders match the provider's ledger, and reports the differences if they do not in time.
fn check_payments(world: &mut World) {
    let Some(provider) = world.provider.clone() else { return };
    let deadline = world.clock.now() + POLL_TIMEOUT_MS;
    while world.is_passing() {
        let (ledger, is_last) = (provider.ledger(), world.clock.now() >= deadline);
        let violations = world.checker.borrow().payments.violations(&ledger);
        if is_last || (violations.is_empty() && are_payments_settled(world)) {
            let captured = ledger.accounts.iter().map(|account| account.totals.captured_charges).sum();
            world.timeline.increment_by("payments captured", captured);
            world.checker.borrow_mut().report_violations(violations);
            return;
        }
        (0..COMPARE_INTERVAL_MS).for_each(|_| world.tick());
    }
}

fn have_replicas_converged(world: &World) -> bool {
    let checker = world.checker.borrow();
    checker.references().all(|(shard, reference)| {
        checker.membership.voters(shard).into_iter().all(|node| {
            let last_applied = checker.last_applied(node, shard);
            last_applied.is_some_and(|last_applied| last_applied.index == reference.last_index())
        })
    })
}

/// Audits every replica's state and compares its hash with the reference.
fn audit_replicas(world: &mut World) {
    if !world.is_passing() {
        return;
    }
    let first_indexes: BTreeMap<ShardId, u64> = world
        .checker
        .borrow()
        .references()
        .map(|(shard, reference)| (shard, reference.last_index()))
        .collect();
    let (snapshots, pending) = (Rc::new(RefCell::new(Vec::new())), Rc::new(Cell::new(0_usize)));
    for slot in &world.slots {
        let node_id = slot.machine.node;
        let is_voter = |shard: &ShardId| world.checker.borrow().membership.is_voter(node_id, *shard);
        for shard in (0..world.plan.shards).map(ShardId).filter(is_voter) {
            let Some(process) = slot.machine.process() else {
                world.report_violation(format!("recovery (I10): node {node_id} is not running at the end"));
                continue;
            };
            let (snapshots, pending) = (Rc::clone(&snapshots), Rc::clone(&pending));
            pending.set(pending.get() + 1);
            let is_spawned = process.spawn_job(|node| async move {
                let snapshot = node.state_snapshot(shard).await;
                snapshots.borrow_mut().push((node_id, shard, snapshot));
                pending.set(pending.get() - 1);
            });
            assert!(is_spawned, "a serving node accepts jobs");
        }
    }
    run_until(world, 1_000, "a replica did not return a state snapshot", |_| pending.get() == 0);
    for (node, shard, snapshot) in snapshots.take() {
        let Some(snapshot) = snapshot else {
            let violation = format!("recovery (I10): node {node}, shard {shard}: no state to audit");
            world.report_violation(violation);
            continue;
        };
        // The event poller, delivery and the archiver may have added entries since the replicas converged.
        let expected = world.checker.borrow().reference(shard).hashes_from(first_indexes[&shard]);
        let mut violations = Vec::new();
        if !expected.contains(&snapshot.hash()) || snapshot.recomputed_hash() != snapshot.hash() {
            violations.push(format!(
                "replica agreement (I8): node {node}, shard {shard}: state hash is {:x} (recomputed: {:x}), \
                 expected one of {expected:x?}",
                snapshot.hash(),
                snapshot.recomputed_hash()
            ));
        }
        let audits = snapshot.audit(None);
        violations.extend(audits.iter().filter(|audit| !audit.is_consistent()).map(|audit| {
            format!("unit conservation (I2): node {node}, shard {shard}: audit found a mismatch: {audit:?}")
        }));
        let payments = snapshot.audit_payments(None);
        if !payments.is_consistent() {
            violations.push(format!(
                "settlement (I5): node {node}, shard {shard}: audit found a mismatch: {payments:?}"
            ));
        }
        world.checker.borrow_mut().report_violations(violations);
    }
}
