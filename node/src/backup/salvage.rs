//! Builds the files of a backup from the data directories of stopped nodes. All functions block.
//!
//! Each shard comes from the replica that would win an election, with its whole log: a follower learns late
//! that an entry is committed, so the tail can hold acknowledged writes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engine::archive::ArchiveFileId;
use engine::{Feature, MAX_STATE_MACHINE_VERSION, Shard, ShardId, UnixMillis};
use openraft::EntryPayload;
use raft::data_dir::{self, StoppedDataDir};
use raft::disk::{ReadOnlyDisk, RealDisk};
use raft::instance_id;
use raft::log::{self, StoppedLog};
use raft::peer::PeerRegistry;
use raft::snapshot::{self, SnapshotFile, SnapshotStore, SnapshotWriter};
use raft::types::{LogId, NodeId, SnapshotMeta, StoredMembership};
use tokio_util::sync::CancellationToken;

use crate::base::log_entry;
use crate::replica::shard::state_machine;
use crate::storage::{event_journal, order_archive};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0} is in use by a running node: stop it, or omit --from-data to back up a running cluster")]
    Running(String),
    #[error("{0} and {1} belong to different clusters: {2}; pass the directories of only one")]
    DifferentClusters(String, String, &'static str),
    #[error("cannot use {0}: {1}; make it readable, use a newer flashsale if one wrote it, or omit it")]
    Unreadable(String, String),
    #[error("no directory has a usable replica of shard {0}: add that of a node that held it, or a backup")]
    NoReplica(ShardId),
    #[error("{0}; add the directory of another node or a backup that has this archive file")]
    MissingArchiveFile(io::Error),
    #[error("cannot back up shard {0}: {1}")]
    Copy(ShardId, io::Error),
}

/// A stopped node's directory, or a backup.
pub struct Source {
    pub cluster: String,
    pub shard_count: u16,
    /// What the operator calls this source.
    name: String,
    dir: PathBuf,
    node: Option<StoppedDataDir>,
    log: StoppedLog,
}

/// Where a shard of the backup came from.
pub struct SalvagedShard {
    pub source: String,
    pub term: u64,
    /// The number of included log entries that no source knew to be committed.
    pub unknown_entry_count: u64,
    pub last_write_at: UnixMillis,
    pub peer_addresses: BTreeMap<NodeId, String>,
}

/// Drops the remedy from a storage error, because it addresses a node that is starting.
fn cause(error: &dyn std::fmt::Display) -> String {
    error.to_string().split("; ").next().unwrap_or_default().to_owned()
}

impl Source {
    /// Reads a node's directory and keeps the node from starting. Returns `None` if `dir` is something else.
    pub fn open_node(dir: &Path, warn: &mut dyn FnMut(String)) -> Result<Option<Source>, Error> {
        let name = dir.display().to_string();
        let node = match StoppedDataDir::open(dir) {
            Ok(Some(node)) => node,
            Ok(None) => return Ok(None),
            Err(data_dir::Error::InUse { .. }) => return Err(Error::Running(name)),
            Err(error) => return Err(Error::Unreadable(name, cause(&error))),
        };
        let (log, damage) = StoppedLog::read(&node.log_dir);
        if let Some(error) = damage {
            if matches!(&error, log::Error::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied)
                || matches!(error, log::Error::UnknownFormat { .. })
            {
                return Err(Error::Unreadable(name, cause(&error)));
            }
            warn(format!(
                "{}; only the snapshots and the readable start of this log are used",
                cause(&error)
            ));
        }
        if node.is_diverged {
            warn(format!("{name} has diverged, so it is used only for shards that no other directory has"));
        }
        let cluster = node.owner.cluster.clone();
        let shard_count = node.owner.shard_count;
        Ok(Some(Source { cluster, shard_count, name, dir: dir.to_owned(), node: Some(node), log }))
    }

    pub fn backup(name: String, dir: PathBuf, cluster: String, shard_count: u16) -> Source {
        Source { cluster, shard_count, name, dir, node: None, log: StoppedLog::default() }
    }

