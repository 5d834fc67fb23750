//! Injects faults on a random schedule and repairs them later.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use engine::ShardId;
use raft::disk::SimDisk;

use super::damaged_frame;
use super::forgotten_vote::{self, ForgottenVote};
use super::plan::{FaultKind, LAST_UPGRADED_NODE};
use super::simulation::Simulation;
use crate::cluster_layout::LeaderFault;
use crate::fault_stats::FaultHandle;
use crate::machine::{CrashKind, NodeState, SimProcess};
use crate::network::{self, RETRANSMIT_DELAY_MS};
use crate::payment_provider::ProviderLinkConditions;
use crate::rng::SimRng;

const HOUR_MS: i64 = 3_600_000;

pub(crate) struct Nemesis {
    rng: SimRng,
    next_fault_at: u64,
    /// Scheduled repairs with their due times.
    scheduled_repairs: Vec<(u64, Repair)>,
    /// The only node whose wall clock is skewed in this run.
    skewed_node: Option<u64>,
    /// The only node whose files are damaged in this run, so that a quorum always has a good copy.
    damaged_node: Option<u64>,
    pending_frame_damage: Option<PendingFrameDamage>,
    forgotten_vote: Option<ForgottenVote>,
    /// The log index of each shard's committed membership in the previous step.
    seen_memberships: BTreeMap<ShardId, Option<u64>>,
}

/// The second step of [`FaultKind::DamagedLastFrame`].
struct PendingFrameDamage {
    due_at: u64,
    victim: u64,
    /// The nodes that crashed in the first step, and so lack the victim's last entries.
    lagging_nodes: BTreeSet<u64>,
    handle: FaultHandle,
}

/// A fault to undo.
#[derive(Clone, Copy, Debug)]
enum Repair {
    NodeLinks,
    DiskStall(u64),
    DiskFull(u64),
    SlowApply(u64),
    PaymentProviderLink,
}

impl Nemesis {
    pub(crate) fn new(rng: SimRng) -> Nemesis {
        let next_fault_at = 1_500 + rng.below(1_000);
        Nemesis {
            rng,
            next_fault_at,
            scheduled_repairs: Vec::new(),
            skewed_node: None,
            damaged_node: None,
            pending_frame_damage: None,
            forgotten_vote: None,
            seen_memberships: BTreeMap::new(),
        }
    }

    /// Applies the repairs that are due and injects a fault if one is due.
    pub(crate) fn step(&mut self, sim: &mut Simulation) {
        let now = sim.clock.now_ms();
        let due_repairs =
            self.scheduled_repairs.extract_if(.., |(due_at, _)| *due_at <= now).collect::<Vec<_>>();
        due_repairs.into_iter().for_each(|(_, repair)| self.repair(sim, repair));
        if sim.plan.upgrade_at_ms == Some(now) {
            sim.timeline.log(format_args!("upgrading node {LAST_UPGRADED_NODE}"));
            sim.timeline.increment("rolling upgrades");
            sim.slot(LAST_UPGRADED_NODE).machine.upgrade();
            self.crash(sim, LAST_UPGRADED_NODE, CrashKind::Kill);
        }
        if let Some(damage) = self.pending_frame_damage.take_if(|damage| damage.due_at <= now) {
            self.damage_last_frame(sim, &damage);
        }
        self.step_forgotten_vote(sim);
        self.inject_leader_fault(sim);
        if now >= self.next_fault_at {
            let fault = *self.rng.choose(&sim.plan.fault_kinds);
            self.inject(sim, fault, *self.rng.choose(&sim.node_ids()));
            self.next_fault_at = now + self.rng.in_range(sim.plan.fault_interval_ms.clone());
        }
        self.update_healthy_since(sim);
    }

