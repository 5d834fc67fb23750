//! `flashsale backup --from-data`: makes a backup from the data directories of stopped nodes.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use config::backup::Location;
use engine::ShardId;
use node::backup::salvage::{self, SalvagedShard, Source};
use serde_json::json;

use super::manifest::{self, MANIFEST_FILE_NAME, ManifestNode, ManifestShard, Origin};
use super::stored::{self, VerifiedBackup};
use super::{Error, Manifest, private_files, stock_consistency};
use crate::output;

const CAVEAT: &str = "the backup includes the end of each log, whose outcome was unknown, and later writes may be \
                      missing; review before selling again (docs/operate/recovery.md#review-and-resume)";

#[derive(Debug, clap::Args)]
pub struct SourceArgs {
    /// Read the data directories of stopped nodes instead of a running cluster. They are not changed. Add a
    /// backup's directory or URL for shards that they lack.
    #[arg(long, value_name = "DIR", num_args = 1..)]
    pub(crate) from_data: Vec<PathBuf>,
    /// Which of the scheduled backups in --from-data to use [default: the newest].
    #[arg(long, value_name = "ID", requires = "from_data")]
    backup: Option<String>,
    /// A configuration file with the access to an S3 URL in --from-data.
    #[arg(long, value_name = "FILE", requires = "from_data")]
    config: Option<PathBuf>,
}

pub fn run(args: &SourceArgs, out: &Path, is_json: bool) -> Result<(), Error> {
    let mut warnings = Vec::new();
    let warn = &mut |warning: String| {
        output::print_note(format!("warning: {warning}"));
        warnings.push(warning);
    };

    let (sources, _downloads) = open_sources(args, out, warn)?;
    private_files::ensure_empty_dir(out)?;
    let (manifest, shards) = write(&sources, out, warn).inspect_err(|_| {
        // Leave the directory empty, so that the command can be repeated with other sources.
        for path in children(out) {
            drop(if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) });
        }
    })?;
    warn(CAVEAT.to_owned());

    let mut rows = Vec::new();
    for (id, (shard, ManifestShard { log_index, .. })) in shards.iter().zip(&manifest.shards).enumerate() {
        let SalvagedShard { source, term, unknown_entry_count, last_write_at, .. } = shard;
        let at = api_model::time_text(*last_write_at);
        if is_json {
            rows.push(json!({
                "shard": id, "source": source, "term": term, "log_index": log_index,
                "unknown_entries": unknown_entry_count, "last_write_at": at,
            }));
        } else {
            output::print_line(format!(
                "shard {id}: {source}, term {term}, index {log_index} ({unknown_entry_count} with unknown outcome), \
                 last write at {at}"
            ));
        }
    }

    let out = out.display().to_string();
    if is_json {
        output::print_json(
            &json!({ "out": out, "manifest": manifest, "shards": rows, "warnings": warnings }),
        );
    } else {
        output::print_line(format!(
            "backed up cluster {} to {out}: {} bytes",
            manifest.cluster,
            manifest.total_bytes()
        ));
    }
    Ok(())
}

fn salvage_error(error: salvage::Error) -> Error {
    Error::Salvage(error.to_string())
}

fn children(dir: &Path) -> Vec<PathBuf> {
    let mut paths =
        Vec::from_iter(fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()));
    paths.sort();
    paths
}

/// Each path is a node's directory, their parent (`storage.data`), or what `restore --from` accepts.
fn open_sources(
    args: &SourceArgs,
    out: &Path,
    warn: &mut dyn FnMut(String),
) -> Result<(Vec<Source>, Vec<VerifiedBackup>), Error> {
    let existing_out =
        Path::new(".").join(out).ancestors().find_map(|dir| dir.canonicalize().ok()).unwrap_or_default();
    let mut sources = Vec::new();
    let mut other_paths = Vec::new();
    let mut backups = Vec::new();

    for path in &args.from_data {
        let count = sources.len();
        let mut dirs = children(path);
        dirs.retain(|dir| {
            dir.is_dir() && dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with("node-"))
        });
        for dir in dirs.iter().chain([path]) {
            let Some(source) = Source::open_node(dir, warn).map_err(salvage_error)? else { continue };
            if dir.canonicalize().is_ok_and(|dir| existing_out.starts_with(dir)) {
                return Err(Error::Usage(format!(
                    "--out is inside {}; choose a directory outside it",
                    dir.display()
                )));
            }
            sources.push(source);
        }
        other_paths.extend((sources.len() == count).then_some(path));
    }

    if args.backup.is_some() && other_paths.is_empty() {
        return Err(Error::Usage(
            "--backup selects a scheduled backup; add their directory or URL to --from-data".to_owned(),
        ));
    }
    for path in other_paths {
        let name = path.display().to_string();
        let not_a_node = format!("{name} is not a node's data directory, which has a file named `identity`");
        let Some(first) = sources.first() else { return Err(Error::Salvage(not_a_node)) };
        let location = Location::from_args(Some(path), args.config.as_deref()).map_err(Error::Usage)?;
        let choice = (!path.join(MANIFEST_FILE_NAME).exists())
            .then_some(args.backup.as_deref().unwrap_or(&first.cluster));
        let backup = stored::open(&location, choice, &std::env::temp_dir())
            .map_err(|error| Error::Salvage(format!("{not_a_node}, nor a usable backup: {error}")))?;
        let shard_count = u16::try_from(backup.manifest.shards.len()).unwrap_or(u16::MAX);
        sources.push(Source::backup(
            name,
            backup.files.dir.clone(),
            backup.manifest.cluster.clone(),
            shard_count,
        ));
        backups.push(backup);
    }

    for source in &sources {
        sources.iter().try_for_each(|other| source.check_same_cluster(other)).map_err(salvage_error)?;
    }
    Ok((sources, backups))
}

fn write(
    sources: &[Source],
    out: &Path,
    warn: &mut dyn FnMut(String),
) -> Result<(Manifest, Vec<SalvagedShard>), Error> {
    let mut shards = Vec::new();
    let mut snapshots = Vec::new();
    let mut files = Vec::new();
    for shard in 0..sources[0].shard_count {
        shards.push(salvage::write_shard(sources, ShardId(shard), out, warn).map_err(salvage_error)?);
        let path = out.join(manifest::snapshot_file_name(shard));
        private_files::restrict_file(&path).map_err(Error::io("restrict access to", &path))?;
        let snapshot = node::backup::restore::verify_snapshot(&path, ShardId(shard))?;
        files.push(ManifestShard::from_dir(out, shard, &snapshot)?);
        snapshots.push(snapshot);
    }

    while let Err(Error::InconsistentLanes { product, .. }) =
        stock_consistency::check_lanes_consistent(&snapshots)
    {
        warn(format!(
            "the lanes of {product} disagree: a restore keeps its orders, but no units are available until you set \
             its stock"
        ));
        for snapshot in snapshots.iter_mut() {
            snapshot.stock_lanes.retain(|(id, _)| *id != product);
        }
    }

    // Logs have only peer addresses. They serve as well for `restore` to detect that an old node still runs.
    let nodes = BTreeMap::from_iter(shards.iter().flat_map(|shard| shard.peer_addresses.clone()));
    let nodes = nodes.into_iter().map(|(id, http)| ManifestNode { id, http }).collect();
    let manifest = Manifest::new(sources[0].cluster.clone(), nodes, files).with_origin(Origin::Data);
    manifest.clone().write(out)?;
    Ok((manifest, shards))
}
