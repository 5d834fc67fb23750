//! Generates a local cluster's `cluster.toml`.

use super::directory::CERTIFICATES;
use super::{Ports, Provider, Terms, Wishes, webhook};

/// Settings that lift the limits. Local clients share one address and may be numerous, and load generators
/// retry immediately.
const UNLIMITED: &str = "connections = 1000000
streams = 1000000
unlimited = [\"127.0.0.0/8\", \"::1\"]
per_buyer = \"off\"
suspicious = \"off\"
";

/// Returns the contents of `cluster.toml`.
pub(super) fn text(ports: Ports, terms: &Terms, wishes: &Wishes) -> String {
    let limits = if wishes.limits { "" } else { UNLIMITED };
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = (processors as u64 / ports.nodes).max(1);
    let tls = if wishes.tls { format!("\n[tls]\ndirectory = \"{CERTIFICATES}\"\n") } else { String::new() };
    let webhook = wishes.webhook.as_ref().map(webhook::section).unwrap_or_default();
    let nodes: String = (1..=ports.nodes).map(|node| section(ports, node)).collect();
    format!(
        "# Written by `flashsale up` each time it starts.\n\n\
         [cluster]\nname = \"local\"\n\n\
         [storage]\ndata = \".\"\n\n\
         [auth]\nbuyers = \"open\"\n\n\
         [auth.tokens]\nservice = [\"file:service.token\"]\nadmin = [\"file:admin.token\"]\n\n\
         [limits]\n# The nodes share one machine.\nthreads = {threads}\n{limits}{tls}{}{webhook}{nodes}",
        Provider::section(ports, terms)
    )
}

fn section(ports: Ports, node: u64) -> String {
    format!(
        "\n[[node]]\nid = {node}\nhttp = {{ listen = \"{}\" }}\npeer = {{ listen = \"{}\" }}\n",
        ports.http(node),
        ports.peer(node)
    )
}
