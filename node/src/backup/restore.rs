//! Builds the data directory of a node in a new cluster from another cluster's backup.
//!
//! Each shard keeps its state and its last log index. Its Raft membership is replaced, and terms restart from
//! zero. Each node restores on its own, so the state must depend only on the backup and the arguments.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engine::archive::ArchiveFile;
use engine::lane::{LaneView, SharedProductState};
use engine::lanes::{LaneReset, lane_shard};
use engine::{Feature, MAX_STATE_MACHINE_VERSION, ProductId, Shard, ShardId, UnixMillis};
use openraft::BasicNode;
use raft::data_dir::DataDir;
use raft::disk::{Disk, ReadOnlyDisk, RealDisk};
use raft::snapshot::{self, SnapshotFile, SnapshotStore, SnapshotWriter};
use raft::types::{LeaderId, LogId, NodeId, SnapshotMeta, StoredMembership};
use tokio_util::sync::CancellationToken;

pub use crate::backup::BackupReadError;
pub use crate::backup::journal_page::JournalPage;
pub use crate::backup::repeats::Repeats;
pub use crate::backup::restore_origin::RestoreOrigin;
pub use crate::backup::restore_target::Target;
use crate::base::config::Config;
use crate::cluster::view::store::mark_all_shards_existing;
use crate::replica::shard::state_machine;
use crate::storage::event_journal::backup_files::acknowledged_sequence;

/// Size of each read when a file is checksummed.
const READ_CHUNK_BYTES: usize = 1 << 20;

/// The start of the names of a restore's temporary directories. They do not make a data directory non-empty.
pub const STAGING_PREFIX: &str = ".restoring";

/// Error restoring a data directory. A node never starts from a part of a backup.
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
    /// Sequence number of the latest erasure of a buyer, or 0.
    pub last_erasure_sequence: u64,
    /// See [`engine::Recovery::last_loss_id`].
    pub last_loss_id: u32,
    pub archive_files: Vec<Arc<ArchiveFile>>,
    /// The shard's lane of each product that has lanes.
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

impl BackupFiles {
    /// Reads the small parts of a shard's state. Blocks the thread.
    ///
    /// # Errors
    /// Fails if the snapshot is invalid.
    pub fn outline(&self, shard: ShardId) -> Result<Shard, Error> {
        read_outline(&self.snapshot_paths[usize::from(shard.0)], shard)
    }

    pub(super) fn journal_and_archive_files_of(&self, shard: ShardId) -> impl Iterator<Item = &PathBuf> {
        let shard_dir = shard.0.to_string();
        let files = self.journal_and_archive_files.iter();
        files.filter(move |file| file.parent().is_some_and(|dir| dir.ends_with(&shard_dir)))
    }
}

/// The operator's choices for a restore. They must be the same on every node.
#[derive(Clone, Copy, Debug)]
pub struct RestoreOptions {
    pub is_paused: bool,
    /// Sets the log time of each shard that is later back to this time.
    pub log_time_max: Option<UnixMillis>,
}

