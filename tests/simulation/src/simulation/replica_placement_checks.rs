//! Checks, at the end of a simulation run, that each shard is stored on its Raft voters and on no other node.

use std::path::PathBuf;

use engine::ShardId;

use super::final_checks::run_until;
use super::simulation::Simulation;
use crate::machine::{NodeState, SimMachine};

/// The time that a node gets to delete its replicas of shards that have moved to other nodes. It allows for a
/// retry after a disk fault.
const DELETION_TIMEOUT_MS: u64 = 15_000;
/// Interval between checks of the files on the nodes' disks.
const DISK_CHECK_INTERVAL_MS: u64 = 50;

pub(super) fn check_replica_placement(sim: &mut Simulation) {
    if !sim.is_passing() {
        return;
    }
    let violations = sim.checker.borrow().membership_check.placement_violations(&sim.layout.borrow());
    sim.checker.borrow_mut().report_violations(violations);
    if !are_replicas_in_place(sim) {
        let failure =
            "membership (I19): a voter did not serve its shard, or another node did not delete its replica";
        run_until(sim, DELETION_TIMEOUT_MS, failure, |sim| {
            sim.clock.now_ms().is_multiple_of(DISK_CHECK_INTERVAL_MS) && are_replicas_in_place(sim)
        });
    }
}

fn are_replicas_in_place(sim: &Simulation) -> bool {
    let checker = sim.checker.borrow();
    sim.slots.iter().map(|slot| &slot.machine).all(|machine| {
        let Some(NodeState::Up(node)) = machine.state() else { return false };
        (0..sim.plan.shard_count).map(ShardId).all(|shard| {
            if checker.membership_check.is_voter(machine.node_id, shard) {
                return node.replicas.serves_shard(shard);
            }
            !node.replicas.serves_shard(shard)
                && checker.last_applied(machine.node_id, shard).is_none()
                && !has_shard_files(machine, shard)
        })
    })
}

/// Returns whether the machine has a non-empty snapshot, event journal or order archive file of `shard`.
fn has_shard_files(machine: &SimMachine, ShardId(shard): ShardId) -> bool {
    let prefixes =
        [format!("snapshots/shard-{shard:05}."), format!("journal/{shard}/"), format!("archive/{shard}/")];
    let is_of_shard = |path: &PathBuf| {
        prefixes.iter().any(|prefix| path.to_string_lossy().starts_with(&format!("/data/{prefix}")))
    };
    machine
        .disk
        .file_paths()
        .into_iter()
        .filter(is_of_shard)
        .any(|path| !machine.disk.contents(&path).is_empty())
}
