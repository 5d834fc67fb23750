//! Creates segment files, by zero-filling or recycling, and removes freed ones.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use super::error::Error;
use super::segment::{self, Header, Segment};
use super::tally::Tally;
use crate::disk::{Disk, File};
use crate::leisure::{Haste, Leisure, PIECE_BYTES};

/// File name of the segment being allocated. There is at most one.
const UNFINISHED: &str = "unfinished";
/// File name of a freed segment kept for reuse. There is at most one.
const SPARE: &str = "spare";

/// Size of each write of zeros while the throttle is bypassed.
const STEP_BYTES: u32 = 256 << 10;
/// Number of bytes zero-filled between syncs.
const SYNC_EVERY_BYTES: u32 = 4 << 20;

/// Creates and removes segment files. Its methods block, some for as long as a throttled write of a whole
/// segment takes.
pub(super) struct Preparer {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segment_bytes: u32,
    next_number: u64,
    tally: Tally,
    /// A segment that has been created but not yet recorded in the high-water mark.
    made: Option<Segment>,
    spare: Option<Arc<dyn File>>,
    haste: Haste,
}

impl Preparer {
    /// Creates an allocator that numbers segments from `next_number`. Removes temporary and spare files left
    /// by an earlier run.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        segment_bytes: u32,
        next_number: u64,
        tally: Tally,
    ) -> Result<Preparer, Error> {
        for name in disk.list(dir).map_err(Error::io("list", dir))? {
            if name == UNFINISHED || name == SPARE {
                let path = dir.join(name);
                disk.remove(&path).map_err(Error::io("remove", path))?;
            }
        }
        let (dir, haste) = (dir.to_owned(), Haste::default());
        Ok(Preparer { disk, dir, segment_bytes, next_number, tally, made: None, spare: None, haste })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the handle that disables throttling while the next segment is needed urgently.
    pub(super) fn haste(&self) -> &Haste {
        &self.haste
    }

    /// Returns `true` if an allocation that failed for lack of space is worth retrying. A futile attempt
    /// would fill all remaining space before it fails.
    pub(super) fn may_have_room(&self) -> bool {
        self.spare.is_some()
            || self.made.is_some()
            || !matches!(self.disk.room(&self.dir), Ok(Some(room)) if room < self.segment_bytes.into())
    }

    /// Allocates the next segment and records it in the high-water mark, so that the write path only
    /// overwrites existing blocks.
    pub(super) fn prepare(&mut self) -> Result<Segment, Error> {
        let segment = match self.made.take() {
            Some(segment) => segment,
            None => self.make()?,
        };
        if let Err(error) = self.tally.write(segment.number) {
            self.made = Some(segment);
            return Err(error);
        }
        self.next_number += 1;
        Ok(segment)
    }

    /// Creates the next segment file, writes its header, syncs it and renames it into place.
    fn make(&mut self) -> Result<Segment, Error> {
        let (made, file) = self.make_file()?;
        let salt = Uuid::new_v4().as_u64_pair().0;
        let header = Header { number: self.next_number, bytes: self.segment_bytes, salt };
        file.write_at(0, &header.encode()).map_err(Error::write("write", &made))?;
        file.sync().map_err(Error::sync(&made))?;
        let path = segment::path(&self.dir, self.next_number);
        self.disk.rename(&made, &path).map_err(Error::io("rename", &made))?;
        self.sync_dir()?;
        Ok(Segment::new(header, path, file))
    }

    fn make_file(&mut self) -> Result<(PathBuf, Arc<dyn File>), Error> {
        if let Some(file) = self.spare.take() {
            return Ok((self.dir.join(SPARE), file));
        }
        let path = self.dir.join(UNFINISHED);
        let file = self.disk.create(&path).map_err(Error::io("create", &path))?;
        match self.write_zeros(&*file, &path) {
            Ok(()) => Ok((path, file)),
            Err(error) => {
                // Release the space, which matters most if the disk is full.
                self.disk.remove(&path).map_err(Error::io("remove", path))?;
                Err(error)
            }
        }
    }

    /// Zero-fills `file`, syncing every few megabytes so that the log's own syncs never queue behind a whole
    /// segment.
    fn write_zeros(&self, file: &dyn File, path: &Path) -> Result<(), Error> {
        let mut leisure = Leisure::new(&self.haste);
        let mut written = 0;
        while written < self.segment_bytes {
            let bytes = step(written, leisure.has_time()).min(self.segment_bytes - written);
            let mut done = file.prewrite(written.into(), bytes.into());
            written += bytes;
            if written.is_multiple_of(SYNC_EVERY_BYTES) || written == self.segment_bytes {
                done = done.and_then(|()| file.sync());
            }
            // Some file systems report a full disk only on sync. That is safe to retry here, because the file
            // holds no data yet and the caller removes it.
            done.map_err(Error::write("allocate", path))?;
            leisure.rest();
        }
        Ok(())
    }

    /// Removes a segment that the log no longer needs, keeping its file as the spare if possible.
    ///
    /// Segments must be freed in ascending order. The directory is synced after each one so that a crash
    /// cannot leave a gap.
    pub(super) fn free(&mut self, segment: Arc<Segment>) -> Result<(), Error> {
        let path = segment.path.clone();
        // Do not recycle a segment that a reader still holds.
        match Arc::into_inner(segment) {
            Some(segment) if self.spare.is_none() && segment.bytes == self.segment_bytes => {
                self.disk.rename(&path, &self.dir.join(SPARE)).map_err(Error::io("rename", &path))?;
                self.spare = Some(segment.file);
            }
            _ => self.disk.remove(&path).map_err(Error::io("remove", &path))?,
        }
        self.sync_dir()
    }

    fn sync_dir(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.dir).map_err(Error::sync(&self.dir))
    }
}

/// Returns the size of the next write. It ends on a multiple of the chunk size, so no sync boundary is
/// skipped when throttling stops partway through.
fn step(written: u32, has_time: bool) -> u32 {
    let step = if has_time { PIECE_BYTES } else { STEP_BYTES };
    step - written % step
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::disk::SimDisk;

    /// Returns an allocator of 5 MiB segments.
    pub(in crate::log) fn preparer(disk: &SimDisk) -> Preparer {
        let dir = Path::new("/log");
        disk.create_dir(dir).expect("create log directory");
        let tally = Tally::open(disk, dir, 0).expect("open high-water mark");
        Preparer::open(disk.process(), dir, 5 << 20, 1, tally).expect("open allocator")
    }

    #[test]
    fn zeros_go_in_small_pieces_unless_somebody_waits() {
        let writes_and_syncs = |is_waited_for: bool| {
            let disk = SimDisk::new();
            let mut preparer = preparer(&disk);
            let _waits = is_waited_for.then(|| preparer.haste().wait());
            let (writes, syncs) = (disk.writes(), disk.syncs());
            preparer.make_file().expect("create segment file");
            (disk.writes() - writes, disk.syncs() - syncs)
        };
        assert_eq!([false, true].map(writes_and_syncs), [(80, 2), (20, 2)]);
        assert_eq!(step(SYNC_EVERY_BYTES - PIECE_BYTES, false), PIECE_BYTES, "write skips a sync boundary");
    }
}