    /// Compares what needs no shard's state. [`write_shard`] compares each shard's identity.
    pub fn check_same_cluster(&self, other: &Source) -> Result<(), Error> {
        if (&self.cluster, self.shard_count) != (&other.cluster, other.shard_count) {
            return Err(self.differs_from(other, "the names or shard counts differ"));
        }
        let (Some(own), Some(peer)) = (&self.node, &other.node) else { return Ok(()) };
        let peer_id = peer.instance_id.as_u128();
        // A rejoin changes a node's instance id, and either directory may be the older one.
        let is_related =
            |id| id == peer_id || instance_id::succeeds(id, peer_id) || instance_id::succeeds(peer_id, id);

        let is_recognized = if own.owner.node == peer.owner.node {
            Some(is_related(own.instance_id.as_u128()))
        } else {
            let registry = PeerRegistry::open(Arc::new(ReadOnlyDisk), &self.dir, own.instance_id).ok();
            registry.and_then(|registry| match registry.instance_id(peer.owner.node) {
                Some(id) => Some(is_related(id)),
                // The node is unknown, or has run with two directories, which only a rejoin settles.
                None if instance_id::generation(peer_id) > 0 => None,
                None => registry.recognizes(peer.owner.node, peer.instance_id),
            })
        };
        match is_recognized {
            Some(false) => Err(self.differs_from(other, "one was wiped, founded or restored separately")),
            _ => Ok(()),
        }
    }

    fn differs_from(&self, other: &Source, reason: &'static str) -> Error {
        Error::DifferentClusters(self.name.clone(), other.name.clone(), reason)
    }

    fn unreadable(&self, error: &dyn std::fmt::Display) -> Error {
        Error::Unreadable(self.name.clone(), cause(error))
    }

    fn replica(&self, shard: ShardId, warn: &mut dyn FnMut(String)) -> Result<Replica<'_>, Error> {
        let dir = self.node.as_ref().map_or(&self.dir, |node| &node.snapshot_dir);
        let path = dir.join(format!("shard-{:05}.snapshot", shard.0));
        let snapshot = match SnapshotFile::open(&ReadOnlyDisk, &path, shard) {
            Ok(file) => Some(file),
            Err(snapshot::Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => None,
            Err(snapshot::Error::Io { source, .. }) if source.kind() == io::ErrorKind::PermissionDenied => {
                return Err(Error::Unreadable(path.display().to_string(), source.to_string()));
            }
            Err(error) => {
                warn(format!("{}; this snapshot is not used", cause(&error)));
                None
            }
        };
        let snapshot_end = snapshot.as_ref().and_then(|file| file.meta().last_log_id);
        let end = self.log.ids_after(shard, snapshot_end).last().or(snapshot_end);
        if end < self.log.last_log_id(shard) {
            warn(format!(
                "{} lacks the snapshot or entries that its log of shard {shard} continues",
                self.name
            ));
        }
        Ok(Replica {
            source: self,
            shard,
            snapshot,
            end,
            committed: self.log.committed(shard).max(snapshot_end),
        })
    }
}

struct Replica<'a> {
    source: &'a Source,
    shard: ShardId,
    snapshot: Option<SnapshotFile>,
    end: Option<LogId>,
    committed: Option<LogId>,
}

impl Replica<'_> {
    /// Loads the snapshot and applies the log, until `stops_before` accepts the state and the next index.
    fn replay(
        &self,
        stops_before: &mut dyn FnMut(&Shard, u64) -> bool,
    ) -> Result<(Shard, SnapshotMeta), Error> {
        let &Replica { source, shard, .. } = self;
        let (mut state, mut meta) = match &self.snapshot {
            Some(file) => {
                let state = state_machine::load_snapshot(shard, file, MAX_STATE_MACHINE_VERSION);
                (state.map_err(|error| source.unreadable(&error))?, file.meta().clone())
            }
            None => (
                Shard::new(shard),
                SnapshotMeta { last_log_id: None, last_membership: StoredMembership::default() },
            ),
        };

        for id in source.log.ids_after(shard, meta.last_log_id) {
            if stops_before(&state, id.index) {
                break;
            }
            match source.log.entry(shard, id.index).map_err(|error| source.unreadable(&error))?.payload {
                EntryPayload::Normal(payload) => {
                    let batch =
                        log_entry::decode(&payload.bytes).map_err(|error| source.unreadable(&error))?.batch;
                    if batch.activated_state_machine_version() > Some(MAX_STATE_MACHINE_VERSION) {
                        return Err(source.unreadable(&"it needs a newer rules version"));
                    }
                    state.apply_without_events(&batch, &mut Vec::new());
                }
                EntryPayload::Membership(members) => {
                    meta.last_membership = StoredMembership::new(Some(id), members)
                }
                EntryPayload::Blank => {}
            }
            meta.last_log_id = Some(id);
        }
        Ok((state, meta))
    }

    /// Replays as much of the log as `dirs` have the archive files for. A follower can get the entry that
    /// moves orders to a file before it gets the file.
    fn latest_complete_state(
        &self,
        dirs: &[&Path],
        warn: &mut dyn FnMut(String),
    ) -> Result<(Shard, SnapshotMeta), Error> {
        let shard = self.shard;
        let mut end = u64::MAX;
        loop {
            // The last entry that was applied to each generation of the archive.
            let mut last_entries = BTreeMap::new();
            let (state, meta) = self.replay(&mut |state, index| {
                last_entries.extend((index < end).then(|| (state.archive_manifest().generation(), index)));
                index >= end
            })?;

            let missing = state.archive_manifest().files().find_map(|file| {
                order_archive::salvage::read(shard, file, dirs).err().map(|error| (file.id, error))
            });
            let Some((ArchiveFileId { version, .. }, error)) = missing else { return Ok((state, meta)) };
            if error.kind() == io::ErrorKind::PermissionDenied {
                return Err(Error::Copy(shard, error));
            }

            let Some((_, &index)) = last_entries.range(..=version).next_back() else {
                return Err(Error::MissingArchiveFile(error));
            };
            end = index;
            let count = meta.last_log_id.map_or(0, |last| last.index + 1 - end);
            warn(format!(
                "{error}; to keep its orders, the last {count} log entries of shard {shard} are left out"
            ));
        }
    }
}

