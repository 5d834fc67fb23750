//! Sets a node's old files aside, and creates the data directory that the cluster has admitted.
//!
//! The admission is stored first and removed last. A node that finds it at startup repeats what is left, so it never
//! runs with a mix of old and new files. All functions block.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bincode::{Decode, Encode};
use engine::ShardId;
use raft::disk::Disk;
use raft::disk::atomic_file::AtomicFile;
use raft::tombstone::{Tombstone, TombstoneStore};
use raft::{data_dir, instance_id};
use tracing::warn;

use super::messages::{Admission, Application, DataLoss};
use super::retired_files::{self, EXPENDABLE_FILE, RETIRED_DIR};
use crate::base::config::Config;
use crate::base::error::Error;
use crate::base::{COMPACTED_FILE, REPEATS_FILE};
use crate::cluster::view::store::mark_all_shards_existing;

const MAGIC: [u8; 8] = *b"FLASHADM";
const ADMISSION_FILE: &str = "admission";
/// Other files stay, such as the saved revocations, which are still true, and an operator's own.
const OLD_FILES: [&str; 8] = [
    "identity",
    "log-begun",
    "diverged",
    "acquaintances",
    "directory",
    COMPACTED_FILE,
    REPEATS_FILE,
    EXPENDABLE_FILE,
];
const OLD_DIRS: [&str; 5] = ["log", "snapshots", "tombstones", "journal", "archive"];

#[derive(Encode, Decode)]
pub(crate) struct StoredAdmission {
    admission: Admission,
    /// The name of the directory in `retired` that the old files go to, until they are there.
    retired_as: Option<String>,
}

/// Says why the volume cannot take a new copy of the node's data beside the old one, if so.
pub(super) fn lack_of_room(disk: &dyn Disk, config: &Config) -> Option<String> {
    let dir = &config.data_dir;
    let available = disk.available_space(dir).ok()??;

    let size_of = |path: PathBuf| disk.open(&dir.join(path)).and_then(|file| file.len()).unwrap_or(0);
    let needed: u64 = old_files(disk, dir).ok()?.into_iter().map(size_of).sum();

    (available < needed).then(|| {
        format!(
            "node {} has {} MiB free in {}, but needs {} MiB to keep its old files beside the new ones; free some space \
             or enlarge the volume",
            config.node,
            available >> 20,
            dir.display(),
            needed.div_ceil(1 << 20)
        )
    })
}

pub(super) fn store_admission(
    disk: &dyn Disk,
    config: &Config,
    application: &Application,
    admission: Admission,
) -> Result<(), Error> {
    let dir = &config.data_dir;
    let _lock = data_dir::lock(disk, dir)?;

    // Files may have been copied into the empty directory while the node waited.
    let is_still_empty = application.loss == DataLoss::Empty
        && data_dir::read_instance_id(disk, dir) == application.instance_id;
    let retired_as =
        (!is_still_empty).then(|| unused_name(disk, dir)).transpose().map_err(Error::NewDirectory)?;

    // The cluster has a copy of every write in a directory of its own that has not diverged.
    let is_expendable = matches!(application.loss, DataLoss::Damaged | DataLoss::Rejected)
        && data_dir::read_instance_id(disk, dir)
            .is_some_and(|old| instance_id::succeeds(admission.instance_id, old));
    retired_files::set_expendable(disk, dir, is_expendable).map_err(Error::NewDirectory)?;

    let stored = StoredAdmission { admission, retired_as };
    Ok(admission_file(dir).write(disk, &stored).map_err(data_dir::Error::from)?)
}

/// Returns the next number in `retired`. The generation would not do, because it starts again in another cluster.
fn unused_name(disk: &dyn Disk, dir: &Path) -> io::Result<String> {
    let names = retired_files::names(disk, dir)?;
    let last = names.iter().filter_map(|name| name.parse::<u32>().ok()).max().unwrap_or(0);
    Ok((u64::from(last) + 1).to_string())
}

/// Creates the new directory if an admission is stored.
pub(crate) fn install_if_admitted(disk: &Arc<dyn Disk>, config: &Config) -> Result<(), Error> {
    let dir = &config.data_dir;
    let _lock = data_dir::lock(&**disk, dir)?;

    match admission_file(dir).read(&**disk).map_err(data_dir::Error::from)? {
        Some(stored) => {
            // An admission names no node, and the volume may be that of another one.
            data_dir::check_owner(&**disk, dir, &config.data_dir_owner())?;
            install(disk, config, stored).map_err(Error::NewDirectory)
        }
        None => Ok(()),
    }
}

