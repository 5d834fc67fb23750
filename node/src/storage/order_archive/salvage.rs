//! Copies the archive files of stopped nodes into a backup.

use std::io;
use std::path::Path;
use std::sync::Arc;

use engine::archive::{ArchiveFile, ArchiveFileId};
use engine::{ApplyOutcome, Batch, Command, Proposal, Shard, ShardId};
use raft::disk::{ReadOnlyDisk, RealDisk};

use super::format;
use super::store::ArchiveFileStore;

/// Returns the first intact copy of `file` in `dirs`, or else the first error.
pub(crate) fn read(shard: ShardId, file: &ArchiveFile, dirs: &[&Path]) -> io::Result<Vec<u8>> {
    let read = |dir| ArchiveFileStore::new(Arc::new(ReadOnlyDisk), dir, shard).read_bytes(file.id);
    read(dirs[0]).or_else(|error| dirs[1..].iter().find_map(|&dir| read(dir).ok()).ok_or(error))
}

/// Copies the files that `state` lists. It does the rewrites that the leader had yet to do, because those
/// remove erased buyers.
pub(crate) fn copy(state: &mut Shard, dirs: &[&Path], out: &Path) -> io::Result<()> {
    let shard = state.id();
    let erasures = state.erased_buyers();
    let store = ArchiveFileStore::new(Arc::new(RealDisk), out, shard);

    for file in Vec::from_iter(state.archive_manifest().files().cloned()) {
        let mut id = file.id;
        let mut bytes = read(shard, &file, dirs)?;
        let stored = format::decode(&file, &bytes)?;
        let mut orders = vec![None; stored.len()];
        for (position, order) in format::unrestored_orders(&file, &stored) {
            erasures.redact_order(id.number, orders[usize::from(position)].insert(order.clone()));
        }

        if orders != stored {
            bytes = format::encode(orders.iter().map(Option::as_ref));
            let version = state.archive_manifest().generation();
            id = ArchiveFileId { version, checksum: format::checksum(&bytes), ..id };
            let batch = Batch {
                now: state.now(),
                state_machine_version: state.state_machine_version(),
                proposals: vec![Proposal::new(Command::RewriteArchiveFile(id))],
            };
            let mut outcomes = Vec::new();
            state.apply_without_events(&batch, &mut outcomes);
            if !matches!(outcomes[..], [ApplyOutcome::Done(_)]) {
                return Err(io::Error::other(format!(
                    "cannot rewrite {}: {outcomes:?}",
                    format::file_name(file.id)
                )));
            }
        }

        store.write(id, &bytes)?;
    }
    Ok(())
}
