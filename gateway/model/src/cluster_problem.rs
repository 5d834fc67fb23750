//! The problems that the status of the cluster lists.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Word;

/// Something that is wrong with the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterProblem {
    #[schema(value_type = ClusterProblemCode)]
    pub code: Word<ClusterProblemCode>,
    #[schema(value_type = Severity)]
    pub severity: Word<Severity>,
    /// What is wrong, in English. It can quote text from outside the cluster.
    pub cause: String,
    /// What to do, in English.
    pub remedy: String,
    /// The section of the manual that has the details.
    pub runbook: String,
    /// The IDs of the nodes that the problem is about.
    pub nodes: Vec<u64>,
    /// The IDs of the shards that the problem is about.
    pub shards: Vec<u16>,
}

impl ClusterProblem {
    /// A severity of a newer server counts too.
    pub fn needs_attention(&self) -> bool {
        self.severity != Severity::Info
    }
}

impl fmt::Display for ClusterProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClusterProblem { code, cause, remedy, runbook, .. } = self;
        let prefix = if self.needs_attention() { "warning" } else { "note" };
        write!(f, "{prefix}: {cause}; {remedy} ({code}: {runbook})")
    }
}

/// How urgent a problem is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ToSchema)]
#[schema(as = ClusterProblemSeverity, rename_all = "snake_case")]
pub enum Severity {
    /// Sales have stopped on at least one shard.
    Critical,
    /// Sales continue, but an operator must act.
    Warning,
    /// It may be intended, or may pass by itself.
    Info,
}

crate::api_enum!(Severity {
    Critical => "critical",
    Warning => "warning",
    Info => "info",
});

/// The kind of a problem. Later releases can add kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum ClusterProblemCode {
    /// Too few voters of a shard are reachable.
    NoQuorum,
    /// A shard waits for a voter that may have the only copy of a write.
    AwaitingVoter,
    /// A shard has a reachable quorum, but no leader.
    NoLeader,
    /// No quorum of a shard has memory for new holds.
    NoMemory,
    /// Sales are paused after a restore.
    Paused,
    /// Some shards sell while others are paused.
    PartlyPaused,
    /// The responding node cannot reach most nodes.
    CutOff,
    /// A node does not respond.
    NodeUnreachable,
    /// A node runs, but cannot use its data directory.
    WaitingToRejoin,
    /// A node needs healing, and the cluster cannot start it.
    CannotHeal,
    /// The cluster keeps replicas off a node.
    NodeEvacuated,
    /// A node has rejoined within the last day.
    RecentRejoin,
    /// A node has files from before a rejoin that it will not delete by itself.
    RetiredFiles,
    /// A node runs on a data directory to which its configured path no longer leads.
    DirectoryDisplaced,
    /// A node's disk is slow, stuck or failing, or it is short of memory.
    NodeDegraded,
    /// Two running nodes are not connected.
    LinkDown,
    /// Several of a node's links have stalled.
    LinksOnProbation,
    /// A round trip between nodes is long for the heartbeat.
    SlowLink,
    /// A replica is far behind the others.
    ReplicaBehind,
    /// Log time is far from the nodes' clocks.
    WrongLogTime,
    /// A node's release lacks the active rules.
    OutdatedRelease,
    /// Settings that must be equal differ between the nodes.
    SettingsDiffer,
    /// The last scheduled backup failed.
    BackupFailing,
    /// A node's certificate expires within a week.
    CertificateExpires,
    /// The CA of a node's certificate expires within 30 days.
    CaExpires,
    /// Anyone on another machine can act as any buyer.
    OpenBuyers,
    /// Nearly all of a node's recent buyers share a few addresses.
    SharedAddress,
    /// A node cannot fetch the identity provider's keys.
    IdentityProviderFailing,
    /// A node cannot send mail.
    MailFailing,
    /// A shard has one replica.
    NoFailover,
    /// A node with the role `gateway` holds replicas.
    GatewayHoldsReplicas,
    /// One zone holds a majority of a shard's replicas.
    ZoneMajority,
}