fn install(disk: &Arc<dyn Disk>, config: &Config, mut stored: StoredAdmission) -> io::Result<()> {
    let dir = &config.data_dir;
    let file = admission_file(dir);
    // The previous process may have exited before its last rename was durable.
    disk.sync_dir(dir)?;

    if let Some(name) = stored.retired_as.take() {
        let target = dir.join(RETIRED_DIR).join(name);
        set_aside(&**disk, dir, &target)?;
        warn!("moved this node's old files to {}; see docs/operate/healing.md#old-files", target.display());

        file.write(&**disk, &stored).map_err(io::Error::other)?;
    }

    let Admission { instance_id, retirement_points, registry, peer_addresses } = stored.admission;
    debug_assert!(instance_id::generation(instance_id) > 0, "peers must tell this directory from the first");

    let tombstones = TombstoneStore::new(Arc::clone(disk), dir);
    for (shard, point) in (0..).map(ShardId).zip(retirement_points) {
        let last_log_id = Some(point.into());
        tombstones.save(shard, Tombstone { last_log_id, removal_index: point.index, is_reopened: false })?;
    }
    registry.store(&**disk, dir).map_err(io::Error::other)?;
    mark_all_shards_existing(Arc::clone(disk), dir, config.shard_count, peer_addresses)?;
    data_dir::write_identity(&**disk, dir, config.data_dir_owner(), instance_id).map_err(io::Error::other)?;

    disk.remove(&file.path)?;
    disk.sync_dir(dir)
}

/// Moves the old files to `target`, where they form a data directory again.
fn set_aside(disk: &dyn Disk, dir: &Path, target: &Path) -> io::Result<()> {
    for subdir in old_dirs(disk, dir)? {
        let from = dir.join(&subdir);
        let to = target.join(&subdir);
        disk.create_dir(&to)?;
        for name in old_names(disk, dir, &subdir)? {
            disk.rename(&from.join(&name), &to.join(&name))?;
        }

        // These also cover the files that an interrupted attempt has moved.
        disk.sync_dir(&to)?;
        disk.sync_dir(&from)?;
    }
    Ok(())
}

/// Returns the paths of the old files, relative to `dir`.
fn old_files(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for subdir in old_dirs(disk, dir)? {
        paths.extend(old_names(disk, dir, &subdir)?.into_iter().map(|name| subdir.join(name)));
    }
    Ok(paths)
}

/// Returns the directories that can have old files, relative to `dir`. The first is `dir` itself.
fn old_dirs(disk: &dyn Disk, dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = vec![PathBuf::new()];
    let mut pending = Vec::from(OLD_DIRS.map(PathBuf::from));

    while let Some(subdir) = pending.pop() {
        match disk.list_dirs(&dir.join(&subdir)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            names => pending.extend(names?.into_iter().map(|name| subdir.join(name))),
        }
        found.push(subdir);
    }
    Ok(found)
}

fn old_names(disk: &dyn Disk, dir: &Path, subdir: &Path) -> io::Result<Vec<String>> {
    let mut names = disk.list(&dir.join(subdir))?;
    if subdir.as_os_str().is_empty() {
        names.retain(|name| OLD_FILES.contains(&name.as_str()));
    }
    Ok(names)
}

fn admission_file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(ADMISSION_FILE) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
mod tests {
    use raft::disk::SimDisk;

    use super::*;
    use crate::cluster::log_doubt::LogPosition;
    use crate::replica::shard::request::LeaderTerm;

    const FILES: [&str; 5] = ["identity", "acquaintances", "log/1.log", "tombstones/0", "journal/0/1.events"];

    fn config() -> Config {
        crate::base::config::test_config(2, Default::default(), 3, Path::new("/data"))
    }

    /// Returns a disk with old files, each of which holds its own name.
    fn disk_with_old_files() -> SimDisk {
        let disk = SimDisk::new();
        for name in FILES.into_iter().chain(["revocations"]) {
            let path = config().data_dir.join(name);
            disk.create_dir(path.parent().unwrap()).unwrap();
            let file = disk.create(&path).unwrap();
            file.write_at(0, name.as_bytes()).unwrap();
            file.sync().unwrap();
            disk.sync_dir(path.parent().unwrap()).unwrap();
        }
        disk
    }

