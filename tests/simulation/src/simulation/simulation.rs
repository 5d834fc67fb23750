//! Builds a simulation from a seed and advances it.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use engine::ShardId;
use node::{AbsentVoters, ClusterChange, Config, Eviction, JournalRetention, RaftGroupStatus};
use raft::disk::SimDisk;

use super::damaged_frame::DamagedFrame;
use super::plan::RunPlan;
use super::resource_limits::ResourceLimits;
use super::restore;
use super::scaling_plan::{RunFocus, ScalePlan};
use crate::clients::{AccessSale, CartSale, ClientDriver, ClientEnv, LaneSale, SimCatalog};
use crate::clock::SimClock;
use crate::cluster_layout::{ClusterLayout, MachineRequest};
use crate::event_receiver::SimEventReceiver;
use crate::fault_stats::{FaultHandle, FaultStats};
use crate::invariant_checks::{InvariantChecker, OpHistory, duplicate_charges};
use crate::machine::{
    ClientLink, ClientNetwork, CrashKind, CrashPoint, LiveProcesses, MachineEnv, MachineTiming, NodeState,
    SimMachine, SimProcess,
};
use crate::network::{DataDelivery, SimNetwork};
use crate::payment_provider::SimPaymentProvider;
use crate::randomness_beacon::SimRandomnessBeacon;
use crate::rng::SimRng;
use crate::timeline::RunTimeline;
use crate::watchdog::{self, Watchdog};

const DUPLICATE_CHARGE_CHECK_INTERVAL_MS: u64 = 100;
const ACCEPT_LOSS_INTERVAL_MS: u64 = 500;
const ALERT_INTERVAL_MS: u64 = 500;
const LIMITED_OUTAGE_PERCENT: u64 = 75;

/// A machine with its pending faults and restart time.
pub(crate) struct NodeSlot {
    pub(crate) machine: SimMachine,
    /// The kind of crash to apply when a scheduled crash occurs.
    pub(crate) crash_kind: CrashKind,
    /// Whether an injected disk fault makes it acceptable for this process to exit or fail to start.
    pub(crate) may_exit: bool,
    pub(crate) is_disk_full: bool,
    /// The fault that crashes the process before a disk operation, if one is scheduled.
    pub(crate) disk_crash_fault: Option<FaultHandle>,
    /// The fault that crashes the process before a network send, if one is scheduled.
    pub(crate) send_crash_fault: Option<FaultHandle>,
    /// The pending fsync failure, and the disk's count of failed syncs when it was injected.
    pub(crate) sync_fault: Option<(u64, FaultHandle)>,
    /// The pending disk-full fault, and the disk's count of refused writes when it was injected.
    pub(crate) disk_full_fault: Option<(u64, FaultHandle)>,
    /// Damage to the log that no process has recovered from yet.
    pub(crate) damaged_frame: Option<DamagedFrame>,
    /// The disk that the machine had before its current one, with any damage to its log.
    former_disk: Option<(SimDisk, Option<DamagedFrame>)>,
    /// The simulated time, in milliseconds, at which the process starts next.
    pub(crate) start_at: Option<u64>,
}

impl NodeSlot {
    /// Creates a machine with an empty disk, which starts in the next step.
    fn new(config: Config, rng: &SimRng, env: MachineEnv) -> NodeSlot {
        let timing = MachineTiming::new(rng.fork(&format!("pace {}", config.node)));
        NodeSlot {
            machine: SimMachine::new(config, timing, env),
            crash_kind: CrashKind::Kill,
            may_exit: false,
            is_disk_full: false,
            disk_crash_fault: None,
            send_crash_fault: None,
            sync_fault: None,
            disk_full_fault: None,
            damaged_frame: None,
            former_disk: None,
            start_at: Some(0),
        }
    }

    /// Schedules a crash after `disk_ops` more disk operations.
    pub(super) fn schedule_crash(&mut self, kind: CrashKind, handle: FaultHandle, disk_ops: u64) {
        if self.machine.is_up() {
            (self.crash_kind, self.disk_crash_fault) = (kind, Some(handle));
            self.machine.disk.cut_power_after(disk_ops);
        }
    }

