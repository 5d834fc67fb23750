//! Rebuilds every shard's log state at startup by applying all write-ahead log records in order.
//!
//! Records are stored in batches called frames. The first frame of each segment file has one checkpoint per
//! shard. A checkpoint summarizes the shard's earlier records.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use primitives::ShardId;

use super::error::Error;
use super::frame;
use super::record::WalRecord;
use super::segment::Segment;
use super::shard_state::{EntryLocation, ShardLogState, SharedShardLogState};
use super::written_metadata::{InconsistentRecord, WrittenLogMetadata};

/// The state produced by the frames replayed so far.
#[derive(Default)]
pub(super) struct ReplayState {
    pub(super) written_metadata_by_shard: BTreeMap<ShardId, WrittenLogMetadata>,
    entry_locations: BTreeMap<ShardId, EntryLocations>,
    /// Required sequence number of the next frame, or `None` before the first frame.
    pub(super) next_sequence: Option<u64>,
}

/// Locations of one shard's entries, in index order. A location is `None` until replay finds the entry in a
/// segment.
#[derive(Default)]
struct EntryLocations {
    first_index: u64,
    locations: VecDeque<Option<EntryLocation>>,
}

/// A frame whose checksum has been verified.
pub(super) struct VerifiedFrame<'a> {
    pub(super) segment: &'a Arc<Segment>,
    pub(super) offset: u32,
    pub(super) header: frame::FrameHeader,
    pub(super) bytes: Bytes,
}

impl ReplayState {
    /// Applies the next frame. Fails if its records are inconsistent with earlier ones, which means that
    /// synced data was lost or altered.
    pub(super) fn apply(&mut self, frame: &VerifiedFrame<'_>) -> Result<(), Error> {
        let corruption_error =
            |pos: usize, reason: String| frame.segment.corruption_error(frame.offset + to_u32(pos), reason);

        let end = frame::HEADER_BYTES + frame.header.body_bytes as usize;
        let mut pos = frame::HEADER_BYTES;
        let mut missing_checkpoints = self.required_checkpoints(frame);
        for _ in 0..frame.header.record_count {
            let rest = frame.bytes.slice(pos..end);
            let (shard, record, len) = WalRecord::decode(&rest, frame.segment.checksum_seed)
                .map_err(|error| corruption_error(pos, error.to_string()))?;

            match record {
                WalRecord::Checkpoint(_) if !frame.header.is_first_in_segment => {
                    return Err(corruption_error(
                        pos,
                        "checkpoint outside the first frame of the segment".to_owned(),
                    ));
                }
                WalRecord::Checkpoint(checkpoint) => {
                    let checkpoint_state = WrittenLogMetadata::from_checkpoint(&checkpoint);
                    self.apply_checkpoint(shard, checkpoint_state)
                        .map_err(|error| corruption_error(pos, error.to_string()))?;
                    missing_checkpoints.remove(&shard);
                }
                record => {
                    let location = EntryLocation {
                        segment: Arc::clone(frame.segment),
                        offset: frame.offset + to_u32(pos),
                        record_bytes: to_u32(len),
                    };
                    self.apply_record(shard, &record, location)
                        .map_err(|error| corruption_error(pos, error.to_string()))?;
                }
            }
            pos += len;
        }

        if pos != end {
            return Err(corruption_error(
                pos,
                "trailing bytes after the last record of the frame".to_owned(),
            ));
        }
        if let Some(shard) = missing_checkpoints.first() {
            return Err(corruption_error(
                frame::HEADER_BYTES,
                format!("missing checkpoint for shard {shard}"),
            ));
        }

        self.next_sequence = Some(frame.header.sequence + 1);
        Ok(())
    }

    /// Returns the shards for which `frame` must contain a checkpoint.
    fn required_checkpoints(&self, frame: &VerifiedFrame<'_>) -> BTreeSet<ShardId> {
        if frame.header.is_first_in_segment {
            self.written_metadata_by_shard.keys().copied().collect()
        } else {
            BTreeSet::new()
        }
    }

