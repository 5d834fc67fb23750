//! Builds the data directory of a node in a new cluster from another cluster's backup.
//!
//! Each shard keeps its state and its last log index. Its Raft membership is replaced, and terms restart from
//! zero.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engine::archive::ArchiveFile;
use engine::lane::LaneView;
use engine::{INITIAL_STATE_MACHINE_VERSION, MAX_STATE_MACHINE_VERSION, ProductId, ShardId};
use openraft::BasicNode;
use raft::data_dir::{DataDir, DataDirOwner};
use raft::disk::{Disk, RealDisk};
use raft::snapshot::{self, SnapshotFile, SnapshotStore};
use raft::types::{LeaderId, LogId, NodeId, SnapshotMeta, StoredMembership};

use crate::Config;
pub use crate::backup::BackupReadError;
use crate::backup::acknowledged_sequence;
pub use crate::backup::journal_page::JournalPage;
use crate::cluster_view::store::mark_all_shards_existing;
use crate::shard::state_machine;

/// Size of each read when a file is copied or checksummed.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// Error restoring a data directory. A failed restore leaves no partial directory at the target path.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The target directory is not empty.
    #[error("{path} already exists: restore creates a new data directory; move it away, or choose another path", path = .path.display())]
    NotEmpty { path: PathBuf },
    #[error(
        "the configuration has too few storage nodes for {replica_count} replicas; add nodes or lower cluster.replicas"
    )]
    TooFewNodes { replica_count: u16 },
    /// A snapshot is corrupt, or cannot be read or written.
    #[error(transparent)]
    Snapshot(#[from] snapshot::Error),
    /// The data directory cannot be created.
    #[error(transparent)]
    DataDir(#[from] raft::data_dir::Error),
    /// A snapshot does not contain valid shard state.
    #[error("{path}: {source}", path = .path.display())]
    InvalidShardState { path: PathBuf, source: io::Error },
    #[error("cannot {operation} {path}: {source}", path = .path.display())]
    Io { operation: &'static str, path: PathBuf, source: io::Error },
}

/// Summary of a snapshot file that passed verification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedSnapshot {
    /// Last log index that the snapshot covers.
    pub log_index: u64,
    pub size_bytes: u64,
    pub crc32c: u32,
    /// Sequence number of the newest event that the snapshot reflects.
    pub event_sequence: u64,
    /// Sequence number up to which every event consumer had acknowledged the events.
    pub acknowledged_event_sequence: u64,
    /// Whether the shard's events must be backed up from its journal. False under state machine version 1,
    /// whose snapshots contain the undelivered events.
    pub needs_journal: bool,
    pub archive_files: Vec<Arc<ArchiveFile>>,
    /// The shard's lane of each product that has lanes. A lane is one shard's share of a product's stock.
    pub stock_lanes: Vec<(ProductId, LaneView)>,
}

/// The verified files of a backup.
#[derive(Debug)]
pub struct BackupFiles {
    pub dir: PathBuf,
    /// One file per shard, in shard order.
    pub snapshot_paths: Vec<PathBuf>,
    /// Journal files and archive files, in directories named after their shard. Each path is relative to
    /// `dir`, and the file is restored to the same relative path in the data directory.
    pub journal_and_archive_files: Vec<PathBuf>,
}

pub fn crc32c(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// Returns the size and CRC-32C of the file at `path`. Blocks the thread.
pub fn file_size_and_crc32c(path: &Path) -> io::Result<(u64, u32)> {
    let (mut file, mut buffer, mut bytes, mut crc32c) = (File::open(path)?, vec![0; READ_CHUNK_BYTES], 0, 0);
    loop {
        let len = file.read(&mut buffer)?;
        if len == 0 {
            return Ok((bytes, crc32c));
        }
        (bytes, crc32c) = (bytes + len as u64, crc32c::crc32c_append(crc32c, &buffer[..len]));
    }
}

/// Reads and verifies the whole snapshot of `shard` at `path`. Blocks the thread.
///
/// # Errors
/// Fails if the file is corrupt or does not contain that shard's state.
pub fn verify_snapshot(path: &Path, shard: ShardId) -> Result<VerifiedSnapshot, Error> {
    let file = SnapshotFile::open(&RealDisk, path, shard)?;
    let state = state_machine::load_snapshot(shard, &file, MAX_STATE_MACHINE_VERSION)
        .map_err(|source| Error::InvalidShardState { path: path.to_owned(), source })?;
    let (size_bytes, crc32c) = file_size_and_crc32c(path).map_err(io_error("read", path))?;
    Ok(VerifiedSnapshot {
        log_index: file.meta().last_log_id.map_or(0, |last| last.index),
        size_bytes,
        crc32c,
        event_sequence: state.event_sequence(),
        acknowledged_event_sequence: acknowledged_sequence(&state),
        needs_journal: state.state_machine_version() > INITIAL_STATE_MACHINE_VERSION,
        archive_files: state.archive_manifest().files().cloned().collect(),
        stock_lanes: state
            .products()
            .filter_map(|view| state.lane_view(&view.id).map(|lane| (view.id, lane)))
            .collect(),
    })
}

/// Atomically creates the data directory of the node in `config`. It contains the shards that a new cluster
/// would assign to that node. Blocks the thread.
///
/// # Errors
/// Fails if the directory is not empty, a snapshot is invalid, `config` has too few storage nodes, or I/O
/// fails.
pub fn restore(config: &Config, backup: &BackupFiles) -> Result<(), Error> {
    let target_dir = config.data_dir.as_path();
    if !config.can_bootstrap() {
        return Err(Error::TooFewNodes { replica_count: config.replica_count });
    }
    if std::fs::read_dir(target_dir).is_ok_and(|mut entries| entries.next().is_some()) {
        return Err(Error::NotEmpty { path: target_dir.to_owned() });
    }
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    // The parent of a bare name is the empty path, which cannot be opened, so use "." instead.
    let parent = target_dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new(".")).to_owned();
    let mut staging = target_dir.as_os_str().to_owned();
    staging.push(".restoring");
    let staging_dir = PathBuf::from(staging);
    if staging_dir.exists() {
        std::fs::remove_dir_all(&staging_dir).map_err(io_error("remove", &staging_dir))?;
    }
    let owner = DataDirOwner {
        cluster: config.cluster_name.clone(),
        node: config.node,
        shard_count: config.shard_count,
    };
    let data_dir = DataDir::open(&disk, &staging_dir, &owner)?;
    let store = SnapshotStore::open(Arc::clone(&disk), &data_dir.snapshot_dir())?;
    let placements = config.initial_placement();
    if placements.iter().any(|placement| !placement.voters.contains(&config.node)) {
        // Record that every shard already exists. Some shards are assigned only to other nodes. If the
        // operator restored none of those nodes, they would otherwise create such a shard as new and empty.
        mark_all_shards_existing(Arc::clone(&disk), &staging_dir, config.shard_count)
            .map_err(io_error("write to", &staging_dir))?;
    }
    let shards = (0..).map(ShardId).zip(&backup.snapshot_paths).zip(placements);
    for ((shard, path), placement) in shards.filter(|(_, placement)| placement.voters.contains(&config.node))
    {
        let mut voter_addresses = config.peer_addresses.clone();
        voter_addresses.retain(|node, _| placement.voters.contains(node));
        copy_snapshot(&store, path, shard, &voter_addresses)?;
        let shard_dir = shard.0.to_string();
        for file in backup
            .journal_and_archive_files
            .iter()
            .filter(|file| file.parent().is_some_and(|dir| dir.ends_with(&shard_dir)))
        {
            let source = backup.dir.join(file);
            copy_file(&source, &staging_dir.join(file)).map_err(io_error("copy", &source))?;
        }
    }
    drop((store, data_dir));
    if target_dir.exists() {
        std::fs::remove_dir(target_dir).map_err(io_error("remove", target_dir))?;
    }
    disk.sync_dir(&staging_dir).map_err(io_error("sync", &staging_dir))?;
    disk.rename(&staging_dir, target_dir).map_err(io_error("rename", &staging_dir))?;
    disk.sync_dir(&parent).map_err(io_error("sync", &parent))
}

fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { operation, path, source }
}

