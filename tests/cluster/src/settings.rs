//! Configuration and port allocation for a test cluster.

use std::fmt::Write as _;
use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use simulator::Account;

use crate::machine_share::{MachineShare, SLOT_COUNT};
use crate::product::DEFAULT_SHARD_COUNT;
use crate::randomness_beacon::TestRandomnessBeacon;

/// Node ids of a cluster of the default size.
pub const NODE_IDS: [u64; 3] = [1, 2, 3];
pub(crate) const PAYMENT_ACCOUNT_COUNT: u16 = 4;
/// Certificate directory, relative to the configuration file.
pub(crate) const TLS_DIRECTORY: &str = "tls";

/// Number of zones that [`ClusterSettings::has_zones`] spreads the nodes over.
const ZONE_COUNT: u64 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    Storage,
    Gateway,
}

/// The settings that tests can override.
#[derive(Clone, Debug)]
pub struct ClusterSettings {
    pub name: &'static str,
    /// Number of storage nodes, whose ids start at 1. The helper that kills random nodes assumes three.
    pub storage_node_count: u64,
    /// Number of gateway nodes, whose ids follow those of the storage nodes.
    pub gateway_count: u64,
    /// Number of replicas per shard (`cluster.replicas`), or `None` for the server's default.
    pub replica_count: Option<u16>,
    /// Whether the nodes are assigned round-robin to `zone-0`, `zone-1` and `zone-2`.
    pub has_zones: bool,
    /// Number of shards. If it differs from the default, use [`super::Cluster::shard_of`] to find a product's
    /// shard.
    pub shard_count: u16,
    pub segment_bytes: u32,
    pub snapshot_log_bytes: u32,
    /// Whether to leave `snapshot_log_bytes` and `prefault_bytes` unset, so that nodes postpone snapshots and keep a
    /// memory reserve. Off by default, because both move work and memory out of what a test measures.
    pub adapts_to_bursts: bool,
    /// Log filter directives added to the defaults, for messages that a test waits for.
    pub extra_log_filter: Option<&'static str>,
    /// Extra lines for the `[limits]` section.
    pub limits_toml: &'static str,
    /// Whether the per-client limits apply. Off by default, because tests send all their load from one
    /// address at full speed.
    pub has_client_limits: bool,
    /// Whether the nodes are configured to use a [`super::PaymentProviderSimulator`].
    pub has_payment_provider: bool,
    /// Interval for rechecking succeeded refunds, which can still fail at the bank. Defaults to one day.
    pub refund_recheck_interval: Option<&'static str>,
    /// Time allowed for a payment. Defaults to two minutes.
    pub payment_window: Option<&'static str>,
    /// Interval for polling the payment provider's events. Defaults to five minutes.
    pub payment_event_poll_interval: Option<&'static str>,
    /// URL of a webhook without an event filter.
    pub webhook_url: Option<String>,
    /// URL of a webhook that subscribes only to events about payment disputes and returned goods.
    pub filtered_webhook_url: Option<String>,
    /// URL of the outbound proxy. If set, the nodes address the payment simulator as `provider.invalid`
    /// instead of `127.0.0.1`, because calls to a loopback address would bypass the proxy.
    pub proxy_url: Option<String>,
    /// The source of public randomness for draws. If `None`, the nodes are configured for the public drand
    /// service, but get no URLs to fetch from.
    pub randomness_beacon: Option<TestRandomnessBeacon>,
    /// Whether the configuration must also work with the last release of flashsale. If set, the test must not
    /// run a draw. That release rejects the `[draw]` section, and without the section a draw would contact
    /// the public drand servers.
    pub supports_released_binary: bool,
    /// Ids of nodes that may join later.
    pub spare_nodes: &'static [u64],
    /// Whether client and peer connections use TLS.
    pub has_tls: bool,
    /// How much of the machine the cluster reserves, which limits the tests that run at the same time.
    pub machine_share: MachineShare,
}

/// Log filter directive that reports Raft log purges.
const PURGE_LOG_FILTER: &str = "openraft::engine::handler::log_handler=info";

impl Default for ClusterSettings {
    fn default() -> ClusterSettings {
        // Small Raft log segments speed up startup, because a node writes each segment in full when it
        // creates the segment.
        ClusterSettings {
            name: "test",
            storage_node_count: 3,
            gateway_count: 0,
            replica_count: None,
            has_zones: false,
            shard_count: DEFAULT_SHARD_COUNT,
            segment_bytes: 4 << 20,
            snapshot_log_bytes: 64 << 20,
            adapts_to_bursts: false,
            extra_log_filter: None,
            limits_toml: "",
            has_client_limits: false,
            has_payment_provider: false,
            refund_recheck_interval: None,
            payment_window: None,
            payment_event_poll_interval: None,
            webhook_url: None,
            filtered_webhook_url: None,
            proxy_url: None,
            randomness_beacon: None,
            supports_released_binary: false,
            spare_nodes: &[],
            has_tls: false,
            machine_share: MachineShare::Half,
        }
    }
}

