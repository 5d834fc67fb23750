//! The parameters of one simulation run, chosen from its seed: sizes and the enabled kinds of fault.
//!
//! Each run enables only a few kinds of fault (swarm testing). That reaches states which a run with every
//! kind enabled never reaches.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use engine::{INITIAL_STATE_MACHINE_VERSION, MAX_STATE_MACHINE_VERSION, OLDEST_SERVED_VERSION};
use node::{Config, JournalRetention, NodeAttributes, RaftTiming, Role};

use super::scaling_plan::{RunFocus, ScalePlan};
use crate::cluster_layout::ClusterLayout;
use crate::event_receiver::EventReceiverSettings;
use crate::network::peer_address;
use crate::payment_provider::PaymentProviderPlan;
use crate::rng::SimRng;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    /// `kill -9` of a node between two steps of the simulation.
    Kill,
    /// `kill -9` just before an upcoming write, sync or rename.
    KillBeforeDiskOp,
    /// `kill -9` just before an upcoming message or response.
    KillBeforeSend,
    /// `kill -9` of the next leader that commits a Raft joint membership, before it sends the final one.
    KillInJointConsensus,
    /// A machine loses power, immediately or before an upcoming disk operation.
    PowerLoss,
    /// A majority of the nodes, or all of them, crash at the same time.
    CrashSeveral,
    /// A node shuts down gracefully and restarts.
    Restart,
    ProcessPause,
    /// A minority is partitioned from the other nodes.
    Partition,
    /// A minority is partitioned in one direction only.
    OneWayPartition,
    /// One node can reach all the others, but the others cannot reach each other.
    BridgePartition,
    /// Links have high latency.
    NetworkDelay,
    /// Links lose TCP segments, which arrive after retransmission.
    PacketLoss,
    /// All connections of a node break.
    ConnectionReset,
    /// Syncs on one disk take seconds.
    DiskStall,
    SyncFailure,
    DiskFull,
    /// A file of stored events or of archived orders is corrupted or truncated.
    FileDamage,
    /// A node falls behind, and then all others crash. One of them restarts with a damaged last log frame, together
    /// with the node that is behind and before the rest.
    DamagedLastFrame,
    /// A node applies entries late, although its log and its Raft task keep up.
    SlowApply,
    /// A wall clock is skewed by 30 seconds, an hour or a day, or is corrected.
    WallClockSkew,
    ProviderUnreachable,
    /// The link to the payment provider has a latency of seconds.
    ProviderDelay,
    /// The link to the payment provider loses requests and responses.
    ProviderLoss,
}

const CLUSTER_FAULTS: [FaultKind; 17] = [
    FaultKind::Kill,
    FaultKind::KillBeforeDiskOp,
    FaultKind::KillBeforeSend,
    FaultKind::PowerLoss,
    FaultKind::CrashSeveral,
    FaultKind::Restart,
    FaultKind::ProcessPause,
    FaultKind::Partition,
    FaultKind::OneWayPartition,
    FaultKind::BridgePartition,
    FaultKind::NetworkDelay,
    FaultKind::PacketLoss,
    FaultKind::ConnectionReset,
    FaultKind::DiskStall,
    FaultKind::SyncFailure,
    FaultKind::DiskFull,
    FaultKind::WallClockSkew,
];

/// The faults for a cluster of one node. Network faults are omitted because the node has no peers. Clock skew
/// is omitted because, after a restart, the node has no other source of time than its own wall clock.
const SINGLE_NODE_FAULTS: [FaultKind; 9] = [
    FaultKind::Kill,
    FaultKind::KillBeforeDiskOp,
    FaultKind::KillBeforeSend,
    FaultKind::PowerLoss,
    FaultKind::Restart,
    FaultKind::ProcessPause,
    FaultKind::DiskStall,
    FaultKind::SyncFailure,
    FaultKind::DiskFull,
];

/// Faults that apply only to runs with a payment provider.
const PROVIDER_FAULTS: [FaultKind; 3] =
    [FaultKind::ProviderUnreachable, FaultKind::ProviderDelay, FaultKind::ProviderLoss];