pub fn crc32c(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// Returns the size and CRC-32C of the file at `path`. Blocks the thread.
pub fn file_size_and_crc32c(path: &Path) -> io::Result<(u64, u32)> {
    let mut file = File::open(path)?;
    let mut buffer = vec![0; READ_CHUNK_BYTES];
    let mut bytes = 0;
    let mut crc32c = 0;
    loop {
        let len = file.read(&mut buffer)?;
        if len == 0 {
            return Ok((bytes, crc32c));
        }
        bytes += len as u64;
        crc32c = crc32c::crc32c_append(crc32c, &buffer[..len]);
    }
}

/// Reads and verifies the whole snapshot of `shard` at `path`. Blocks the thread.
///
/// # Errors
/// Fails if the file is corrupt or does not contain that shard's state.
pub fn verify_snapshot(path: &Path, shard: ShardId) -> Result<VerifiedSnapshot, Error> {
    describe_snapshot(path, shard, false)
}

/// Like [`verify_snapshot`], but checks only checksums and encoding, so that a running node does not hold the
/// state twice.
pub fn summarize_snapshot(path: &Path, shard: ShardId) -> Result<VerifiedSnapshot, Error> {
    describe_snapshot(path, shard, true)
}

fn describe_snapshot(path: &Path, shard: ShardId, is_outline: bool) -> Result<VerifiedSnapshot, Error> {
    let (state, log_index) = read_snapshot(path, shard, is_outline)?;
    let (size_bytes, crc32c) = file_size_and_crc32c(path).map_err(io_error("read", path))?;
    Ok(VerifiedSnapshot {
        log_index,
        size_bytes,
        crc32c,
        event_sequence: state.event_sequence(),
        acknowledged_event_sequence: acknowledged_sequence(&state),
        last_erasure_sequence: state.erased_buyers().last_sequence(),
        last_loss_id: state.recovery().last_loss_id(),
        needs_journal: state.has(Feature::Journal),
        archive_files: state.archive_manifest().files().cloned().collect(),
        stock_lanes: state
            .products()
            .filter_map(|view| state.lane_view(&view.id).map(|lane| (view.id, lane)))
            .collect(),
    })
}

/// Checks that `config` can found a cluster.
///
/// # Errors
/// Fails if it has too few storage nodes.
pub fn check_config(config: &Config) -> Result<(), Error> {
    config.can_bootstrap().then_some(()).ok_or(Error::TooFewNodes { replica_count: config.replica_count })
}

/// Fills `target`, the data directory of the node in `config`. It gets the shards that a new cluster
/// would assign to that node. Returns the products whose lanes had to be [reset](LaneReset). Blocks the thread.
///
/// # Errors
/// Fails if a snapshot is invalid, or I/O fails.
pub fn restore(
    config: &Config,
    target: &Target,
    backup: &BackupFiles,
    origin: &RestoreOrigin,
    repeats: &Repeats,
    options: RestoreOptions,
) -> Result<Vec<ProductId>, Error> {
    let target_dir = target.dir();
    target.clear()?;

    let lane_resets = plan_lane_resets(backup)?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    // The target may be a mount point or a link, so it cannot be replaced as a whole.
    let staging_dir = target_dir.join(STAGING_PREFIX);
    let data_dir = DataDir::open(&disk, &staging_dir, &config.data_dir_owner())?;
    let store = SnapshotStore::open(Arc::clone(&disk), &data_dir.snapshot_dir())?;
    let _throttle_bypass = store.throttle_bypass().engage();

    let placements = config.initial_placement();
    if placements.iter().any(|placement| !placement.voters.contains(&config.node)) {
        // Record that every shard already exists. Some shards are assigned only to other nodes. If the
        // operator restored none of those nodes, they would otherwise create such a shard as new and empty.
        mark_all_shards_existing(Arc::clone(&disk), &staging_dir, config.shard_count, Default::default())
            .map_err(io_error("write to", &staging_dir))?;
    }

    let shards = (0..).map(ShardId).zip(&backup.snapshot_paths).zip(placements);
    for ((shard, path), placement) in shards.filter(|(_, placement)| placement.voters.contains(&config.node))
    {
        let mut voter_addresses = config.peer_addresses.clone();
        voter_addresses.retain(|node, _| placement.voters.contains(node));
        let (mut state, log_index) = read_snapshot(path, shard, false)?;
        state.mark_restored(options.is_paused);
        reset_lanes(&mut state, &lane_resets, config.shard_count);
        if let Some(time) = options.log_time_max {
            let invalid =
                |error| Error::InvalidShardState { path: path.clone(), source: io::Error::other(error) };
            state = state.snapshot().rewind(time).map_err(invalid)?;
        }

        let meta = initial_snapshot_meta(log_index, &voter_addresses);
        let chunks = state.snapshot().chunks();
        let writer = state_machine::write_chunks(&store, shard, meta, chunks, &CancellationToken::new())?;
        writer.map(SnapshotWriter::finish).transpose()?;

        for file in backup.journal_and_archive_files_of(shard) {
            let source = backup.dir.join(file);
            copy_file(&source, &staging_dir.join(file)).map_err(io_error("copy", &source))?;
        }
    }

    drop(store);
    repeats.write(&*disk, &staging_dir).map_err(io_error("write to", &staging_dir))?;
    origin.write(&*disk, &data_dir).map_err(io_error("write to", &staging_dir))?;
    data_dir.move_into(target_dir)?;
    std::fs::remove_dir(&staging_dir).map_err(io_error("remove", &staging_dir))?;
    Ok(lane_resets.into_iter().map(|reset| reset.shared_state.product).collect())
}

/// Returns the latest log time of any shard in `backup`. Blocks the thread.
///
/// # Errors
/// Fails if a snapshot is invalid.
pub fn latest_log_time(backup: &BackupFiles) -> Result<UnixMillis, Error> {
    let mut shards = (0..).map(ShardId).zip(&backup.snapshot_paths);
    shards.try_fold(UnixMillis(0), |latest, (shard, path)| {
        Ok(latest.max(read_snapshot(path, shard, true)?.0.now()))
    })
}

pub(super) fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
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

/// Reads the small parts of the state in a snapshot file. Blocks the thread.
///
/// # Errors
/// Fails if the snapshot is invalid.
pub fn read_outline(path: &Path, shard: ShardId) -> Result<Shard, Error> {
    Ok(read_snapshot(path, shard, true)?.0)
}

/// Returns the state in a snapshot file, and its last log index.
pub(super) fn read_snapshot(path: &Path, shard: ShardId, is_outline: bool) -> Result<(Shard, u64), Error> {
    let file = SnapshotFile::open(&ReadOnlyDisk, path, shard)?;
    let state = state_machine::decode_snapshot(shard, &file, MAX_STATE_MACHINE_VERSION, is_outline)
        .map_err(|source| Error::InvalidShardState { path: path.to_owned(), source })?;
    Ok((state, file.meta().last_log_id.map_or(0, |last| last.index)))
}

/// Plans the repair of each product whose lanes are not a consistent cut. It reads every shard, so that all
/// nodes make the same plan.
fn plan_lane_resets(backup: &BackupFiles) -> Result<Vec<LaneReset>, Error> {
    let mut lanes_by_product = BTreeMap::<_, Vec<_>>::new();
    for (shard, path) in (0..).map(ShardId).zip(&backup.snapshot_paths) {
        let (state, _) = read_snapshot(path, shard, true)?;
        for (product, view) in state.lane_views() {
            let lane = state.lane_terms(&product).map(|terms| (view, terms));
            lanes_by_product.entry(product).or_default().extend(lane);
        }
    }
    Ok(lanes_by_product.into_values().filter_map(LaneReset::plan).collect())
}

fn reset_lanes(state: &mut Shard, resets: &[LaneReset], shard_count: u16) {
    for reset in resets {
        let SharedProductState { product, terms, .. } = &reset.shared_state;
        if let Some(lane) =
            (0..terms.lane_count).find(|&lane| lane_shard(product, lane, shard_count) == state.id())
        {
            state.reset_lane(lane, reset);
        }
    }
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
