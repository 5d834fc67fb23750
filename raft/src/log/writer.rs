//! Writes queued records as frames, with one sync per frame.
//!
//! Frame n + 1 is written only after the sync of frame n has returned. Every frame that has a successor is
//! therefore durable, and only the last frame can be torn.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Instant;

use engine::ShardId;

use super::draft::{Draft, Placed};
use super::error::Error;
use super::frame;
use super::mark::{End, Mark};
use super::queue::Request;
use super::record::Record;
use super::segment::{PAGE_BYTES, Segment};
use super::shard::Location;
use super::shared::Shared;
use super::supply::Supply;
use super::view::View;

/// The log's single writer. The driver decides which thread it runs on.
pub(super) struct Writer {
    pub(super) shared: Arc<Shared>,
    supply: Supply,
    /// Segments in use, oldest first. New frames go to the last one.
    pub(super) segments: VecDeque<Arc<Segment>>,
    /// Offset of the next frame in the last segment.
    offset: u32,
    sequence: u64,
    /// The last frame. `None` if the log is empty or a torn frame has not been overwritten yet.
    end: Option<End>,
    mark: Mark,
    pub(super) views: BTreeMap<ShardId, View>,
    pub(super) draft: Draft,
    pub(super) cleaning: bool,
}

/// The state from which the writer resumes after recovery.
pub(super) struct Position {
    pub(super) segments: VecDeque<Arc<Segment>>,
    pub(super) offset: u32,
    pub(super) sequence: u64,
    pub(super) end: Option<End>,
    pub(super) views: BTreeMap<ShardId, View>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>, supply: Supply, mark: Mark, position: Position) -> Writer {
        let Position { segments, offset, sequence, end, views } = position;
        shared.counters.segments(segments.len());
        let (draft, cleaning) = (Draft::default(), false);
        Writer { shared, supply, segments, offset, sequence, end, mark, views, draft, cleaning }
    }

    /// Shuts down the writer and writes the clean shutdown marker. All records must have been written. The
    /// log can be opened without a marker, so a failure to write it is only logged.
    pub(super) fn close(self) {
        let Writer { shared, supply, end, mark, .. } = self;
        // Join the allocator thread first, because it may still report a disk failure.
        drop(supply);
        if let Some(end) = end.filter(|_| !shared.has_failed())
            && let Err(error) = mark.leave(end)
        {
            tracing::error!(
                "the log was shut down cleanly, but the shutdown marker could not be written: {error}"
            );
        }
    }

    /// Writes all of `batch` in as few frames as possible.
    ///
    /// # Errors
    /// If a write or sync fails, all waiters receive the error and the writer must not be used again.
    pub(super) fn write(&mut self, batch: &mut VecDeque<Request>) -> Result<(), Error> {
        while !batch.is_empty() {
            if let Err(error) = self.write_frame(batch) {
                self.shared.fail(&error);
                let rest = batch.drain(..).filter_map(|request| request.waiter);
                for waiter in self.draft.waiters.drain(..).chain(rest) {
                    waiter.complete(Err(io::Error::other(error.to_string())));
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Writes one frame, filled from the front of `batch`.
    fn write_frame(&mut self, batch: &mut VecDeque<Request>) -> Result<(), Error> {
        self.begin_frame()?;
        while let Some(request) = batch.front() {
            let full = self.draft.bytes() >= self.shared.options.frame_bytes_max as usize;
            if full && self.draft.has_requests {
                break;
            }
            if !self.add(request) {
                if self.draft.has_requests {
                    break;
                }
                self.rotate()?;
                continue;
            }
            self.draft.has_requests = true;
            self.draft.waiters.extend(batch.pop_front().and_then(|request| request.waiter));
        }
        self.clean();
        self.finish_frame()
    }

    fn current(&self) -> &Arc<Segment> {
        self.segments.back().expect("the log always has a current segment")
    }

    fn room(&self) -> usize {
        (self.current().bytes - self.offset) as usize
    }

    /// Starts a frame. The first frame of a segment starts with a checkpoint of every shard.
    fn begin_frame(&mut self) -> Result<(), Error> {
        self.draft.clear();
        if self.room() == 0 {
            return self.rotate();
        }
        if self.offset != PAGE_BYTES {
            return Ok(());
        }
        let seed = self.current().seed;
        for (shard, view) in &self.views {
            self.draft.add(*shard, &Record::Checkpoint(view.checkpoint()), seed);
        }
        let (shards, bytes) = (self.views.len(), self.draft.bytes());
        if bytes > self.shared.options.checkpoint_bytes_max() {
            return Err(Error::CheckpointTooLarge { shards, bytes });
        }
        Ok(())
    }

    fn rotate(&mut self) -> Result<(), Error> {
        if self.offset == PAGE_BYTES {
            // The segment is already empty. The entry size limit guarantees that any entry fits after
            // checkpoints of the allowed size.
            return Err(Error::CheckpointTooLarge { shards: self.views.len(), bytes: self.draft.bytes() });
        }
        let segment = self.supply.next()?;
        self.segments.push_back(Arc::new(segment));
        self.offset = PAGE_BYTES;
        self.shared.counters.segments(self.segments.len());
        self.decide_cleaning();
        self.begin_frame()
    }

    /// Adds a request to the frame. Returns `false` if it does not fit in the segment.
    fn add(&mut self, request: &Request) -> bool {
        let Some((offset, bytes)) = self.encode(request.shard.id, &request.record) else { return false };
        match &request.record {
            Record::Append(entry) => self.draft.placed.push(Placed {
                shard: Arc::clone(&request.shard),
                index: entry.log_id.index,
                ticket: Some(request.ticket),
                offset,
                bytes,
            }),
            Record::Purge(_) | Record::TruncateAfter(_) => self.draft.frees = true,
            _ => {}
        }
        true
    }

    /// Adds a record to the frame and returns its segment offset and size, or `None` if it does not fit.
    pub(super) fn encode(&mut self, shard: ShardId, record: &Record) -> Option<(u32, u32)> {
        let (seed, segment, room) = (self.current().seed, self.current().number, self.room());
        let start = self.draft.bytes();
        self.draft.add(shard, record, seed);
        if self.draft.bytes() > room {
            self.draft.remove_last(start);
            return None;
        }
        let bytes = self.draft.bytes() - start;
        self.views
            .entry(shard)
            .or_default()
            .apply(record, segment, bytes as u64)
            .expect("records are validated before they are queued");
        let start = u32::try_from(start).expect("frame fits in a segment of at most 1 GiB");
        Some((self.offset + start, u32::try_from(bytes).expect("record fits in a segment")))
    }

    /// Writes and syncs the frame, then notifies its waiters.
    fn finish_frame(&mut self) -> Result<(), Error> {
        let segment = Arc::clone(self.current());
        let frame = self.draft.seal(self.sequence, self.offset == PAGE_BYTES, segment.seed);
        let checksum = frame::checksum(frame);
        let started = Instant::now();
        segment.file.write_at(self.offset.into(), frame).map_err(Error::write("write", &segment.path))?;
        if must_sync() {
            segment.file.sync().map_err(Error::sync(&segment.path))?;
        }
        self.shared.counters.frame(self.draft.records, self.draft.bytes(), started.elapsed());
        self.offset += u32::try_from(self.draft.bytes()).expect("frame fits in a segment of at most 1 GiB");
        self.end =
            Some(End { segment: segment.number, offset: self.offset, sequence: self.sequence, checksum });
        self.sequence += 1;
        self.publish(&segment);
        self.supply.foresee(segment.bytes - self.offset, segment.bytes);
        if self.draft.frees {
            self.free_segments()?;
        }
        self.shared.evict();
        Ok(())
    }

    /// Publishes the entries' locations, then completes the waiters. An entry can be evicted from the cache
    /// only once its location is known.
    fn publish(&mut self, segment: &Arc<Segment>) {
        for placed in self.draft.placed.drain(..) {
            let location =
                Location { segment: Arc::clone(segment), offset: placed.offset, bytes: placed.bytes };
            let mut state = placed.shard.state();
            match placed.ticket {
                Some(ticket) => state.stored(placed.index, ticket, location),
                None => state.moved(placed.index, location),
            }
        }
        for waiter in self.draft.waiters.drain(..) {
            waiter.complete(Ok(()));
        }
    }

    /// Frees the oldest segments that hold no live entries. The records that made them obsolete are synced,
    /// so recovery will never need them.
    fn free_segments(&mut self) -> Result<(), Error> {
        let current = self.current().number;
        let needed = self.views.values().filter_map(View::oldest_segment).min().unwrap_or(current);
        while let Some(oldest) = self.segments.pop_front_if(|oldest| oldest.number < needed.min(current)) {
            self.supply.free(oldest)?;
        }
        self.shared.counters.segments(self.segments.len());
        self.decide_cleaning();
        Ok(())
    }
}

/// Returns `true` unless the injected bug that acknowledges before syncing is enabled.
fn must_sync() -> bool {
    #[cfg(feature = "planted")]
    if engine::planted::has(engine::planted::Bug::AckBeforeSync) {
        return false;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;
    use crate::leisure::Leisure;
    use crate::log::preparer::tests::preparer;
    use crate::log::{Drive, Options};

    #[test]
    fn the_frame_that_reaches_into_the_last_quarter_urges_the_next_segment_on() {
        let disk = SimDisk::new();
        let mut preparer = preparer(&disk);
        let (leisure, mark) = (Leisure::new(preparer.haste()), Mark::new(disk.process(), preparer.dir()));
        let segment = Arc::new(preparer.prepare().expect("allocate segment"));
        let shared = Shared::new(Options { drive: Drive::Caller, ..Options::default() }, BTreeMap::new());
        let supply = Supply::start(preparer, VecDeque::new(), Arc::clone(&shared))
            .expect("caller mode spawns no thread");
        let (offset, segments) = (segment.bytes / 4 * 3 - PAGE_BYTES, [segment].into());
        let position = Position { segments, offset, sequence: 1, end: None, views: BTreeMap::new() };
        let mut writer = Writer::new(shared, supply, mark, position);
        for has_time in [true, false] {
            writer.begin_frame().and_then(|()| writer.finish_frame()).expect("write frame");
            assert_eq!(leisure.has_time(), has_time);
        }
    }
}
