//! Checks that a healthy quorum makes progress during a fault that does not end (I24).

use std::path::Path;

use node::LogTimeAction;

use super::final_checks::{run_until, wait_for_recovery};
use super::simulation::Simulation;
use crate::fault_stats::FaultHandle;
use crate::machine::{CrashKind, NodeState};
use crate::rng::SimRng;

/// Among the runs that can have a lasting fault, the percentage that do.
const RUN_PERCENT: u64 = 30;
/// Time to notice the fault and to move leaderships.
const SETTLING_MS: u64 = 10_000;
const PROGRESS_TIMEOUT_MS: u64 = 5_000;
/// Long enough for a follower to need entries from the leader's disk, or a snapshot.
const FOLLOWER_OUTAGE_MS: u64 = 3_000;
const REPAIR_TIMEOUT_MS: u64 = 30_000;
const CATCH_UP_TIMEOUT_MS: u64 = 60_000;
/// The longest delay with which a node still uses a peer's clock reading.
const CLOCK_DELAY_MS_MAX: u64 = 300;
/// How far log time may be from where it should be, after the elections of a run.
const LOG_TIME_ERROR_MS_MAX: u64 = 2_000;
const CLOCK_STEP_MS: u64 = 20_000;

type Fault = fn(&mut Simulation, &SimRng, [u64; 2], FaultHandle);

const FAULTS: [(&str, Fault); 9] = [
    ("lasting hung syncs", hang_syncs),
    ("lasting slow syncs", slow_syncs),
    ("lasting slow links", slow_links),
    ("lasting cut link", cut_link),
    ("lasting loss of large messages", lose_large_messages),
    ("lasting narrow link", narrow_link),
    ("a quorum of wrong clocks", misset_clocks),
    ("stepped clocks", step_clocks),
    ("rotten files", rot_files),
];

/// Injects one fault into a healed cluster, in some runs. The caller heals it afterwards.
pub(super) fn run(sim: &mut Simulation, rng: &SimRng) {
    let mut nodes = sim.node_ids();
    // With other placements, no node may be reachable for all.
    let is_fully_replicated = nodes.len() == usize::from(sim.layout.borrow().replica_count);
    if nodes.len() < 3
        || !is_fully_replicated
        || sim.plan.scale.has_membership_changes
        || !rng.percent_chance(RUN_PERCENT)
    {
        return;
    }

    wait_for_recovery(sim);
    wait_until_no_doubt(sim);

    rng.shuffle(&mut nodes);
    let (name, inject) = rng.choose(&FAULTS);
    sim.timeline.log(format_args!("injecting {name}, nodes {:?}", &nodes[..2]));
    sim.checker.borrow_mut().expiry_check.healthy_since = None;

    let handle = sim.fault_stats.record_injected(name);
    inject(sim, rng, [nodes[0], nodes[1]], handle);
}

/// A replica in doubt cannot vote until it has heard from the others, although its node already serves. With a
/// second node sick, its shard would have no healthy quorum, and must stop (ADR 38).
fn wait_until_no_doubt(sim: &mut Simulation) {
    run_until(sim, PROGRESS_TIMEOUT_MS, "recovery (I10): a replica stayed in doubt", |sim| {
        sim.slots.iter().all(|slot| {
            matches!(slot.machine.state(), Some(NodeState::Up(node)) if node.replicas.in_doubt_count() == 0)
        })
    });
}

fn hang_syncs(sim: &mut Simulation, _: &SimRng, [sick, _]: [u64; 2], handle: FaultHandle) {
    let end = sim.clock.now_ms() + SETTLING_MS + PROGRESS_TIMEOUT_MS;
    sim.slot(sick).machine.timing.hang_disk_until(end);
    handle.mark_effective();

    check_progress(sim, Some(sick));
    pass_time(sim, end.saturating_sub(sim.clock.now_ms()));
}

fn slow_syncs(sim: &mut Simulation, rng: &SimRng, [sick, _]: [u64; 2], handle: FaultHandle) {
    let min_ms = rng.in_range(150..=1_000);
    sim.slot(sick).machine.timing.stall_disk((min_ms, 2 * min_ms), handle);
    check_progress(sim, Some(sick));
}

