//! `flashsale backup`: downloads every shard and writes a manifest that lists the files.

mod api_source;

use std::path::PathBuf;

use api_model::ClusterStatus;
use serde_json::json;

use self::api_source::ApiSource;
use super::{ApiRequest, ConnectionArgs, Error};
use crate::backup::{self, Manifest, from_data, manifest, stored};
use crate::output;

/// Backs up a cluster for `flashsale restore`, or lists and verifies backups.
///
/// Each shard is snapshotted at one committed log index. Its backup includes every write acknowledged before
/// the backup started, its retained events and its archived orders. Shards that share a product's stock
/// (lanes) are snapshotted together, so that no unit moving between them is duplicated or lost. Sales
/// continue during the backup. All files are verified and listed in a manifest. The manifest is written last,
/// so a directory without one is incomplete. A backup contains buyer data, so protect it like the data
/// directories.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<stored::Command>,
    /// The output directory, which must be new or empty.
    #[arg(long, value_name = "DIR", required = true)]
    out: Option<PathBuf>,
    #[command(flatten)]
    sources: from_data::SourceArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let Args { command, out, sources, connection } = args;
    if let Some(command) = command {
        return run_blocking(move || stored::run(&command)).await;
    }
    let out = out.expect("--out is required without a subcommand");
    if !sources.from_data.is_empty() {
        return run_blocking(move || from_data::run(&sources, &out, connection.json)).await;
    }

    let api = connection.api_client()?;
    let status = api.call(ApiRequest::get("/v1/cluster")).await?.json::<ClusterStatus>()?;

    backup::private_files::ensure_empty_dir(&out)?;
    let shard_count = u16::try_from(status.shards.len()).unwrap_or(u16::MAX);
    let dir = out.clone();
    let download = move || backups::download::to_dir(&ApiSource { api, out_dir: &dir }, &dir, shard_count);
    let manifest_shards = run_blocking(download).await?;

    let nodes =
        status.nodes.iter().map(|node| manifest::ManifestNode { id: node.id, http: node.http.clone() });
    let manifest = Manifest::new(status.name, nodes.collect(), manifest_shards);
    manifest.clone().write(&out)?;

    if connection.json {
        output::print_json(&json!({ "out": out.display().to_string(), "manifest": manifest }));
    } else {
        let bytes = manifest.total_bytes();
        let out = out.display();
        let taken_at = manifest.taken_at;
        output::print_line(format!("{out} has {shard_count} shards, {bytes} bytes, taken at {taken_at}"));
    }
    Ok(())
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, backup::Error> + Send + 'static,
) -> Result<T, Error> {
    Ok(tokio::task::spawn_blocking(work).await.expect("the work does not panic")?)
}