    /// Records that an injected disk fault took effect, if the disk's failure count has risen since the
    /// injection.
    fn record_disk_faults(&self) {
        let disk = &self.machine.disk;
        let sync_fault = self.sync_fault.iter().filter(|(before, _)| disk.failed_sync_count() > *before);
        let disk_full_fault =
            self.disk_full_fault.iter().filter(|(before, _)| disk.refused_write_count() > *before);
        sync_fault.chain(disk_full_fault).for_each(|(_, fault)| fault.mark_effective());
    }

    /// Records that the injected fault behind this crash took effect.
    fn record_crash(&self, crash_point: CrashPoint) {
        let fault = match crash_point {
            CrashPoint::Disk => &self.disk_crash_fault,
            CrashPoint::Network => &self.send_crash_fault,
        };
        fault.iter().for_each(FaultHandle::mark_effective);
    }
}

/// Among the runs without access sales, the percentage with carts, quotas and access codes.
const CART_SALE_PERCENT: u64 = 35;

/// All simulated components of one run.
pub(crate) struct Simulation {
    pub(crate) plan: RunPlan,
    pub(crate) clock: SimClock,
    pub(crate) timeline: Rc<RunTimeline>,
    pub(crate) fault_stats: FaultStats,
    pub(crate) network: SimNetwork,
    pub(crate) checker: Rc<RefCell<InvariantChecker>>,
    pub(crate) op_history: Rc<OpHistory>,
    pub(crate) slots: Vec<NodeSlot>,
    /// The machines that never start again. They are kept because pending faults and repairs may still refer
    /// to them.
    retired_slots: Vec<NodeSlot>,
    /// Whether one of them failed while it was still a member.
    has_lost_node: bool,
    resource_limits: Option<ResourceLimits>,
    pub(crate) layout: Rc<RefCell<ClusterLayout>>,
    pub(crate) machine_env: MachineEnv,
    pub(crate) clients: ClientDriver,
    pub(crate) payment_provider: Option<Rc<SimPaymentProvider>>,
    /// The simulated service to which the cluster delivers its events.
    pub(crate) event_receiver: SimEventReceiver,
    randomness_beacon: Arc<SimRandomnessBeacon>,
    client_network: Rc<ClientNetwork>,
    watchdog: Watchdog,
    step_order_rng: SimRng,
    restart_rng: SimRng,
    scale_rng: SimRng,
}