impl FaultKind {
    /// Returns the name under which the run's fault statistics count this kind.
    pub(crate) fn name(self) -> &'static str {
        match self {
            FaultKind::Kill => "kill",
            FaultKind::KillBeforeDiskOp => "kill before a disk operation",
            FaultKind::KillBeforeSend => "kill before a send",
            FaultKind::KillInJointConsensus => "kill in joint consensus",
            FaultKind::PowerLoss => "power loss",
            FaultKind::CrashSeveral => "crash of several nodes",
            FaultKind::Restart => "restart",
            FaultKind::ProcessPause => "pause",
            FaultKind::Partition => "partition",
            FaultKind::OneWayPartition => "one-way partition",
            FaultKind::BridgePartition => "bridge partition",
            FaultKind::NetworkDelay => "network delay",
            FaultKind::PacketLoss => "packet loss",
            FaultKind::ConnectionReset => "connection reset",
            FaultKind::DiskStall => "stalled disk",
            FaultKind::SyncFailure => "failed sync",
            FaultKind::DiskFull => "disk full",
            FaultKind::FileDamage => "damaged file",
            FaultKind::DamagedLastFrame => "damaged last frame",
            FaultKind::SlowApply => "slow apply",
            FaultKind::WallClockSkew => "wall clock skew",
            FaultKind::ProviderUnreachable => "provider unreachable",
            FaultKind::ProviderDelay => "provider delay",
            FaultKind::ProviderLoss => "provider message loss",
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct RunPlan {
    /// The number of replicas per shard at the start of the run.
    replica_count: u64,
    pub(crate) scale: ScalePlan,
    pub(crate) shard_count: u16,
    pub(crate) buyer_count: u64,
    /// Whether the run adds sales with a queue, a waitlist and a draw, and separate buyers for them.
    pub(crate) has_access_sales: bool,
    /// Whether a buyer has duplicates of refused attempts wait through elections.
    pub(crate) has_delayed_duplicates: bool,
    /// Duration of the fault injection phase.
    pub(crate) fault_phase_ms: u64,
    pub(crate) fault_kinds: Vec<FaultKind>,
    /// Time between faults, in milliseconds.
    pub(crate) fault_interval_ms: RangeInclusive<u64>,
    /// Multiplier for the maximum duration of a fault. In a few runs, faults last tens of seconds.
    pub(crate) fault_duration_factor: u64,
    pub(crate) payment_provider: Option<PaymentProviderPlan>,
    /// The time of the rolling upgrade, if the run has one. It is within the fault phase. Until then,
    /// [`LAST_UPGRADED_NODE`] supports state machine versions only up to `old_version`.
    pub(crate) upgrade_at_ms: Option<u64>,
    /// The state machine version before the rolling upgrade, or that of the backup.
    pub(super) old_version: u16,
    /// Whether the cluster starts from a backup, and is paused until the operator resumes it.
    pub(super) is_restored: bool,
    pub(crate) event_receiver: EventReceiverSettings,
    /// Age at which a node deletes the stored events that consumers have acknowledged.
    pub(crate) event_retention: Duration,
    pub(crate) archive_phase: Option<ArchivePhase>,
    /// `Some` if the cluster heals itself.
    pub(crate) auto_heal_after: Option<Duration>,
    /// Bit `node % 64` is set if that node has a short heartbeat.
    short_heartbeats: u64,
    log_segment_bytes: u32,
    log_cache_bytes: usize,
    snapshot_log_bytes: u64,
    retained_log_entry_count: u64,
}

/// A second fault phase, in which the finished sale's orders move from memory to archive files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ArchivePhase {
    /// How long all nodes are down before this phase, so that the orders become old enough to archive. An
    /// order's reservation is purged only after a day, and a provider refund is final only after thirty days.
    pub(crate) outage: Duration,
    pub(crate) fault_phase_ms: u64,
}

const HOUR: Duration = Duration::from_secs(3_600);
/// Percentage of runs with an archive phase.
const ARCHIVE_PHASE_PERCENT: u64 = 25;
/// Percentage of runs in which acknowledged events expire within seconds.
const SHORT_RETENTION_PERCENT: u64 = 20;
/// Percentage of runs with a queue, a waitlist and a draw.
const ACCESS_SALES_PERCENT: u64 = 30;
/// Percentage of runs with a damaged last frame, and also of those with slow applies.
const REPLICA_FAULT_PERCENT: u64 = 20;
/// Percentage of the runs without a focus that have delayed duplicates.
const DELAYED_DUPLICATES_PERCENT: u64 = 25;
/// Percentage of runs in which some or all nodes have a short heartbeat.
const SHORT_HEARTBEAT_PERCENT: u64 = 20;
/// Percentage of runs that start as a rolling upgrade.
const UPGRADE_PERCENT: u64 = 15;
/// Among the runs without an upgrade or access sales, the percentage that start from a paused restore.
const RESTORE_PERCENT: u64 = 20;
/// The node that is upgraded last in a rolling upgrade.
pub(super) const LAST_UPGRADED_NODE: u64 = 1;

/// Percentage of runs with long faults, and the duration multiplier in those runs.
const LONG_FAULTS_PERCENT: u64 = 10;
const LONG_FAULTS_FACTOR: u64 = 8;

/// Minimum duration of the fault phase in a run that changes the cluster's nodes or replicas. It leaves time
/// for several changes.
const CLUSTER_CHANGE_PHASE_MS_MIN: u64 = 16_000;
/// Among the runs with cluster changes, the percentage in which leaders are killed in joint consensus.
const JOINT_CONSENSUS_KILL_PERCENT: u64 = 70;

impl RunPlan {
    pub(crate) fn random(rng: &SimRng, node_count: u64) -> RunPlan {
        let possible_faults: &[FaultKind] =
            if node_count == 1 { &SINGLE_NODE_FAULTS } else { &CLUSTER_FAULTS };
        let mut faults: BTreeSet<FaultKind> = BTreeSet::new();
        let kind_count = rng.in_range(2..=7);
        while (faults.len() as u64) < kind_count {
            faults.insert(*rng.choose(possible_faults));
        }
        let upgrade_at_ms = rng.percent_chance(UPGRADE_PERCENT).then(|| rng.in_range(3_000..=7_000));
        let payment_provider =
            rng.percent_chance(50).then(|| PaymentProviderPlan::random(rng, upgrade_at_ms.is_some()));
        if payment_provider.is_some() {
            faults.extend(PROVIDER_FAULTS.iter().filter(|_| rng.percent_chance(40)));
        }
        let min_interval = *rng.choose(&[150, 400, 1_000]);
        let fault_duration_factor =
            if rng.percent_chance(LONG_FAULTS_PERCENT) { LONG_FAULTS_FACTOR } else { 1 };
        let archive_phase = rng.percent_chance(ARCHIVE_PHASE_PERCENT).then(|| ArchivePhase {
            outage: if rng.percent_chance(30) { 32 * 24 * HOUR } else { 25 * HOUR },
            fault_phase_ms: rng.in_range(8_000..=12_000),
        });
        // Damage files only if there are other nodes, because the repair needs another node's copy.
        if node_count > 1 && rng.percent_chance(if archive_phase.is_some() { 50 } else { 15 }) {
            faults.insert(FaultKind::FileDamage);
        }
        let mut plan = RunPlan {
            replica_count: node_count,
            scale: ScalePlan::default(),
            shard_count: u16::try_from(rng.in_range(1..=3)).expect("the shard count fits in u16"),
            buyer_count: rng.in_range(10..=40),
            fault_phase_ms: rng.in_range(8_000..=20_000) * fault_duration_factor.min(3),
            fault_duration_factor,
            fault_kinds: faults.into_iter().collect(),
            fault_interval_ms: min_interval..=min_interval * 4,
            payment_provider,
            upgrade_at_ms,
            old_version: OLDEST_SERVED_VERSION,
            is_restored: false,
            log_segment_bytes: *rng.choose(&[64 << 10, 128 << 10, 1 << 20]),
            log_cache_bytes: *rng.choose(&[4 << 10, 64 << 10, 4 << 20]),
            snapshot_log_bytes: *rng.choose(&[1 << 10, 4 << 10, 16 << 10, 64 << 10, 1 << 20]),
            retained_log_entry_count: *rng.choose(&[0, 0, 4, 32, Config::DEFAULT_RETAINED_ENTRY_COUNT]),
            event_receiver: EventReceiverSettings::random(rng),
            event_retention: if rng.percent_chance(SHORT_RETENTION_PERCENT) {
                Duration::from_secs(rng.below(3))
            } else {
                JournalRetention::default().max_age
            },
            archive_phase,
            auto_heal_after: None,
            short_heartbeats: 0,
            has_delayed_duplicates: false,
            has_access_sales: rng.percent_chance(ACCESS_SALES_PERCENT),
        };
        if plan.has_access_sales {
            // These sales add their own buyers. Halving the others keeps the cost of the run about the same.
            plan.buyer_count /= 2;
        }
        plan
    }

