//! Validation across settings: distinct addresses, consistent timeouts and secured listeners.

use std::collections::{BTreeMap, BTreeSet};

use super::auth::{AuthConfig, BuyerAuthConfig, TokenConfig};
use super::error::Error;
use super::nodes::NodeSection;
use super::untyped_settings::RawSettings;
use super::validated_config::Config;

/// Minimum token length on non-loopback listeners. On loopback, a shorter token causes a warning.
pub(super) const TOKEN_LENGTH_MIN: usize = 16;

/// Validates the configuration as a whole.
pub(super) fn check_config(config: &Config, settings: &RawSettings) -> Result<(), Error> {
    let count = config.nodes.len();
    let max = node::Config::NODES_MAX;
    if !(1..=max).contains(&count) {
        let message = format!("found {count} [[node]] sections; a cluster must have 1 to {max} nodes");
        return Err(settings.error_at("node", message));
    }
    if config.storage_node_count() == 0 {
        let message =
            "every [[node]] is a gateway, which holds no data; list the cluster's storage nodes too";
        return Err(settings.error_at("node", message));
    }
    check_timeouts(config, settings)?;
    check_addresses(config, settings)?;
    check_peer_listeners_secured(config, settings)?;
    check_tokens(config, settings)?;
    config.nodes.iter().try_for_each(|node| check_exposed_listeners(node, config, settings))
}

fn check_timeouts(config: &Config, settings: &RawSettings) -> Result<(), Error> {
    let cluster = &config.cluster;
    let min = cluster.election_timeout_min;
    let max = cluster.election_timeout_max;
    let lower_bounds = [
        ("cluster.election_timeout_min", min, cluster.heartbeat * 2, "two heartbeats"),
        ("cluster.election_timeout_max", max, min, "`cluster.election_timeout_min`"),
    ];
    for (key, got, min, reason) in lower_bounds {
        if got <= min {
            let [got, min] = [got, min].map(api_model::format_duration);
            let message = format!("`{key}` = {got} is too short; it must be more than {min} ({reason})");
            return Err(settings.error_at(key, message));
        }
    }
    Ok(())
}

/// Checks that advertised addresses are unique in the cluster and listen addresses are unique per node.
/// Different nodes may share a listen address such as `0.0.0.0:8080`, because they can run on different
/// machines.
fn check_addresses(config: &Config, settings: &RawSettings) -> Result<(), Error> {
    let register_unique_address = |keys_by_address: &mut BTreeMap<String, String>,
                                   key: String,
                                   address: String| {
        let Some(other_key) = keys_by_address.insert(address.clone(), key.clone()) else { return Ok(()) };
        let message =
            format!("`{key}` is {address}, the same as `{other_key}`; each listener needs its own address");
        Err(settings.error_at(&key, message))
    };

    let mut keys_by_advertised_address = BTreeMap::new();
    for node in &config.nodes {
        let mut keys_by_listen_address = BTreeMap::new();
        for (section, listener) in node.listeners() {
            let key = |name| format!("node.{}.{section}.{name}", node.id);
            register_unique_address(&mut keys_by_listen_address, key("listen"), listener.listen.to_string())?;
            let name = if settings.is_set(&key("advertise")) { "advertise" } else { "listen" };
            register_unique_address(&mut keys_by_advertised_address, key(name), listener.advertise.clone())?;
        }
    }
    Ok(())
}

fn check_peer_listeners_secured(config: &Config, settings: &RawSettings) -> Result<(), Error> {
    let allows_remote_peers = config.cluster.insecure || config.tls.is_some();
    let mut peers = config.nodes.iter().filter_map(|node| Some((node, node.peer.as_ref()?)));
    let Some((node, peer)) = peers.find(|(_, peer)| !allows_remote_peers && !peer.is_loopback()) else {
        return Ok(());
    };
    let key = format!("node.{}.peer.listen", node.id);
    let listen = peer.listen;
    let message = format!(
        "`{key}` is {listen}, which is not loopback, and peer traffic is unencrypted without `tls.directory`; \
         create certificates with `flashsale certs`, or set cluster.insecure = true on a dedicated network"
    );
    Err(settings.error_at(&key, message))
}

/// Checks that each API token has only one role, and that at least one client is authorized to buy.
fn check_tokens(config: &Config, settings: &RawSettings) -> Result<(), Error> {
    let mut keys_by_token = BTreeMap::new();
    let mut names = BTreeSet::new();
    for (key, TokenConfig { name, token }) in api_tokens(config) {
        if let Some(name) = name.as_ref().filter(|name| !names.insert(name.to_lowercase())) {
            let message = format!("`{key}` has a second token named {name:?}; give each token its own name");
            return Err(settings.error_at(key, message));
        }
        if let Some(other_key) = keys_by_token.insert(token.expose(), key) {
            let message =
                format!("`{key}` has a token that is also in `{other_key}`; each token may appear only once");
            return Err(settings.error_at(key, message));
        }
    }

    let auth = &config.auth;
    if matches!(auth.buyers, BuyerAuthConfig::Service) && auth.service.is_empty() && auth.admin.is_empty() {
        let message = "`auth.buyers` = \"service\", but `auth.tokens.service` and `auth.tokens.admin` are empty, \
                       so no client can buy; add at least one service token";
        return Err(settings.error_at("auth", message));
    }
    Ok(())
}

/// Checks the authentication requirements for a node with a non-loopback HTTP or admin listener.
fn check_exposed_listeners(node: &NodeSection, config: &Config, settings: &RawSettings) -> Result<(), Error> {
    let mut listeners = [&node.http].into_iter().chain(&node.admin);
    let Some(listener) = listeners.find(|listener| !listener.is_loopback()) else { return Ok(()) };
    let reject = |key, problem: &str, remedy: &str| {
        let exposure = format!("node {} listens on {}, which is not loopback", node.id, listener.listen);
        Err(settings.error_at(key, format!("{problem}, and {exposure}; {remedy}")))
    };
    if matches!(config.auth.buyers, BuyerAuthConfig::Open) && !config.cluster.insecure {
        let problem = "`auth.buyers` = \"open\" lets anyone buy as any buyer";
        return reject("auth.buyers", problem, "use \"service\", or set cluster.insecure = true");
    }
    if config.auth.admin.is_empty() {
        return reject("auth", "`auth.tokens.admin` is empty", "add at least one token");
    }
    let Some((key, length)) = short_tokens(config).next() else { return Ok(()) };
    let problem = format!("`{key}` has a token of {length} characters");
    reject(key, &problem, &format!("use at least {TOKEN_LENGTH_MIN} characters"))
}

/// Returns every token with the key of its setting.
pub(super) fn api_tokens(config: &Config) -> impl Iterator<Item = (&'static str, &TokenConfig)> {
    let AuthConfig { viewer, support, service, admin, .. } = &config.auth;
    [
        ("auth.tokens.viewer", viewer),
        ("auth.tokens.support", support),
        ("auth.tokens.service", service),
        ("auth.tokens.admin", admin),
    ]
    .into_iter()
    .flat_map(|(key, tokens)| tokens.iter().map(move |token| (key, token)))
}

/// Returns the key and length of every token that is too short for a non-loopback listener.
pub(super) fn short_tokens(config: &Config) -> impl Iterator<Item = (&'static str, usize)> {
    api_tokens(config)
        .map(|(key, token)| (key, token.token.expose().len()))
        .filter(|&(_, length)| length < TOKEN_LENGTH_MIN)
}
