//! Finds stored backups, for `flashsale backup list`, `backup verify` and `restore`.

use std::path::{Path, PathBuf};

use backups::series::{BackupId, Series};
use backups::store::{self, Store};
use config::backup::Location;
use node::backup::restore::{BackupFiles, Repeats, STAGING_PREFIX};
use serde::Serialize;
use serde_json::json;
use tempfile::TempDir;

use super::manifest::MANIFEST_FILE_NAME;
use super::{Error, Manifest};
use crate::output;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Lists the scheduled backups, oldest first, and marks those with a missing or truncated file.
    List(LocationArgs),
    /// Downloads a backup to TMPDIR and checks all of its files, as a restore does.
    Verify {
        #[command(flatten)]
        location: LocationArgs,
        /// A scheduled backup's id, or a cluster for its newest backup [default: the newest backup].
        #[arg(long, value_name = "ID")]
        backup: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct LocationArgs {
    /// A directory or s3://BUCKET/PREFIX [default: `backup.url` in --config].
    #[arg(long, value_name = "DIR|URL")]
    from: Option<PathBuf>,
    /// A configuration file with the access to S3. Without it, the AWS_* variables apply.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(command: &Command) -> Result<(), Error> {
    let (Command::List(args) | Command::Verify { location: args, .. }) = command;
    let location = Location::from_args(args.from.as_deref(), args.config.as_deref()).map_err(Error::Usage)?;
    let Command::Verify { backup, .. } = command else { return list(&location, args.json) };
    let VerifiedBackup { id, manifest, .. } = open(&location, backup.as_deref(), &std::env::temp_dir())?;
    let bytes = manifest.total_bytes();
    let Manifest { cluster, taken_at, .. } = manifest;
    if args.json {
        output::print_json(
            &json!({ "ok": true, "id": id, "cluster": cluster, "taken_at": taken_at, "bytes": bytes }),
        );
    } else {
        let name = id.map_or_else(|| "the backup".to_owned(), |id| format!("backup {id}"));
        output::print_line(format!(
            "{name} of cluster {cluster} is intact: {bytes} bytes, taken at {taken_at}"
        ));
    }
    Ok(())
}

/// A line of `backup list`. What only the manifest knows is empty if the manifest is invalid.
#[derive(Default, Serialize)]
struct ListedBackup {
    id: String,
    series: String,
    cluster: Option<String>,
    taken_at: Option<String>,
    bytes: u64,
    log_indexes: Vec<u64>,
    problem: Option<String>,
}

fn list(location: &Location, is_json: bool) -> Result<(), Error> {
    if let Some(dir) = single_backup_dir(location) {
        return Err(Error::Usage(format!(
            "{} is a single backup; check it with `flashsale backup verify`",
            dir.display()
        )));
    }

    let (store, only_series) = open_store(location)?;
    let mut rows = Vec::new();
    for (series, ids) in find_series(&*store, only_series.as_deref())? {
        let parts = series.parts()?;
        for id in ids {
            let row =
                ListedBackup { id: id.text.clone(), series: series.name.clone(), ..ListedBackup::default() };
            rows.push(match series.manifest(&id) {
                Ok(Ok(manifest)) => ListedBackup {
                    problem: series.check_complete(&manifest, &parts).err(),
                    bytes: manifest.total_bytes(),
                    log_indexes: manifest.shards.iter().map(|shard| shard.log_index).collect(),
                    cluster: Some(manifest.cluster),
                    taken_at: Some(manifest.taken_at),
                    ..row
                },
                Ok(Err(problem)) => ListedBackup { problem: Some(problem), ..row },
                // The backup has just expired.
                Err(_) if !series.ids()?.contains(&id) => continue,
                Err(error) => return Err(error),
            });
        }
    }

    if is_json {
        output::print_json(&json!({ "backups": rows }));
    } else if rows.is_empty() {
        output::print_note(Error::NoBackups(store.describe("")));
    } else {
        for series in rows.chunk_by(|one, next| one.series == next.series) {
            output::print_line(format!("cluster {}", output::escape_for_terminal(&series[0].series)));
            for ListedBackup { id, bytes, problem, .. } in series {
                let state = problem
                    .as_ref()
                    .map_or_else(|| "complete".to_owned(), |problem| format!("DAMAGED: {problem}"));
                output::print_line(format!(
                    "  {id}  {bytes:>13} bytes  {}",
                    output::escape_for_terminal(&state)
                ));
            }
        }
    }
    Ok(())
}

pub(super) struct VerifiedBackup {
    /// Only a scheduled backup has an id.
    pub(super) id: Option<String>,
    pub(super) manifest: Manifest,
    pub(super) files: BackupFiles,
    /// Holds a scheduled backup's files until it is dropped.
    pub(super) _download: Option<TempDir>,
}

/// Verifies a backup. A scheduled one is first downloaded to a new directory in `temp_dir`.
pub(super) fn open(
    location: &Location,
    choice: Option<&str>,
    temp_dir: &Path,
) -> Result<VerifiedBackup, Error> {
    if let Some(dir) = single_backup_dir(location) {
        if choice.is_some() {
            return Err(Error::Usage(format!("{} is a single backup; omit --backup", dir.display())));
        }
        let (manifest, files) = Manifest::read_and_verify(dir)?;
        return Ok(VerifiedBackup { id: None, manifest, files, _download: None });
    }
    let (store, only_series) = open_store(location)?;
    let (series, id) = choose(&*store, only_series.as_deref(), choice)?;
    let download =
        TempDir::with_prefix_in(STAGING_PREFIX, temp_dir).map_err(Error::io("write to", temp_dir))?;
    let (manifest, files) = series.fetch(&id, download.path())?;
    Ok(VerifiedBackup { id: Some(id.text), manifest, files, _download: Some(download) })
}

/// Opens the store of scheduled backups. If `location` is the directory of one series, also returns its name.
fn open_store(location: &Location) -> Result<(Box<dyn Store>, Option<String>), Error> {
    if let Location::Directory(dir) = location {
        if dir.join("identity").is_file() {
            let dir = dir.display();
            return Err(Error::Usage(format!(
                "{dir} is a node's data directory; make a backup of it with `flashsale backup --from-data {dir}`"
            )));
        }
        if let Some(dir) = dir.canonicalize().ok().filter(|dir| dir.join("manifests").is_dir())
            && let (Some(parent), Some(name)) = (dir.parent(), dir.file_name())
        {
            let store = store::open(&Location::Directory(parent.to_owned()))?;
            return Ok((store, Some(name.to_string_lossy().into_owned())));
        }
    }
    Ok((store::open(location)?, None))
}

fn find_series<'a>(
    store: &'a dyn Store,
    only: Option<&str>,
) -> Result<Vec<(Series<'a>, Vec<BackupId>)>, Error> {
    let Some(name) = only else { return Series::all(store) };
    let series = Series { store, name: name.to_owned() };
    Ok(vec![series.ids().map(|ids| (series, ids))?])
}

