//! `flashsale restore`: creates a new cluster's data directories from a backup.

use std::path::PathBuf;
use std::time::Duration;

use config::node_config;
use config::{Config, NodeSection};
use serde_json::json;

use super::{Error, Manifest};
use crate::output;

/// Connect timeout for probing a node of the old cluster.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the data directories of a new cluster from a backup.
///
/// The new cluster needs a different name and the same number of shards. Restore the same backup on each
/// machine with `--node`, then start the nodes as usual. Each node's directory gets only the shards assigned
/// to that node. Writes acknowledged after the backup are lost, and overdue reservations expire immediately.
/// In-flight payments resume with the same idempotency keys at the payment provider, so the old cluster must
/// never run alongside the new one.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The backup directory.
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    /// The new cluster's configuration file. FLASHSALE__SECTION__KEY overrides a setting.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Restore only this node's directory [default: all nodes].
    #[arg(long, value_name = "ID")]
    node: Option<u64>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

pub fn run(args: &Args) -> Result<(), Error> {
    let config = Config::load(&args.config).map_err(Box::new)?;
    let nodes: Vec<&NodeSection> = match args.node {
        Some(id) => vec![config.node(id).map_err(Box::new)?],
        None => config.nodes.iter().collect(),
    };
    let (manifest, shard_files) = Manifest::read_and_verify(&args.from)?;
    if config.cluster.name == manifest.cluster {
        return Err(Error::SameClusterName { path: args.config.clone(), name: manifest.cluster });
    }
    if usize::from(config.cluster.shards) != manifest.shards.len() {
        let (configured, in_backup) = (config.cluster.shards, manifest.shards.len());
        return Err(Error::ShardCountMismatch { path: args.config.clone(), configured, in_backup });
    }
    if config.payment.is_some() {
        ensure_old_cluster_stopped(&manifest)?;
    }
    for node in &nodes {
        node::restore::restore(&node_config::build_node_config(&config, node), &shard_files)?;
        if !args.json {
            output::print_line(format!("node {}: {}", node.id, node.data_dir.display()));
        }
    }
    if args.json {
        let restored: Vec<_> = nodes
            .iter()
            .map(|node| json!({ "node": node.id, "data": node.data_dir.display().to_string() }))
            .collect();
        output::print_json(
            &json!({ "cluster": config.cluster.name, "of": manifest.cluster, "nodes": restored }),
        );
    } else {
        let (name, old_name, taken_at) = (&config.cluster.name, &manifest.cluster, &manifest.taken_at);
        output::print_line(format!(
            "restored cluster {name} from the backup of cluster {old_name} taken at {taken_at}"
        ));
    }
    Ok(())
}

/// Fails if a node of the old cluster accepts a connection. Nodes that this machine cannot reach go
/// undetected.
fn ensure_old_cluster_stopped(manifest: &Manifest) -> Result<(), Error> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Runtime)?;
    runtime.block_on(async {
        for node in &manifest.nodes {
            let connecting = tokio::net::TcpStream::connect(&node.http);
            if let Ok(Ok(_)) = tokio::time::timeout(PROBE_TIMEOUT, connecting).await {
                let (cluster, http) = (manifest.cluster.clone(), node.http.clone());
                return Err(Error::OldClusterRunning { node: node.id, cluster, http });
            }
        }
        Ok(())
    })
}
