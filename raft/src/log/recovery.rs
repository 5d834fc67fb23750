//! Finds the end of the write-ahead log at startup. Segment files hold frames (batches of records), and each
//! frame is written with one sync. A damaged final frame is discarded, and [`super::doubt`] decides what follows
//! from that. Any earlier corruption is an error.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::error::Error;
use super::replay::ReplayState;
use super::segment::{self, PAGE_BYTES, Segment, SegmentPosition};
use super::segment_reader::{LaterFrame, SegmentReader};
use super::shutdown_marker::{CleanShutdownMarker, LogEnd};
use super::{doubt, frame};
use crate::disk::Disk;

/// The result of reading a log to its end.
pub(super) struct RecoveredLog {
    pub(super) replay_state: ReplayState,
    /// Segments that contain frames, oldest first. Writing resumes in the last one. Empty for a new log.
    pub(super) segments: VecDeque<Arc<Segment>>,
    /// Unused segments that follow `segments`.
    pub(super) preallocated_segments: VecDeque<Segment>,
    /// Offset of the next frame in the last of `segments`.
    pub(super) next_frame_offset: u32,
    /// Position of the last intact frame, or `None` for a new log.
    pub(super) end: Option<LogEnd>,
    /// Position of a torn final frame: its header has the next sequence number after `end`,
    /// but its body is invalid. A torn frame is forgotten if an intact frame with the same sequence number
    /// follows it, because the log was then continued after an earlier crash.
    pub(super) torn_frame_position: Option<SegmentPosition>,
}

impl RecoveredLog {
    pub(super) fn next_frame_positions(&self) -> impl Iterator<Item = (&Segment, u32)> {
        let current = self.segments.back().map(|segment| (&**segment, self.next_frame_offset));
        next_frame_positions(current, self.preallocated_segments.iter())
    }
}

/// Returns each position at which the frame after `end` can start. The writer leaves the rest of a segment unused if a
/// record does not fit, so that includes the start of the `later` segments.
fn next_frame_positions<'a>(
    end: Option<(&'a Segment, u32)>,
    later: impl Iterator<Item = &'a Segment>,
) -> impl Iterator<Item = (&'a Segment, u32)> {
    let end = end.filter(|(segment, offset)| *offset < segment.size_bytes);
    end.into_iter().chain(later.map(|segment| (segment, PAGE_BYTES)))
}

/// Reads and replays the segments in `dir`.
///
/// # Errors
/// Fails if any synced data is corrupt or missing.
pub(super) fn recover(disk: &dyn Disk, dir: &Path) -> Result<RecoveredLog, Error> {
    let segment_numbers = segment::list_numbers(disk, dir)?;
    let segments = segment_numbers.into_iter().map(|number| Segment::open(disk, dir, number).map(Arc::new));
    let segments = segments.collect::<Result<Vec<_>, Error>>()?;

    let mut scanner = SegmentScanner::new(&segments);
    scanner.read_all()?;

    // A killed process may have renamed or removed a segment without syncing the directory. A later power
    // loss must not undo what this run builds on.
    disk.sync_dir(dir).map_err(Error::sync(dir))?;

    let SegmentScanner { replay_state, segment_index, next_frame_offset, end, torn_frame_position, .. } =
        scanner;
    let used_segment_count = if replay_state.next_sequence.is_some() { segment_index + 1 } else { 0 };

    let mut segments = VecDeque::from(segments);
    let preallocated_segments =
        segments.split_off(used_segment_count).into_iter().filter_map(Arc::into_inner).collect();
    Ok(RecoveredLog {
        replay_state,
        segments,
        preallocated_segments,
        next_frame_offset,
        end,
        torn_frame_position,
    })
}

/// Like [`recover`], but also returns what was replayed before an error. A damaged last frame is an error too.
pub(super) fn replay_until_damage(
    disk: &dyn Disk,
    dir: &Path,
    segments: &[Arc<Segment>],
    marker: &CleanShutdownMarker,
) -> (ReplayState, Result<(), Error>) {
    let mut scanner = SegmentScanner::new(segments);
    let result = scanner.read_all().and_then(|()| {
        // After a clean shutdown the marker says exactly where the log ends. After a crash only the end marks
        // do.
        if marker.exists()? {
            return marker.check_log_end(scanner.end, scanner.torn_frame_position);
        }

        let mut rest = segments.iter().skip(scanner.segment_index).map(|segment| &**segment);
        let end = rest.next().map(|segment| (segment, scanner.next_frame_offset));
        doubt::check_no_dropped_frame(disk, dir, next_frame_positions(end, rest))
    });
    (scanner.replay_state, result)
}

#[derive(Default)]
struct SegmentScanner<'a> {
    segments: &'a [Arc<Segment>],
    replay_state: ReplayState,
    /// Index of the segment that contains the last frame read.
    segment_index: usize,
    /// Offset just past that frame.
    next_frame_offset: u32,
    end: Option<LogEnd>,
    torn_frame_position: Option<SegmentPosition>,
}