/// Returns the directory if `flashsale backup --out` wrote it.
fn single_backup_dir(location: &Location) -> Option<&Path> {
    let Location::Directory(dir) = location else { return None };
    (dir.join(MANIFEST_FILE_NAME).exists() || Manifest::is_incomplete_backup(dir)).then_some(dir)
}

/// Never guesses between clusters: the newest backup of all may be that of a node that restarted with an empty disk.
fn choose<'a>(
    store: &'a dyn Store,
    only_series: Option<&str>,
    choice: Option<&str>,
) -> Result<(Series<'a>, BackupId), Error> {
    let candidates = find_series(store, only_series)?.into_iter().filter_map(|(series, ids)| {
        let cluster = series.cluster().unwrap_or_default();
        let is_chosen =
            |id: &BackupId| choice.is_none_or(|choice| [cluster, &series.name, &id.text].contains(&choice));
        ids.into_iter().rfind(is_chosen).map(|id| (series, id))
    });
    let mut candidates = Vec::from_iter(candidates);

    let location = store.describe("");
    if candidates.len() > 1 {
        let newest: Vec<_> =
            candidates.iter().map(|(series, id)| format!("{} of {}", id.text, series.name)).collect();
        return Err(Error::Usage(format!(
            "{location} has backups of several clusters, whose newest are {}; compare them with `flashsale backup \
             list`, and pass one id as --backup",
            newest.join(", ")
        )));
    }
    candidates.pop().ok_or_else(|| match choice {
        Some(choice) => {
            Error::Usage(format!("{location} has no backup {choice:?}; see `flashsale backup list`"))
        }
        None => Error::NoBackups(location),
    })
}

/// Returns what the later backups of the same cluster have erased and revoked. A single backup has none.
pub(super) fn find_repeats(location: &Location, backup: &VerifiedBackup) -> Result<Repeats, Error> {
    let Some(id) = &backup.id else { return Ok(Repeats::default()) };
    let (store, only_series) = open_store(location)?;
    let (series, id) = choose(&*store, only_series.as_deref(), Some(id))?;
    let (later, damaged) = series.later_outlines(&id, &backup.manifest, &backup.files.dir)?;
    if let Some(BackupId { text: newest, .. }) = damaged.first() {
        output::print_note(format_args!(
            "warning: the later backup {newest} is damaged, so the restore may not repeat the erasures and revocations \
             that only it knows of; repeat those yourself"
        ));
    }
    Ok(Repeats::find(&backup.files, &later)?)
}
