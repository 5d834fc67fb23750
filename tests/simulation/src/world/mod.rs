//! The top level of the simulation: steps machines, network, clients and faults together, one millisecond at
//! a time.

mod final_checks;
mod nemesis;
mod placement_checks;
mod plan;
mod scale_plan;
mod storage_checks;
#[expect(clippy::module_inception, reason = "the module is named after its main type")]
mod world;

use std::collections::BTreeMap;

use nemesis::Nemesis;
use plan::ArchivePhase;
pub(crate) use scale_plan::Focus;
use serde::{Deserialize, Serialize};
use world::World;

use crate::clients::FinishedSale;
use crate::rng::SimRng;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunReport {
    pub(crate) seed: u64,
    /// Hash of all events, which is the same for the same seed and build.
    #[serde(rename = "trace")]
    pub(crate) timeline_hash: u64,
    /// Virtual duration in milliseconds.
    #[serde(rename = "lasted")]
    pub(crate) duration_ms: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) violations: Vec<String>,
    /// The last lines of the timeline if there was a violation.
    #[serde(rename = "story")]
    pub(crate) timeline_tail: Vec<String>,
}

/// Runs the fault injection phases and their final checks for `seed`. If `is_verbose`, the timeline is
/// printed during the run.
pub(crate) fn run(seed: u64, nodes: u64, focus: Option<Focus>, is_verbose: bool) -> RunReport {
    let mut world = World::new(seed, nodes, focus, is_verbose);
    let mut nemesis = Nemesis::new(SimRng::new(seed).fork("nemesis"));
    let fault_phase_ms = world.plan.fault_phase_ms;
    run_fault_phase(&mut world, &mut nemesis, fault_phase_ms);
    if let Some(phase) = world.plan.archive_phase.filter(|_| world.is_passing()) {
        run_archive_phase(&mut world, &mut nemesis, phase);
    }
    let is_faultless = !world.fault_stats.has_effective();
    world.timeline.increment_by("runs without an effective fault", is_faultless.into());
    report(&world, seed)
}

/// Injects faults for `duration_ms`, then heals them and runs the final checks.
fn run_fault_phase(world: &mut World, nemesis: &mut Nemesis, duration_ms: u64) {
    let end = world.clock.now() + duration_ms;
    world.receiver.set_faulty(true);
    if world.plan.scale.has_changes {
        world.clients.start_cluster_changes(world.plan.can_spare_replicas());
    }
    while world.clock.now() < end && world.is_passing() {
        nemesis.step(world);
        world.tick();
    }
    nemesis.heal_all(world);
    if world.is_passing() {
        final_checks::run(world);
    }
}

/// Advances the wall clock until the sale's orders are old enough to archive, then injects faults while they
/// are archived.
fn run_archive_phase(world: &mut World, nemesis: &mut Nemesis, phase: ArchivePhase) {
    let mut checker = world.checker.borrow_mut();
    checker.start_order_history();
    checker.payments.have_keys_expired = true;
    if phase.outage > world.plan.event_retention {
        checker.allow_event_expiry();
    }
    let histories = || checker.references().filter_map(|(_, reference)| reference.order_history());
    let sale = FinishedSale {
        orders: histories().flat_map(|history| history.orders()).cloned().collect(),
        refunds: histories().flat_map(|history| history.refunds()).map(|refund| refund.id).collect(),
    };
    drop(checker);
    if sale.orders.is_empty() {
        return;
    }
    world.timeline.increment("archive phases");
    nemesis.skip_time(world, phase.outage.as_secs() * 1_000);
    world.clients.start_after_sale(sale);
    run_fault_phase(world, nemesis, phase.fault_phase_ms);
}

fn report(world: &World, seed: u64) -> RunReport {
    let checker = world.checker.borrow();
    let violations = checker.violations().to_vec();
    let timeline_tail = if violations.is_empty() { Vec::new() } else { world.timeline.lines() };
    let mut counts = world.timeline.counts();
    counts.extend(world.fault_stats.counts());
    counts.insert("holds checked for late expiry".to_owned(), checker.expiry.checked_count);
    RunReport {
        seed,
        timeline_hash: world.timeline.hash(),
        duration_ms: world.clock.now(),
        counts,
        violations,
        timeline_tail,
    }
}
