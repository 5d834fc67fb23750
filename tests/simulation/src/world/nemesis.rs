//! Injects faults on a random schedule and repairs them later.

use std::collections::BTreeSet;
use std::path::PathBuf;

use raft::disk::SimDisk;

use super::plan::{FaultKind, OLD_NODE};
use super::world::World;
use crate::fault_stats::FaultHandle;
use crate::machine::{CrashKind, NodeState, SimProcess};
use crate::network::{self, RETRANSMIT_DELAY_MS};
use crate::provider::ProviderConditions;
use crate::rng::SimRng;

const HOUR_MS: i64 = 3_600_000;

/// The fault injector.
pub(crate) struct Nemesis {
    rng: SimRng,
    next_fault_at: u64,
    /// Scheduled repairs with their due times.
    repairs: Vec<(u64, Repair)>,
    /// The only node whose wall clock is skewed in this run.
    skewed_node: Option<u64>,
    /// The only node whose files are damaged in this run, so that a quorum always has a good copy.
    damaged_node: Option<u64>,
}

/// A fault to undo.
#[derive(Clone, Copy, Debug)]
enum Repair {
    Links,
    DiskStall(u64),
    DiskFull(u64),
    Provider,
}

impl Nemesis {
    pub(crate) fn new(rng: SimRng) -> Nemesis {
        let next_fault_at = 1_500 + rng.below(1_000);
        Nemesis { rng, next_fault_at, repairs: Vec::new(), skewed_node: None, damaged_node: None }
    }

    /// Applies the repairs that are due and injects a fault if one is due.
    pub(crate) fn step(&mut self, world: &mut World) {
        let now = world.clock.now();
        let due = self.repairs.extract_if(.., |(due_at, _)| *due_at <= now).collect::<Vec<_>>();
        due.into_iter().for_each(|(_, repair)| self.repair(world, repair));
        if world.plan.upgrade_at == Some(now) {
            world.timeline.log(format_args!("upgrading node {OLD_NODE}"));
            world.timeline.increment("rolling upgrades");
            world.slot(OLD_NODE).machine.upgrade();
            self.crash(world, OLD_NODE, CrashKind::Kill);
        }
        if now >= self.next_fault_at {
            let fault = *self.rng.choose(&world.plan.faults);
            let handle = world.fault_stats.register(fault.name());
            world.checker.borrow_mut().expiry.healthy_since = None;
            self.inject(world, fault, handle);
            self.next_fault_at = now + self.rng.in_range(world.plan.fault_interval.clone());
        }
        self.update_health(world);
    }

    /// Heals all faults except wall-clock skew, and schedules stopped nodes to restart.
    pub(crate) fn heal_all(&mut self, world: &mut World) {
        world.timeline.log(format_args!("healing faults"));
        world.network.heal_links();
        world.network.reset_faulted_connections();
        self.repair(world, Repair::Provider);
        world.receiver.set_faulty(false);
        world.machine_env.joint_crash.set(None);
        let now = world.clock.now();
        for slot in &mut world.slots {
            slot.is_disk_full = false;
            slot.machine.disk.set_capacity(None);
            slot.machine.disk.fail_sync_after(u64::MAX);
            if matches!(slot.machine.state(), Some(NodeState::Stopping)) {
                // A graceful shutdown can last as long as a request, which must not count against the
                // recovery deadline.
                slot.machine.crash(CrashKind::Kill);
            }
            if slot.machine.is_up() {
                slot.machine.disk.cut_power_after(u64::MAX);
                slot.machine.liveness().crash_after_sends(u64::MAX);
            } else {
                slot.start_at = Some(now);
            }
            slot.machine.resume();
            slot.machine.timing.unstall_disk();
        }
        self.repairs.clear();
    }

