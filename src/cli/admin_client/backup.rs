//! `flashsale backup`: downloads every shard and writes a manifest that lists the files.

mod download;
mod shard_download;

use std::path::{Path, PathBuf};

use serde_json::json;

use self::download::BackupDownload;
use super::response_bodies::ClusterStatus;
use super::{ApiRequest, ConnectionArgs, Error};
use crate::backup::{self, Manifest, manifest};
use crate::output;

/// Backs up a running cluster, for use with `flashsale restore`.
///
/// Each shard is snapshotted at one committed log index. Its backup includes every write acknowledged before
/// the backup started, its retained events and its archived orders. Shards that share a product's stock
/// (lanes) are snapshotted together, so that no unit moving between them is duplicated or lost. Sales
/// continue during the backup. All files are verified and listed in a manifest. The manifest is written last,
/// so a directory without one is incomplete. A backup contains buyer data, so protect it like the data
/// directories.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The output directory, which must be new or empty.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let Args { out, connection } = args;
    let status_response = connection.api_client()?.call(ApiRequest::get("/v1/cluster")).await?;
    // Each download tries the nodes in order. Put the node that just responded first, because another may
    // hang.
    let mut node_urls: Vec<String> =
        connection.api_client_per_node()?.into_iter().map(|(url, _)| url).collect();
    node_urls.sort_by_key(|url| url.trim_end_matches('/') != status_response.url.trim_end_matches('/'));
    let (api, status) = (connection.api_client_for(&node_urls)?, status_response.json::<ClusterStatus>()?);
    ensure_empty_dir(&out)?;
    let shard_count = u16::try_from(status.shards.len()).unwrap_or(u16::MAX);
    let manifest_shards = BackupDownload::new(&api, &out, shard_count).run().await?;
    let nodes =
        status.nodes.iter().map(|node| manifest::ManifestNode { id: node.id, http: node.http.clone() });
    let manifest = Manifest::new(status.name, nodes.collect(), manifest_shards);
    manifest.clone().write(&out)?;
    if connection.json {
        output::print_json(&json!({ "out": out.display().to_string(), "manifest": manifest }));
    } else {
        let bytes: u64 = manifest.shards.iter().map(manifest::ManifestShard::total_bytes).sum();
        let (out, taken_at) = (out.display(), manifest.taken_at);
        output::print_line(format!("{out} has {shard_count} shards, {bytes} bytes, taken at {taken_at}"));
    }
    Ok(())
}

fn ensure_empty_dir(dir: &Path) -> Result<(), Error> {
    backup::private_files::create_dir(dir).map_err(backup::Error::io("create", dir))?;
    let mut entries = std::fs::read_dir(dir).map_err(backup::Error::io("list", dir))?;
    let path = dir.to_owned();
    match entries.next() {
        None => Ok(()),
        Some(_) if Manifest::is_incomplete_backup(dir) => {
            Err(backup::Error::InterruptedBackup { path }.into())
        }
        Some(_) => Err(backup::Error::DirectoryNotEmpty { path }.into()),
    }
}
