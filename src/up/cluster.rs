//! Starts, restarts and stops the processes of a local cluster.

use std::path::PathBuf;
use std::time::Duration;

use http::Uri;
use tokio::time::timeout;

use super::node::NodeProcess;
use super::{
    ClusterDir, Error, LocalProvider, Ports, SimulatorOptions, certificates, scheduling, settings, webhook,
};
use crate::client::Api;
use crate::config::{Config, Secret, env_var};

/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Optional features of a local cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalClusterOptions {
    /// Whether the default limits apply to local clients.
    pub(crate) limits: bool,
    /// Whether all connections use TLS.
    pub(crate) tls: bool,
    /// The URL that receives webhook events.
    pub(crate) webhook: Option<Uri>,
}

/// A cluster of child processes, which are killed on drop.
pub(crate) struct LocalCluster {
    pub(crate) directory: ClusterDir,
    pub(crate) ports: Ports,
    pub(crate) nodes: Vec<NodeProcess>,
    pub(crate) admin_token: Secret,
    pub(crate) provider: LocalProvider,
    /// The path of the CA certificate, if TLS is enabled.
    pub(crate) ca: Option<PathBuf>,
}

impl LocalCluster {
    /// Writes the configuration and secrets, then starts the provider simulator and the nodes.
    pub(crate) async fn start(
        directory: ClusterDir,
        ports: Ports,
        provider_options: SimulatorOptions,
        options: &LocalClusterOptions,
    ) -> Result<LocalCluster, Error> {
        directory.write("cluster.toml", &settings::render(ports, &provider_options, options))?;
        if options.webhook.is_some() {
            webhook::ensure_key(&directory)?;
        }
        let tls = options.tls;
        let ca = tls.then(|| certificates::issue(&directory)).transpose()?;
        let provider = LocalProvider::start(&directory, ports, &provider_options, ca.clone()).await?;
        let admin_token = directory.token("admin.token", env_var("FLASHSALE_ADMIN_TOKEN"))?;
        directory.token("service.token", None)?;
        // Report invalid environment overrides once here, instead of in every node's log.
        Config::load(&directory.config()).map_err(Box::new)?;
        scheduling::use_batch_policy();
        let nodes = (1..=ports.nodes).map(|id| NodeProcess::start(&directory, id, ports.http(id), tls));
        let nodes = nodes.collect::<Result<_, _>>()?;
        Ok(LocalCluster { directory, ports, nodes, admin_token, provider, ca })
    }

    /// Restarts a node that has exited.
    pub(crate) fn restart(&mut self, id: u64) -> Result<(), Error> {
        let node = NodeProcess::start(&self.directory, id, self.ports.http(id), self.ca.is_some())?;
        match self.nodes.iter_mut().find(|old| old.id == id) {
            Some(old) => *old = node,
            None => self.nodes.push(node),
        }
        Ok(())
    }

    pub(crate) fn node(&mut self, id: u64) -> Option<&mut NodeProcess> {
        self.nodes.iter_mut().find(|node| node.id == id)
    }

    /// Returns an admin client for all nodes.
    pub(crate) fn api(&self) -> Result<Api, Error> {
        let urls: Vec<String> = self.nodes.iter().map(NodeProcess::url).collect();
        Ok(Api::new(&urls, Some(self.admin_token.clone()), self.ca.as_deref())?)
    }

    /// Returns an admin client for one node.
    pub(crate) fn api_at(&self, node: &NodeProcess) -> Result<Api, Error> {
        Ok(Api::new(&[node.url()], Some(self.admin_token.clone()), self.ca.as_deref())?)
    }

    /// Waits until any node exits, and returns its id and exit status.
    pub(crate) async fn next_exit(&mut self) -> (u64, String) {
        let exits = self.nodes.iter_mut().map(|node| {
            Box::pin(async move {
                let status = node.wait().await;
                (node.id, status.map_or_else(|error| error.to_string(), |status| status.to_string()))
            })
        });
        let mut exits: Vec<_> = exits.collect();
        std::future::poll_fn(|context| {
            let exited = exits.iter_mut().find_map(|exit| match exit.as_mut().poll(context) {
                std::task::Poll::Ready(exited) => Some(exited),
                std::task::Poll::Pending => None,
            });
            exited.map_or(std::task::Poll::Pending, std::task::Poll::Ready)
        })
        .await
    }

    /// Stops the nodes with SIGTERM, then the provider. Kills nodes that exceed `STOP_TIMEOUT`, and returns
    /// their ids.
    pub(crate) async fn stop(mut self) -> Vec<u64> {
        self.nodes.iter().for_each(NodeProcess::terminate);
        let mut killed = Vec::new();
        for node in &mut self.nodes {
            if timeout(STOP_TIMEOUT, node.wait()).await.is_err() {
                node.kill();
                killed.push(node.id);
                // SIGKILL cannot be ignored, so this needs no timeout.
                let _ = node.wait().await;
            }
        }
        self.provider.stop().await;
        killed
    }
}