    /// Cuts the power of all nodes, lets `millis` pass for every wall clock, and schedules the restarts.
    pub(crate) fn skip_time(&mut self, world: &mut World, millis: u64) {
        world.timeline.log(format_args!("all nodes are down for {millis} ms"));
        let now = world.clock.now();
        for slot in &mut world.slots {
            slot.machine.crash(CrashKind::PowerLoss(self.rng.next_u64()));
            slot.start_at = Some(now + self.rng.in_range(20..=500));
            // After a full outage, log time (the clock in a shard's log) resumes from the wall clocks, and a
            // skewed wall clock could hold it back.
            slot.machine.timing.reset_wall_clock();
        }
        world.clock.skip(millis);
        world.provider.iter().for_each(|provider| provider.skip(millis));
        self.next_fault_at = now + self.rng.in_range(1_000..=2_500);
    }

    fn update_health(&self, world: &World) {
        let are_all_serving = world.slots.iter().all(|slot| slot.machine.is_serving());
        let expiry = &mut world.checker.borrow_mut().expiry;
        let is_healthy = self.repairs.is_empty() && are_all_serving;
        expiry.healthy_since =
            if is_healthy { expiry.healthy_since.or(Some(world.clock.now())) } else { None };
    }

    fn repair(&mut self, world: &mut World, repair: Repair) {
        world.timeline.log(format_args!("repaired: {repair:?}"));
        match repair {
            Repair::Links => world.network.heal_links(),
            Repair::Provider => self.set_provider_conditions(world, ProviderConditions::HEALTHY),
            Repair::DiskStall(node) => world.slot(node).machine.timing.unstall_disk(),
            Repair::DiskFull(node) => {
                let slot = world.slot(node);
                (slot.is_disk_full, slot.disk_full_fault) = (false, None);
                slot.machine.disk.set_capacity(None);
            }
        }
    }

    fn set_provider_conditions(&self, world: &World, conditions: ProviderConditions) {
        if let Some(provider) = &world.provider {
            provider.link().set_conditions(conditions);
        }
    }

    /// Applies `degrade` to a healthy provider link and schedules the repair.
    fn degrade_provider_link(
        &mut self,
        world: &World,
        handle: FaultHandle,
        degrade: impl FnOnce(&mut ProviderConditions),
    ) {
        let mut conditions = ProviderConditions { fault: Some(handle), ..ProviderConditions::HEALTHY };
        degrade(&mut conditions);
        self.set_provider_conditions(world, conditions);
        self.schedule_repair(world, 500, 6_000, Repair::Provider);
    }

    fn schedule_repair(&mut self, world: &World, min_ms: u64, max_ms: u64, repair: Repair) {
        let due_at = world.clock.now() + self.rng.in_range(min_ms..=max_ms * world.plan.duration_factor);
        self.repairs.push((due_at, repair));
    }

