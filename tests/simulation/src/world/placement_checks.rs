//! The final check that each shard is on exactly the nodes that vote in it (I19).

use std::path::PathBuf;

use engine::ShardId;

use super::final_checks::run_until;
use super::world::World;
use crate::machine::{NodeState, SimMachine};

/// Time for a node to delete the replicas that have moved away, including a retry after a disk fault.
const DELETION_TIMEOUT_MS: u64 = 15_000;
/// Interval between checks of the files on the nodes' disks.
const DISK_CHECK_INTERVAL_MS: u64 = 50;

pub(super) fn run(world: &mut World) {
    if !world.is_passing() {
        return;
    }
    let violations = world.checker.borrow().membership.placement_violations(&world.roster.borrow());
    world.checker.borrow_mut().report_violations(violations);
    if !are_replicas_in_place(world) {
        let failure =
            "membership (I19): a voter did not serve its shard, or another node did not delete its replica";
        run_until(world, DELETION_TIMEOUT_MS, failure, |world| {
            world.clock.now().is_multiple_of(DISK_CHECK_INTERVAL_MS) && are_replicas_in_place(world)
        });
    }
}

fn are_replicas_in_place(world: &World) -> bool {
    let checker = world.checker.borrow();
    world.slots.iter().map(|slot| &slot.machine).all(|machine| {
        let Some(NodeState::Up(node)) = machine.state() else { return false };
        (0..world.plan.shards).map(ShardId).all(|shard| {
            if checker.membership.is_voter(machine.node, shard) {
                return node.serves_shard(shard);
            }
            !node.serves_shard(shard)
                && checker.last_applied(machine.node, shard).is_none()
                && !has_files(machine, shard)
        })
    })
}

/// Returns whether the machine has a snapshot, a journal or an archive of `shard`.
fn has_files(machine: &SimMachine, ShardId(shard): ShardId) -> bool {
    let prefixes =
        [format!("snapshots/shard-{shard:05}."), format!("journal/{shard}/"), format!("archive/{shard}/")];
    let is_of_shard = |path: &PathBuf| prefixes.iter().any(|prefix| path.to_string_lossy().contains(prefix));
    machine.disk.files().into_iter().filter(is_of_shard).any(|path| !machine.disk.contents(&path).is_empty())
}