    /// Adds the features of `scale`: extra nodes, cluster changes, and stock lanes. If `scale` has none of
    /// them, the plan is unchanged.
    pub(super) fn with_scale(mut self, scale: ScalePlan, rng: &SimRng) -> RunPlan {
        if !scale.is_basic() {
            // Lanes need at least two shards. Two shards also give every initial storage node a replica.
            (self.scale, self.shard_count) = (scale, self.shard_count.max(2));
            // Offsets some of the cost of the extra nodes and buyers.
            self.buyer_count /= 2;
        }
        if scale.has_membership_changes {
            self.fault_phase_ms = self.fault_phase_ms.max(CLUSTER_CHANGE_PHASE_MS_MIN);
            self.fault_kinds.extend(
                rng.percent_chance(JOINT_CONSENSUS_KILL_PERCENT).then_some(FaultKind::KillInJointConsensus),
            );
        }
        self
    }

    /// Adds the faults that set one replica apart from the others, in some runs.
    pub(super) fn with_replica_faults(mut self, rng: &SimRng) -> RunPlan {
        for fault in [FaultKind::DamagedLastFrame, FaultKind::SlowApply] {
            if self.replica_count > 1 && rng.percent_chance(REPLICA_FAULT_PERCENT) {
                self.fault_kinds.push(fault);
            }
        }
        self
    }

