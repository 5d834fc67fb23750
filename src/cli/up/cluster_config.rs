//! Generates a local cluster's `cluster.toml`, and the keys and certificates that it refers to.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use config::Topology;
use draw::LocalRelay;
use http::Uri;
use uuid::Uuid;

use super::cluster_dir::{CERTIFICATES_DIR, OUTBOX_DIR, WEBHOOK_KEY_FILE};
use super::{ClusterDir, ClusterPorts, Error, PaymentSimulatorOptions, payment_simulator, randomness_beacon};
use crate::certs::{self, IssuanceMode, IssuanceRequest};

/// Validity of a node certificate. Each start of the cluster issues new certificates.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(365 * 86_400);

/// `[limits]` settings that relax the default limits, because all local clients share one IP address and load
/// generators retry immediately.
const RELAXED_LIMITS: &str = "connections = 1000000
streams = 1000000
unlimited = [\"127.0.0.0/8\", \"::1\"]
per_buyer = \"off\"
declines = \"off\"
suspicious = \"off\"
";

/// Optional features of a local cluster.
#[derive(Clone, Debug, Default)]
pub struct LocalClusterOptions {
    /// Whether the default rate and connection limits apply. If not, `RELAXED_LIMITS` overrides them.
    pub applies_limits: bool,
    pub uses_tls: bool,
    /// Whether buyers sign in by email, and mail goes to an outbox.
    pub has_mail: bool,
    /// A file in the cluster's directory, with the keys of the JWTs that buyers bring.
    pub jwt_key_file: Option<&'static str>,
    /// The value of `cluster.replicas`, or `None` for the default.
    pub replica_count: Option<u16>,
    /// The URL that receives webhook events.
    pub webhook_url: Option<Uri>,
    /// Whether the nodes reach each other through the relay from the start, so that one can be isolated.
    pub has_relay: bool,
    /// Whether a node that loses its data again and again rejoins almost at once, instead of backing off for minutes.
    pub heals_repeatedly: bool,
}

/// Returns the contents of `cluster.toml`.
pub(super) fn render_cluster_toml(
    ports: ClusterPorts,
    payment_simulator_options: &PaymentSimulatorOptions,
    drand_relay: &LocalRelay,
    options: &LocalClusterOptions,
    has_sale_page: bool,
) -> String {
    let limits = if options.applies_limits { "" } else { RELAXED_LIMITS };
    let processor_count = std::thread::available_parallelism().map_or(1, usize::from);
    let threads_per_node = (processor_count as u64 / ports.node_count).max(1);
    let tls = if options.uses_tls {
        format!("\n[tls]\ndirectory = \"{CERTIFICATES_DIR}\"\n")
    } else {
        String::new()
    };
    let buyers = if options.has_mail || options.jwt_key_file.is_some() { "jwt" } else { "open" };
    let mail = if options.has_mail { mail_settings(ports, options.uses_tls) } else { String::new() };
    let jwt_section =
        |file| format!("[auth.jwt]\nkeys = \"{file}\"\naudiences = [\"shop\"]\ndefer_signatures = true\n\n");
    let jwt = options.jwt_key_file.map(jwt_section).unwrap_or_default();
    let webhook = options.webhook_url.as_ref().map(webhook_section).unwrap_or_default();
    let replicas = options.replica_count.map(|count| format!("replicas = {count}\n")).unwrap_or_default();
    let heal_after = if options.heals_repeatedly { "auto_heal_after = \"10s\"\n" } else { "" };
    let nodes: String = ports.node_ids().map(|node| node_section(ports, node)).collect();

    format!(
        "# Written by `flashsale up` each time it starts.\n\n\
         [cluster]\nname = \"local\"\nauto_heal = true\n{heal_after}{replicas}\n\
         [storage]\ndata = \".\"\n\n\
         [auth]\nbuyers = \"{buyers}\"\n\n\
         {jwt}[auth.tokens]\nviewer = [\"file:viewer.token\"]\nservice = [\"file:service.token\"]\n\
         admin = [\"file:admin.token\"]\n\n\
         [shop]\nenabled = {has_sale_page}\n{mail}\n\
         [limits]\n# The nodes share one machine.\nthreads = {threads_per_node}\n{limits}{tls}{}{}{webhook}{nodes}",
        randomness_beacon::config_section(drand_relay),
        payment_simulator::config_section(ports, payment_simulator_options)
    )
}

/// Continues the `[shop]` section.
fn mail_settings(ports: ClusterPorts, uses_tls: bool) -> String {
    format!(
        "url = \"{}://{}\"\n\n[auth.email]\nenabled = true\n\n\
         [mail]\noutbox = \"{OUTBOX_DIR}\"\nfrom = \"Shop <shop@example.org>\"\n",
        if uses_tls { "https" } else { "http" },
        ports.http_address(1)
    )
}

fn node_section(ports: ClusterPorts, node: u64) -> String {
    format!(
        "\n[[node]]\nid = {node}\nhttp = {{ listen = \"{}\" }}\npeer = {{ listen = \"{}\" }}\n",
        ports.http_address(node),
        ports.peer_address(node)
    )
}

fn webhook_section(url: &Uri) -> String {
    let url = toml::Value::from(url.to_string());
    format!("\n[[webhook]]\nname = \"local\"\nurl = {url}\nsecrets = [\"file:{WEBHOOK_KEY_FILE}\"]\n")
}

/// Generates the webhook signing key unless it exists.
pub(super) fn ensure_webhook_key(directory: &ClusterDir) -> Result<(), Error> {
    if directory.file_path(WEBHOOK_KEY_FILE).exists() {
        return Ok(());
    }
    let bytes = [Uuid::new_v4().into_bytes(), Uuid::new_v4().into_bytes()].concat();
    directory.write(WEBHOOK_KEY_FILE, &format!("whsec_{}\n", STANDARD.encode(bytes)))
}

/// Issues certificates for the configured nodes, creating the CA if needed, and returns the CA certificate's
/// path. Blocks briefly.
pub(super) fn issue_certificates(directory: &ClusterDir) -> Result<PathBuf, Error> {
    let topology = Topology::load(&directory.config_path()).map_err(certs::Error::from)?;
    let tls = topology.tls.clone().expect("the generated configuration has a [tls] section");
    let request = IssuanceRequest {
        cluster_name: &topology.cluster_name,
        nodes: topology.nodes.iter().collect(),
        tls: &tls,
        extra_host_names: &[],
        lifetime: CERTIFICATE_LIFETIME,
        mode: IssuanceMode::Renew,
    };
    certs::issue_certificates(&request)?;
    Ok(tls.paths(1).ca)
}
