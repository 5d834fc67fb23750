//! Typed configuration. Values of these types have been validated.

use std::collections::BTreeMap;
use std::time::Duration;

use node::Role;
use node::cluster::health::upkeep::SettingDigests;
use serde::{Deserialize, Deserializer};

use super::auth::AuthConfig;
use super::backup::BackupConfig;
use super::deserializers::{deserialize_and_convert, duration, number};
use super::draw::DrawConfig;
use super::error::Error;
use super::event_sink::SinkConfig;
use super::limits::LimitsConfig;
use super::mail::MailConfig;
use super::nodes::NodeSection;
use super::outbound_connections::{OutboundConfig, TracesConfig};
use super::sale_page::ShopConfig;
use super::tls::TlsConfig;
use super::webhook::WebhookConfig;

/// Cluster configuration, shared by all nodes.
#[derive(Clone, Debug)]
pub struct Config {
    pub cluster: ClusterSection,
    /// Sorted by id.
    pub nodes: Vec<NodeSection>,
    /// The reason why the configured peer port is invalid. It is set only in a single-node cluster, where the
    /// node then runs without opening that port.
    pub(super) peer_port_error: Option<String>,
    pub tls: Option<TlsConfig>,
    pub storage: StorageConfig,
    pub auth: AuthConfig,
    /// Origins that may call a node from a browser.
    pub cors: gateway::CorsPolicy,
    /// The sale page that flashsale hosts for buyers, if enabled.
    pub sale_page: Option<gateway::SalePageConfig>,
    pub waiting_page: gateway::SalePageConfig,
    pub(super) waiting_page_warnings: Vec<String>,
    pub shop: ShopConfig,
    pub mail: Option<MailConfig>,
    /// Scheduled backups, if configured.
    pub backup: Option<BackupConfig>,
    pub limits: LimitsConfig,
    /// Trace export, if enabled.
    pub traces: Option<TracesConfig>,
    pub outbound_http: OutboundConfig,
    /// Settings of the randomness beacon that decides draws.
    pub draw: DrawConfig,
    /// Payment provider, if configured.
    pub payment: Option<payment::config::Config>,
    /// Outbound webhook endpoints.
    pub webhooks: Vec<WebhookConfig>,
    /// PostgreSQL databases and Kafka clusters that receive events.
    pub event_sinks: Vec<SinkConfig>,
    /// Retention limits for the journal files, which store each shard's events.
    pub journal_retention: node::JournalRetention,
    /// Time after which a finished sale's orders move from memory to archive files, or `None` if they never
    /// do.
    pub archive_orders_after: Option<Duration>,
    pub shared_settings: SettingDigests,
}

/// The part of the configuration that can be loaded without the cluster's secrets.
#[derive(Clone, Debug)]
pub struct Topology {
    pub cluster_name: String,
    /// Sorted by id.
    pub nodes: Vec<NodeSection>,
    pub tls: Option<TlsConfig>,
    /// Whether `limits.trusted_proxies` lists any.
    pub has_proxies: bool,
}

/// Settings that must be identical on all nodes.
#[derive(Clone, Debug, Deserialize)]
pub struct ClusterSection {
    /// The cluster's name, which prevents a node from joining the wrong cluster.
    #[serde(deserialize_with = "cluster_name")]
    pub name: String,
    /// Number of shards, each of which is one Raft group. It cannot change after the cluster is created,
    /// because products are assigned to shards by a hash modulo this number.
    #[serde(deserialize_with = "number::<_, _, 1, 4_096>")]
    pub shards: u16,
    /// Replicas of each shard in a new cluster. See [`Config::replica_count`] for the default.
    #[serde(deserialize_with = "replica_count")]
    pub replicas: Option<u16>,
    #[serde(deserialize_with = "duration::<_, 5, 10_000>")]
    pub heartbeat: Duration,
    #[serde(deserialize_with = "duration::<_, 20, 60_000>")]
    pub election_timeout_min: Duration,
    #[serde(deserialize_with = "duration::<_, 20, 60_000>")]
    pub election_timeout_max: Duration,
    #[serde(skip)]
    pub has_explicit_election_timeout: bool,
    /// Allows three things on non-loopback addresses: unauthenticated buyers, unencrypted peer traffic, and
    /// plain HTTP to the payment provider.
    pub insecure: bool,
    /// Whether recent events are retained for `GET /v1/events`.
    pub keep_events: bool,
    /// Whether nodes without data may create a new cluster.
    pub bootstrap: bool,
    /// Whether nodes rejoin, and replicas move away from unreachable nodes, without an operator.
    pub auto_heal: bool,
    #[serde(deserialize_with = "duration::<_, 10_000, 2_592_000_000>")]
    pub auto_heal_after: Duration,
}