impl Simulation {
    /// Builds the simulation for `seed`. If `is_verbose`, the timeline is printed during the run.
    pub(crate) fn new(seed: u64, node_count: u64, focus: Option<RunFocus>, is_verbose: bool) -> Simulation {
        let (rng, clock) = (SimRng::new(seed), SimClock::default());
        // Access lists, cluster scaling and the cluster's origin get their own random number generators, so
        // that their choices do not change the rest of the run.
        let (access_rng, scale_rng) = (SimRng::new(seed).fork("access"), SimRng::new(seed).fork("scale"));
        let scale_plan = ScalePlan::random(&scale_rng, node_count, focus);
        let plan = RunPlan::random(&rng.fork("plan"), node_count)
            .with_scale(scale_plan, &scale_rng)
            .with_replica_faults(&SimRng::new(seed).fork("replica faults"))
            .with_origin(&SimRng::new(seed).fork("origin"))
            .with_healing(&SimRng::new(seed).fork("healing"))
            .with_short_heartbeats(&SimRng::new(seed).fork("heartbeats"))
            .with_delayed_duplicates(&SimRng::new(seed).fork("duplicates"), focus);
        let timeline = Rc::new(RunTimeline::new(clock.clone(), is_verbose));
        let mut checker =
            InvariantChecker::new(clock.clone(), Rc::clone(&timeline), plan.shard_count, plan.event_receiver);
        if plan.event_retention < JournalRetention::default().max_age {
            checker.allow_event_expiry();
        }
        let (randomness_beacon, mut access_sales) =
            (SimRandomnessBeacon::random(access_rng.fork("beacon")), Vec::new());
        if plan.has_access_sales {
            checker.enable_access_checks(&randomness_beacon.signer);
            let sales = AccessSale::random_of_each_kind(
                &access_rng,
                plan.shard_count,
                plan.payment_provider.is_some(),
                &randomness_beacon,
            );
            access_sales.extend(sales.map(Rc::new));
        }
        let checker = Rc::new(RefCell::new(checker));
        let op_history = OpHistory::new(clock.clone(), Rc::clone(&timeline), Rc::clone(&checker));
        let network = SimNetwork::new(rng.fork("network"));
        let payment_provider = plan
            .payment_provider
            .as_ref()
            .map(|plan| SimPaymentProvider::new(clock.clone(), &rng.fork("bank"), plan));
        let client_network = ClientNetwork::new(clock.clone(), rng.fork("mail"));
        let event_receiver = SimEventReceiver::new(plan.event_receiver, rng.fork("receiver"));
        let machine_env = MachineEnv {
            clock: clock.clone(),
            network: network.clone(),
            processes: LiveProcesses::default(),
            checker: Rc::clone(&checker),
            payment_provider: payment_provider.clone(),
            event_receiver: event_receiver.clone(),
            randomness_beacon: randomness_beacon.client_for_node(),
            joint_consensus_crash_trigger: Rc::default(),
        };
        let mut layout = plan.initial_layout();
        if scale_plan.has_membership_changes && !plan.may_reduce_redundancy() {
            layout.faulty_node = Some(*scale_rng.choose(&layout.storage_nodes()));
        }
        let new_slot = |node| NodeSlot::new(plan.node_config(node, &layout), &rng, machine_env.clone());
        let slots = layout.nodes.iter().copied().map(new_slot).collect();
        let layout = Rc::new(RefCell::new(layout));
        let lane_sales = scale_plan
            .has_lanes
            .then(|| LaneSale::random(&scale_rng, plan.shard_count, payment_provider.is_some()));
        let cart_rng = SimRng::new(seed).fork("carts");
        // The checks of access lists do not model quotas.
        let cart_sale = (!plan.has_access_sales && cart_rng.percent_chance(CART_SALE_PERCENT))
            .then(|| CartSale::random(&cart_rng, plan.shard_count, payment_provider.is_some()));
        let client_env = ClientEnv {
            clock: clock.clone(),
            link: ClientLink(Rc::clone(&client_network)),
            history: Rc::clone(&op_history),
            checker: Rc::clone(&checker),
            timeline: Rc::clone(&timeline),
            catalog: SimCatalog::random(&rng.fork("shelf"), plan.shard_count, payment_provider.is_some()),
            access_sales,
            lane_sales: lane_sales.unwrap_or_default(),
            cart_sale,
            layout: Rc::clone(&layout),
            shard_count: plan.shard_count,
            event_consumer: plan.event_receiver.consumer_name(),
            payment_provider: payment_provider.clone(),
            known_orders: RefCell::default(),
            may_start_work: Cell::new(true),
        };
        let backup = plan
            .is_restored
            .then(|| restore::backup_batches(&client_env.catalog, plan.shard_count, plan.old_version));
        let clients = ClientDriver::new(client_env, plan.buyer_count, rng.fork("crowd"));
        if plan.is_restored || plan.upgrade_at_ms.is_some() {
            clients.resume_shards();
        }
        if plan.has_delayed_duplicates {
            clients.start_delayed_duplicates();
        }
        timeline.log(format_args!("seed {seed}: {plan:?}"));
        let watchdog = Watchdog::start();
        let (step_order_rng, restart_rng) = (rng.fork("order"), rng.fork("restarts"));
        let sim = Simulation {
            plan,
            clock,
            timeline,
            fault_stats: FaultStats::default(),
            network,
            checker,
            op_history,
            slots,
            retired_slots: Vec::new(),
            has_lost_node: false,
            resource_limits: None,
            layout,
            machine_env,
            clients,
            payment_provider,
            event_receiver,
            randomness_beacon,
            client_network,
            watchdog,
            step_order_rng,
            restart_rng,
            scale_rng,
        };
        backup.into_iter().for_each(|batches| restore::restore(&sim, batches));
        sim
    }

    /// Returns whether no invariant has been violated so far. A run stops at its first violation, because
    /// later events only obscure the cause.
    pub(crate) fn is_passing(&self) -> bool {
        self.checker.borrow().violations().is_empty()
    }

