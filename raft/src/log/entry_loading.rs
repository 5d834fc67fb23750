//! Reads entries back from the write-ahead log's segment files.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use primitives::ShardId;

use super::record::WalRecord;
use super::shard_state::{EntryLocation, EntrySource};
use crate::types::Entry;

/// The maximum size of one read that covers several neighbouring entries.
const READ_BYTES_MAX: u32 = 4 << 20;
/// Two entries are read together only if at most this many bytes of other records lie between them.
const GAP_BYTES_MAX: u32 = 16 << 10;

/// Resolves `sources` to entries, with blocking reads for entries that are not cached.
pub(super) fn load_entries(shard: ShardId, sources: Vec<EntrySource>) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::with_capacity(sources.len());
    let mut adjacent_entries: Vec<(u64, EntryLocation)> = Vec::new();
    for source in sources {
        match source {
            EntrySource::Stored(index, location) => {
                if !can_coalesce(&adjacent_entries, &location) {
                    read_adjacent_entries(shard, &mut adjacent_entries, &mut entries)?;
                }
                adjacent_entries.push((index, location));
            }
            EntrySource::Cached(entry) => {
                read_adjacent_entries(shard, &mut adjacent_entries, &mut entries)?;
                entries.push(entry);
            }
        }
    }
    read_adjacent_entries(shard, &mut adjacent_entries, &mut entries)?;
    Ok(entries)
}

/// Reads one entry with blocking I/O.
pub(super) fn read_entry(shard: ShardId, index: u64, location: &EntryLocation) -> io::Result<Entry> {
    let bytes = read_bytes(location, location.offset, location.record_bytes)?;
    decode_entry(shard, index, location, &bytes)
}

/// Returns whether one read can cover both `adjacent_entries` and the entry at `location`.
fn can_coalesce(adjacent_entries: &[(u64, EntryLocation)], location: &EntryLocation) -> bool {
    let (Some((_, first)), Some((_, last))) = (adjacent_entries.first(), adjacent_entries.last()) else {
        return true;
    };

    // Cleaning can move an entry behind its successor. The subtraction then fails, and the two are read
    // separately.
    let gap = location.offset.checked_sub(last.offset + last.record_bytes);
    Arc::ptr_eq(&last.segment, &location.segment)
        && gap.is_some_and(|gap| gap <= GAP_BYTES_MAX)
        && location.offset + location.record_bytes - first.offset <= READ_BYTES_MAX
}

/// Loads all of `adjacent_entries` with one read, appends them to `entries` and clears `adjacent_entries`.
fn read_adjacent_entries(
    shard: ShardId,
    adjacent_entries: &mut Vec<(u64, EntryLocation)>,
    entries: &mut Vec<Entry>,
) -> io::Result<()> {
    let (Some((_, first)), Some((_, last))) = (adjacent_entries.first(), adjacent_entries.last()) else {
        return Ok(());
    };
    debug_assert!(Arc::ptr_eq(&first.segment, &last.segment), "one read covers only one segment");

    let start = first.offset;
    let bytes = read_bytes(first, start, last.offset + last.record_bytes - start)?;
    for (index, location) in adjacent_entries.drain(..) {
        let from = (location.offset - start) as usize;
        let record = bytes.slice(from..from + location.record_bytes as usize);
        entries.push(decode_entry(shard, index, &location, &record)?);
    }
    Ok(())
}

fn read_bytes(location: &EntryLocation, offset: u32, len: u32) -> io::Result<Bytes> {
    let segment = &location.segment;
    let mut buffer = vec![0; len as usize];
    segment.file.read_at(offset.into(), &mut buffer).map_err(|error| {
        let message = format!("cannot read {} at byte {offset}: {error}", segment.path.display());
        segment.damage.get_or_init(|| message.clone());
        io::Error::new(error.kind(), message)
    })?;
    Ok(buffer.into())
}

fn decode_entry(shard: ShardId, index: u64, location: &EntryLocation, record: &Bytes) -> io::Result<Entry> {
    let corrupt = |reason: String| {
        let error = location.segment.corruption_error(location.offset, reason);
        location.segment.mark_damaged(&error);
        io::Error::new(io::ErrorKind::InvalidData, error.to_string())
    };

    let decoded = WalRecord::decode(record, location.segment.checksum_seed);
    match decoded.map_err(|error| corrupt(error.to_string()))? {
        (record_shard, WalRecord::Append(entry) | WalRecord::Relocated(entry), _)
            if record_shard == shard && entry.log_id.index == index =>
        {
            Ok(entry)
        }
        _ => Err(corrupt(format!("expected entry {index} of shard {shard}"))),
    }
}