    /// Chooses whether the run starts from a backup, and the version of that backup or of the old node.
    pub(super) fn with_origin(mut self, rng: &SimRng) -> RunPlan {
        // A restore needs every node to be upgraded, and the checks of access lists do not model the pause.
        self.is_restored =
            self.upgrade_at_ms.is_none() && !self.has_access_sales && rng.percent_chance(RESTORE_PERCENT);
        let versions = if self.is_restored {
            INITIAL_STATE_MACHINE_VERSION..MAX_STATE_MACHINE_VERSION + 1
        } else {
            OLDEST_SERVED_VERSION..MAX_STATE_MACHINE_VERSION
        };
        self.old_version = *rng.choose(&Vec::from_iter(versions));
        self
    }

    /// Lets half of the clusters with membership changes heal themselves. The delay is so short that other faults cause
    /// evacuations too.
    pub(super) fn with_healing(mut self, rng: &SimRng) -> RunPlan {
        if self.scale.has_membership_changes && rng.percent_chance(50) {
            self.auto_heal_after = Some(Duration::from_millis(rng.in_range(1_500..=5_000)));
        }
        self
    }

    pub(super) fn with_delayed_duplicates(mut self, rng: &SimRng, focus: Option<RunFocus>) -> RunPlan {
        self.has_delayed_duplicates = match focus {
            None => self.replica_count > 1 && rng.percent_chance(DELAYED_DUPLICATES_PERCENT),
            Some(focus) => focus == RunFocus::Duplicates,
        };
        if focus == Some(RunFocus::Duplicates) {
            // Other faults would end most rounds early.
            self.fault_interval_ms = 2_000..=8_000;
            self.fault_phase_ms = self.fault_phase_ms.max(20_000);
            self.buyer_count /= 4;
        }
        self
    }

    pub(super) fn with_short_heartbeats(mut self, rng: &SimRng) -> RunPlan {
        if rng.percent_chance(SHORT_HEARTBEAT_PERCENT) {
            self.short_heartbeats = *rng.choose(&[u64::MAX, rng.next_u64()]);
        }
        self
    }

    pub(super) fn initial_layout(&self) -> ClusterLayout {
        let replica_count = u16::try_from(self.replica_count).expect("the replica count fits in u16");
        ClusterLayout::initial(
            replica_count,
            self.replica_count + self.scale.extra_node_count,
            self.scale.gateway_count,
        )
    }

    /// Returns whether shards may lose a replica or shrink to a single replica. They may not if the run skews
    /// wall clocks or damages files, because recovery from those faults needs the other replicas.
    pub(super) fn may_reduce_redundancy(&self) -> bool {
        !self.fault_kinds.iter().any(|fault| {
            matches!(fault, FaultKind::WallClockSkew | FaultKind::FileDamage | FaultKind::DamagedLastFrame)
        })
    }

    /// Returns the configuration of `node`. It lists the nodes of `layout`, and is not updated when the
    /// cluster changes later.
    pub(crate) fn node_config(&self, node: u64, layout: &ClusterLayout) -> Config {
        let gateways = layout.nodes.iter().filter(|node| layout.gateways.contains(node));
        let millis = Duration::from_millis;
        let runs_old_version = node == LAST_UPGRADED_NODE && self.upgrade_at_ms.is_some();
        Config {
            cluster_name: "simulated".to_owned(),
            node,
            http_address: String::new(),
            peer_addresses: layout.nodes.iter().map(|&node| (node, peer_address(node).to_string())).collect(),
            node_attributes: gateways
                .map(|&node| (node, NodeAttributes { zone: None, role: Role::Gateway }))
                .collect(),
            replica_count: layout.replica_count,
            shard_count: self.shard_count,
            data_dir: "/data".into(),
            timing: RaftTiming {
                heartbeat: millis(if (self.short_heartbeats >> (node % 64)) & 1 == 1 { 12 } else { 50 }),
                election_min: millis(150),
                election_max: millis(300),
                detects_silence: true,
            },
            segment_bytes: self.log_segment_bytes,
            log_cache_bytes: self.log_cache_bytes,
            snapshot_log_bytes: self.snapshot_log_bytes,
            postpones_snapshots: false,
            retained_entry_count: self.retained_log_entry_count,
            journal_retention: JournalRetention {
                max_age: self.event_retention,
                ..JournalRetention::default()
            },
            is_bootstrap_allowed: true,
            auto_heal_after: self.auto_heal_after,
            archive_after: self.archive_phase.map(|_| Duration::ZERO),
            max_state_machine_version: if runs_old_version {
                self.old_version
            } else {
                MAX_STATE_MACHINE_VERSION
            },
        }
    }
}