    pub(crate) fn slot(&mut self, node: u64) -> &mut NodeSlot {
        let mut slots = self.slots.iter_mut().chain(&mut self.retired_slots);
        slots.find(|slot| slot.machine.node_id == node).expect("every node has a slot")
    }

    /// Returns the nodes that have a machine, including those that are joining or leaving.
    pub(crate) fn node_ids(&self) -> Vec<u64> {
        self.slots.iter().map(|slot| slot.machine.node_id).collect()
    }

    /// Returns `None` unless `node` is up and has a replica of `shard`.
    pub(super) fn raft_status(&self, node: u64, shard: ShardId) -> Option<RaftGroupStatus> {
        let process = self.slots.iter().find(|slot| slot.machine.node_id == node)?.machine.process()?;
        let NodeState::Up(node) = process.state() else { return None };
        node.replicas.raft_group_statuses().find_map(|(id, status)| (id == shard).then_some(status))
    }

    pub(crate) fn report_violation(&self, violation: String) {
        self.checker.borrow_mut().report_violation(violation);
    }

    /// Advances time by one millisecond.
    pub(crate) fn tick(&mut self) {
        self.clock.advance_one_ms();
        self.watchdog.record_simulated_millisecond();
        let now = self.clock.now_ms();
        for DataDelivery { from, to, bytes, is_stale } in self.network.advance(now) {
            self.timeline.hash_numbers(&[3, from, to, bytes as u64]);
            self.timeline
                .increment_by("bytes from replaced connections", if is_stale { bytes as u64 } else { 0 });
        }
        let machines: Vec<&SimMachine> = self.slots.iter().map(|slot| &slot.machine).collect();
        self.client_network.deliver(&machines);
        let mut step_order: Vec<usize> = (0..self.slots.len()).collect();
        self.step_order_rng.shuffle(&mut step_order);
        for index in step_order {
            self.slots[index].machine.step();
            self.supervise(index);
        }
        self.event_receiver
            .step()
            .iter()
            .for_each(|delivery| self.checker.borrow_mut().on_delivery(delivery));
        self.randomness_beacon.advance_time(self.clock.wall_ms(), &self.timeline);
        self.clients.step();
        self.update_machines();
        self.resource_limits = self.resource_limits.take().and_then(|limits| limits.step(self));
        if self.has_lost_node && now.is_multiple_of(ACCEPT_LOSS_INTERVAL_MS) {
            self.accept_loss();
        }
        if now.is_multiple_of(ALERT_INTERVAL_MS) && !self.layout.borrow().is_fault_phase {
            self.unblock_damaged_node();
        }
        if let Some(provider) = &self.payment_provider {
            provider.step();
            if now.is_multiple_of(DUPLICATE_CHARGE_CHECK_INTERVAL_MS) {
                self.checker.borrow_mut().report_violations(duplicate_charges(&provider.ledger()));
            }
        }
        for panic in watchdog::take_panics() {
            self.report_violation(format!("panic: {panic}"));
        }
    }

