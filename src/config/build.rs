//! Builds the typed configuration from raw settings.

use std::time::Duration;

use super::model::{
    AuthConfig, BuyerAuthConfig, ClusterSection, Config, LimitsConfig, NodeSection, StorageConfig, Topology,
};
use super::schema::NODES;
use super::settings::Settings;
use super::{Error, jwt, provider, rate_limits, tls, traces, webhook};

/// Builds the full configuration.
pub(super) fn config(settings: &Settings) -> Result<Config, Error> {
    Ok(Config {
        cluster: cluster(settings)?,
        nodes: nodes(settings)?,
        tls: tls::config(settings)?,
        storage: storage(settings)?,
        auth: auth(settings)?,
        cors: cors(settings)?,
        limits: limits(settings)?,
        traces: traces::config(settings)?,
        payment: provider::config(settings)?,
        webhooks: webhook::config(settings)?,
    })
}

/// Builds the cluster topology without resolving any secret.
pub(super) fn topology(settings: &Settings) -> Result<Topology, Error> {
    Ok(Topology { cluster: cluster(settings)?.name, nodes: nodes(settings)?, tls: tls::config(settings)? })
}

fn nodes(settings: &Settings) -> Result<Vec<NodeSection>, Error> {
    let mut ids: Vec<u64> = settings.items(&NODES).iter().filter_map(|id| id.parse().ok()).collect();
    ids.sort_unstable();
    ids.into_iter().map(|id| node(settings, id)).collect()
}

fn cluster(settings: &Settings) -> Result<ClusterSection, Error> {
    let election = Duration::from_millis(20)..=Duration::from_secs(60);
    let election = |key| settings.duration(key, election.clone());
    Ok(ClusterSection {
        name: settings.name("cluster.name")?,
        shards: u16::try_from(settings.number("cluster.shards", 1..=4_096)?).unwrap_or(u16::MAX),
        heartbeat: settings
            .duration("cluster.heartbeat", Duration::from_millis(5)..=Duration::from_secs(10))?,
        election_timeout_min: election("cluster.election_timeout_min")?,
        election_timeout_max: election("cluster.election_timeout_max")?,
        insecure: settings.flag("cluster.insecure")?,
        keep_events: settings.flag("cluster.keep_events")?,
    })
}

fn node(settings: &Settings, id: u64) -> Result<NodeSection, Error> {
    let admin = format!("node.{id}.admin");
    let has_peers = settings.items(&NODES).len() > 1;
    Ok(NodeSection {
        id,
        http: settings.endpoint(&format!("node.{id}.http"))?,
        peer: has_peers.then(|| settings.endpoint(&format!("node.{id}.peer"))).transpose()?,
        admin: settings.has_section(&admin).then(|| settings.endpoint(&admin)).transpose()?,
        data: settings.data_dir(id)?,
    })
}

pub(super) fn storage(settings: &Settings) -> Result<StorageConfig, Error> {
    let bytes = |key, max| settings.number(key, 1 << 20..=max);
    let segment_bytes = bytes("storage.segment_bytes", 1 << 30)?;
    if !segment_bytes.is_multiple_of(raft::log::PAGE_BYTES.into()) {
        return Err(settings.invalid("storage.segment_bytes"));
    }
    Ok(StorageConfig {
        segment_bytes,
        cache_bytes: bytes("storage.cache_bytes", 64 << 30)?,
        snapshot_log_bytes: bytes("storage.snapshot_log_bytes", 64 << 30)?,
        prefault_bytes: settings.number("storage.prefault_bytes", 0..=64 << 30)?,
    })
}

fn auth(settings: &Settings) -> Result<AuthConfig, Error> {
    let buyers = match settings.text("auth.buyers")?.as_str() {
        "open" => BuyerAuthConfig::Open,
        "service" => BuyerAuthConfig::Service,
        "jwt" => BuyerAuthConfig::Jwt(Box::new(jwt::config(settings)?)),
        _ => return Err(settings.invalid("auth.buyers")),
    };
    Ok(AuthConfig {
        buyers,
        viewer: settings.secrets("auth.tokens.viewer")?,
        service: settings.secrets("auth.tokens.service")?,
        admin: settings.secrets("auth.tokens.admin")?,
    })
}

fn cors(settings: &Settings) -> Result<gateway::Cors, Error> {
    const KEY: &str = "cors.origins";
    let mut cors = gateway::Cors::default();
    for origin in settings.texts(KEY)? {
        let got = format!("{origin:?}");
        // Browsers send the origin in lower case and without a trailing slash.
        cors.allow(&origin.trim_end_matches('/').to_ascii_lowercase()).map_err(|source| Error::Origin {
            origin: settings.origin(KEY),
            got,
            source,
        })?;
    }
    Ok(cors)
}

fn limits(settings: &Settings) -> Result<LimitsConfig, Error> {
    let count =
        |key, range| settings.number(key, range).map(|number| usize::try_from(number).unwrap_or(usize::MAX));
    Ok(LimitsConfig {
        body_bytes: count("limits.body_bytes", 1_024..=1 << 20)?,
        in_flight: count("limits.in_flight", 1..=1_000_000)?,
        request_timeout: settings
            .duration("limits.request_timeout", Duration::from_millis(100)..=Duration::from_secs(60))?,
        connections: count("limits.connections", 1..=1_000_000)?,
        streams: count("limits.streams", 0..=1_000_000)?,
        threads: match count("limits.threads", 0..=1_024)? {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            threads => threads,
        },
        drain_notice: settings.duration("limits.drain_notice", Duration::ZERO..=Duration::from_secs(300))?,
        client_timeout: settings
            .duration("limits.client_timeout", Duration::from_secs(1)..=Duration::from_secs(600))?,
        rate_limits: rate_limits::limits(settings)?,
        challenges: rate_limits::challenges(settings)?,
        verifier: rate_limits::verifier(settings)?,
    })
}