impl ClusterSettings {
    /// Returns settings with the smallest Raft log segments and snapshot threshold. The nodes also print a
    /// message whenever they purge the Raft log.
    pub fn with_small_log() -> ClusterSettings {
        let extra_log_filter = Some(PURGE_LOG_FILTER);
        ClusterSettings {
            segment_bytes: 1 << 20,
            snapshot_log_bytes: 1 << 20,
            extra_log_filter,
            ..ClusterSettings::default()
        }
    }

    /// Returns settings for a cluster that runs while no other test cluster does.
    pub fn with_exclusive_machine_use() -> ClusterSettings {
        ClusterSettings { machine_share: MachineShare::Whole, ..ClusterSettings::default() }
    }

    /// Returns settings for a test that mostly waits.
    pub fn light_load() -> ClusterSettings {
        ClusterSettings { machine_share: MachineShare::Quarter, ..ClusterSettings::default() }
    }

    /// Returns settings with a simulated payment provider. The provider's rate limits keep the load light, so
    /// the cluster reserves only a quarter of the machine.
    pub fn with_payment_provider() -> ClusterSettings {
        ClusterSettings { has_payment_provider: true, ..ClusterSettings::light_load() }
    }

    /// Returns the ids of the cluster's initial nodes, including gateways.
    pub(crate) fn initial_nodes(&self) -> Vec<u64> {
        Vec::from_iter(1..=self.storage_node_count + self.gateway_count)
    }

    /// Returns the role of an initial node. The result does not apply to a node that joined later.
    pub(crate) fn role(&self, node: u64) -> NodeRole {
        if (self.storage_node_count + 1..=self.storage_node_count + self.gateway_count).contains(&node) {
            NodeRole::Gateway
        } else {
            NodeRole::Storage
        }
    }

    /// Renders `cluster.toml`.
    pub(crate) fn to_toml(&self, ports: ClusterPorts) -> String {
        self.to_toml_with_nodes(ports, &self.initial_nodes())
    }

    /// Renders `cluster.toml` with `nodes` as the members.
    pub fn to_toml_with_nodes(&self, ports: ClusterPorts, nodes: &[u64]) -> String {
        self.to_toml_with_roles(ports, &Vec::from_iter(nodes.iter().map(|&node| (node, self.role(node)))))
    }

    pub(crate) fn to_toml_with_roles(&self, ports: ClusterPorts, nodes: &[(u64, NodeRole)]) -> String {
        let ClusterSettings {
            name,
            segment_bytes,
            snapshot_log_bytes,
            limits_toml,
            has_payment_provider,
            ..
        } = self;
        let payment = if *has_payment_provider { payment_section(self, ports) } else { String::new() };
        let tls = format!("\n[tls]\ndirectory = \"{TLS_DIRECTORY}\"\n");
        let tls = if self.has_tls { &tls } else { "" };
        let unfiltered = self.webhook_url.iter().map(|url| webhook_section("shop", url));
        let filtered = self
            .filtered_webhook_url
            .iter()
            .map(|url| webhook_section("support", url) + DISPUTE_AND_RETURN_FILTER);
        let webhook: String = unfiltered.chain(filtered).collect();
        let proxy = self
            .proxy_url
            .as_ref()
            .map(|url| format!("\n[outbound]\nproxy = \"{url}\"\n"))
            .unwrap_or_default();
        let draw_section = match &self.randomness_beacon {
            Some(beacon) => beacon.config_section(),
            None if self.supports_released_binary => String::new(),
            None => "\n[draw]\nbeacon_urls = []\n".to_owned(),
        };
        let client_limits = if self.has_client_limits { "" } else { NO_CLIENT_LIMITS };
        let fixed_storage = format!("snapshot_log_bytes = {snapshot_log_bytes}\nprefault_bytes = 0\n");
        let fixed_storage = if self.adapts_to_bursts { "" } else { &fixed_storage };
        let insecure = self.proxy_url.is_some();
        let node_sections: String =
            nodes.iter().map(|&(node, role)| node_section(self, ports, node, role)).collect();
        let shard_count = self.shard_count;
        let replicas =
            self.replica_count.map(|replicas| format!("replicas = {replicas}\n")).unwrap_or_default();
        format!(
            "[cluster]\nname = \"{name}\"\ninsecure = {insecure}\nshards = {shard_count}\n{replicas}\n\
             [storage]\ndata = \"nodes\"\nsegment_bytes = {segment_bytes}\n{fixed_storage}\n\
             [auth]\nbuyers = \"open\"\n\n\
             [auth.tokens]\nservice = [\"{SERVICE_TOKEN}\"]\nadmin = [\"{ADMIN_TOKEN}\"]\n\n\
             [limits]\n{client_limits}{limits_toml}{tls}{payment}{webhook}{proxy}{draw_section}{node_sections}"
        )
    }
}

