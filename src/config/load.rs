//! Loads the whole configuration, or a part of it that needs no secrets.

use std::path::Path;

use super::deserializers::networks;
use super::error::Error;
use super::untyped_settings::RawSettings;
use super::validated_config::{ClusterSection, Config, StorageConfig, Topology};
use super::{
    auth, backup, draw, event_sink, file_and_env, limits, mail, nodes, outbound_connections,
    payment_provider, retention, sale_page, shared_settings, tls, validate, waiting_page, webhook,
};
use crate::tls_files::load_peer_credentials;

impl Config {
    /// Loads the file at `path` and applies environment overrides.
    pub fn load(path: &Path) -> Result<Config, Error> {
        Config::from_settings(&file_and_env::read_settings(path)?)
    }

    /// Builds and validates the configuration.
    pub(super) fn from_settings(settings: &RawSettings) -> Result<Config, Error> {
        let cluster = ClusterSection {
            has_explicit_election_timeout: settings.is_set("cluster.election_timeout_min")
                || settings.is_set("cluster.election_timeout_max"),
            ..settings.parse_section("cluster")?
        };
        let mut config = Config {
            nodes: nodes::read_nodes(settings)?,
            peer_port_error: None,
            tls: tls::read_section(settings)?,
            storage: StorageConfig::from_settings(settings)?,
            auth: auth::read_auth(settings)?,
            cors: auth::read_cors(settings)?,
            sale_page: None,
            waiting_page: Default::default(),
            waiting_page_warnings: Vec::new(),
            shop: sale_page::read_shop(settings)?,
            mail: None,
            backup: None,
            limits: limits::read(settings)?,
            traces: outbound_connections::read_traces(settings)?,
            outbound_http: outbound_connections::read_outbound(settings)?,
            draw: draw::read_section(settings)?,
            payment: payment_provider::read_payment_config(settings, cluster.insecure)?,
            webhooks: webhook::read_webhooks(settings)?,
            event_sinks: event_sink::read_sinks(settings)?,
            journal_retention: retention::read_journal_retention(settings, cluster.keep_events)?,
            archive_orders_after: retention::read_archive_after(settings)?,
            shared_settings: shared_settings::digest(settings),
            cluster,
        };

        config.backup = backup::read_section(settings, &config.nodes)?;
        config.mail = mail::read(settings, &config)?;
        config.waiting_page = sale_page::read_waiting_page(settings, &config)?;
        config.sale_page = sale_page::read(settings, &config)?;

        let waiting_pages = waiting_page::read(settings, &config.shop)?;
        config.waiting_page.waiting = waiting_pages.options;
        config.waiting_page_warnings = waiting_pages.warnings;

        validate::check_config(&config, settings)?;
        if let [node] = config.nodes.as_slice()
            && settings.is_set(&format!("node.{}.peer", node.id))
        {
            match config.with_peer_port_for_single_node(settings) {
                Ok(with_port) => config = with_port,
                Err(error) => config.peer_port_error = Some(error.to_string()),
            }
        }
        Ok(config)
    }

    /// Returns a copy of this single-node configuration in which the node listens for peers, so that nodes
    /// can be added without a restart. The caller treats an error as only a warning, because a single node
    /// can run without a peer port.
    fn with_peer_port_for_single_node(&self, settings: &RawSettings) -> Result<Config, Error> {
        let mut config = self.clone();
        let id = self.nodes[0].id;
        config.nodes[0].peer = Some(nodes::read_listener(settings, &format!("node.{id}.peer"))?);
        validate::check_config(&config, settings)?;
        if let Some(tls) = &config.tls {
            load_peer_credentials(&tls.paths(id), &config.cluster.name, id)?;
        }
        Ok(config)
    }
}

impl Topology {
    /// Loads the file at `path` and applies environment overrides, without resolving secrets.
    pub fn load(path: &Path) -> Result<Topology, Error> {
        let settings = file_and_env::read_settings(path)?;
        let cluster: ClusterSection = settings.parse_section("cluster")?;
        Ok(Topology {
            cluster_name: cluster.name,
            nodes: nodes::read_nodes(&settings)?,
            tls: tls::read_section(&settings)?,
            has_proxies: !settings.parse_value("limits.trusted_proxies", networks)?.is_empty(),
        })
    }
}

impl StorageConfig {
    fn from_settings(settings: &RawSettings) -> Result<StorageConfig, Error> {
        Ok(StorageConfig {
            has_explicit_snapshot_log_bytes: settings.is_set("storage.snapshot_log_bytes"),
            has_explicit_prefault_bytes: settings.is_set("storage.prefault_bytes"),
            ..settings.parse_section("storage")?
        })
    }
}
