//! Reads the `[[node]]` sections of the configuration file. Each section describes one node of the cluster.

use std::net::SocketAddr;
use std::path::PathBuf;

use node::{NodeAttributes, Role};
use serde::{Deserialize, Deserializer};

use super::deserializers::{deserialize_and_convert, is_host_name};
use super::error::Error;
use super::schema::NODE_SECTIONS;
use super::untyped_settings::RawSettings;

const ZONE_BYTES_MAX: usize = 64;

/// One `[[node]]` section.
#[derive(Clone, Debug)]
pub struct NodeSection {
    pub id: u64,
    pub attributes: NodeAttributes,
    pub http: ListenerConfig,
    /// Listener for traffic between nodes. It is `None` if the configuration has only one node. That node
    /// must be restarted with this listener before other nodes can be added.
    pub peer: Option<ListenerConfig>,
    /// Separate listener for operator routes and metrics. If `None`, they are served on `http`.
    pub admin: Option<ListenerConfig>,
    pub data_dir: PathBuf,
    /// The file that `storage.require_mark` asks for.
    pub mark_path: PathBuf,
}

/// Listen address and advertised address of a listener.
#[derive(Clone, Debug)]
pub struct ListenerConfig {
    pub listen: SocketAddr,
    /// The `host:port` address at which clients or other nodes reach this listener.
    pub advertise: String,
}

impl NodeSection {
    /// Returns the node's listeners with their section names.
    pub fn listeners(&self) -> impl Iterator<Item = (&'static str, &ListenerConfig)> {
        let admin = self.admin.as_ref().map(|admin| ("admin", admin));
        let peer = self.peer.as_ref().map(|peer| ("peer", peer));
        [("http", &self.http)].into_iter().chain(peer).chain(admin)
    }
}

impl ListenerConfig {
    pub fn is_loopback(&self) -> bool {
        self.listen.ip().is_loopback()
    }

    /// Returns the advertised host, without IPv6 brackets.
    pub fn host(&self) -> Option<String> {
        let (host, _port) = self.advertise.rsplit_once(':')?;
        Some(host.trim_start_matches('[').trim_end_matches(']').to_owned())
    }
}

#[derive(Deserialize)]
struct ListenerSection {
    listen: SocketAddr,
    advertise: Option<String>,
}

/// Reads all nodes, sorted by id.
pub(super) fn read_nodes(settings: &RawSettings) -> Result<Vec<NodeSection>, Error> {
    let mut ids: Vec<u64> =
        settings.item_names(&NODE_SECTIONS).iter().filter_map(|id| id.parse().ok()).collect();
    ids.sort_unstable();
    ids.iter().map(|&id| read_node(settings, id, ids.len() > 1)).collect()
}

fn read_node(settings: &RawSettings, id: u64, has_peers: bool) -> Result<NodeSection, Error> {
    let [http_key, peer_key, admin_key, data_dir_key] =
        ["http", "peer", "admin", "data"].map(|name| format!("node.{id}.{name}"));
    let has_own_dir = settings.is_set(&data_dir_key);
    let configured_dir = settings.resolve_path(if has_own_dir { &data_dir_key } else { "storage.data" })?;

    Ok(NodeSection {
        id,
        attributes: NodeAttributes {
            zone: settings.parse_value(&format!("node.{id}.zone"), deserialize_zone)?,
            role: settings.parse_value(&format!("node.{id}.role"), deserialize_role)?,
        },
        http: read_listener(settings, &http_key)?,
        peer: has_peers.then(|| read_listener(settings, &peer_key)).transpose()?,
        admin: settings.is_set(&admin_key).then(|| read_listener(settings, &admin_key)).transpose()?,
        mark_path: configured_dir.join(format!("node-{id}.mark")),
        data_dir: if has_own_dir { configured_dir } else { configured_dir.join(format!("node-{id}")) },
    })
}

fn deserialize_zone<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    deserialize_and_convert(input, |text: Option<String>| {
        // An empty value means no zone. Deployment templates produce an empty variable on a host without a
        // zone.
        let name = text.as_deref().map(str::trim).filter(|name| !name.is_empty());
        let is_valid = |name: &str| name.len() <= ZONE_BYTES_MAX && !name.contains(char::is_control);
        name.is_none_or(is_valid).then(|| name.map(str::to_owned))
    })
}

fn deserialize_role<'de, D: Deserializer<'de>>(input: D) -> Result<Role, D::Error> {
    deserialize_and_convert(input, |text: String| {
        [Role::Storage, Role::Gateway]
            .into_iter()
            .find(|role| role.as_str().eq_ignore_ascii_case(text.trim()))
    })
}

pub(super) fn read_listener(settings: &RawSettings, section: &str) -> Result<ListenerConfig, Error> {
    let ListenerSection { listen, advertise } = settings.parse_section(section)?;
    let listen_key = format!("{section}.listen");
    let advertise_key = format!("{section}.advertise");
    match advertise {
        _ if listen.port() == 0 => Err(settings.invalid_value_error(&listen_key)),
        // A wildcard address is not reachable, so `advertise` is required.
        None if listen.ip().is_unspecified() => Err(settings.missing_key_error(&advertise_key, &listen_key)),
        None => Ok(ListenerConfig { listen, advertise: listen.to_string() }),
        Some(advertise) if is_host_and_port(&advertise) => Ok(ListenerConfig { listen, advertise }),
        Some(_) => Err(settings.invalid_value_error(&advertise_key)),
    }
}

/// Returns whether `text` is `host:port`, where the host is a name, an IPv4 address or a bracketed IPv6
/// address.
fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    port.parse::<u16>().is_ok_and(|port| port > 0)
        && (is_host_name(host) || text.parse::<SocketAddr>().is_ok())
}
