//! Makes segments ready before they are needed, from zeros or from what was freed, and takes freed ones away.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use super::error::Error;
use super::segment::{self, Header, Segment};
use super::tally::Tally;
use crate::disk::{Disk, File};
use crate::leisure::{Haste, Leisure, PIECE_BYTES};

/// The name of a segment in the making; there is at most one.
const UNFINISHED: &str = "unfinished";
/// The name of a freed segment that waits to be used again; there is at most one.
const SPARE: &str = "spare";

/// So many zeros are written at once while somebody waits for them.
const STEP_BYTES: u32 = 256 << 10;
/// So many are synced at once.
const SYNC_EVERY_BYTES: u32 = 4 << 20;

/// Makes and removes segment files. All of its calls block, some for as long as it takes to write a segment at leisure.
pub(super) struct Preparer {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segment_bytes: u32,
    next_number: u64,
    tally: Tally,
    /// One that is made, and not in the tally yet.
    made: Option<Segment>,
    spare: Option<Arc<dyn File>>,
    haste: Haste,
}

impl Preparer {
    /// For the segments from `next_number` on. Files that an earlier run left unfinished are removed.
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

    /// Where it is told that somebody waits for the next segment: while nobody does, it is made at leisure.
    pub(super) fn haste(&self) -> &Haste {
        &self.haste
    }

    /// Whether making a segment is worth a try, when it failed for want of room: it writes as much as there is room for.
    pub(super) fn may_have_room(&self) -> bool {
        self.spare.is_some()
            || self.made.is_some()
            || !matches!(self.disk.room(&self.dir), Ok(Some(room)) if room < self.segment_bytes.into())
    }

    /// Makes the next segment, so that the hot path only writes into it, and takes down that there is one.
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

    /// The next segment: allocated, headed, synced and under its name.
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
                // What it took is wanted back all the more if the disk is full.
                self.disk.remove(&path).map_err(Error::io("remove", path))?;
                Err(error)
            }
        }
    }

    /// Syncs every few megabytes, so that the syncs of the log itself never queue behind a whole segment of zeros.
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
            // Some file systems find out only at the sync that there is no room. Nothing rests on this file yet: it is removed.
            done.map_err(Error::write("allocate", path))?;
            leisure.rest();
        }
        Ok(())
    }

    /// Takes a segment out of the log, which no longer needs it, and keeps the file if it can be used again. Segments
    /// come in the order of their numbers: the directory is synced after each, so that no gap can appear.
    pub(super) fn free(&mut self, segment: Arc<Segment>) -> Result<(), Error> {
        let path = segment.path.clone();
        // A reader may still hold the segment; then its bytes must stay as they are.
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

/// How many zeros follow those that are `written`: up to a multiple of the step, so that no sync is stepped over when haste begins.
fn step(written: u32, has_time: bool) -> u32 {
    let step = if has_time { PIECE_BYTES } else { STEP_BYTES };
    step - written % step
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::disk::SimDisk;

    /// Of segments of 5 MiB.
    pub(in crate::log) fn preparer(disk: &SimDisk) -> Preparer {
        let dir = Path::new("/log");
        disk.create_dir(dir).expect("the disk works");
        let tally = Tally::open(disk, dir, 0).expect("the disk works");
        Preparer::open(disk.process(), dir, 5 << 20, 1, tally).expect("the disk works")
    }

    #[test]
    fn zeros_go_in_small_pieces_unless_somebody_waits() {
        let writes_and_syncs = |is_waited_for: bool| {
            let disk = SimDisk::new();
            let mut preparer = preparer(&disk);
            let _waits = is_waited_for.then(|| preparer.haste().wait());
            let (writes, syncs) = (disk.writes(), disk.syncs());
            preparer.make_file().expect("the disk works");
            (disk.writes() - writes, disk.syncs() - syncs)
        };
        assert_eq!([false, true].map(writes_and_syncs), [(80, 2), (20, 2)]);
        assert_eq!(step(SYNC_EVERY_BYTES - PIECE_BYTES, false), PIECE_BYTES, "a sync is stepped over");
    }
}