/// Returns the replicas of `shard`, the best one first.
fn rank_replicas<'a>(
    sources: &'a [Source],
    shard: ShardId,
    warn: &mut dyn FnMut(String),
) -> Result<Vec<Replica<'a>>, Error> {
    let mut replicas = Vec::new();
    let mut first_identity = None;
    for source in sources {
        let replica = source.replica(shard, warn)?;
        let identity = replica.replay(&mut |state, _| state.is_initialized())?.0.identity();
        if let Some(identity) = identity {
            let (expected, first) = *first_identity.get_or_insert((identity, source));
            if identity != expected {
                return Err(first.differs_from(source, "they were founded or restored separately"));
            }
        }
        if identity.is_some() || replica.snapshot.is_some() {
            replicas.push(replica);
        }
    }
    replicas.sort_by_key(|replica| {
        (replica.source.node.as_ref().is_some_and(|node| node.is_diverged), Reverse(replica.end))
    });
    Ok(replicas)
}

/// Writes the snapshot, journal and archive of `shard` into the backup directory `out`.
pub fn write_shard(
    sources: &[Source],
    shard: ShardId,
    out: &Path,
    warn: &mut dyn FnMut(String),
) -> Result<SalvagedShard, Error> {
    let replicas = rank_replicas(sources, shard, warn)?;
    let (mut best, older) = replicas.split_first().ok_or(Error::NoReplica(shard))?;
    let dirs = Vec::from_iter(replicas.iter().map(|replica| replica.source.dir.as_path()));
    let mut latest = best.latest_complete_state(&dirs, warn);
    for replica in older {
        let Err(Error::MissingArchiveFile(error)) = &latest else { break };
        warn(format!("{error}; trying shard {shard} of {}, which may be older", replica.source.name));
        best = replica;
        latest = replica.latest_complete_state(&dirs, warn);
    }
    let (mut state, meta) = latest?;

    let copy_error = |error| Error::Copy(shard, error);
    order_archive::salvage::copy(&mut state, &dirs, out).map_err(copy_error)?;
    if state.has(Feature::Journal) {
        let replayed = state.take_event_blocks();
        let count = event_journal::salvage::merge(&state, replayed, &dirs, out).map_err(copy_error)?;
        if count > 0 {
            warn(format!(
                "shard {shard} lacks {count} undelivered events, which webhooks and sinks will miss"
            ));
        }
    }

    let end = meta.last_log_id.ok_or(Error::NoReplica(shard))?;
    let committed = replicas.iter().filter_map(|replica| replica.committed).max().map_or(0, |id| id.index);
    let members = meta.last_membership.membership().nodes();
    let salvaged = SalvagedShard {
        source: best.source.name.clone(),
        term: end.leader_id.term,
        unknown_entry_count: end.index.saturating_sub(committed),
        last_write_at: state.now(),
        peer_addresses: members.map(|(&id, node)| (id, node.addr.clone())).collect(),
    };
    write_snapshot(&state, meta, out).map_err(|error| copy_error(io::Error::other(error)))?;
    Ok(salvaged)
}

fn write_snapshot(state: &Shard, meta: SnapshotMeta, out: &Path) -> Result<(), snapshot::Error> {
    let store = SnapshotStore::open(Arc::new(RealDisk), out)?;
    let _throttle_bypass = store.throttle_bypass().engage();
    let chunks = state.snapshot().chunks();
    let writer = state_machine::write_chunks(&store, state.id(), meta, chunks, &CancellationToken::new())?;
    writer.map(SnapshotWriter::finish).transpose().map(drop)
}
