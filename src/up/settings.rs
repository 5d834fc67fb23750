//! Generates a local cluster's `cluster.toml`.

use super::directory::CERTIFICATES;
use super::{LocalClusterOptions, LocalProvider, Ports, SimulatorOptions, webhook};

/// Settings that lift the limits. Local clients share one address and may be numerous, and load generators
/// retry immediately.
const UNLIMITED: &str = "connections = 1000000
streams = 1000000
unlimited = [\"127.0.0.0/8\", \"::1\"]
per_buyer = \"off\"
suspicious = \"off\"
";

/// Returns the contents of `cluster.toml`.
pub(super) fn render(
    ports: Ports,
    provider_options: &SimulatorOptions,
    options: &LocalClusterOptions,
) -> String {
    let limits = if options.limits { "" } else { UNLIMITED };
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = (processors as u64 / ports.nodes).max(1);
    let tls = if options.tls { format!("\n[tls]\ndirectory = \"{CERTIFICATES}\"\n") } else { String::new() };
    let webhook = options.webhook.as_ref().map(webhook::config_section).unwrap_or_default();
    let nodes: String = (1..=ports.nodes).map(|node| node_section(ports, node)).collect();
    format!(
        "# Written by `flashsale up` each time it starts.\n\n\
         [cluster]\nname = \"local\"\n\n\
         [storage]\ndata = \".\"\n\n\
         [auth]\nbuyers = \"open\"\n\n\
         [auth.tokens]\nservice = [\"file:service.token\"]\nadmin = [\"file:admin.token\"]\n\n\
         [limits]\n# The nodes share one machine.\nthreads = {threads}\n{limits}{tls}{}{webhook}{nodes}",
        LocalProvider::config_section(ports, provider_options)
    )
}

fn node_section(ports: Ports, node: u64) -> String {
    format!(
        "\n[[node]]\nid = {node}\nhttp = {{ listen = \"{}\" }}\npeer = {{ listen = \"{}\" }}\n",
        ports.http(node),
        ports.peer(node)
    )
}
