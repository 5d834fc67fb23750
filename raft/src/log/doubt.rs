//! Remembers that recovery dropped a frame which may have been acknowledged.
//!
//! After a crash, a damaged last frame is either a write that the crash tore, or a synced frame that the disk has
//! corrupted since. The log cannot tell which, or what the frame held, so every shard is *in doubt* until the node has
//! learned from the other replicas what it may have forgotten (ADR 38).
//!
//! The file `doubt` keeps that across restarts. It exists in every log that has end marks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use primitives::ShardId;

use super::end_mark;
use super::error::Error;
use super::frame::{self, FrameHeader};
use super::record::WalRecord;
use super::recovery::RecoveredLog;
use super::segment::{PAGE_BYTES, Segment};
use super::shard_log::ShardLog;
use crate::blocking::{self, lock};
use crate::disk::Disk;
use crate::disk::atomic_file::{self, AtomicFile};
use crate::types::LogId;

const FILE_NAME: &str = "doubt";
const MAGIC: [u8; 8] = *b"FLASHDBT";

/// What a shard's log may have forgotten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// Any vote and any entry. The replica must take no part in Raft, not even as a follower: a forgotten vote may
    /// have deposed the leader that it would follow.
    VotesAndEntries,
    /// Only entries, and a log that ends at `up_to` or later has all that matter. The replica follows a leader, and
    /// votes only for such a log.
    Entries { up_to: Option<LogId> },
}

/// The shards that are no longer in doubt, or `None` if the log has never dropped a frame.
type SettledShards = Option<BTreeSet<u16>>;

/// The doubts of all shards.
pub(super) struct Doubts {
    disk: Arc<dyn Disk>,
    file: AtomicFile,
    state: Mutex<State>,
    /// The content of the file. The lock is held while the file is written.
    stored: Mutex<SettledShards>,
}

struct State {
    settled: SettledShards,
    /// The `up_to` of each [`Doubt::Entries`]. It is not stored, so a restarted node asks the other replicas again.
    awaited_entries: BTreeMap<ShardId, Option<LogId>>,
}

impl Doubts {
    /// Decides whether `log` has lost a frame, stores the result, and marks the end of the log.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        log: &RecoveredLog,
        was_closed: bool,
    ) -> Result<Doubts, Error> {
        let file = doubt_file(dir);
        let stored: Option<SettledShards> = file.read(&*disk).map_err(file_error)?;

        let unmarked = without_end_mark(log.next_frame_positions())?;

        // A doubt from an earlier crash stays, even if this run finds the log intact. A newly dropped frame
        // may have held records of any shard, so it unsettles them all.
        let mut settled = stored.clone().flatten();
        if !was_closed && let Some((segment, offset)) = find_dropped_frame(&unmarked, stored.is_some())? {
            tracing::warn!(
                "discarding torn final frame at byte {offset} of {}; it may also be a damaged frame that was \
                 acknowledged, so each replica first asks its shard's other voters, if there are any",
                segment.path.display()
            );
            settled = Some(BTreeSet::new());
        }

        // The new end marks make the log look intact. The doubt must be durable before them, or a crash in
        // between would forget the dropped frame.
        if stored.as_ref() != Some(&settled) {
            file.write(&*disk, &settled).map_err(file_error)?;
        }
        for (segment, offset) in unmarked {
            end_mark::write(segment, offset)?;
        }

        let state = State { settled: settled.clone(), awaited_entries: BTreeMap::new() };
        Ok(Doubts { disk, file, state: Mutex::new(state), stored: Mutex::new(settled) })
    }

    /// Writes the settled shards, unless a concurrent call has done so.
    fn store(&self) -> Result<(), atomic_file::Error> {
        let mut stored = lock(&self.stored);
        let settled = lock(&self.state).settled.clone();
        if *stored != settled {
            self.file.write(&*self.disk, &settled)?;
            *stored = settled;
        }
        Ok(())
    }
}

fn doubt_file(dir: &Path) -> AtomicFile {
    AtomicFile { magic: MAGIC, path: dir.join(FILE_NAME) }
}

/// Fails if a stopped log may have lost a frame at one of `next_frame_positions`. Changes nothing.
pub(super) fn check_no_dropped_frame<'a>(
    disk: &dyn Disk,
    dir: &Path,
    next_frame_positions: impl Iterator<Item = (&'a Segment, u32)>,
) -> Result<(), Error> {
    let has_end_marks = doubt_file(dir).read::<SettledShards>(disk).map_err(file_error)?.is_some();
    let unmarked = without_end_mark(next_frame_positions)?;

    match find_dropped_frame(&unmarked, has_end_marks)? {
        Some((segment, offset)) => Err(segment.corruption_error(offset, "the last write is torn or damaged")),
        None => Ok(()),
    }
}