fn slow_links(sim: &mut Simulation, rng: &SimRng, _: [u64; 2], handle: FaultHandle) {
    // With half the default timers, this stands for round trips of 80 to 150 ms.
    let one_way_ms = rng.in_range(20..=37);
    let mut checker = sim.checker.borrow_mut();
    checker.expiry_check.max_delay_ms = checker.expiry_check.max_delay_ms.max(one_way_ms);
    drop(checker);

    for (from, to) in super::nemesis::ordered_node_pairs(&sim.node_ids()) {
        sim.network.update_link(from, to, |link| {
            link.latency_range_ms = (one_way_ms, one_way_ms);
            link.delay_fault = Some(handle.clone());
        });
    }
    check_progress(sim, None);
}

fn cut_link(sim: &mut Simulation, _: &SimRng, [one, other]: [u64; 2], handle: FaultHandle) {
    for (from, to) in [(one, other), (other, one)] {
        sim.network.update_link(from, to, |link| link.partition_fault = Some(handle.clone()));
    }
    check_progress(sim, None);
}

fn lose_large_messages(sim: &mut Simulation, rng: &SimRng, [sick, _]: [u64; 2], handle: FaultHandle) {
    let is_outgoing = rng.percent_chance(50);
    for peer in sim.node_ids().into_iter().filter(|&node| node != sick) {
        let (from, to) = if is_outgoing { (sick, peer) } else { (peer, sick) };
        sim.network.update_link(from, to, |link| link.capacity.segment_bytes_max = 1_400);
    }
    // A run's few buyers rarely cause the large message that ends each connection in a real sale.
    sim.network.reset_connections(sick);
    handle.mark_effective();

    check_progress(sim, Some(sick));
}

/// Lets a follower return over links that need several seconds for the entries that it lacks.
fn narrow_link(sim: &mut Simulation, rng: &SimRng, [follower, other]: [u64; 2], handle: FaultHandle) {
    let mut checker = sim.checker.borrow_mut();
    checker.expiry_check.max_delay_ms = checker.expiry_check.max_delay_ms.max(CLOCK_DELAY_MS_MAX);
    drop(checker);

    sim.slot(follower).machine.crash(CrashKind::Kill);
    for _ in 0..15 {
        let pending_probes = sim.clients.start_write_probes(&[other; 10]);
        run_until(sim, PROGRESS_TIMEOUT_MS, "progress (I24): a quorum could not write", |_| {
            pending_probes.get() == 0
        });
    }

    let bytes_per_ms = *rng.choose(&[12, 25]);
    for peer in sim.node_ids() {
        sim.network.update_link(peer, follower, |link| link.capacity.bytes_per_ms = bytes_per_ms);
    }
    handle.mark_effective();
    sim.slot(follower).start_at = Some(sim.clock.now_ms());

    let targets = applied_indexes(sim, other);
    run_until(sim, CATCH_UP_TIMEOUT_MS, "progress (I24): a follower did not catch up", |sim| {
        let applied = applied_indexes(sim, follower);
        applied.len() == targets.len() && applied.iter().zip(&targets).all(|(own, target)| own >= target)
    });
}

/// Returns the applied index of each shard on `node`, or none if it is down.
fn applied_indexes(sim: &Simulation, node: u64) -> Vec<u64> {
    let slot = sim.slots.iter().find(|slot| slot.machine.node_id == node);
    let Some(NodeState::Up(node)) = slot.and_then(|slot| slot.machine.state()) else { return Vec::new() };
    node.replicas.shard_stats().map(|(_, stats)| stats.applied_index()).collect()
}

/// Gives every clock the same error. Log time must not follow, which the check of holds' expiry would notice.
fn misset_clocks(sim: &mut Simulation, rng: &SimRng, [observer, _]: [u64; 2], handle: FaultHandle) {
    let error_ms = *rng.choose(&[-28_800_000, -120_000, 120_000, 28_800_000]);
    for slot in &sim.slots {
        slot.machine.timing.skew_wall_clock(error_ms, handle.clone());
    }

    check_progress(sim, None);
    wait_for_offset(sim, observer, LogTimeAction::Compare, -error_ms);
    reset_wall_clocks(sim);
}

/// Steps every clock forward to the true time, and lets an operator make log time follow while buyers buy.
fn step_clocks(sim: &mut Simulation, _: &SimRng, [operator, _]: [u64; 2], handle: FaultHandle) {
    reset_wall_clocks(sim);
    sim.clock.skip_wall_time(CLOCK_STEP_MS);
    if let Some(provider) = &sim.payment_provider {
        provider.skip_time(CLOCK_STEP_MS);
    }
    handle.mark_effective();
    wait_for_offset(sim, operator, LogTimeAction::Compare, -CLOCK_STEP_MS.cast_signed());

    sim.checker.borrow_mut().expiry_check.time_step = Some((u64::MAX, CLOCK_STEP_MS));
    wait_for_offset(sim, operator, LogTimeAction::Advance, 0);
    sim.checker.borrow_mut().expiry_check.time_step = Some((sim.clock.now_ms(), CLOCK_STEP_MS));
    check_progress(sim, None);
}

