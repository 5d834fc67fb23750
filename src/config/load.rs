//! Loads the whole configuration, or a part of it that needs no secrets.

use std::path::Path;

use super::error::Error;
use super::model::{ClusterSection, Config, StorageConfig, Topology};
use super::settings::RawSettings;
use super::{
    auth, draw, limits, nodes, outbound, payment_provider, retention, sale_page, sink, sources, tls,
    validate, webhook,
};
use crate::tls::load_peer_credentials;

impl Config {
    /// Loads the file at `path` and applies environment overrides.
    pub(crate) fn load(path: &Path) -> Result<Config, Error> {
        Config::from_settings(&sources::read_settings(path)?)
    }

    /// Builds and validates the configuration.
    pub(super) fn from_settings(settings: &RawSettings) -> Result<Config, Error> {
        let cluster: ClusterSection = settings.parse_section("cluster")?;
        let mut config = Config {
            nodes: nodes::read_nodes(settings)?,
            peer_port_error: None,
            tls: tls::read(settings)?,
            storage: settings.parse_section("storage")?,
            auth: auth::read_auth(settings)?,
            cors: auth::read_cors(settings)?,
            sale_page: None,
            limits: limits::read(settings)?,
            traces: outbound::read_traces(settings)?,
            outbound: outbound::read_outbound(settings)?,
            draw: draw::read(settings)?,
            payment: payment_provider::read_payment_config(settings, cluster.insecure)?,
            webhooks: webhook::read_webhooks(settings)?,
            sinks: sink::read(settings)?,
            journal_retention: retention::read_journal_retention(settings, cluster.keep_events)?,
            archive_after: retention::read_archive_after(settings)?,
            cluster,
        };
        config.sale_page = sale_page::read(settings, &config)?;
        validate::check(&config, settings)?;
        if let [node] = config.nodes.as_slice()
            && settings.is_set(&format!("node.{}.peer", node.id))
        {
            match config.with_single_peer_port(settings) {
                Ok(with_port) => config = with_port,
                Err(error) => config.peer_port_error = Some(error.to_string()),
            }
        }
        Ok(config)
    }

    /// Returns a copy of this single-node configuration in which the node listens for peers, so that nodes
    /// can be added without a restart. The caller treats an error as only a warning, because a single node
    /// can run without a peer port.
    fn with_single_peer_port(&self, settings: &RawSettings) -> Result<Config, Error> {
        let (mut config, id) = (self.clone(), self.nodes[0].id);
        config.nodes[0].peer = Some(nodes::read_listener(settings, &format!("node.{id}.peer"))?);
        validate::check(&config, settings)?;
        if let Some(tls) = &config.tls {
            load_peer_credentials(&tls.paths(id), &config.cluster.name, id)?;
        }
        Ok(config)
    }
}

impl Topology {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<Topology, Error> {
        let settings = sources::read_settings(path)?;
        let cluster: ClusterSection = settings.parse_section("cluster")?;
        Ok(Topology {
            cluster_name: cluster.name,
            nodes: nodes::read_nodes(&settings)?,
            tls: tls::read(&settings)?,
        })
    }
}

impl StorageConfig {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<StorageConfig, Error> {
        sources::read_settings(path)?.parse_section("storage")
    }
}
