//! The files of one shard's journal. The functions that use the disk block the thread.
//!
//! The journal's directory holds:
//!
//! - segment files, which contain the events;
//! - damaged segment files, until their intact events have been written to new segments;
//! - one empty marker file, whose name is the retention floor;
//! - an empty file for each [loss](super::losses) that the shard has yet to record.
//!
//! The retention floor is the sequence number up to which events were deleted. Raising it only renames the
//! marker file, which needs no free disk space.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine::{DurationMillis, EventBlock, ShardId};
use raft::disk::Disk;
use tokio::sync::{Notify, watch};
use tracing::{error, info, warn};

use super::JournalReadError;
use super::handle::FLUSH_THRESHOLD_BYTES;
use super::index::{EventLocation, JournalIndex};
use super::losses::Losses;
use super::segment::{self, DAMAGED_SUFFIX, FILE_HEADER, FrameIndex, Segment, SegmentReader, SegmentStatus};
use super::sequence_ranges::SequenceRange;

pub(super) const FLOOR_SUFFIX: &str = ".floor";
/// Maximum time span of a segment's events. Retention drops whole segments, so an event can outlive its
/// maximum age by this much.
pub(super) const SEGMENT_SPAN_MAX: DurationMillis = DurationMillis::from_secs(3_600);
/// Maximum number of segments whose frame index is cached. Each event consumer reads one segment at a time,
/// so one per consumer is enough.
const CACHED_FRAME_INDEXES_MAX: usize = engine::limits::EVENT_CONSUMERS_MAX;

