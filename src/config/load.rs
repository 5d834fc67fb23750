//! Loads the whole configuration, or a part of it that needs no secrets.

use std::path::Path;

use super::error::Error;
use super::model::{ClusterSection, Config, StorageConfig, Topology};
use super::settings::Settings;
use super::{
    auth, draw, limits, nodes, outbound, provider, retention, shop, sink, sources, tls, validate, webhook,
};

impl Config {
    /// Loads the file at `path` and applies environment overrides.
    pub(crate) fn load(path: &Path) -> Result<Config, Error> {
        Config::from_settings(&sources::read(path)?)
    }

    /// Builds and validates the configuration.
    pub(super) fn from_settings(settings: &Settings) -> Result<Config, Error> {
        let cluster: ClusterSection = settings.section("cluster")?;
        let mut config = Config {
            nodes: nodes::read(settings)?,
            tls: tls::read(settings)?,
            storage: settings.section("storage")?,
            auth: auth::read(settings)?,
            cors: auth::read_cors(settings)?,
            shop: None,
            limits: limits::read(settings)?,
            traces: outbound::read_traces(settings)?,
            outbound: outbound::read(settings)?,
            draw: draw::read(settings)?,
            payment: provider::read(settings, cluster.insecure)?,
            webhooks: webhook::read(settings)?,
            sinks: sink::read(settings)?,
            journal: retention::read_journal(settings, cluster.keep_events)?,
            archive_after: retention::read_archive_after(settings)?,
            cluster,
        };
        config.shop = shop::read(settings, &config)?;
        validate::check(&config, settings)?;
        Ok(config)
    }
}

impl Topology {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<Topology, Error> {
        let settings = sources::read(path)?;
        let cluster: ClusterSection = settings.section("cluster")?;
        Ok(Topology { cluster: cluster.name, nodes: nodes::read(&settings)?, tls: tls::read(&settings)? })
    }
}

impl StorageConfig {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub(crate) fn load(path: &Path) -> Result<StorageConfig, Error> {
        sources::read(path)?.section("storage")
    }
}