    fn inject(&mut self, world: &mut World, fault: FaultKind, handle: FaultHandle) {
        let node = *self.rng.choose(&world.nodes());
        world.timeline.log(format_args!("injecting {fault:?}, node {node}"));
        match fault {
            FaultKind::Kill => {
                if self.crash(world, node, CrashKind::Kill) {
                    handle.mark_effective();
                }
            }
            FaultKind::PowerLoss if self.rng.percent(50) => {
                let seed = self.rng.next_u64();
                if self.crash(world, node, CrashKind::PowerLoss(seed)) {
                    handle.mark_effective();
                }
            }
            FaultKind::PowerLoss => {
                let (seed, disk_ops) = (self.rng.next_u64(), self.rng.below(40));
                world.slot(node).schedule_crash(CrashKind::PowerLoss(seed), handle, disk_ops);
            }
            FaultKind::KillBeforeDiskOp => {
                let disk_ops = self.rng.below(40);
                world.slot(node).schedule_crash(CrashKind::Kill, handle, disk_ops);
            }
            FaultKind::KillBeforeSend => {
                let sends = self.rng.below(60);
                let slot = world.slot(node);
                slot.machine.liveness().crash_after_sends(sends);
                slot.send_crash_fault = Some(handle);
            }
            FaultKind::KillInJointConsensus => world.machine_env.joint_crash.set(Some(handle)),
            FaultKind::CrashSeveral => self.crash_several(world, node, &handle),
            FaultKind::Restart => {
                if world.slot(node).machine.process().is_some_and(SimProcess::shut_down) {
                    handle.mark_effective();
                }
            }
            FaultKind::Pause => {
                let until = world.clock.now() + self.rng.in_range(100..=4_000 * world.plan.duration_factor);
                world.slot(node).machine.pause(until, handle);
            }
            FaultKind::Isolate => {
                let minority = self.minority(world, node);
                self.cut(world, &handle, |from, to| minority.contains(&from) != minority.contains(&to));
            }
            FaultKind::OneWay => {
                let blocks_outbound = self.rng.percent(50);
                let minority = self.minority(world, node);
                self.cut(world, &handle, |from, to| {
                    minority.contains(&from) == blocks_outbound && minority.contains(&to) != blocks_outbound
                });
            }
            FaultKind::Bridge => self.cut(world, &handle, |from, to| from != node && to != node),
            FaultKind::Delay => {
                let max_ms = self.rng.in_range(5..=200);
                self.record_max_delay(world, max_ms);
                self.degrade_links(world, node, |conditions| {
                    (conditions.latency, conditions.delay_fault) = ((1, max_ms), Some(handle.clone()));
                });
            }
            FaultKind::Loss => {
                let percent = self.rng.in_range(2..=30);
                self.record_max_delay(world, RETRANSMIT_DELAY_MS.1);
                self.degrade_links(world, node, |conditions| {
                    (conditions.loss_percent, conditions.loss_fault) = (percent, Some(handle.clone()));
                });
            }
            FaultKind::Reset => {
                if world.network.break_connections(node) {
                    handle.mark_effective();
                }
            }
            FaultKind::DiskStall => {
                let max_ms = self.rng.in_range(500..=5_000);
                world.slot(node).machine.timing.stall_disk((max_ms / 2, max_ms), handle);
                self.schedule_repair(world, 500, 5_000, Repair::DiskStall(node));
            }
            FaultKind::SyncFailure => {
                let syncs = self.rng.below(20);
                let slot = world.slot(node);
                slot.may_exit = true;
                slot.sync_fault = Some((slot.machine.disk.failed_syncs(), handle));
                slot.machine.disk.fail_sync_after(syncs);
            }
            FaultKind::DiskFull => {
                let slot = world.slot(node);
                (slot.may_exit, slot.is_disk_full) = (true, true);
                let disk = slot.machine.disk.clone();
                slot.disk_full_fault = Some((disk.refused_writes(), handle));
                disk.set_capacity(Some(self.nearly_full_capacity(&disk)));
                self.schedule_repair(world, 500, 4_000, Repair::DiskFull(node));
            }
            FaultKind::FileDamage => {
                let node = *self.damaged_node.get_or_insert(node);
                self.damage_file(world, node, &handle);
            }
            FaultKind::WallClock => {
                let offset =
                    *self.rng.choose(&[-24 * HOUR_MS, -HOUR_MS, HOUR_MS, 24 * HOUR_MS, -30_000, 30_000, 0]);
                // Skew only one node per run. Two wrong clocks that agree cannot be detected, and a reading
                // from one node's skewed clock may still be in flight when another node's clock is skewed.
                let node = *self.skewed_node.get_or_insert(node);
                let timing = &world.slot(node).machine.timing;
                match offset {
                    0 => timing.reset_wall_clock(),
                    offset => timing.skew_wall_clock(offset, handle),
                }
            }
            FaultKind::ProviderUnreachable => {
                self.degrade_provider_link(world, handle, |link| link.is_unreachable = true)
            }
            FaultKind::ProviderDelay => {
                let max_ms = self.rng.in_range(500..=8_000);
                self.degrade_provider_link(world, handle, |link| link.latency = (5, max_ms));
            }
            FaultKind::ProviderLoss => {
                let percent = self.rng.in_range(5..=50);
                self.degrade_provider_link(world, handle, |link| link.loss_percent = percent);
            }
        }
    }