    /// Cleans up the machine's process if it has ended, and starts a new one when that is due.
    fn supervise(&mut self, index: usize) {
        let (now, restart_delay) = (self.clock.now_ms(), self.restart_rng.in_range(20..=2_500));
        let slot = &mut self.slots[index];
        let node = slot.machine.node_id;
        let report = |violation| self.checker.borrow_mut().report_violation(violation);
        slot.record_disk_faults();
        if slot.machine.has_crashed() {
            let (cause, crash_point) =
                (slot.machine.liveness().termination_cause(), slot.machine.liveness().crash_point());
            crash_point.into_iter().for_each(|crash| slot.record_crash(crash));
            self.timeline.log(format_args!("node {node} is down: {cause} ({:?})", slot.crash_kind));
            if crash_point.is_none() && !slot.may_exit {
                report(format!("node {node} exited unexpectedly: {cause}"));
            }
            slot.machine.crash(slot.crash_kind);
            slot.start_at.get_or_insert(now + restart_delay);
        }
        let eviction = slot.machine.process().and_then(SimProcess::eviction).cloned();
        if let Some(Eviction { reason, loss, .. }) = &eviction
            && slot.machine.process().is_some_and(SimProcess::shut_down)
        {
            self.timeline.log(format_args!("node {node} was evicted: {reason}"));
            let mut layout = self.layout.borrow_mut();
            // The leader may act on an application just after the old disk has returned, and the operator has seen the
            // node healed.
            if loss.is_some() {
                layout.rejoining_nodes.insert(node);
            }

            let is_expected = if loss.is_some() { &layout.rejoined_nodes } else { &layout.leaving_nodes };
            if !is_expected.contains(&node) {
                report(format!("membership (I19): node {node} was evicted without a request: {reason}"));
            }
        }
        match slot.machine.state() {
            Some(NodeState::Admitted) => {
                self.timeline.log(format_args!("node {node} is admitted with a new directory"));
                self.timeline.increment("directories admitted");
                self.layout.borrow_mut().rejoined_nodes.insert(node);
                self.layout.borrow_mut().empty_nodes.remove(&node);
                slot.machine.crash(CrashKind::Kill);
                slot.damaged_frame = None;
                slot.start_at = Some(now);
            }
            Some(NodeState::Stopped) if eviction.is_some_and(|eviction| eviction.loss.is_none()) => {
                self.layout.borrow_mut().machine_requests.push(MachineRequest::Stop(node));
            }
            Some(NodeState::Failed(reason)) => {
                self.timeline.log(format_args!("node {node} failed to start: {reason}"));
                slot.machine.crash(CrashKind::Kill);
                slot.start_at = Some(now + restart_delay);

                // A node is right to refuse its log if it can tell that the frame was synced, for example because it
                // has since deleted the segments that the frame made obsolete. The run goes on with the log intact.
                if let Some(frame) = slot.damaged_frame.take_if(|_| reason.contains("replace this node")) {
                    self.timeline.increment("damaged last frames that prevented a start");
                    frame.repair(&slot.machine.disk);
                    slot.start_at = Some(now);
                } else if !slot.may_exit {
                    report(format!("node {node} failed to start: {reason}"));
                }
            }
            Some(NodeState::Up(_)) => slot.damaged_frame = None,
            Some(NodeState::Stopped) => {
                self.timeline.log(format_args!("node {node} shut down gracefully"));
                slot.machine.crash(CrashKind::Kill);
                slot.start_at.get_or_insert(now + restart_delay);
            }
            _ => {}
        }
        if slot.start_at.is_some_and(|start_at| start_at <= now) && !slot.machine.is_up() {
            self.start_node(index);
        }
    }

    /// Starts and retires machines as requested in the layout's `machine_requests`.
    fn update_machines(&mut self) {
        let requests = std::mem::take(&mut self.layout.borrow_mut().machine_requests);
        for request in requests {
            match request {
                MachineRequest::Start(node, configured_layout) => {
                    let config = self.plan.node_config(node, &configured_layout);
                    self.slots.push(NodeSlot::new(config, &self.scale_rng, self.machine_env.clone()));
                }
                MachineRequest::Stop(node) => self.retire(node, CrashKind::Kill),
                MachineRequest::FailPermanently(node) => {
                    self.has_lost_node = true;
                    self.retire(node, CrashKind::PowerLoss(0));
                }
                MachineRequest::Wipe(node) => self.swap_disk(node, SimDisk::new(), None),
                MachineRequest::ReturnDisk(node) => {
                    let (disk, damage) =
                        self.slot(node).former_disk.take().expect("the node was wiped before");
                    self.swap_disk(node, disk, damage);
                }
                MachineRequest::Outage(node, millis) => {
                    self.take_down(node, millis);
                    if self.resource_limits.is_none() && self.scale_rng.percent_chance(LIMITED_OUTAGE_PERCENT)
                    {
                        self.resource_limits = ResourceLimits::start(self, node, millis, &self.scale_rng);
                    }
                }
            }
        }
    }

    fn swap_disk(&mut self, node: u64, disk: SimDisk, damage: Option<DamagedFrame>) {
        self.timeline.log(format_args!("node {node} gets another disk"));
        self.has_lost_node = true;
        self.take_down(node, self.scale_rng.in_range(1..=500));

        let slot = self.slot(node);
        let former_damage = std::mem::replace(&mut slot.damaged_frame, damage);
        slot.former_disk = Some((slot.machine.swap_disk(disk), former_damage));
    }