fn without_end_mark<'a>(
    positions: impl Iterator<Item = (&'a Segment, u32)>,
) -> Result<Vec<(&'a Segment, u32)>, Error> {
    let mut unmarked = Vec::new();
    for (segment, offset) in positions {
        if !end_mark::is_at(segment, offset)? {
            unmarked.push((segment, offset));
        }
    }
    Ok(unmarked)
}

/// Returns the first of the `unmarked` positions at which a frame may have been synced.
fn find_dropped_frame<'a>(
    unmarked: &[(&'a Segment, u32)],
    has_end_marks: bool,
) -> Result<Option<(&'a Segment, u32)>, Error> {
    #[cfg(feature = "injected-bugs")]
    if primitives::injected_bugs::is_active(primitives::injected_bugs::Bug::DroppedFrameTrusted) {
        return Ok(None);
    }

    // A log of an older release has no marks at all, so only the remains of a frame count there.
    for &(segment, offset) in unmarked {
        if has_end_marks || has_remains_of_frame(segment, offset)? {
            return Ok(Some((segment, offset)));
        }
    }
    Ok(None)
}

/// Returns whether a frame's header or its first record is intact at `offset`.
fn has_remains_of_frame(segment: &Segment, offset: u32) -> Result<bool, Error> {
    let mut page = vec![0; PAGE_BYTES as usize];
    segment.file.read_at(offset.into(), &mut page).map_err(Error::io("read", &segment.path))?;
    if FrameHeader::decode(&page, segment.checksum_seed).is_some() {
        return Ok(true);
    }

    // The header is damaged or absent. A record has its own checksum, so an intact one still proves that a
    // frame was written here.
    let records_offset = u64::from(offset) + frame::HEADER_BYTES as u64;
    let remaining_bytes = (segment.size_bytes - offset) as usize - frame::HEADER_BYTES;
    let record_bytes = WalRecord::encoded_bytes(&page[frame::HEADER_BYTES..]);
    let Some(record_bytes) = record_bytes.filter(|&bytes| bytes <= remaining_bytes) else { return Ok(false) };

    let mut record = vec![0; record_bytes];
    segment.file.read_at(records_offset, &mut record).map_err(Error::io("read", &segment.path))?;
    Ok(WalRecord::decode(&record.into(), segment.checksum_seed).is_ok())
}

fn file_error(error: atomic_file::Error) -> Error {
    match error {
        atomic_file::Error::Corrupt { path, .. } => {
            Error::CorruptMarker { path, reason: "checksum mismatch" }
        }
        atomic_file::Error::Io { action, path, source } => Error::Io { action, path, source },
    }
}

impl ShardLog {
    pub fn doubt(&self) -> Option<Doubt> {
        let state = lock(&self.writer_driver.doubts.state);
        if state.settled.as_ref()?.contains(&self.shard.id.0) {
            return None;
        }

        Some(match state.awaited_entries.get(&self.shard.id) {
            Some(&up_to) => Doubt::Entries { up_to },
            None => Doubt::VotesAndEntries,
        })
    }

    /// Changes a doubt to [`Doubt::Entries`]. The shard's vote must be durable, and at least as high as every
    /// forgotten vote that can elect a leader.
    pub fn narrow_doubt(&self, up_to: Option<LogId>) {
        // Keep the lowest bound, because each one covers all that was lost. A bound that rose with a busy
        // leader's log might never be reached.
        let mut state = lock(&self.writer_driver.doubts.state);
        let bound = state.awaited_entries.entry(self.shard.id).or_insert(up_to);
        *bound = up_to.min(*bound);
    }

    /// Ends the doubt if the log has the entries that it awaits. Returns whether the shard is now free of doubt.
    ///
    /// # Errors
    /// Fails if the log is closed.
    pub async fn settle_doubt(&self) -> io::Result<bool> {
        match self.doubt() {
            None => return Ok(true),
            Some(Doubt::Entries { up_to }) if self.last_log_id() >= up_to => {}
            Some(_) => return Ok(false),
        }

        // The entries may only be queued. A crash must not lose them once nothing else records the doubt.
        self.write_commit_index().await?;
        let doubts = Arc::clone(&self.writer_driver.doubts);
        if let Some(settled) = &mut lock(&doubts.state).settled {
            settled.insert(self.shard.id.0);
        }

        // An outdated file is safe, because it only brings the doubt back after a restart.
        if let Err(error) = blocking::run(move || doubts.store()).await? {
            tracing::warn!(shard = %self.shard.id, "cannot record that the log is complete again: {error}");
        }
        Ok(true)
    }
}