    /// Widens the expiry check's tolerance for message delays of up to `millis`.
    fn record_max_delay(&self, world: &World, millis: u64) {
        let max_delay = &mut world.checker.borrow_mut().expiry.max_delay_ms;
        *max_delay = (*max_delay).max(millis);
    }

    /// Damages one of the node's archive files or journal segments, if it has any.
    fn damage_file(&self, world: &mut World, node: u64, handle: &FaultHandle) {
        let disk = world.slot(node).machine.disk.clone();
        let files_in = |directory: &str| -> Vec<PathBuf> {
            let is_selected = |path: &PathBuf| path.starts_with(directory) && !disk.contents(path).is_empty();
            disk.files().into_iter().filter(is_selected).collect()
        };
        let archive_files = Some(files_in("/data/archive")).filter(|files| !files.is_empty());
        let files = archive_files.unwrap_or_else(|| files_in("/data/journal"));
        if files.is_empty() {
            return;
        }
        let path = self.rng.choose(&files);
        let offset = self.rng.below(disk.contents(path).len() as u64);
        world.timeline.log(format_args!("damaging {} on node {node} at offset {offset}", path.display()));
        let offset = usize::try_from(offset).expect("the offset fits in usize");
        if self.rng.percent(70) {
            disk.flip_bit(path, offset, 0);
        } else {
            disk.truncate(path, offset);
        }
        handle.mark_effective();
    }

    fn nearly_full_capacity(&self, disk: &SimDisk) -> usize {
        let bytes: usize = disk.files().iter().map(|path| disk.contents(path).len()).sum();
        bytes + usize::try_from(self.rng.below(100_000)).expect("the margin fits in usize")
    }

    /// Crashes a node now and schedules its restart. Returns whether it was up.
    fn crash(&mut self, world: &mut World, node: u64, kind: CrashKind) -> bool {
        let start_at = world.clock.now() + self.rng.in_range(20..=3_000 * world.plan.duration_factor);
        let slot = world.slot(node);
        slot.start_at.get_or_insert(start_at);
        slot.machine.crash(kind)
    }

    /// Returns a random minority that includes `node`. With five or more nodes, a deposed leader can keep
    /// followers on its side.
    fn minority(&self, world: &World, node: u64) -> BTreeSet<u64> {
        let nodes = &world.nodes();
        let minority = (1..nodes.len() / 2).map(|_| *self.rng.choose(nodes)).chain([node]).collect();
        world.timeline.log(format_args!("minority: {minority:?}"));
        minority
    }

    fn crash_several(&mut self, world: &mut World, spared_node: u64, handle: &FaultHandle) {
        let crashes_all = self.rng.percent(50);
        let is_power_loss = self.rng.percent(50);
        let mut crashed = 0;
        let spared = self.minority(world, spared_node);
        for node in world.nodes().into_iter().filter(|node| crashes_all || !spared.contains(node)) {
            let seed = self.rng.next_u64();
            let kind = if is_power_loss { CrashKind::PowerLoss(seed) } else { CrashKind::Kill };
            crashed += u32::from(self.crash(world, node, kind));
        }
        if crashed >= 2 {
            handle.mark_effective();
        }
    }

    fn cut(&mut self, world: &World, handle: &FaultHandle, should_cut: impl Fn(u64, u64) -> bool) {
        for (from, to) in pairs(&world.nodes()).filter(|&(from, to)| should_cut(from, to)) {
            world.network.update_link(from, to, |conditions| conditions.cut = Some(handle.clone()));
        }
        self.schedule_repair(world, 200, 6_000, Repair::Links);
    }

    fn degrade_links(&mut self, world: &World, node: u64, update: impl Fn(&mut network::LinkConditions)) {
        let affects_all_links = self.rng.percent(40);
        for (from, to) in
            pairs(&world.nodes()).filter(|&(from, to)| affects_all_links || from == node || to == node)
        {
            world.network.update_link(from, to, &update);
        }
        self.schedule_repair(world, 500, 6_000, Repair::Links);
    }
}

fn pairs(nodes: &[u64]) -> impl Iterator<Item = (u64, u64)> {
    nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| (from, to))).filter(|(from, to)| from != to)
}