    fn take_down(&mut self, node: u64, millis: u64) {
        let start_at = self.clock.now_ms() + millis;
        // After a power loss, the peers keep their connections, and messages stay in flight.
        let is_power_loss = self.scale_rng.percent_chance(50);
        let kind =
            if is_power_loss { CrashKind::PowerLoss(self.scale_rng.next_u64()) } else { CrashKind::Kill };

        let slot = self.slot(node);
        slot.machine.crash(kind);
        slot.start_at = Some(start_at);
    }

    /// Does what an operator must do if a replica in doubt waits for a lost node. Nothing acknowledged is lost, because
    /// on every node but the faulty one, a dropped frame was only torn.
    fn accept_loss(&self) {
        let is_in_doubt = |process: &&SimProcess| matches!(process.state(), NodeState::Up(node) if node.replicas.in_doubt_count() > 0);
        let faulty_node = self.layout.borrow().faulty_node;
        let machines = self
            .slots
            .iter()
            .map(|slot| &slot.machine)
            .filter(|machine| Some(machine.node_id) != faulty_node);

        for process in machines.filter_map(SimMachine::process).filter(is_in_doubt) {
            self.timeline.increment("requests to accept a loss");
            process.spawn_job(|node| async move {
                node.cluster_view.replicas_in_doubt(AbsentVoters::AcceptLoss).await;
            });
        }
    }

    /// The cluster starts no cure during the operator's own change, which may need the damaged node. The operator must
    /// then act on what the cluster reports.
    fn unblock_damaged_node(&mut self) {
        let Some(slot) = self.slots.iter().find(|slot| slot.damaged_frame.is_some()) else { return };
        let damaged = slot.machine.node_id;
        let mut processes = self.slots.iter().filter_map(|slot| slot.machine.process());
        let report = processes.find_map(|process| {
            let NodeState::Up(node) = process.state() else { return None };
            Some((process, node.membership.healing_state().obstacles.remove(&damaged)?))
        });
        let Some((leader, obstacle)) = report else { return };

        if obstacle.ends_with(&format!("so run `flashsale cluster rejoin {damaged}`")) {
            self.timeline.increment("rejoins requested on the cluster's advice");
            self.layout.borrow_mut().rejoining_nodes.insert(damaged);
            leader.spawn_job(move |node| async move {
                // After a refusal, the advice is given again.
                drop(node.membership.change_cluster(&ClusterChange::Rejoin { node: damaged }, false).await);
            });
        } else if obstacle.contains("is still replacing") && !slot.machine.is_serving() {
            // The advice is to abort, but the replaced node may be lost for good. The run goes on with the log intact.
            self.timeline.increment("damaged last frames that blocked a replacement");
            let now = self.clock.now_ms();
            let slot = self.slot(damaged);
            slot.machine.crash(CrashKind::Kill);
            slot.damaged_frame.take().expect("the slot was chosen for it").repair(&slot.machine.disk);
            slot.start_at = Some(now);
        }
    }

    fn retire(&mut self, node: u64, kind: CrashKind) {
        let Some(index) = self.slots.iter().position(|slot| slot.machine.node_id == node) else { return };
        self.timeline.log(format_args!("node {node} is permanently down ({kind:?})"));
        let mut slot = self.slots.remove(index);
        slot.machine.crash(kind);
        self.retired_slots.push(slot);
        self.layout.borrow_mut().remove_node(node);
        // The node may have been a leader, so its loss can delay the expiry of reservations. Expiry times are
        // checked only during a fault-free period, so restart that period now.
        if let Some(healthy_since) = &mut self.checker.borrow_mut().expiry_check.healthy_since {
            *healthy_since = self.clock.now_ms();
        }
    }

    fn start_node(&mut self, index: usize) {
        let slot = &mut self.slots[index];
        self.timeline.log(format_args!("node {} is starting", slot.machine.node_id));
        self.timeline.increment("node starts");
        // Faults scheduled for the previous process do not carry over, but a full disk stays full.
        (slot.crash_kind, slot.start_at, slot.may_exit) = (CrashKind::Kill, None, slot.is_disk_full);
        (slot.disk_crash_fault, slot.send_crash_fault, slot.sync_fault) = (None, None, None);
        slot.machine.disk.fail_sync_after(u64::MAX);
        slot.machine.start();
    }
}