thread_local! {
    /// A new buffer for each write would fault in its pages each time. Blocking threads end when they are idle,
    /// which frees it.
    static WRITE_BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

pub(crate) struct JournalStore {
    pub(crate) shard: ShardId,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Size at which a segment is sealed (closed to further writes).
    segment_bytes_max: u64,
    /// This lock is never held during I/O, so the shard's actor can take it without waiting for the disk.
    index: Mutex<JournalIndex>,
    /// Locked for every change to the files. Lock it before `index`.
    file_state: Mutex<FileState>,
    /// Frame indexes by their segment's first sequence number, most recently used last.
    frame_indexes: Mutex<VecDeque<(u64, Arc<Mutex<FrameIndex>>)>>,
    /// Notified when events are queued in `index` and should be written to disk.
    pub(crate) flush_needed: Notify,
    /// Notified when events should be requested from peers.
    pub(crate) repair_needed: Notify,
    pub(super) losses: watch::Sender<Losses>,
}

#[derive(Default)]
struct FileState {
    floor_marker_path: Option<PathBuf>,
    /// Damaged segments to remove after the next flush.
    damaged_paths: Vec<PathBuf>,
    is_closed: bool,
}

impl JournalStore {
    /// Opens the journal of `shard`. Sealed segments are not read, because their file names say which events
    /// they hold.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        data_dir: &Path,
        shard: ShardId,
        segment_bytes_max: u64,
    ) -> io::Result<JournalStore> {
        let store = JournalStore {
            shard,
            disk,
            dir: journal_dir(data_dir, shard),
            segment_bytes_max,
            index: Mutex::default(),
            file_state: Mutex::default(),
            frame_indexes: Mutex::default(),
            flush_needed: Notify::new(),
            repair_needed: Notify::new(),
            losses: watch::Sender::default(),
        };
        store.recover().map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("cannot open the event journal in {}: {error}", store.dir.display()),
            )
        })?;
        Ok(store)
    }

    fn recover(&self) -> io::Result<()> {
        let names = match self.disk.list(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            names => names?,
        };

        self.losses.send_replace(Losses::from_file_names(&names));

        let mut files = lock(&self.file_state);
        // Names are sorted, so the highest floor comes last.
        for name in &names {
            if let Some(Ok(floor)) = name.strip_suffix(FLOOR_SUFFIX).map(str::parse::<u64>) {
                self.index().retention_floor = floor.min(u64::MAX - 1);
                files
                    .floor_marker_path
                    .replace(self.dir.join(name))
                    .map_or(Ok(()), |older| self.disk.remove(&older))?;
            }
        }

        for name in &names {
            let path = self.dir.join(name);
            if let Some(segment) = Segment::from_sealed_name(name) {
                let segment = Segment { bytes: self.disk.open(&path)?.len()?, ..segment };
                self.add_sealed_segment(&mut files, &path, Some(segment))?;
            } else if name.ends_with(".open") {
                self.add_sealed_segment(&mut files, &path, self.scan_unsealed_segment(&path)?)?;
            } else if name.ends_with(DAMAGED_SUFFIX) {
                files.damaged_paths.push(path);
            }
        }

        for path in &files.damaged_paths {
            for block in self.intact_blocks(path)? {
                self.index().enqueue(block);
            }
        }
        self.disk.sync_dir(&self.dir)
    }

    /// Syncs an unsealed segment and describes it. Returns `None` unless its intact events are consecutive.
    fn scan_unsealed_segment(&self, path: &Path) -> io::Result<Option<Segment>> {
        let file = self.disk.open(path)?;
        file.sync()?;
        // After a failed sync in an earlier run, the page cache may hold events that never reached the disk.
        // Drop the cache, so that the scan sees only what is on the disk.
        file.drop_cache()?;
        let file_bytes = file.len()?;
        let reader = SegmentReader::new(self.shard, file)?;
        let blocks = reader.intact_blocks(path)?;
        let (Some(first), Some(last)) = (blocks.first(), blocks.last()) else { return Ok(None) };
        let segment = Segment {
            first_sequence: first.first_sequence,
            last_sequence: last.last_sequence(),
            newest_event_at: blocks
                .iter()
                .map(|block| block.newest_event_at)
                .fold(last.newest_event_at, Ord::max),
            bytes: file_bytes,
            status: SegmentStatus::Sealed,
        };
        let is_consecutive =
            blocks.windows(2).all(|pair| pair[0].last_sequence() + 1 == pair[1].first_sequence);
        let first_block = reader.read(&segment, &mut FrameIndex::default(), segment.first_sequence);
        Ok(segment::none_if_data_lost(first_block)?.filter(|_| is_consecutive).map(|_| segment))
    }

    /// Adds the file at `path` as a sealed segment. If that is impossible, marks it as damaged.
    fn add_sealed_segment(
        &self,
        files: &mut FileState,
        path: &Path,
        segment: Option<Segment>,
    ) -> io::Result<()> {
        let floor = self.index().retention_floor;
        match segment {
            Some(segment) if segment.last_sequence <= floor => self.disk.remove(path),
            Some(segment)
                if segment.first_sequence > floor
                    && self.index().first_stored(&segment.sequence_range()).is_none() =>
            {
                if self.path_of(&segment) != path {
                    self.disk.rename(path, &self.path_of(&segment))?;
                }
                self.index().put_segment(segment);
                Ok(())
            }
            _ => self.mark_damaged(files, path),
        }
    }

    fn mark_damaged(&self, files: &mut FileState, path: &Path) -> io::Result<()> {
        // Choose an unused name, because an earlier damaged file may still be the only copy of some events.
        let mut target = path.as_os_str().to_owned();
        target.push(DAMAGED_SUFFIX);
        while self.disk.open(Path::new(&target)).is_ok() {
            target.push(DAMAGED_SUFFIX);
        }
        if segment::none_if_data_lost(self.disk.rename(path, Path::new(&target)))?.is_some() {
            files.damaged_paths.push(target.into());
        }
        Ok(())
    }

    fn intact_blocks(&self, path: &Path) -> io::Result<Vec<EventBlock>> {
        let blocks = self.open_reader(path).and_then(|reader| reader.intact_blocks(path));
        Ok(segment::none_if_data_lost(blocks)?.unwrap_or_default())
    }

    pub(crate) fn index(&self) -> MutexGuard<'_, JournalIndex> {
        lock(&self.index)
    }

    /// Locks the files for a change. Fails after [`JournalStore::close`], because another process may then
    /// own the directory.
    fn lock_files(&self) -> io::Result<MutexGuard<'_, FileState>> {
        let files = lock(&self.file_state);
        if files.is_closed { Err(io::Error::other("the event journal is closed")) } else { Ok(files) }
    }

    fn path_of(&self, segment: &Segment) -> PathBuf {
        self.dir.join(segment.file_name())
    }

    fn open_reader(&self, path: &Path) -> io::Result<SegmentReader> {
        SegmentReader::new(self.shard, self.disk.open(path)?)
    }

    /// Writes and syncs the queued events. After an error, the unsynced events are still queued.
    pub(super) fn flush(&self) -> io::Result<()> {
        let mut files = self.lock_files()?;
        let result = self.write_queued_blocks(&mut files);
        let was_failing = std::mem::replace(&mut self.index().is_write_failing, result.is_err());
        match &result {
            Err(error) if !was_failing => error!(
                shard = %self.shard,
                "cannot write the event journal in {}: {error}; no event is lost, but the shard stops on this \
                 node if this persists; free disk space or repair the disk",
                self.dir.display()
            ),
            Ok(()) if was_failing => info!(shard = %self.shard, "the event journal is writable again"),
            _ => {}
        }
        result
    }

    /// Flushes the queue and refuses later changes.
    pub(super) fn close(&self) {
        // Ignoring a failure is safe: `flush` logs it, and the events can be recreated from the Raft log.
        let _logged = self.flush();
        lock(&self.file_state).is_closed = true;
    }

    fn write_queued_blocks(&self, files: &mut FileState) -> io::Result<()> {
        let queue = self.index().queued_blocks();
        let mut rest = queue.as_slice();
        while let Some(block) = rest.first() {
            let segment = self.segment_for(block);
            let free_bytes =
                usize::try_from(self.segment_bytes_max.saturating_sub(segment.bytes)).unwrap_or(usize::MAX);
            let (blocks, later) = rest.split_at(segment::count_fitting_blocks(rest, free_bytes));
            self.append(segment, blocks).inspect_err(|_| self.abandon_segment(segment))?;
            rest = later;
        }
        self.seal_finished_segments()?;
        while let Some(path) = files.damaged_paths.last() {
            segment::none_if_data_lost(self.disk.remove(path))?;
            files.damaged_paths.pop();
        }
        Ok(())
    }

    /// Returns the open segment that `block` continues, or a new, empty segment.
    fn segment_for(&self, block: &EventBlock) -> Segment {
        let EventBlock { first_sequence: first, newest_event_at, .. } = *block;
        let has_room = |segment: &Segment| {
            segment.bytes + block.bytes.len() as u64 <= self.segment_bytes_max
                && matches!(segment.status, SegmentStatus::Open(since) if newest_event_at.since(since) < SEGMENT_SPAN_MAX)
        };
        let previous = self.index().segment_containing(first - 1).filter(has_room);
        previous.unwrap_or(Segment {
            first_sequence: first,
            last_sequence: first,
            newest_event_at,
            bytes: 0,
            status: SegmentStatus::Open(newest_event_at),
        })
    }

    fn append(&self, mut segment: Segment, blocks: &[Arc<EventBlock>]) -> io::Result<()> {
        let path = self.path_of(&segment);
        let is_new = segment.bytes == 0;
        let mut buffer = WRITE_BUFFER.take();
        let file = if is_new {
            buffer.extend_from_slice(FILE_HEADER);
            self.disk.create_dir(&self.dir)?;
            self.disk.create(&path)?
        } else {
            self.disk.open(&path)?
        };

        segment::encode_frames(self.shard, blocks, &mut buffer);
        file.write_at(segment.bytes, &buffer)?;
        file.sync()?;
        if is_new {
            self.disk.sync_dir(&self.dir)?;
        }

        segment.bytes += buffer.len() as u64;
        for block in blocks {
            segment.last_sequence = block.last_sequence();
            segment.newest_event_at = segment.newest_event_at.max(block.newest_event_at);
        }
        self.index().put_segment(segment);

        buffer.clear();
        buffer.shrink_to(2 * FLUSH_THRESHOLD_BYTES);
        WRITE_BUFFER.set(buffer);
        Ok(())
    }

    /// Stops writing to a segment after a failure, because a later sync could report success although the
    /// earlier data never reached the device.
    fn abandon_segment(&self, segment: Segment) {
        if segment.bytes == 0 {
            // Ignore a failure to remove the file: the next write truncates it.
            let _ignored = self.disk.remove(&self.path_of(&segment));
        } else {
            self.index().put_segment(Segment { status: SegmentStatus::Failed, ..segment });
        }
    }

    /// Seals each segment that had a write failure, or that is already followed by another segment.
    fn seal_finished_segments(&self) -> io::Result<()> {
        let index = self.index();
        let is_finished = |segment: &&Segment| match segment.status {
            SegmentStatus::Open(_) => index.segment_containing(segment.last_sequence + 1).is_some(),
            SegmentStatus::Failed => true,
            SegmentStatus::Sealed => false,
        };
        let finished: Vec<Segment> = index.segments().filter(is_finished).copied().collect();
        drop(index);
        for segment in finished {
            let sealed = Segment { status: SegmentStatus::Sealed, ..segment };
            // Ignore a missing file. The next read or background verification (`verify_segment_after`)
            // reports it.
            match self.disk.rename(&self.path_of(&segment), &self.path_of(&sealed)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => self.index().put_segment(sealed),
            }
            self.disk.sync_dir(&self.dir)?;
        }
        Ok(())
    }

    /// Removes the segments that end at or before `sequence`, and raises the floor to the last removed event.
    pub(crate) fn drop_through(&self, sequence: u64) -> io::Result<()> {
        let mut files = self.lock_files()?;
        let dropped = self.index().drop_through(sequence);
        let Some(newest) = dropped.last() else { return Ok(()) };
        // Remove the segments even if saving the floor fails. The cause may be a full disk, and removing them
        // frees space.
        let mut result = self.save_floor(&mut files, newest.last_sequence);
        for segment in &dropped {
            result =
                result.and(segment::none_if_data_lost(self.disk.remove(&self.path_of(segment))).map(drop));
        }
        result.and(self.disk.sync_dir(&self.dir))
    }

    /// Durably removes the events after `sequence`, so that others can take their places. Returns whether there were
    /// any. It works on a full disk, and can be repeated after a crash.
    pub(super) fn discard_after(&self, sequence: u64) -> io::Result<bool> {
        let mut files = self.lock_files()?;
        let is_floor_later = self.index().retention_floor > sequence;
        if !is_floor_later && self.index().first_stored(&(sequence + 1..=u64::MAX)).is_none() {
            return Ok(false);
        }

        self.index().dequeue_after(sequence);
        // The next start would queue the events of a damaged file again.
        if !files.damaged_paths.is_empty() {
            self.write_queued_blocks(&mut files)?;
            self.disk.sync_dir(&self.dir)?;
        }

        // Go from the newest to the oldest, so that a crash leaves no hole that could pass for a clean end.
        let mut segments = Vec::from_iter(self.index().segments().rev().copied());
        segments.retain(|segment| segment.last_sequence > sequence);
        for segment in segments {
            self.cut_segment(segment, sequence)?;
        }
        lock(&self.frame_indexes).clear();

        if is_floor_later {
            self.index().retention_floor = sequence;
            self.save_floor(&mut files, sequence)?;
        }
        debug_assert!(self.index().stored_through(sequence) == sequence, "the next event will be stored");
        Ok(true)
    }

    /// Makes `segment` end at `sequence`, by the name of its file.
    fn cut_segment(&self, segment: Segment, sequence: u64) -> io::Result<()> {
        let kept = Segment { last_sequence: sequence, status: SegmentStatus::Sealed, ..segment };
        let is_kept = segment.first_sequence <= sequence;

        let path = self.path_of(&segment);
        let changed =
            if is_kept { self.disk.rename(&path, &self.path_of(&kept)) } else { self.disk.remove(&path) };
        changed.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
        self.disk.sync_dir(&self.dir)?;

        let mut index = self.index();
        index.remove_segment(&segment);
        if is_kept {
            index.put_segment(kept);
        }
        Ok(())
    }

    /// Durably creates an empty file in the journal's directory.
    pub(super) fn create_marker(&self, name: &str) -> io::Result<()> {
        let _files = self.lock_files()?;
        self.disk.create_dir(&self.dir)?;
        self.disk.create(&self.dir.join(name))?;
        self.disk.sync_dir(&self.dir)
    }

    pub(super) fn remove_marker(&self, name: &str) -> io::Result<()> {
        let _files = self.lock_files()?;
        self.disk.remove(&self.dir.join(name))?;
        self.disk.sync_dir(&self.dir)
    }

    /// Sets the retention floor of an empty journal, so that its first event is `floor + 1`.
    pub(super) fn set_initial_floor(&self, floor: u64) -> io::Result<()> {
        self.index().retention_floor = floor.min(u64::MAX - 1);
        self.disk.create_dir(&self.dir)?;
        self.save_floor(&mut *self.lock_files()?, floor)
    }

    fn save_floor(&self, files: &mut FileState, floor: u64) -> io::Result<()> {
        let path = self.dir.join(super::backup_files::floor_name(floor));
        match files.floor_marker_path.take() {
            Some(previous) => self.disk.rename(&previous, &path)?,
            None => drop(self.disk.create(&path)?),
        }
        files.floor_marker_path = Some(path);
        self.disk.sync_dir(&self.dir)
    }

    /// Reads consecutive blocks until they reach the end of `sequences`, a gap or `bytes_max`. The first and
    /// last block may extend beyond `sequences`.
    ///
    /// # Errors
    /// Fails if the first event cannot be read.
    pub(super) fn read(
        &self,
        sequences: &SequenceRange,
        bytes_max: usize,
    ) -> Result<Vec<Arc<EventBlock>>, JournalReadError> {
        let mut blocks = Vec::new();
        let mut bytes = 0;
        let mut next = *sequences.start();
        while next <= *sequences.end() && bytes < bytes_max {
            let block = match self.read_block_containing(next) {
                Ok(block) => block,
                Err(error) if blocks.is_empty() => return Err(error),
                Err(_) => break,
            };
            bytes += block.bytes.len();
            next = block.last_sequence() + 1;
            blocks.push(block);
        }
        Ok(blocks)
    }

    fn read_block_containing(&self, sequence: u64) -> Result<Arc<EventBlock>, JournalReadError> {
        let locate = || {
            let index = self.index();
            index.locate(sequence).ok_or_else(|| index.missing_event_error(sequence))
        };
        let mut files_guard = None;
        loop {
            let segment = match locate()? {
                EventLocation::Queue(block) => return Ok(block),
                EventLocation::Disk(segment) => segment,
            };
            let frame_index =
                if files_guard.is_none() { self.cached_frame_index(&segment) } else { Arc::default() };
            let reader = self.open_reader(&self.path_of(&segment));
            let result = reader.and_then(|reader| reader.read(&segment, &mut lock(&frame_index), sequence));
            match (result, &mut files_guard) {
                (Ok(block), _) => return Ok(Arc::new(block)),
                // The segment may have been sealed, dropped or replaced meanwhile. Retry with the files
                // locked, which prevents such changes.
                (Err(_), None) => {
                    files_guard = Some(self.lock_files().map_err(|_| JournalReadError::Unavailable)?);
                    lock(&self.frame_indexes).retain(|(first, _)| *first != segment.first_sequence);
                }
                (Err(error), Some(files)) => self.salvage(files, &segment, error).map_err(|error| {
                    warn!(shard = %self.shard, "cannot read {}: {error}", self.path_of(&segment).display());
                    JournalReadError::Unavailable
                })?,
            }
        }
    }

    fn cached_frame_index(&self, segment: &Segment) -> Arc<Mutex<FrameIndex>> {
        let mut indexes = lock(&self.frame_indexes);
        let position = indexes.iter().position(|(first, _)| *first == segment.first_sequence);
        let cached = position.and_then(|position| indexes.remove(position));
        let index = cached.map(|(_, index)| index).unwrap_or_default();
        if indexes.len() == CACHED_FRAME_INDEXES_MAX {
            indexes.pop_front();
        }
        indexes.push_back((segment.first_sequence, Arc::clone(&index)));
        index
    }

    /// If `error` means that `segment` is damaged, replaces the segment with its intact events. Otherwise,
    /// returns `error`.
    fn salvage(&self, files: &mut FileState, segment: &Segment, error: io::Error) -> io::Result<()> {
        if !segment::is_data_loss(&error) {
            return Err(error);
        }
        let path = self.path_of(segment);
        let blocks = self.intact_blocks(&path)?;
        self.mark_damaged(files, &path)?;
        error!(
            shard = %self.shard,
            "journal segment {} is damaged: {error}; keeping its intact events and requesting the others from \
             peers; check the disk",
            path.display()
        );
        let mut index = self.index();
        index.remove_segment(segment);
        index.damaged_segment_count += 1;
        for block in blocks {
            index.enqueue(block);
        }
        self.flush_needed.notify_one();
        self.repair_needed.notify_one();
        Ok(())
    }

    /// Detects damage by rereading one segment from the disk: the first that starts after the sequence number
    /// `cursor`. Returns the segment's last sequence number, or `None` if there is no such segment.
    pub(crate) fn verify_segment_after(&self, cursor: u64) -> Option<u64> {
        let segment = *self.index().segments().find(|segment| segment.first_sequence > cursor)?;
        // The reads below report any problem with the file.
        let _ignored = self.disk.open(&self.path_of(&segment)).and_then(|file| file.drop_cache());
        lock(&self.frame_indexes).retain(|(first, _)| *first != segment.first_sequence);
        let mut next = segment.first_sequence;
        while next <= segment.last_sequence
            && let Ok(block) = self.read_block_containing(next)
        {
            next = block.last_sequence() + 1;
        }
        Some(segment.last_sequence)
    }
}

pub(super) fn journal_dir(data_dir: &Path, shard: ShardId) -> PathBuf {
    data_dir.join("journal").join(shard.0.to_string())
}

/// Ignores poisoning, since no code panics while it holds these locks.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