crate::api_enum!(ClusterProblemCode {
    NoQuorum => "no_quorum",
    AwaitingVoter => "awaiting_voter",
    NoLeader => "no_leader",
    NoMemory => "no_memory",
    Paused => "paused",
    PartlyPaused => "partly_paused",
    CutOff => "cut_off",
    NodeUnreachable => "node_unreachable",
    WaitingToRejoin => "waiting_to_rejoin",
    CannotHeal => "cannot_heal",
    NodeEvacuated => "node_evacuated",
    RecentRejoin => "recent_rejoin",
    RetiredFiles => "retired_files",
    DirectoryDisplaced => "directory_displaced",
    NodeDegraded => "node_degraded",
    LinkDown => "link_down",
    LinksOnProbation => "links_on_probation",
    SlowLink => "slow_link",
    ReplicaBehind => "replica_behind",
    WrongLogTime => "wrong_log_time",
    OutdatedRelease => "outdated_release",
    SettingsDiffer => "settings_differ",
    BackupFailing => "backup_failing",
    CertificateExpires => "certificate_expires",
    CaExpires => "ca_expires",
    OpenBuyers => "open_buyers",
    SharedAddress => "shared_address",
    IdentityProviderFailing => "identity_provider_failing",
    MailFailing => "mail_failing",
    NoFailover => "no_failover",
    GatewayHoldsReplicas => "gateway_holds_replicas",
    ZoneMajority => "zone_majority",
});

impl ClusterProblemCode {
    pub fn runbook(self) -> &'static str {
        match self {
            Self::NoQuorum | Self::CutOff => "docs/operate/recovery.md#lost-quorum",
            Self::AwaitingVoter => "docs/operate/recovery.md#damaged-last-write",
            Self::NoLeader => "docs/operate/alerts.md#shard-without-a-leader",
            Self::NoMemory => "docs/operate/archive.md#memory",
            Self::Paused | Self::PartlyPaused => "docs/operate/recovery.md#review-and-resume",
            Self::NodeUnreachable => "docs/operate/alerts.md#node-down",
            Self::WaitingToRejoin => "docs/operate/healing.md#rejoin",
            Self::CannotHeal => "docs/operate/healing.md#when-the-cluster-waits",
            Self::NodeEvacuated => "docs/operate/healing.md#turn-it-on",
            Self::RecentRejoin => "docs/operate/alerts.md#recent-rejoin",
            Self::RetiredFiles => "docs/operate/healing.md#old-files",
            Self::DirectoryDisplaced => "docs/operate/healing.md#late-volumes",
            Self::NodeDegraded => "docs/operate/alerts.md#degraded-node",
            Self::LinkDown | Self::LinksOnProbation => "docs/operate/alerts.md#unreliable-links",
            Self::SlowLink => "docs/operate/scaling.md#run-in-several-regions",
            Self::ReplicaBehind => "docs/operate/alerts.md#replica-lag",
            Self::WrongLogTime => "docs/operate/alerts.md#wrong-log-time",
            Self::OutdatedRelease => "docs/operate/upgrade.md#nodes-that-hold-back-the-rules",
            Self::SettingsDiffer => "docs/operate/alerts.md#settings-differ",
            Self::BackupFailing => "docs/operate/backup.md#failures",
            Self::CertificateExpires => "docs/operate/credentials.md#renew-certificates",
            Self::CaExpires => "docs/operate/credentials.md#rotate-the-ca",
            Self::OpenBuyers => "docs/integrate/identity.md",
            Self::SharedAddress => "docs/operate/edge.md#shared-addresses",
            Self::IdentityProviderFailing => "docs/operate/alerts.md#identity-provider-keys-unavailable",
            Self::MailFailing => "docs/operate/alerts.md#mail-failing",
            Self::NoFailover => "docs/operate/scaling.md#from-one-node-to-three",
            Self::GatewayHoldsReplicas => "docs/operate/scaling.md#rebalance",
            Self::ZoneMajority => "docs/operate/scaling.md#zones",
        }
    }
}
