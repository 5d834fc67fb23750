//! Warnings about valid but risky configurations.

use gateway::PaymentFormKind;

use super::auth::BuyerAuthConfig;
use super::mail::MailConfig;
use super::nodes::NodeSection;
use super::tls::TlsConfig;
use super::validate::{TOKEN_LENGTH_MIN, api_tokens, short_tokens};
use super::validated_config::Config;

/// The warning that the CLI shows when it configures, starts or inspects a cluster of one node.
pub const NO_FAILOVER_WARNING: &str = "a single node has no failover: sales stop while it is down, and its disk holds the \
                                      only copy of the data; keep scheduled backups ([backup]) elsewhere";

const OPEN_BUYERS_WARNING: &str = "INSECURE: `auth.buyers` is \"open\", and a proxy (`limits.trusted_proxies`) or a \
    listener lets other machines in, so anyone can read any buyer's name and address and can order or cancel as that \
    buyer; set `auth.buyers` to \"jwt\" or \"service\"";

impl Config {
    pub fn warnings(&self, node_id: u64) -> Vec<String> {
        let nodes: Vec<&NodeSection> = self.nodes.iter().filter(|node| node.id == node_id).collect();
        collect_warnings(self, &nodes)
    }

    /// Returns the problems of the templates of mail and of the waiting page.
    pub fn template_warnings(&self) -> impl Iterator<Item = String> {
        self.mail.iter().flat_map(MailConfig::warnings).chain(self.waiting_page_warnings.iter().cloned())
    }

    /// Returns whether buyers are not authenticated, although other machines can reach a node.
    pub fn exposes_open_buyers(&self) -> bool {
        let is_reachable = !self.limits.rate_limits.proxies.networks.is_empty()
            || self.nodes.iter().any(|node| !node.http.is_loopback());
        matches!(self.auth.buyers, BuyerAuthConfig::Open) && is_reachable
    }
}

/// Returns the warnings for `config` that apply to `nodes`.
pub(super) fn collect_warnings(config: &Config, nodes: &[&NodeSection]) -> Vec<String> {
    let token_warnings = short_tokens(config).map(|(key, length)| short_token_warning(key, length));
    let has_tokens = api_tokens(config).next().is_some();
    let is_plain_http = !config.tls.as_ref().is_some_and(TlsConfig::is_https_enabled);
    let listener_warnings =
        nodes.iter().filter(|_| has_tokens && is_plain_http).flat_map(|node| plain_http_warnings(node));
    token_warnings
        .chain(listener_warnings)
        .chain(nodes.iter().filter_map(|node| shared_origin_warning(config, node)))
        .chain(config.template_warnings())
        .chain(replica_warning(config))
        .chain(mark_warning(config, nodes))
        .chain(single_node_warnings(config))
        // Last, where the reader's eye is.
        .chain(config.exposes_open_buyers().then(|| OPEN_BUYERS_WARNING.to_owned()))
        .collect()
}

/// Looks only for the mark of a single node, because the others' volumes are on other machines.
fn mark_warning(config: &Config, nodes: &[&NodeSection]) -> Option<String> {
    let [node] = nodes else { return None };

    (config.storage.require_mark && node.mark_path.try_exists().is_ok_and(|exists| !exists)).then(|| {
        format!(
            "node {} will wait for its volume, because `storage.require_mark` is on and {} does not exist; see \
             docs/operate/healing.md#mark-the-volumes",
            node.id,
            node.mark_path.display()
        )
    })
}

fn replica_warning(config: &Config) -> Option<String> {
    let storage_node_count = config.storage_node_count();
    let replica_count = config.replica_count();
    if storage_node_count < usize::from(replica_count) {
        return Some(format!(
            "`cluster.replicas` is {replica_count}, but the number of storage nodes is {storage_node_count}, so these nodes can join a \
             cluster but cannot bootstrap one; for a new cluster, add storage nodes or lower `cluster.replicas`"
        ));
    }
    (replica_count == 1 && config.nodes.len() > 1).then(|| {
        "with one replica, a shard has no failover and one disk holds its only copy; use three storage nodes and \
         `cluster.replicas = 3`, or keep scheduled backups ([backup]) elsewhere"
            .to_owned()
    })
}

fn single_node_warnings(config: &Config) -> Vec<String> {
    let [node] = config.nodes.as_slice() else { return Vec::new() };

    // Warn if another node's data directory is next to this node's. That happens when the id of a single node
    // is changed: the node has no peers to tell it about the old data, so it silently starts empty.
    let siblings =
        node.data_dir.parent().and_then(|parent| parent.read_dir().ok()).into_iter().flatten().flatten();
    let unused_data_dirs = siblings
        .map(|entry| entry.path())
        .filter(|path| *path != node.data_dir && path.join("identity").is_file());
    let unused_data_warning = unused_data_dirs.min().map(|path| {
        format!(
            "{} holds another node's data, which node {} does not use; if you need it, start it with its previous \
             [[node]] sections and move it with `flashsale backup` and `flashsale restore`",
            path.display(),
            node.id
        )
    });

    let closed_port_warning = config.peer_port_error.as_ref().map(|problem| {
        format!("node {} does not open its peer port, so no node can be added to it: {problem}", node.id)
    });
    [NO_FAILOVER_WARNING.to_owned()]
        .into_iter()
        .chain(unused_data_warning)
        .chain(closed_port_warning)
        .collect()
}

fn short_token_warning(config_key: &str, length: usize) -> String {
    format!(
        "`{config_key}` has a token of {length} characters, which is guessable; non-loopback \
         listeners require at least {TOKEN_LENGTH_MIN}"
    )
}

/// Warns if the buyers' sale page loads third-party scripts and shares its origin with the admin console.
/// Those scripts could then use an operator's console session.
fn shared_origin_warning(config: &Config, node: &NodeSection) -> Option<String> {
    let sale_page = config.sale_page.as_ref()?;
    let loads_scripts =
        sale_page.captcha.is_some() || matches!(sale_page.payment_form, Some(PaymentFormKind::Stripe));
    (loads_scripts && node.admin.is_none()).then(|| {
        format!(
            "node {0} serves the console on the same listener as the sale page, whose payment or CAPTCHA scripts \
             could use an operator's session; set `node.{0}.admin.listen`",
            node.id
        )
    })
}

/// Warns about each non-loopback listener of `node` that receives tokens over plain HTTP.
fn plain_http_warnings(node: &NodeSection) -> impl Iterator<Item = String> {
    let listeners =
        node.listeners().filter(|(section, listener)| *section != "peer" && !listener.is_loopback());
    listeners.map(|(section, listener)| {
        format!(
            "`node.{}.{section}.listen` is {}, and tokens are sent to it in plain HTTP; enable TLS \
             (`tls.directory`, `tls.http`) or use a TLS-terminating proxy",
            node.id, listener.listen
        )
    })
}
