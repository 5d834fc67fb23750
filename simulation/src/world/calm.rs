//! The last phase of a run. With all faults healed, service must recover, clients must finish and replicas
//! must converge.

use std::cell::RefCell;
use std::rc::Rc;

use engine::saga::{Step, Task};
use engine::{Outcome, ShardId};

use super::world::World;
use crate::check;

/// I10: time after healing within which every node must serve every shard.
const BACK_WITHIN: u64 = 5_000;
/// Time for all clients to finish, given that each request may take five seconds.
const HEARD_WITHIN: u64 = 60_000;
/// Time for all holds to end. Exceeds the longest hold plus its allowed lateness.
const ENDED_WITHIN: u64 = 15_000;
/// Time for all payments to settle. An abandoned payment expires after two minutes, and the retry backoff of
/// its cancellation may have grown to a minute.
const SETTLED_WITHIN: u64 = 300_000;
/// Time for all replicas to reach the same index.
const AGREED_WITHIN: u64 = 10_000;

/// Waits for all activity to finish, then runs the final checks.
pub(super) fn end(world: &mut World) {
    let probes = world.crowd.probe(world.plan.shards);
    wait(world, BACK_WITHIN, "I10: not every node served every shard", |_| probes.get() == 0);
    // No more faults are injected, so holds must expire on time from now on.
    let now = world.clock.now();
    world.watch.borrow_mut().punctual.well_since.get_or_insert(now);
    world.crowd.close();
    wait(world, HEARD_WITHIN, "I10: clients did not finish", |world| world.crowd.busy() == 0);
    if world.bank.is_some() {
        wait(world, SETTLED_WITHIN, "I5, I6: payments did not settle", is_settled);
    }
    wait(world, ENDED_WITHIN, "I6: holds did not end", |world| world.watch.borrow().live().next().is_none());
    wait(world, AGREED_WITHIN, "I8: replicas did not reach the same index", agreed);
    recount(world);
    settle_up(world);
    world.history.check();
    // Lets a campaign report how many of its runs had no effective fault.
    world.story.count_more("worlds in which no fault struck", u64::from(!world.toll.has_struck()));
    let violation = says_nothing(world);
    violation.into_iter().for_each(|what| world.watch.borrow_mut().violated(what));
}

/// Returns a violation if no attempt was granted or no fault was injected, because such a run proves nothing.
fn says_nothing(world: &World) -> Option<String> {
    let watch = world.watch.borrow();
    let mut attempts = watch.courses().flat_map(|(_, course)| course.attempted.values().flatten());
    let is_sold = attempts.any(|attempted| matches!(attempted.outcome, Outcome::Done(_)));
    let is_stormy = world.toll.has_drawn();
    (!is_sold || !is_stormy)
        .then(|| format!("vacuous run: attempts granted: {is_sold}, faults injected: {is_stormy}"))
}

fn wait(world: &mut World, millis: u64, what: &str, done: impl Fn(&World) -> bool) {
    if !world.is_sound() {
        return;
    }
    let deadline = world.clock.now() + millis;
    while !done(world) {
        if world.clock.now() == deadline {
            world.watch.borrow_mut().violated(format!("{what} within {millis} ms"));
            return;
        }
        world.tick();
        if !world.is_sound() {
            return;
        }
    }
}

/// Returns whether all payment tasks, webhooks and reservations have finished.
fn is_settled(world: &World) -> bool {
    let watch = world.watch.borrow();
    // Rechecks for returned refunds continue for thirty days, so do not wait for them.
    let is_open = |task: &Task| !matches!(task.step, Step::Recheck { .. });
    let tasks = watch.courses().flat_map(|(_, course)| course.own().tasks(None));
    let has_open_tasks =
        tasks.flat_map(|saga| saga.tasks).any(|task| is_open(&task) || task.noticed.is_some());
    let books = world.bank.as_ref().map(|bank| bank.ledger());
    !has_open_tasks
        && books.is_none_or(|books| check::is_settled(&books))
        && world.crowd.post_is_done()
        && watch.live().next().is_none()
}

/// Checks I5: the provider's ledger matches the orders.
fn settle_up(world: &mut World) {
    let Some(books) = world.bank.as_ref().filter(|_| world.is_sound()).map(|bank| bank.ledger()) else {
        return;
    };
    let paid = books.accounts.iter().map(|account| account.totals.captured_charges).sum();
    world.story.count_more("payments captured", paid);
    let violations = world.watch.borrow().money.violations(&books);
    violations.into_iter().for_each(|violation| world.watch.borrow_mut().violated(violation));
}

fn agreed(world: &World) -> bool {
    let watch = world.watch.borrow();
    world.wards.iter().all(|ward| {
        watch.courses().all(|(shard, course)| {
            let position = watch.position(ward.machine.node, shard);
            position.is_some_and(|position| position.index == course.last())
        })
    })
}

/// Audits every replica's state and compares its hash with the reference.
fn recount(world: &mut World) {
    if !world.is_sound() {
        return;
    }
    let (found, missing) = (Rc::new(RefCell::new(Vec::new())), Rc::new(RefCell::new(0_usize)));
    for ward in &world.wards {
        let node_id = ward.machine.node;
        for shard in (0..world.plan.shards).map(ShardId) {
            let Some(process) = ward.machine.process() else {
                world.watch.borrow_mut().violated(format!("I10: node {node_id} is not running at the end"));
                continue;
            };
            let (found, missing) = (Rc::clone(&found), Rc::clone(&missing));
            *missing.borrow_mut() += 1;
            let begun = process.run(|node| async move {
                let capture = node.capture(shard).await;
                found.borrow_mut().push((node_id, shard, capture));
                *missing.borrow_mut() -= 1;
            });
            assert!(begun, "a serving node accepts jobs");
        }
    }
    let counted = Rc::clone(&missing);
    wait(world, 1_000, "a replica did not return a state snapshot", move |_| *counted.borrow() == 0);
    for (node, shard, capture) in found.take() {
        let Some(capture) = capture else {
            let what = format!("I10: node {node}, shard {shard}: no state to audit");
            world.watch.borrow_mut().violated(what);
            continue;
        };
        let known = world.watch.borrow().course(shard).own().hash();
        let mut wrong = Vec::new();
        if capture.hash() != known || capture.recomputed_hash() != known {
            wrong.push(format!(
                "I8: node {node}, shard {shard}: state hash is {:x} (recomputed: {:x}), expected {known:x}",
                capture.hash(),
                capture.recomputed_hash()
            ));
        }
        let audits = capture.audit(None);
        wrong.extend(
            audits
                .iter()
                .filter(|audit| !audit.is_sound())
                .map(|audit| format!("I2: node {node}, shard {shard}: audit found a mismatch: {audit:?}")),
        );
        wrong.into_iter().for_each(|violation| world.watch.borrow_mut().violated(violation));
    }
}
