//! Validation across settings: distinct addresses, consistent timeouts and secured listeners.

use super::model::{BuyerAuthConfig, Config, NodeSection};
use super::settings::Settings;
use super::{Error, Secret};

/// Supported cluster sizes. An even size tolerates no more failures than the odd size below it.
pub(crate) const CLUSTER_SIZES: [u64; 4] = [1, 3, 5, 7];
/// Minimum token length on non-loopback listeners. On loopback, a shorter token causes a warning.
pub(super) const TOKEN_LENGTH_MIN: usize = 16;

/// Validates the configuration as a whole.
pub(super) fn check(config: &Config, settings: &Settings) -> Result<(), Error> {
    if !CLUSTER_SIZES.contains(&(config.nodes.len() as u64)) {
        return Err(Error::NodeCount { path: settings.path.clone(), count: config.nodes.len() });
    }
    check_timeouts(config, settings)?;
    check_addresses(config, settings)?;
    check_peers(config, settings)?;
    check_unique_tokens(config, settings)?;
    check_service(config, settings)?;
    check_webhooks(config, settings)?;
    config.nodes.iter().try_for_each(|node| check_exposed_listeners(node, config, settings))
}

fn check_timeouts(config: &Config, settings: &Settings) -> Result<(), Error> {
    let cluster = &config.cluster;
    let rules = [
        ("election_timeout_min", cluster.election_timeout_min, cluster.heartbeat * 2, "two heartbeats"),
        (
            "election_timeout_max",
            cluster.election_timeout_max,
            cluster.election_timeout_min,
            "`cluster.election_timeout_min`",
        ),
    ];
    let violated = rules.into_iter().find(|(_, value, min, _)| value <= min);
    violated.map_or(Ok(()), |(key, value, min, reason)| {
        Err(Error::TimeoutTooShort {
            origin: settings.origin(&format!("cluster.{key}")),
            key,
            got: humantime::format_duration(value).to_string(),
            min: humantime::format_duration(min).to_string(),
            reason,
        })
    })
}

/// Checks that advertised addresses are unique in the cluster and listen addresses are unique per node.
/// Different nodes may share a listen address such as `0.0.0.0:8080`, because they can run on different
/// machines.
fn check_addresses(config: &Config, settings: &Settings) -> Result<(), Error> {
    let mut advertised: Vec<(String, String)> = Vec::new();
    for node in &config.nodes {
        let mut listening: Vec<(String, String)> = Vec::new();
        for (section, endpoint) in node.endpoints() {
            let key = |leaf| format!("node.{}.{section}.{leaf}", node.id);
            claim(&mut listening, key("listen"), endpoint.listen.to_string(), settings)?;
            let leaf = if settings.get(&key("advertise")).is_some() { "advertise" } else { "listen" };
            claim(&mut advertised, key(leaf), endpoint.advertise.clone(), settings)?;
        }
    }
    Ok(())
}

fn claim(
    claimed: &mut Vec<(String, String)>,
    key: String,
    address: String,
    settings: &Settings,
) -> Result<(), Error> {
    if let Some((other, _)) = claimed.iter().find(|(_, used)| *used == address) {
        return Err(Error::DuplicateAddress {
            origin: settings.origin(&key),
            other: other.clone(),
            key,
            address,
        });
    }
    claimed.push((key, address));
    Ok(())
}

fn check_peers(config: &Config, settings: &Settings) -> Result<(), Error> {
    let allows_remote_peers = config.cluster.insecure || config.tls.is_some();
    let mut peers = config.nodes.iter().filter_map(|node| Some((node, node.peer.as_ref()?)));
    peers.find(|(_, peer)| !allows_remote_peers && !peer.is_loopback()).map_or(Ok(()), |(node, peer)| {
        let key = format!("node.{}.peer.listen", node.id);
        Err(Error::UnencryptedPeers { origin: settings.origin(&key), listen: peer.listen.to_string(), key })
    })
}

fn check_service(config: &Config, settings: &Settings) -> Result<(), Error> {
    let auth = &config.auth;
    if matches!(auth.buyers, BuyerAuthConfig::Service) && auth.service.is_empty() && auth.admin.is_empty() {
        return Err(Error::NoServiceToken { path: settings.path.clone() });
    }
    Ok(())
}

fn check_webhooks(config: &Config, settings: &Settings) -> Result<(), Error> {
    match &config.payment {
        Some(payment) if payment.webhook_secrets.is_empty() => {
            Err(Error::NoWebhookSecret { path: settings.path.clone() })
        }
        _ => Ok(()),
    }
}

/// Checks the authentication requirements for a node with a non-loopback HTTP or admin listener.
fn check_exposed_listeners(node: &NodeSection, config: &Config, settings: &Settings) -> Result<(), Error> {
    let exposed = [Some(&node.http), node.admin.as_ref()]
        .into_iter()
        .flatten()
        .find(|listener| !listener.is_loopback());
    let Some(listener) = exposed else { return Ok(()) };
    let listen = listener.listen.to_string();
    if matches!(config.auth.buyers, BuyerAuthConfig::Open) && !config.cluster.insecure {
        return Err(Error::OpenBuyers { origin: settings.origin("auth.buyers"), node: node.id, listen });
    }
    if config.auth.admin.is_empty() {
        return Err(Error::NoAdminToken { path: settings.path.clone(), node: node.id, listen });
    }
    let short = tokens(config).find(|(_, token)| token.expose().len() < TOKEN_LENGTH_MIN);
    short.map_or(Ok(()), |(role, token)| {
        let key = format!("auth.tokens.{role}");
        let (length, min) = (token.expose().len(), TOKEN_LENGTH_MIN);
        Err(Error::ShortToken { origin: settings.origin(&key), key, length, min, node: node.id, listen })
    })
}

/// Rejects duplicate tokens, whose role would be ambiguous.
fn check_unique_tokens(config: &Config, settings: &Settings) -> Result<(), Error> {
    let mut seen: Vec<(&str, &Secret)> = Vec::new();
    for (role, token) in tokens(config) {
        if let Some((other, _)) = seen.iter().find(|(_, known)| *known == token) {
            let (key, other) = (format!("auth.tokens.{role}"), format!("auth.tokens.{other}"));
            return Err(Error::DuplicateToken { origin: settings.origin(&key), key, other });
        }
        seen.push((role, token));
    }
    Ok(())
}

/// Returns every token with the name of its role.
pub(super) fn tokens(config: &Config) -> impl Iterator<Item = (&'static str, &Secret)> {
    let auth = &config.auth;
    let roles = [("viewer", &auth.viewer), ("service", &auth.service), ("admin", &auth.admin)];
    roles.into_iter().flat_map(|(role, tokens)| tokens.iter().map(move |token| (role, token)))
}