    /// Heals all faults except wall-clock skew, and schedules stopped nodes to restart.
    pub(crate) fn heal_all(&mut self, sim: &mut Simulation) {
        sim.timeline.log(format_args!("healing faults"));
        sim.layout.borrow_mut().is_fault_phase = false;
        sim.network.heal_links();
        sim.network.reset_faulted_connections();
        self.repair(sim, Repair::PaymentProviderLink);
        sim.event_receiver.set_faulty(false);
        sim.machine_env.joint_consensus_crash_trigger.set(None);
        let now = sim.clock.now_ms();
        for slot in &mut sim.slots {
            slot.is_disk_full = false;
            slot.machine.disk.set_capacity(None);
            slot.machine.disk.fail_sync_after(u64::MAX);
            if matches!(slot.machine.state(), Some(NodeState::Stopping)) {
                // A graceful shutdown can last as long as a request. Kill the node instead, because the test
                // requires all nodes to serve again soon after healing.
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
            slot.machine.timing.stop_delaying_applies();
        }
        self.scheduled_repairs.clear();
        self.pending_frame_damage = None;
        self.forgotten_vote = None;
    }

    /// Cuts the power of all nodes, lets `millis` pass for every wall clock, and schedules the restarts.
    pub(crate) fn skip_time(&mut self, sim: &mut Simulation, millis: u64) {
        sim.timeline.log(format_args!("all nodes are down for {millis} ms"));
        let now = sim.clock.now_ms();
        for slot in &mut sim.slots {
            slot.machine.crash(CrashKind::PowerLoss(self.rng.next_u64()));
            slot.start_at = Some(now + self.rng.in_range(20..=500));
            // After a full outage, each shard's replicated clock resumes from the nodes' wall clocks. Remove
            // any skew, which could keep the shard's clock behind.
            slot.machine.timing.reset_wall_clock();
        }
        sim.clock.skip_wall_time(millis);
        if let Some(provider) = &sim.payment_provider {
            // No network holds a request until the provider has forgotten its idempotency key.
            for request in provider.network_link().lose_requests() {
                sim.timeline.log(format_args!("lost in the outage: {request}"));
            }
            provider.skip_time(millis);
        }
        self.next_fault_at = now + self.rng.in_range(1_000..=2_500);
    }

    fn update_healthy_since(&self, sim: &Simulation) {
        let are_all_serving = sim.slots.iter().all(|slot| slot.machine.is_serving());
        let expiry = &mut sim.checker.borrow_mut().expiry_check;
        let is_healthy = self.scheduled_repairs.is_empty() && are_all_serving;
        expiry.healthy_since =
            if is_healthy { expiry.healthy_since.or(Some(sim.clock.now_ms())) } else { None };
    }

    fn repair(&mut self, sim: &mut Simulation, repair: Repair) {
        sim.timeline.log(format_args!("repaired: {repair:?}"));
        match repair {
            Repair::NodeLinks => sim.network.heal_links(),
            Repair::PaymentProviderLink => self.set_provider_conditions(sim, ProviderLinkConditions::HEALTHY),
            Repair::DiskStall(node) => sim.slot(node).machine.timing.unstall_disk(),
            Repair::SlowApply(node) => sim.slot(node).machine.timing.stop_delaying_applies(),
            Repair::DiskFull(node) => {
                let slot = sim.slot(node);
                (slot.is_disk_full, slot.disk_full_fault) = (false, None);
                slot.machine.disk.set_capacity(None);
            }
        }
    }

    fn set_provider_conditions(&self, sim: &Simulation, conditions: ProviderLinkConditions) {
        if let Some(provider) = &sim.payment_provider {
            provider.network_link().set_conditions(conditions);
        }
    }

    /// Resets the link to the payment provider, applies `degrade` to it, and schedules the repair.
    fn degrade_provider_link(
        &mut self,
        sim: &Simulation,
        handle: FaultHandle,
        degrade: impl FnOnce(&mut ProviderLinkConditions),
    ) {
        let mut conditions =
            ProviderLinkConditions { fault: Some(handle), ..ProviderLinkConditions::HEALTHY };
        degrade(&mut conditions);
        self.set_provider_conditions(sim, conditions);
        self.schedule_repair(sim, 500, 6_000, Repair::PaymentProviderLink);
    }

    fn schedule_repair(&mut self, sim: &Simulation, min_ms: u64, max_ms: u64, repair: Repair) {
        let due_at = sim.clock.now_ms() + self.rng.in_range(min_ms..=max_ms * sim.plan.fault_duration_factor);
        self.scheduled_repairs.push((due_at, repair));
    }

    fn inject_leader_fault(&mut self, sim: &mut Simulation) {
        let Some((shard, request)) = sim.layout.borrow_mut().leader_fault.take() else { return };
        let leads = |&node: &u64| sim.raft_status(node, shard).is_some_and(|status| status.is_leader);
        let Some(leader) = sim.node_ids().into_iter().find(leads) else { return };

        match request {
            LeaderFault::Outage => {
                let fault = *self.rng.choose(&[FaultKind::Kill, FaultKind::Restart, FaultKind::ProcessPause]);
                self.inject(sim, fault, leader);
            }
            LeaderFault::RestartAllBut(spared) => {
                self.inject(sim, FaultKind::ProcessPause, spared);
                for node in sim.node_ids().into_iter().filter(|&node| node != spared) {
                    sim.slot(node).start_at = Some(sim.clock.now_ms() + self.rng.in_range(20..=200));
                    self.inject(sim, FaultKind::Kill, node);
                }
            }
            LeaderFault::SlowApply => self.inject(sim, FaultKind::SlowApply, leader),
        }
    }

    fn inject(&mut self, sim: &mut Simulation, fault: FaultKind, node: u64) {
        let handle = sim.fault_stats.record_injected(fault.name());
        sim.checker.borrow_mut().expiry_check.healthy_since = None;
        sim.timeline.log(format_args!("injecting {fault:?}, node {node}"));
        let faulty_node = sim.layout.borrow().faulty_node.unwrap_or(node);

        match fault {
            FaultKind::Kill => {
                if self.crash(sim, node, CrashKind::Kill) {
                    handle.mark_effective();
                }
            }
            FaultKind::PowerLoss if self.rng.percent_chance(50) => {
                let seed = self.rng.next_u64();
                if self.crash(sim, node, CrashKind::PowerLoss(seed)) {
                    handle.mark_effective();
                }
            }
            FaultKind::PowerLoss => {
                let (seed, disk_op_count) = (self.rng.next_u64(), self.rng.below(40));
                sim.slot(node).schedule_crash(CrashKind::PowerLoss(seed), handle, disk_op_count);
            }
            FaultKind::KillBeforeDiskOp => {
                let disk_op_count = self.rng.below(40);
                sim.slot(node).schedule_crash(CrashKind::Kill, handle, disk_op_count);
            }
            FaultKind::KillBeforeSend => {
                let send_count = self.rng.below(60);
                let slot = sim.slot(node);
                slot.machine.liveness().crash_after_sends(send_count);
                slot.send_crash_fault = Some(handle);
            }
            FaultKind::KillInJointConsensus => {
                sim.machine_env.joint_consensus_crash_trigger.set(Some(handle))
            }
            FaultKind::CrashSeveral => self.crash_several(sim, node, &handle),
            FaultKind::Restart => {
                if sim.slot(node).machine.process().is_some_and(SimProcess::shut_down) {
                    handle.mark_effective();
                }
            }
            FaultKind::ProcessPause => {
                let until =
                    sim.clock.now_ms() + self.rng.in_range(100..=4_000 * sim.plan.fault_duration_factor);
                sim.slot(node).machine.pause(until, handle);
            }
            FaultKind::Partition => {
                let minority = self.random_minority(sim, node);
                self.cut_links(sim, &handle, |from, to| minority.contains(&from) != minority.contains(&to));
            }
            FaultKind::OneWayPartition => {
                let blocks_outbound = self.rng.percent_chance(50);
                let minority = self.random_minority(sim, node);
                self.cut_links(sim, &handle, |from, to| {
                    minority.contains(&from) == blocks_outbound && minority.contains(&to) != blocks_outbound
                });
            }
            FaultKind::BridgePartition => self.cut_links(sim, &handle, |from, to| from != node && to != node),
            FaultKind::NetworkDelay => {
                let max_ms = self.rng.in_range(5..=200);
                self.record_max_delay(sim, max_ms);
                self.degrade_links(sim, node, |conditions| {
                    (conditions.latency_range_ms, conditions.delay_fault) =
                        ((1, max_ms), Some(handle.clone()));
                });
            }
            FaultKind::PacketLoss => {
                let percent = self.rng.in_range(2..=30);
                self.record_max_delay(sim, RETRANSMIT_DELAY_MS.1);
                self.degrade_links(sim, node, |conditions| {
                    (conditions.loss_percent, conditions.loss_fault) = (percent, Some(handle.clone()));
                });
            }
            FaultKind::ConnectionReset => {
                if sim.network.break_connections(node) {
                    handle.mark_effective();
                }
            }
            FaultKind::DiskStall => {
                let max_ms = self.rng.in_range(500..=5_000);
                sim.slot(node).machine.timing.stall_disk((max_ms / 2, max_ms), handle);
                self.schedule_repair(sim, 500, 5_000, Repair::DiskStall(node));
            }
            FaultKind::SyncFailure => {
                let sync_count = self.rng.below(20);
                let slot = sim.slot(node);
                slot.may_exit = true;
                slot.sync_fault = Some((slot.machine.disk.failed_sync_count(), handle));
                slot.machine.disk.fail_sync_after(sync_count);
            }
            FaultKind::DiskFull => {
                let slot = sim.slot(node);
                (slot.may_exit, slot.is_disk_full) = (true, true);
                let disk = slot.machine.disk.clone();
                slot.disk_full_fault = Some((disk.refused_write_count(), handle));
                disk.set_capacity(Some(self.nearly_full_capacity(&disk)));
                self.schedule_repair(sim, 500, 4_000, Repair::DiskFull(node));
            }
            FaultKind::FileDamage => {
                let node = *self.damaged_node.get_or_insert(faulty_node);
                self.damage_file(sim, node, &handle);
            }
            FaultKind::DamagedLastFrame => {
                let victim = *self.damaged_node.get_or_insert(faulty_node);
                self.prepare_frame_damage(sim, victim, handle);
            }
            FaultKind::SlowApply => {
                let delay_ms = self.rng.in_range(50..=1_000);
                sim.slot(node).machine.timing.delay_applies(delay_ms, handle);
                self.schedule_repair(sim, 500, 4_000, Repair::SlowApply(node));
            }
            FaultKind::WallClockSkew => {
                let offset =
                    *self.rng.choose(&[-24 * HOUR_MS, -HOUR_MS, HOUR_MS, 24 * HOUR_MS, -30_000, 30_000, 0]);
                // Skew only one node per run, because the cluster cannot detect two wrong clocks that agree.
                // That could happen even if two nodes were skewed one after the other: a message with the
                // first node's wrong time may still be in flight.
                let node = *self.skewed_node.get_or_insert(faulty_node);
                let timing = &sim.slot(node).machine.timing;
                match offset {
                    0 => timing.reset_wall_clock(),
                    offset => timing.skew_wall_clock(offset, handle),
                }
            }
            FaultKind::ProviderUnreachable => {
                self.degrade_provider_link(sim, handle, |link| link.is_unreachable = true)
            }
            FaultKind::ProviderDelay => {
                let max_ms = self.rng.in_range(500..=8_000);
                self.degrade_provider_link(sim, handle, |link| link.latency_range_ms = (5, max_ms));
            }
            FaultKind::ProviderLoss => {
                let percent = self.rng.in_range(5..=50);
                self.degrade_provider_link(sim, handle, |link| link.loss_percent = percent);
            }
        }
    }

    /// Makes the reservation expiry check tolerate message delays of up to `millis`.
    fn record_max_delay(&self, sim: &Simulation, millis: u64) {
        let max_delay = &mut sim.checker.borrow_mut().expiry_check.max_delay_ms;
        *max_delay = (*max_delay).max(millis);
    }

    /// Damages one of the node's files of archived orders or, if it has none, a file of stored events.
    fn damage_file(&self, sim: &mut Simulation, node: u64, handle: &FaultHandle) {
        let disk = sim.slot(node).machine.disk.clone();
        let files_in = |directory: &str| -> Vec<PathBuf> {
            let is_selected = |path: &PathBuf| path.starts_with(directory) && !disk.contents(path).is_empty();
            disk.file_paths().into_iter().filter(is_selected).collect()
        };
        let archive_files = Some(files_in("/data/archive")).filter(|files| !files.is_empty());
        let files = archive_files.unwrap_or_else(|| files_in("/data/journal"));
        if files.is_empty() {
            return;
        }
        let path = self.rng.choose(&files);
        let offset = self.rng.below(disk.contents(path).len() as u64);
        sim.timeline.log(format_args!("damaging {} on node {node} at offset {offset}", path.display()));
        let offset = usize::try_from(offset).expect("the offset fits in usize");
        if self.rng.percent_chance(70) {
            disk.flip_bit(path, offset, 0);
        } else {
            disk.truncate(path, offset);
        }
        handle.mark_effective();
    }

    /// Crashes a minority without `victim`, so that the next entries need the victim for their quorum.
    fn prepare_frame_damage(&mut self, sim: &mut Simulation, victim: u64, handle: FaultHandle) {
        let mut others = sim.node_ids();
        others.retain(|&node| node != victim);
        self.rng.shuffle(&mut others);
        let lagging_nodes = BTreeSet::from_iter(others.iter().copied().take(others.len() / 2));

        let due_at = sim.clock.now_ms() + self.rng.in_range(20..=600);
        for &node in &lagging_nodes {
            let slot = sim.slot(node);
            slot.machine.crash(CrashKind::Kill);
            slot.start_at = Some(due_at + self.rng.in_range(20..=200));
        }
        self.pending_frame_damage = Some(PendingFrameDamage { due_at, victim, lagging_nodes, handle });
    }

    fn damage_last_frame(&mut self, sim: &mut Simulation, damage: &PendingFrameDamage) {
        let now = sim.clock.now_ms();
        let PendingFrameDamage { victim, lagging_nodes, handle, .. } = damage;
        // A leader that survives still counts the victim's lost acknowledgements, or may have been deposed by its
        // lost vote.
        let crashes_others = self.rng.percent_chance(70);
        for node in sim.node_ids().into_iter().filter(|node| !lagging_nodes.contains(node)) {
            if node != *victim && crashes_others {
                let slot = sim.slot(node);
                slot.machine.crash(CrashKind::Kill);
                slot.start_at = Some(now + self.rng.in_range(1_000..=2_500));
            }
        }

        if damaged_frame::crash_and_damage(sim, *victim, now + self.rng.in_range(20..=200), &self.rng) {
            handle.mark_effective();
        }
    }

    /// In a run with a faulty node, damages its last frame in each joint membership that suits [`ForgottenVote`].
    fn step_forgotten_vote(&mut self, sim: &mut Simulation) {
        if let Some(mut fault) = self.forgotten_vote.take() {
            self.forgotten_vote = fault.step(sim, &self.rng).then_some(fault);
            return;
        }

        let Some(victim) = sim.layout.borrow().faulty_node else { return };

        for shard in (0..sim.plan.shard_count).map(ShardId) {
            let index = sim.checker.borrow().membership_check.members(shard).log_index;
            if self.seen_memberships.insert(shard, index) == Some(index) || self.forgotten_vote.is_some() {
                continue;
            }

            self.forgotten_vote = ForgottenVote::begin(sim, shard, victim, &self.rng);
            if self.forgotten_vote.is_some() {
                let due_at = sim.clock.now_ms() + forgotten_vote::DURATION_MS;
                self.scheduled_repairs.push((due_at, Repair::NodeLinks));
                self.next_fault_at = self.next_fault_at.max(due_at);
            }
        }
    }

    fn nearly_full_capacity(&self, disk: &SimDisk) -> usize {
        let bytes: usize = disk.file_paths().iter().map(|path| disk.contents(path).len()).sum();
        bytes + usize::try_from(self.rng.below(100_000)).expect("the margin fits in usize")
    }

    /// Crashes a node now and schedules its restart. Returns whether it was up.
    fn crash(&mut self, sim: &mut Simulation, node: u64, kind: CrashKind) -> bool {
        let start_at = sim.clock.now_ms() + self.rng.in_range(20..=3_000 * sim.plan.fault_duration_factor);
        let slot = sim.slot(node);
        slot.start_at.get_or_insert(start_at);
        slot.machine.crash(kind)
    }

    /// Returns a random minority that includes `node`. With five or more nodes it can have several members,
    /// so that a partition can cut off a leader together with some of its followers.
    fn random_minority(&self, sim: &Simulation, node: u64) -> BTreeSet<u64> {
        let nodes = &sim.node_ids();
        let minority = (1..nodes.len() / 2).map(|_| *self.rng.choose(nodes)).chain([node]).collect();
        sim.timeline.log(format_args!("minority: {minority:?}"));
        minority
    }

    fn crash_several(&mut self, sim: &mut Simulation, spared_node: u64, handle: &FaultHandle) {
        let crashes_all = self.rng.percent_chance(50);
        let is_power_loss = self.rng.percent_chance(50);
        let mut crash_count = 0;
        let spared = self.random_minority(sim, spared_node);
        for node in sim.node_ids().into_iter().filter(|node| crashes_all || !spared.contains(node)) {
            let seed = self.rng.next_u64();
            let kind = if is_power_loss { CrashKind::PowerLoss(seed) } else { CrashKind::Kill };
            crash_count += u32::from(self.crash(sim, node, kind));
        }
        if crash_count >= 2 {
            handle.mark_effective();
        }
    }

    fn cut_links(&mut self, sim: &Simulation, handle: &FaultHandle, should_cut: impl Fn(u64, u64) -> bool) {
        for (from, to) in ordered_node_pairs(&sim.node_ids()).filter(|&(from, to)| should_cut(from, to)) {
            sim.network.update_link(from, to, |conditions| conditions.partition_fault = Some(handle.clone()));
        }
        self.schedule_repair(sim, 200, 6_000, Repair::NodeLinks);
    }

    fn degrade_links(&mut self, sim: &Simulation, node: u64, update: impl Fn(&mut network::LinkConditions)) {
        let affects_all_links = self.rng.percent_chance(40);
        for (from, to) in ordered_node_pairs(&sim.node_ids())
            .filter(|&(from, to)| affects_all_links || from == node || to == node)
        {
            sim.network.update_link(from, to, &update);
        }
        self.schedule_repair(sim, 500, 6_000, Repair::NodeLinks);
    }
}

pub(super) fn ordered_node_pairs(nodes: &[u64]) -> impl Iterator<Item = (u64, u64)> {
    nodes.iter().flat_map(|&from| nodes.iter().map(move |&to| (from, to))).filter(|(from, to)| from != to)
}
