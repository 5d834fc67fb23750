//! The top level of the simulation: steps machines, network, clients and faults together, one millisecond at
//! a time.

mod final_checks;
mod nemesis;
mod plan;
#[expect(clippy::module_inception, reason = "the module is named after its main type")]
mod world;

use std::collections::BTreeMap;

use nemesis::Nemesis;
use serde::{Deserialize, Serialize};
use world::World;

use crate::rng::SimRng;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunReport {
    pub(crate) seed: u64,
    /// Hash of all events, which is the same for the same seed and build.
    pub(crate) trace: u64,
    /// Virtual duration in milliseconds.
    pub(crate) lasted: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) violations: Vec<String>,
    /// The last lines of the timeline if there was a violation.
    pub(crate) story: Vec<String>,
}

/// Runs the fault injection phase and the final checks for `seed`. If `is_verbose`, the timeline is printed
/// during the run.
pub(crate) fn run(seed: u64, nodes: u64, is_verbose: bool) -> RunReport {
    let mut world = World::new(seed, nodes, is_verbose);
    let mut nemesis = Nemesis::new(SimRng::new(seed).fork("nemesis"));
    while world.clock.now() < world.plan.fault_phase_ms && world.is_passing() {
        nemesis.step(&mut world);
        world.tick();
    }
    nemesis.heal_all(&mut world);
    if world.is_passing() {
        final_checks::run(&mut world);
    }
    report(&world, seed)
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
        trace: world.timeline.hash(),
        lasted: world.clock.now(),
        counts,
        violations,
        story: timeline_tail,
    }
}
