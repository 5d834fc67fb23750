//! Merges the journals of stopped nodes into the journal of a backup.

use std::io;
use std::path::Path;
use std::sync::Arc;

use engine::{EventBlock, Shard};
use raft::disk::{Disk, ReadOnlyDisk, RealDisk};

use super::handle::SEGMENT_BYTES_MAX;
use super::segment::{SegmentReader, none_if_data_lost};
use super::sequence_ranges::RangeSet;
use super::store::{FLOOR_SUFFIX, JournalStore, journal_dir};
use crate::storage::event_journal::backup_files::{acknowledged_sequence, redact_blocks};

/// Writes the events of `state` to `out`, without erased buyers. `replayed` has its newest events, and `dirs`
/// the others. The first directory that has an event counts, because an outdated replica may have a lost event in its
/// place. Returns how many undelivered events were not found.
pub(crate) fn merge(state: &Shard, replayed: Vec<EventBlock>, dirs: &[&Path], out: &Path) -> io::Result<u64> {
    let shard = state.id();
    let erasures = state.erased_buyers();
    let stored_through = replayed.first().map_or(state.event_sequence(), |block| block.first_sequence - 1);
    let in_file = |path: &Path, error: io::Error| io::Error::other(format!("{}: {error}", path.display()));

    let mut files = Vec::new();
    for (rank, dir) in dirs.iter().map(|dir| journal_dir(dir, shard)).enumerate() {
        let names = none_if_data_lost(ReadOnlyDisk.list(&dir)).map_err(|error| in_file(&dir, error))?;
        for name in names.iter().flatten().filter(|name| !name.ends_with(FLOOR_SUFFIX)) {
            let first = name.split(['-', '.']).next().and_then(|first| first.parse::<u64>().ok());
            let first = first.filter(|first| (1..=stored_through).contains(first));
            files.extend(first.map(|first| (rank, first, dir.join(name))));
        }
    }
    files.sort();

    let store = JournalStore::open(Arc::new(RealDisk), out, shard, SEGMENT_BYTES_MAX)?;
    store.set_initial_floor(files.iter().map(|(_, first, _)| first - 1).min().unwrap_or(stored_through))?;

    let mut written = RangeSet::default();
    let mut write = |blocks: Vec<EventBlock>, through: u64| {
        for block in blocks.into_iter().filter(|block| block.first_sequence <= through) {
            let sequences = block.first_sequence..=block.last_sequence().min(through);
            let new = Vec::from_iter(written.gaps(sequences.clone()).filter_map(|gap| block.slice(&gap)));
            for part in new {
                let redacted = redact_blocks(&[part], &erasures).map_err(io::Error::other)?;
                for block in redacted {
                    store.index().enqueue(block);
                }
            }
            written.insert(sequences);
        }
        store.flush()
    };

    for (_, _, path) in files {
        let blocks =
            ReadOnlyDisk.open(&path).and_then(|file| SegmentReader::new(shard, file)?.intact_blocks(&path));
        write(blocks.map_err(|error| in_file(&path, error))?, stored_through)?;
    }
    write(replayed, state.event_sequence())?;

    let undelivered = acknowledged_sequence(state) + 1..=state.event_sequence();
    Ok(written.gaps(undelivered).map(|gap| gap.end() - gap.start() + 1).sum())
}
