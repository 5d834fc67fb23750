//! The configuration of a test's cluster.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use crate::{bank, certificates};

/// What a test may want to be different.
#[derive(Clone, Debug)]
pub struct Settings {
    pub name: &'static str,
    /// The cluster's size. Its nodes have the ids 1 to `nodes`. Wires and random strikes need three.
    pub nodes: u64,
    pub segment_bytes: u32,
    pub snapshot_log_bytes: u32,
    /// What nodes log beside what an operator sees by default, for a test to wait for.
    pub also_logs: Option<&'static str>,
    /// More limits than there are: crowds of a test come from one address, and ask as often as they can.
    pub limits: &'static str,
    /// Whether products can be paid at a [`super::Bank`].
    pub banked: bool,
    /// How often refunds that arrived are looked at again, if not daily.
    pub refund_recheck: Option<&'static str>,
    /// Where it is told what happens.
    pub webhook: Option<String>,
    /// Nodes that may come in later.
    pub spares: &'static [u64],
    /// Whether all that it says is encrypted.
    pub tls: bool,
    /// Whether no other cluster may run beside it: something is measured, or nobody may be elected for want of time.
    pub alone: bool,
}

/// When a log is purged.
const PURGES: &str = "openraft::engine::handler::log_handler=info";

impl Default for Settings {
    fn default() -> Settings {
        // Segments are written in full when they are made: small ones start quickly.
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
    /// As small as logs and snapshots get; when a log is purged is logged.
    pub fn small() -> Settings {
        let also_logs = Some(PURGES);
        Settings { segment_bytes: 1 << 20, snapshot_log_bytes: 1 << 20, also_logs, ..Settings::default() }
    }

    /// With the machine to itself.
    pub fn alone() -> Settings {
        Settings { alone: true, ..Settings::default() }
    }

    /// With a payment provider.
    pub fn banked() -> Settings {
        Settings { banked: true, ..Settings::default() }
    }

    /// The text of `cluster.toml`.
    pub fn text(&self, ports: Ports) -> String {
        self.text_of(ports, &Vec::from_iter(1..=self.nodes))
    }

    /// The same, with these nodes in it.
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

/// The tokens of a test's cluster.
pub const ADMIN: &str = "admin-token-of-a-test";
pub(crate) const SERVICE: &str = "service-token-of-a-test";

/// Where the provider tells of its events.
pub const WEBHOOKS: &str = "/v1/webhooks/stripe";

fn webhook(url: &str) -> String {
    let key = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    format!("\n[[webhook]]\nname = \"shop\"\nurl = \"{url}\"\nsecrets = [\"{key}\"]\n")
}

fn section(ports: Ports, node: u64) -> String {
    let (http, peer) = (ports.http(node), ports.peer(node));
    format!("\n[[node]]\nid = {node}\nhttp = {{ listen = \"{http}\" }}\npeer = {{ listen = \"{peer}\" }}\n")
}

/// How many ports a cluster has: two of each node, those that may come in later included, and the payment provider's.
const PORTS: u64 = 2 * NODES_MAX + 1;
/// The highest id of a node.
const NODES_MAX: u64 = 7;

/// The ports of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Ports(u16);

impl Ports {
    /// Free ports in a row, below those that the system gives to outgoing connections, and apart from those of clusters in
    /// other places: a killed node must find its port again.
    pub(crate) fn free(place: u16) -> Ports {
        let first = || 10_000 * (1 + u64::from(place)) + RandomState::new().hash_one(0) % (10_000 - PORTS);
        let mut tries = (0..1_000).map(|_| Ports(first().try_into().expect("below 30000")));
        let free = |ports: &Ports| (0..PORTS).all(|above| is_free(ports.address(above)));
        tries.find(free).expect("there are free ports")
    }

    /// Where a node answers HTTP.
    pub fn http(self, node: u64) -> SocketAddr {
        self.address(node - 1)
    }

    /// Where a node answers its peers.
    pub fn peer(self, node: u64) -> SocketAddr {
        self.address(NODES_MAX + node - 1)
    }

    /// Where the payment provider answers.
    pub fn bank(self) -> SocketAddr {
        self.address(PORTS - 1)
    }

    fn address(self, above: u64) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.0 + u16::try_from(above).expect("one of a few")).into()
    }
}

fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok()
}