fn reset_wall_clocks(sim: &Simulation) {
    for slot in &sim.slots {
        slot.machine.timing.reset_wall_clock();
    }
}

/// Repeats `action` through `node` until every shard reports about `offset_ms`.
fn wait_for_offset(sim: &mut Simulation, node: u64, action: LogTimeAction, offset_ms: i64) {
    let (reported, is_reported) = tokio::sync::watch::channel(false);
    if let Some(process) = sim.slot(node).machine.process() {
        process.spawn_job(move |node| async move {
            loop {
                let mut reports = node.cluster_view.log_times(action).await;
                reports.retain(|_, report| report.offset_ms.abs_diff(offset_ms) <= LOG_TIME_ERROR_MS_MAX);
                if reports.len() == usize::from(node.config.shard_count) {
                    break;
                }
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            }
            reported.send_replace(true);
        });
    }
    run_until(sim, PROGRESS_TIMEOUT_MS, "log time (I6): a shard did not report its offset", |_| {
        *is_reported.borrow()
    });
}

/// Damages a node's snapshots and oldest segment just before a follower may need them.
fn rot_files(sim: &mut Simulation, rng: &SimRng, [sick, follower]: [u64; 2], handle: FaultHandle) {
    sim.slot(follower).machine.crash(CrashKind::Kill);
    pass_time(sim, FOLLOWER_OUTAGE_MS);

    let disk = sim.slot(sick).machine.disk.clone();
    let paths = disk.file_paths();
    let has_extension = |path: &Path, extension: &str| path.extension().is_some_and(|own| own == extension);
    let segments = Vec::from_iter(
        paths.iter().filter(|path| path.starts_with("/data/log") && has_extension(path, "log")),
    );
    // A node cannot replace entries that it has yet to apply. They are in the newest segments.
    let old_segment = segments.iter().copied().min().filter(|_| segments.len() > 3);
    for path in paths.iter().filter(|path| has_extension(path, "snapshot")).chain(old_segment) {
        let offset = rng.below(disk.contents(path).len() as u64);
        disk.flip_bit(path, usize::try_from(offset).expect("the offset fits in usize"), 0);
        handle.mark_effective();
    }

    sim.slot(follower).start_at = Some(sim.clock.now_ms());
    check_progress(sim, None);

    let (repaired, is_repaired) = tokio::sync::watch::channel(false);
    if let Some(process) = sim.slot(sick).machine.process() {
        process.spawn_job(|node| async move {
            while node.file_repair.check().await.files.iter().any(|file| !file.is_repaired) {}
            repaired.send_replace(true);
        });
    }
    run_until(sim, REPAIR_TIMEOUT_MS, "progress (I24): damaged files were not replaced", |_| {
        *is_repaired.borrow()
    });

    // The node would not start again with a damaged file.
    sim.slot(sick).machine.crash(CrashKind::Kill);
}

/// Requires that each node but the `sick` one commits a write on each shard, under a leader that is not sick.
fn check_progress(sim: &mut Simulation, sick: Option<u64>) {
    let healthy = Vec::from_iter(sim.node_ids().into_iter().filter(|&node| Some(node) != sick));
    // An idle disk would not show its fault.
    sim.clients.start_write_probes(&healthy);
    pass_time(sim, SETTLING_MS);

    let pending_probes = sim.clients.start_write_probes(&healthy);
    // A sick leader fails only once its queues are full, which takes more writes than a run has.
    let has_healthy_leaders = |sim: &Simulation| {
        sim.slots.iter().filter(|slot| healthy.contains(&slot.machine.node_id)).all(|slot| {
            let Some(NodeState::Up(node)) = slot.machine.state() else { return false };
            node.replicas.leaders().all(|(_, leader)| leader.is_some() && leader != sick)
        })
    };
    run_until(
        sim,
        PROGRESS_TIMEOUT_MS,
        "progress (I24): a healthy node could not write under a healthy leader",
        |sim| pending_probes.get() == 0 && has_healthy_leaders(sim),
    );
}

fn pass_time(sim: &mut Simulation, millis: u64) {
    let end = sim.clock.now_ms() + millis;
    while sim.is_passing() && sim.clock.now_ms() < end {
        sim.tick();
    }
}