const NO_CLIENT_LIMITS: &str =
    "unlimited = [\"127.0.0.0/8\"]\nper_buyer = \"off\"\ndeclines = \"off\"\nsuspicious = \"off\"\n";

pub const ADMIN_TOKEN: &str = "admin-token-of-a-test";
pub const SERVICE_TOKEN: &str = "service-token-of-a-test";

/// Route that receives the provider's webhook events.
pub const PROVIDER_WEBHOOK_PATH: &str = "/v1/webhooks/stripe";

/// Returns the `[payment]` configuration section that points the nodes at the payment provider simulator.
fn payment_section(settings: &ClusterSettings, ports: ClusterPorts) -> String {
    let host = if settings.proxy_url.is_some() { "provider.invalid" } else { "127.0.0.1" };
    let mut text =
        format!("\n[payment]\nbase_url = \"http://{host}:{}\"\n", ports.payment_provider_address().port());
    let durations = [
        ("refund_recheck", settings.refund_recheck_interval),
        ("window", settings.payment_window),
        ("event_poll", settings.payment_event_poll_interval),
    ];
    text.extend(durations.into_iter().filter_map(|(key, value)| Some(format!("{key} = \"{}\"\n", value?))));
    for number in 1..=PAYMENT_ACCOUNT_COUNT {
        let account = Account::numbered(number);
        let (secret, publishable, file) =
            (account.secret_key, account.publishable_key, webhook_secret_file_name(number));
        write!(
            text,
            "\n[[payment.account]]\nname = \"account-{number}\"\nsecret_key = \"{secret}\"\n\
             publishable_key = \"{publishable}\"\nwebhook_secrets = [\"file:{file}\"]\n\
             requests_per_second = 100\n"
        )
        .expect("writing to a String cannot fail");
    }
    text
}

pub(crate) fn webhook_secret_file_name(account: u16) -> String {
    format!("webhook-{account}.secret")
}

const DISPUTE_AND_RETURN_FILTER: &str = "events = [\"dispute\", \"return\"]\n";

fn webhook_section(name: &str, url: &str) -> String {
    let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    format!("\n[[webhook]]\nname = \"{name}\"\nurl = \"{url}\"\nsecrets = [\"{secret}\"]\n")
}

fn node_section(settings: &ClusterSettings, ports: ClusterPorts, node: u64, role: NodeRole) -> String {
    let (http, peer) = (ports.http_address(node), ports.peer_address(node));
    let zone = if settings.has_zones {
        format!("zone = \"zone-{}\"\n", (node - 1) % ZONE_COUNT)
    } else {
        String::new()
    };
    let role = if role == NodeRole::Gateway { "role = \"gateway\"\n" } else { "" };
    format!(
        "\n[[node]]\nid = {node}\n{zone}{role}http = {{ listen = \"{http}\" }}\npeer = {{ listen = \"{peer}\" }}\n"
    )
}

/// Ports per cluster: two for each possible node and one for the payment provider.
const PORTS_PER_CLUSTER: u64 = 2 * NODE_ID_MAX + 1;
/// Size of each slot's port range. The machine is divided into slots, and a running test cluster locks at
/// least one. The first slot's range starts at `PORT_MIN`.
const PORTS_PER_SLOT: u64 = 20_000 / SLOT_COUNT as u64;
const PORT_MIN: u64 = 10_000;
/// Highest node id.
const NODE_ID_MAX: u64 = 12;

/// A cluster's range of ports, stored as its first port.
#[derive(Clone, Copy, Debug)]
pub struct ClusterPorts(u16);

impl ClusterPorts {
    /// Finds a range of free ports.
    ///
    /// A killed node must be able to bind its ports again, so nothing else may take them. The range therefore
    /// lies below the ephemeral ports, and does not overlap the ranges of other slots.
    pub(crate) fn find_free(slot: u16) -> ClusterPorts {
        let base = PORT_MIN + PORTS_PER_SLOT * u64::from(slot);
        let random_first_port =
            || base + RandomState::new().hash_one(0) % (PORTS_PER_SLOT - PORTS_PER_CLUSTER);
        let mut candidates =
            (0..1_000).map(|_| ClusterPorts(random_first_port().try_into().expect("below 30000")));
        let all_free = |ports: &ClusterPorts| {
            (0..PORTS_PER_CLUSTER).all(|offset| TcpListener::bind(ports.address(offset)).is_ok())
        };
        candidates.find(all_free).expect("there are free ports")
    }

    pub fn http_address(self, node: u64) -> SocketAddr {
        self.address(node - 1)
    }

    pub fn peer_address(self, node: u64) -> SocketAddr {
        self.address(NODE_ID_MAX + node - 1)
    }

    pub fn payment_provider_address(self) -> SocketAddr {
        self.address(PORTS_PER_CLUSTER - 1)
    }

    fn address(self, offset: u64) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.0 + u16::try_from(offset).expect("offset fits in u16")).into()
    }
}