/// Cluster names have the same syntax as product ids.
fn cluster_name<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    deserialize_and_convert(input, |name: String| engine::ProductId::new(&name).is_ok().then_some(name))
}

fn replica_count<'de, D: Deserializer<'de>>(input: D) -> Result<Option<u16>, D::Error> {
    deserialize_and_convert(input, |count: Option<u16>| {
        count.is_none_or(|count| node::Config::REPLICA_COUNTS.contains(&count)).then_some(count)
    })
}

/// Disk and memory settings.
#[derive(Clone, Debug, Deserialize)]
pub struct StorageConfig {
    /// Whether a node starts only once its volume has its mark.
    pub require_mark: bool,
    /// Size of a write-ahead log segment.
    #[serde(deserialize_with = "segment_bytes")]
    pub segment_bytes: u64,
    /// Size of the in-memory cache of recent log entries.
    #[serde(deserialize_with = "number::<_, _, { 1 << 20 }, { 64 << 30 }>")]
    pub cache_bytes: u64,
    /// Minimum amount of log written between snapshots.
    #[serde(deserialize_with = "number::<_, _, { 1 << 20 }, { 64 << 30 }>")]
    pub snapshot_log_bytes: u64,
    #[serde(skip)]
    pub has_explicit_snapshot_log_bytes: bool,
    /// Memory to prefault at startup; 0 disables prefaulting.
    #[serde(deserialize_with = "number::<_, _, 0, { 64 << 30 }>")]
    pub prefault_bytes: u64,
    #[serde(skip)]
    pub has_explicit_prefault_bytes: bool,
}

fn segment_bytes<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
    deserialize_and_convert(input, |bytes: u64| {
        ((1 << 20..=1 << 30).contains(&bytes) && bytes.is_multiple_of(raft::log::PAGE_BYTES.into()))
            .then_some(bytes)
    })
}

impl Config {
    /// Returns the peer address of every node. The address is empty in a single-node cluster without a peer
    /// port.
    pub fn peer_addresses(&self) -> BTreeMap<u64, String> {
        let address =
            |node: &NodeSection| node.peer.as_ref().map(|peer| peer.advertise.clone()).unwrap_or_default();
        self.nodes.iter().map(|node| (node.id, address(node))).collect()
    }

    pub fn storage_node_count(&self) -> usize {
        self.nodes.iter().filter(|node| node.attributes.role == Role::Storage).count()
    }

    /// Returns the number of replicas of each shard in a new cluster.
    pub fn replica_count(&self) -> u16 {
        self.cluster
            .replicas
            .unwrap_or_else(|| node::Config::default_replica_count(self.storage_node_count()))
    }

    pub fn node(&self, id: u64) -> Result<&NodeSection, Error> {
        find_node(&self.nodes, id)
    }
}

fn find_node(nodes: &[NodeSection], id: u64) -> Result<&NodeSection, Error> {
    nodes.iter().find(|node| node.id == id).ok_or_else(|| Error::NoSuchNode {
        node: id,
        known_node_ids: nodes.iter().map(|node| node.id.to_string()).collect::<Vec<_>>().join(", "),
    })
}

impl Topology {
    /// Returns the nodes with these ids, or all nodes if `ids` is empty.
    pub fn select_nodes(&self, ids: &[u64]) -> Result<Vec<&NodeSection>, Error> {
        if ids.is_empty() {
            return Ok(self.nodes.iter().collect());
        }
        ids.iter().map(|&id| find_node(&self.nodes, id)).collect()
    }
}