/// Copies a file and syncs the copy. Permissions are not copied, because a backup may have been made
/// read-only.
fn copy_file(source: &Path, target: &Path) -> io::Result<()> {
    let dir = target.parent().expect("the target is in the data directory");
    RealDisk.create_dir(dir)?;
    let mut file = File::create(target)?;
    io::copy(&mut File::open(source)?, &mut file)?;
    file.sync_all()?;
    RealDisk.sync_dir(dir)
}

fn copy_snapshot(
    store: &SnapshotStore,
    path: &Path,
    shard: ShardId,
    voter_addresses: &BTreeMap<NodeId, String>,
) -> Result<(), Error> {
    let file = SnapshotFile::open(&RealDisk, path, shard)?;
    state_machine::load_snapshot(shard, &file, MAX_STATE_MACHINE_VERSION)
        .map_err(|source| Error::InvalidShardState { path: path.to_owned(), source })?;
    let index = file.meta().last_log_id.map_or(0, |last| last.index);
    let mut writer = store.create(shard, initial_snapshot_meta(index, voter_addresses))?;
    let mut offset = 0;
    loop {
        let bytes = file.read_at(offset, READ_CHUNK_BYTES)?;
        if bytes.is_empty() {
            break;
        }
        writer.write(&bytes)?;
        offset += bytes.len() as u64;
    }
    writer.finish()?;
    Ok(())
}

/// Returns the metadata of a new cluster's initial snapshot, which has term 0 and no leader.
fn initial_snapshot_meta(index: u64, voter_addresses: &BTreeMap<NodeId, String>) -> SnapshotMeta {
    let last_log_id = LogId::new(LeaderId { term: 0, node_id: 0 }, index);
    let nodes: BTreeMap<NodeId, BasicNode> =
        voter_addresses.iter().map(|(&node, address)| (node, BasicNode::new(address))).collect();
    let voters = vec![voter_addresses.keys().copied().collect()];
    let membership = openraft::Membership::new(voters, nodes).expect("every voter has a node");
    SnapshotMeta {
        last_log_id: Some(last_log_id),
        last_membership: StoredMembership::new(Some(last_log_id), membership),
    }
}