    fn admit(disk: &SimDisk, loss: DataLoss) -> u128 {
        let application =
            Application { loss, instance_id: Some(7), is_automatic: true, shard_count: 1, obstacle: None };
        let instance_id = instance_id::with_generation(7, 3);
        let admission = Admission {
            instance_id,
            retirement_points: vec![LogPosition { leader: LeaderTerm { term: 4, node: 1 }, index: 90 }],
            registry: Default::default(),
            peer_addresses: Default::default(),
        };
        store_admission(disk, &config(), &application, admission).unwrap();
        instance_id
    }

    fn assert_old_files_are_set_aside(disk: &SimDisk) {
        let dir = config().data_dir;
        for name in FILES {
            assert_eq!(disk.contents(&dir.join("retired/1").join(name)), name.as_bytes());
        }
        assert_eq!(disk.list(&dir.join("log")).unwrap(), [""; 0]);
        assert_eq!(disk.contents(&dir.join("revocations")), b"revocations");
    }

    #[test]
    fn power_loss_at_any_point_loses_no_old_file_and_mixes_none_in() {
        let dir = config().data_dir;
        for operation_count in 0.. {
            let disk = disk_with_old_files();
            let instance_id = admit(&disk, DataLoss::Damaged);

            disk.cut_power_after(operation_count);
            let is_complete = install_if_admitted(&disk.process_handle(), &config()).is_ok();
            disk.crash(operation_count);
            install_if_admitted(&disk.process_handle(), &config()).unwrap();

            assert_old_files_are_set_aside(&disk);
            assert_eq!(data_dir::read_instance_id(&disk, &dir), Some(instance_id));
            let tombstone = TombstoneStore::new(disk.process_handle(), &dir).load().unwrap()[&ShardId(0)];
            assert!(!tombstone.allows_vote_for(None) && tombstone.removal_index == 90);
            if is_complete {
                assert!(operation_count > 20, "the power failed at {operation_count} points only");
                return;
            }
        }
    }

    #[test]
    fn files_that_appear_while_an_empty_node_waits_are_set_aside() {
        let disk = disk_with_old_files();
        admit(&disk, DataLoss::Empty);

        install_if_admitted(&disk.process_handle(), &config()).unwrap();
        assert_old_files_are_set_aside(&disk);
    }

    #[test]
    fn admission_on_the_volume_of_another_node_is_left_alone() {
        let disk = disk_with_old_files();
        let dir = config().data_dir;
        let owner = data_dir::DataDirOwner { node: 3, ..config().data_dir_owner() };
        data_dir::write_identity(&disk, &dir, owner, 7).unwrap();
        admit(&disk, DataLoss::Damaged);

        let error = install_if_admitted(&disk.process_handle(), &config()).unwrap_err();
        assert!(error.to_string().contains("belongs to node 3"), "{error}");
        assert_eq!(retired_files::names(&disk, &dir).unwrap(), [""; 0]);
    }

    #[test]
    fn second_admission_with_the_same_generation_keeps_the_files_of_the_first() {
        let disk = disk_with_old_files();
        for _ in 0..2 {
            admit(&disk, DataLoss::Rejected);
            install_if_admitted(&disk.process_handle(), &config()).unwrap();
        }

        assert_old_files_are_set_aside(&disk);
        assert!(data_dir::read_instance_id(&disk, &config().data_dir.join("retired/2")).is_some());
    }

    #[test]
    fn only_a_known_directory_that_has_not_diverged_is_expendable() {
        let cases = [
            (DataLoss::Damaged, Some(7), false),
            (DataLoss::Rejected, Some(7), false),
            (DataLoss::Diverged, Some(7), true),
            (DataLoss::Rejected, Some(8), true),
            (DataLoss::Damaged, None, true),
        ];
        for (loss, old_id, is_kept) in cases {
            let disk = disk_with_old_files();
            let dir = config().data_dir;
            if let Some(id) = old_id {
                data_dir::write_identity(&disk, &dir, config().data_dir_owner(), id).unwrap();
            }
            // An earlier admission may have been lost.
            retired_files::set_expendable(&disk, &dir, true).unwrap();

            admit(&disk, loss);
            install_if_admitted(&disk.process_handle(), &config()).unwrap();
            assert_eq!(retired_files::has_kept_files(&disk, &dir).unwrap(), is_kept, "{loss:?} {old_id:?}");
        }
    }

    #[test]
    fn node_needs_as_much_free_space_as_its_old_files_take() {
        let disk = disk_with_old_files();
        let old_bytes = FILES.concat().len() as u64;

        disk.report_available_space(old_bytes);
        assert_eq!(lack_of_room(&disk, &config()), None);
        disk.report_available_space(old_bytes - 1);
        assert!(lack_of_room(&disk, &config()).unwrap().contains("free some space"));
    }
}