impl<'a> SegmentScanner<'a> {
    fn new(segments: &[Arc<Segment>]) -> SegmentScanner<'_> {
        SegmentScanner { segments, next_frame_offset: PAGE_BYTES, ..SegmentScanner::default() }
    }

    fn read_all(&mut self) -> Result<(), Error> {
        for (index, segment) in self.segments.iter().enumerate() {
            let mut reader = open_durable(segment)?;
            if reader.frame_at(PAGE_BYTES, self.replay_state.next_sequence)?.is_none() {
                return self.check_log_ends_before_segment(index, reader);
            }

            self.segment_index = index;
            self.next_frame_offset = PAGE_BYTES;
            self.read_segment(&mut reader)?;
        }
        Ok(())
    }

    /// Replays a segment's frames up to the first offset that has no valid frame.
    fn read_segment(&mut self, reader: &mut SegmentReader<'_>) -> Result<(), Error> {
        let segment = reader.segment;
        while let Some(frame) = reader.frame_at(self.next_frame_offset, self.replay_state.next_sequence)? {
            self.replay_state.apply(&frame)?;
            self.next_frame_offset += u32::try_from(frame.bytes.len()).expect("frame fits in its segment");
            self.end = Some(LogEnd {
                segment: segment.number,
                offset: self.next_frame_offset,
                frame_sequence: frame.header.sequence,
                frame_checksum: frame::header_checksum(&frame.bytes),
            });
            self.torn_frame_position = None;
        }

        segment.frames_end.store(self.next_frame_offset, Ordering::Release);
        let later_frame = reader.first_later_frame(self.next_frame_offset, self.expected_sequence())?;
        self.check_no_later_frame(reader, self.next_frame_offset, later_frame)
    }

    /// Fails if the search from offset `from` on has found a `later_frame`. If a header
    /// with the expected number is at `from`, records it as a torn frame.
    ///
    /// Frame n + 1 is written only after frame n is synced, so a higher number means that synced data was
    /// lost. Only headers are checked, because the later frame's body may be corrupt too.
    fn check_no_later_frame(
        &mut self,
        reader: &mut SegmentReader<'_>,
        from: u32,
        later_frame: Option<LaterFrame>,
    ) -> Result<(), Error> {
        let segment = reader.segment;
        let header = reader.header_at(from)?;
        if header.is_some_and(|header| header.sequence == self.expected_sequence()) {
            self.torn_frame_position.get_or_insert(SegmentPosition { segment: segment.number, offset: from });
        }

        match later_frame {
            Some(LaterFrame { offset, sequence }) => Err(self.corruption_error(format!(
                "no valid frame at this offset, but {} contains later frame {sequence} at byte {offset}",
                segment.path.display()
            ))),
            None => Ok(()),
        }
    }

    /// Returns the sequence number of the next frame. A new log starts at 1.
    fn expected_sequence(&self) -> u64 {
        self.replay_state.next_sequence.unwrap_or(1)
    }

    fn corruption_error(&self, reason: String) -> Error {
        self.segments[self.segment_index].corruption_error(self.next_frame_offset, reason)
    }

    /// Checks that the log ends before the segment at `index`: no frame in it or in a newer segment may have
    /// a higher sequence number than expected. `reader` reads that segment.
    fn check_log_ends_before_segment(
        &mut self,
        index: usize,
        mut reader: SegmentReader<'a>,
    ) -> Result<(), Error> {
        // Only a new log has no frames, and it starts with segment 1. A segment is freed only after a frame
        // was synced in a later one.
        let is_log_empty = self.replay_state.next_sequence.is_none();
        if is_log_empty && self.segments[0].number != 1 {
            return Err(
                self.corruption_error("the oldest segment does not start with a valid frame".to_owned())
            );
        }

        for (checked_index, segment) in self.segments.iter().enumerate().skip(index) {
            if checked_index > index {
                reader = open_durable(segment)?;
            }
            let later_frame = reader.first_later_frame(PAGE_BYTES, self.expected_sequence())?;
            if checked_index == index && later_frame.is_some_and(|later| later.offset != PAGE_BYTES) {
                // This segment has valid frame headers after an unreadable start, so report the corruption
                // here instead of in the previous segment.
                self.segment_index = index;
                self.next_frame_offset = PAGE_BYTES;
            }
            self.check_no_later_frame(&mut reader, PAGE_BYTES, later_frame)?;
        }
        Ok(())
    }
}

/// Recovery must read only durable data. The file is synced first, because a killed process may have left its
/// last frame unsynced. Its cached pages are then dropped: after a failed sync, the kernel marks the
/// unwritten pages as clean, so the cache may hold a frame that never reached the disk.
fn open_durable(segment: &Arc<Segment>) -> Result<SegmentReader<'_>, Error> {
    segment.file.sync().map_err(Error::sync(&segment.path))?;
    SegmentReader::open(segment)
}
