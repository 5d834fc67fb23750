//! Configuration and port allocation for a test cluster.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use crate::{bank, certificates};

/// The settings that tests can override.
#[derive(Clone, Debug)]
pub struct Settings {
    pub name: &'static str,
    /// Cluster size. Node ids are 1 to `nodes`. Network proxies and random kills require three nodes.
    pub nodes: u64,
    pub segment_bytes: u32,
    pub snapshot_log_bytes: u32,
    /// Log filter directives added to the defaults, for messages that a test waits for.
    pub also_logs: Option<&'static str>,
    /// Extra lines for the `[limits]` section. Client rate limits are off, because test load comes from one
    /// address at full speed.
    pub limits: &'static str,
    /// Whether the nodes are configured to use a [`super::ProviderSimulator`].
    pub banked: bool,
    /// Interval for rechecking succeeded refunds. Defaults to daily.
    pub refund_recheck: Option<&'static str>,
    /// URL that receives webhook events.
    pub webhook: Option<String>,
    /// Ids of nodes that may join later.
    pub spares: &'static [u64],
    /// Whether client and peer connections use TLS.
    pub tls: bool,
    /// Whether no other cluster may run concurrently. Set this for measurements, and for tests that cannot
    /// tolerate an election caused by CPU contention.
    pub alone: bool,
}

/// Log filter directive that reports Raft log purges.
const PURGES: &str = "openraft::engine::handler::log_handler=info";

impl Default for Settings {
    fn default() -> Settings {
        // Segments are written in full when created, so small ones speed up startup.
        Settings {
            name: "test",
            nodes: 3,
            segment_bytes: 4 << 20,
            snapshot_log_bytes: 64 << 20,
            also_logs: None,
            limits: "",
            banked: false,
            refund_recheck: None,
            webhook: None,
            spares: &[],
            tls: false,
            alone: false,
        }
    }
}

impl Settings {
    /// Returns settings with the smallest segment size and snapshot threshold, and with log purges logged.
    pub fn small() -> Settings {
        let also_logs = Some(PURGES);
        Settings { segment_bytes: 1 << 20, snapshot_log_bytes: 1 << 20, also_logs, ..Settings::default() }
    }

    /// Returns settings for a cluster that needs the whole machine.
    pub fn alone() -> Settings {
        Settings { alone: true, ..Settings::default() }
    }

    /// Returns settings with a payment provider.
    pub fn banked() -> Settings {
        Settings { banked: true, ..Settings::default() }
    }

    /// Renders `cluster.toml`.
    pub fn text(&self, ports: Ports) -> String {
        self.text_of(ports, &Vec::from_iter(1..=self.nodes))
    }

    /// Renders `cluster.toml` with `nodes` as the members.
    pub fn text_of(&self, ports: Ports, nodes: &[u64]) -> String {
        let Settings { name, segment_bytes, snapshot_log_bytes, limits, banked, .. } = self;
        let payment = if *banked { bank::section(ports, self.refund_recheck) } else { String::new() };
        let tls = format!("\n[tls]\ndirectory = \"{}\"\n", certificates::DIRECTORY);
        let tls = if self.tls { &tls } else { "" };
        let webhook = self.webhook.as_deref().map(webhook).unwrap_or_default();
        let nodes: String = nodes.iter().map(|&node| section(ports, node)).collect();
        format!(
            "[cluster]\nname = \"{name}\"\n\n\
             [storage]\ndata = \"nodes\"\nsegment_bytes = {segment_bytes}\nsnapshot_log_bytes = {snapshot_log_bytes}\n\n\
             [auth]\nbuyers = \"open\"\n\n\
             [auth.tokens]\nservice = [\"{SERVICE}\"]\nadmin = [\"{ADMIN}\"]\n\n\
             [limits]\nunlimited = [\"127.0.0.0/8\"]\nper_buyer = \"off\"\nsuspicious = \"off\"\n{limits}{tls}{payment}{webhook}{nodes}"
        )
    }
}

/// Admin token of every test cluster.
pub const ADMIN: &str = "admin-token-of-a-test";
pub(crate) const SERVICE: &str = "service-token-of-a-test";

/// Route that receives the provider's webhook events.
pub const WEBHOOKS: &str = "/v1/webhooks/stripe";

fn webhook(url: &str) -> String {
    let key = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    format!("\n[[webhook]]\nname = \"shop\"\nurl = \"{url}\"\nsecrets = [\"{key}\"]\n")
}

fn section(ports: Ports, node: u64) -> String {
    let (http, peer) = (ports.http(node), ports.peer(node));
    format!("\n[[node]]\nid = {node}\nhttp = {{ listen = \"{http}\" }}\npeer = {{ listen = \"{peer}\" }}\n")
}

/// Ports per cluster: two for each possible node and one for the payment provider.
const PORTS: u64 = 2 * NODES_MAX + 1;
/// Highest node id.
const NODES_MAX: u64 = 7;

/// A cluster's range of ports.
#[derive(Clone, Copy, Debug)]
pub struct Ports(u16);

impl Ports {
    /// Finds a range of free ports.
    ///
    /// The range lies below the ephemeral ports and apart from the ranges of other slots, so that a killed
    /// node can bind its ports again.
    pub(crate) fn free(place: u16) -> Ports {
        let first = || 10_000 * (1 + u64::from(place)) + RandomState::new().hash_one(0) % (10_000 - PORTS);
        let mut tries = (0..1_000).map(|_| Ports(first().try_into().expect("below 30000")));
        let free = |ports: &Ports| (0..PORTS).all(|above| is_free(ports.address(above)));
        tries.find(free).expect("there are free ports")
    }

    /// Returns a node's HTTP address.
    pub fn http(self, node: u64) -> SocketAddr {
        self.address(node - 1)
    }

    /// Returns a node's peer address.
    pub fn peer(self, node: u64) -> SocketAddr {
        self.address(NODES_MAX + node - 1)
    }

    /// Returns the provider simulator's address.
    pub fn bank(self) -> SocketAddr {
        self.address(PORTS - 1)
    }

    fn address(self, above: u64) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.0 + u16::try_from(above).expect("offset fits in u16")).into()
    }
}

fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok()
}