    /// Initializes a shard from a checkpoint in the oldest segment, or checks a later checkpoint against the
    /// state replayed so far.
    fn apply_checkpoint(
        &mut self,
        shard: ShardId,
        checkpoint_state: WrittenLogMetadata,
    ) -> Result<(), InconsistentRecord> {
        // The records before the first frame were freed, so its checkpoints are all that is known of them.
        if self.next_sequence.is_none() {
            let entries = EntryLocations::all_unknown(&checkpoint_state);
            self.entry_locations.insert(shard, entries);
            self.written_metadata_by_shard.insert(shard, checkpoint_state);
            return Ok(());
        }

        // A later checkpoint repeats what replay has computed. A difference means that records were lost or
        // altered.
        let replayed = self.written_metadata_by_shard.get(&shard).cloned().unwrap_or_default();
        if replayed.checkpoint() == checkpoint_state.checkpoint() {
            Ok(())
        } else {
            Err(InconsistentRecord::CheckpointMismatch { shard })
        }
    }

    fn apply_record(
        &mut self,
        shard: ShardId,
        record: &WalRecord,
        location: EntryLocation,
    ) -> Result<(), InconsistentRecord> {
        let written_metadata = self.written_metadata_by_shard.entry(shard).or_default();
        written_metadata.apply(record, location.segment.number, location.record_bytes.into())?;

        let entries = self.entry_locations.entry(shard).or_default();
        // A reset moves the first index backwards, which `resize_to` allows only for an empty list.
        if matches!(record, WalRecord::Reset) {
            entries.locations.clear();
        }
        entries.resize_to(written_metadata);
        if let WalRecord::Append(entry) | WalRecord::Relocated(entry) = record {
            entries.set(entry.log_id.index, location);
        }
        Ok(())
    }

    pub(super) fn location(&self, shard: ShardId, index: u64) -> Option<&EntryLocation> {
        let entries = self.entry_locations.get(&shard)?;
        entries.locations.get(usize::try_from(index.checked_sub(entries.first_index)?).ok()?)?.as_ref()
    }

    /// Builds each shard's log state after all frames have been applied.
    ///
    /// # Errors
    /// Fails if an entry in a shard's index range is not in any segment.
    pub(super) fn build_shard_log_states(
        &mut self,
        dir: &Path,
    ) -> Result<BTreeMap<ShardId, Arc<SharedShardLogState>>, Error> {
        let mut shards = BTreeMap::new();
        for (&id, written_metadata) in &self.written_metadata_by_shard {
            let entries = self.entry_locations.remove(&id).unwrap_or_default();
            let first_index = entries.first_index;

            // An entry without a location was named by the oldest checkpoint, and never copied or removed.
            // The segment that held it is therefore missing, and was not freed.
            let locations: Option<Vec<EntryLocation>> = entries.locations.iter().cloned().collect();
            let locations = locations.ok_or_else(|| {
                let located_count =
                    entries.locations.iter().take_while(|location| location.is_some()).count();
                Error::MissingEntry {
                    shard: id,
                    index: first_index + located_count as u64,
                    path: dir.to_owned(),
                }
            })?;

            let state = ShardLogState::from_recovery(
                written_metadata.vote,
                written_metadata.committed,
                written_metadata.entry_range.clone(),
                locations,
            );
            shards.insert(id, SharedShardLogState::new(id, state));
        }
        Ok(shards)
    }
}

impl EntryLocations {
    /// Marks the location of each entry in `checkpoint_state` as unknown. That state comes from the oldest
    /// remaining segment, so its entries were written to segments that have since been freed. A later record
    /// must therefore copy or remove each of them.
    fn all_unknown(checkpoint_state: &WrittenLogMetadata) -> EntryLocations {
        let mut entries = EntryLocations {
            first_index: checkpoint_state.entry_range.first_index,
            locations: VecDeque::new(),
        };
        entries.resize_to(checkpoint_state);
        entries
    }

    /// Resizes to the shard's current index range: drops removed entries and adds `None` for appended ones.
    fn resize_to(&mut self, written_metadata: &WrittenLogMetadata) {
        let first = written_metadata.entry_range.first_index;
        let next = written_metadata.entry_range.next_index;
        if self.locations.is_empty() {
            self.first_index = first;
        }
        let purged_count =
            usize::try_from(first - self.first_index).unwrap_or(usize::MAX).min(self.locations.len());
        self.locations.drain(..purged_count);
        self.first_index = first;
        self.locations.resize(usize::try_from(next - first).expect("entry count fits in usize"), None);
    }

    fn set(&mut self, index: u64, location: EntryLocation) {
        let pos = usize::try_from(index - self.first_index).expect("entry position fits in usize");
        self.locations[pos] = Some(location);
    }
}

fn to_u32(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("segment is at most 1 GiB")
}
