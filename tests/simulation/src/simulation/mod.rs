//! Runs a whole simulation. Machines, network, clients and faults advance together, one millisecond at a
//! time.

mod damaged_frame;
mod final_checks;
mod forgotten_vote;
mod lasting_faults;
mod nemesis;
mod plan;
mod replica_placement_checks;
mod resource_limits;
mod restore;
mod scaling_plan;
#[expect(clippy::module_inception, reason = "the module is named after its main type")]
mod simulation;
mod storage_checks;

use std::collections::BTreeMap;

use nemesis::Nemesis;
use plan::ArchivePhase;
pub(crate) use scaling_plan::RunFocus;
use serde::{Deserialize, Serialize};
use simulation::Simulation;

use crate::clients::FinishedSale;
use crate::rng::SimRng;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunReport {
    pub(crate) seed: u64,
    /// A hash of the timeline (the run's log of events). The same seed and build always give the same hash.
    #[serde(rename = "trace")]
    pub(crate) timeline_hash: u64,
    /// The simulated duration of the run.
    #[serde(rename = "lasted")]
    pub(crate) duration_ms: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    pub(crate) violations: Vec<String>,
    /// The last lines of the timeline, or empty if no invariant was violated.
    #[serde(rename = "story")]
    pub(crate) timeline_tail: Vec<String>,
}

/// Runs one simulation from `seed`: injects faults, heals them and checks the final state. If `is_verbose`,
/// prints each event as it happens.
pub(crate) fn run(seed: u64, node_count: u64, focus: Option<RunFocus>, is_verbose: bool) -> RunReport {
    let mut sim = Simulation::new(seed, node_count, focus, is_verbose);
    let mut nemesis = Nemesis::new(SimRng::new(seed).fork("nemesis"));
    let fault_phase_ms = sim.plan.fault_phase_ms;
    run_fault_phase(&mut sim, &mut nemesis, fault_phase_ms);
    lasting_faults::run(&mut sim, &SimRng::new(seed).fork("lasting fault"));
    heal_and_check(&mut sim, &mut nemesis);

    if let Some(phase) = sim.plan.archive_phase.filter(|_| sim.is_passing()) {
        run_archive_phase(&mut sim, &mut nemesis, phase);
    }
    let is_faultless = !sim.fault_stats.has_effective_faults();
    sim.timeline.increment_by("runs without an effective fault", is_faultless.into());
    build_report(&sim, seed)
}

/// Injects faults for `duration_ms`, then heals them.
fn run_fault_phase(sim: &mut Simulation, nemesis: &mut Nemesis, duration_ms: u64) {
    let end = sim.clock.now_ms() + duration_ms;
    sim.event_receiver.set_faulty(true);
    if sim.plan.scale.has_membership_changes {
        sim.layout.borrow_mut().is_fault_phase = true;
        sim.clients.start_cluster_changes(sim.plan.may_reduce_redundancy(), sim.plan.auto_heal_after);
    }
    while sim.clock.now_ms() < end && sim.is_passing() {
        nemesis.step(sim);
        sim.tick();
    }
    nemesis.heal_all(sim);
}

fn heal_and_check(sim: &mut Simulation, nemesis: &mut Nemesis) {
    nemesis.heal_all(sim);
    if sim.is_passing() {
        final_checks::run(sim);
    }
}

/// Advances the wall clock until the orders placed so far are old enough to be archived. Then injects faults
/// while the nodes archive them.
fn run_archive_phase(sim: &mut Simulation, nemesis: &mut Nemesis, phase: ArchivePhase) {
    let mut checker = sim.checker.borrow_mut();
    checker.start_order_history();
    checker.payment_check.have_idempotency_keys_expired = true;
    if phase.outage > sim.plan.event_retention {
        checker.allow_event_expiry();
    }
    let histories = || checker.reference_shards().filter_map(|(_, reference)| reference.order_history());
    let sale = FinishedSale {
        orders: histories().flat_map(|history| history.orders()).cloned().collect(),
        refunds: histories().flat_map(|history| history.refunds()).map(|refund| refund.id).collect(),
    };
    drop(checker);
    if sale.orders.is_empty() {
        return;
    }
    sim.timeline.increment("archive phases");
    nemesis.skip_time(sim, phase.outage.as_secs() * 1_000);
    sim.clients.start_after_sale(sale);
    run_fault_phase(sim, nemesis, phase.fault_phase_ms);
    heal_and_check(sim, nemesis);
}

fn build_report(sim: &Simulation, seed: u64) -> RunReport {
    let checker = sim.checker.borrow();
    let violations = checker.violations().to_vec();
    let timeline_tail = if violations.is_empty() { Vec::new() } else { sim.timeline.recent_lines() };
    let mut counts = sim.timeline.counts();
    counts.extend(sim.fault_stats.labelled_counts());
    counts.insert("holds checked for late expiry".to_owned(), checker.expiry_check.lateness_check_count);
    RunReport {
        seed,
        timeline_hash: sim.timeline.hash(),
        duration_ms: sim.clock.now_ms(),
        counts,
        violations,
        timeline_tail,
    }
}
