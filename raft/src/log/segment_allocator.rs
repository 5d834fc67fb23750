//! Creates and removes the write-ahead log's segment files. A new segment is either a zero-filled file or the
//! reused file of a freed segment.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use super::end_mark;
use super::error::Error;
use super::high_water_mark::SegmentHighWaterMark;
use super::segment::{self, Segment, SegmentHeader};
use crate::disk::{Disk, File};
use crate::io_throttle::{IoThrottle, ThrottleBypass, WRITE_CHUNK_BYTES};

/// File name of the segment being allocated. There is at most one.
const TEMP_FILE_NAME: &str = "unfinished";
/// File name of a freed segment kept for reuse. There is at most one.
const SPARE_FILE_NAME: &str = "spare";

/// Size of each write of zeros while I/O throttling is off.
const UNTHROTTLED_WRITE_BYTES: u32 = 256 << 10;
/// Number of bytes zero-filled between syncs.
const SYNC_EVERY_BYTES: u32 = 4 << 20;

/// Creates and removes segment files. Its methods block the thread, at worst for as long as it takes to write
/// a whole segment with I/O throttling.
pub(super) struct SegmentAllocator {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segment_bytes: u32,
    next_segment_number: u64,
    high_water_mark: SegmentHighWaterMark,
    /// A segment that was created but could not be recorded in `high_water_mark` yet.
    unrecorded_segment: Option<Segment>,
    spare_file: Option<Arc<dyn File>>,
    /// The files of segments with a lower number are not reused.
    first_recyclable_number: u64,
    throttle_bypass: ThrottleBypass,
}

impl SegmentAllocator {
    /// Creates an allocator that numbers segments from `next_segment_number`. Removes temporary and spare
    /// files left by an earlier run.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        segment_bytes: u32,
        next_segment_number: u64,
        high_water_mark: SegmentHighWaterMark,
    ) -> Result<SegmentAllocator, Error> {
        for name in disk.list(dir).map_err(Error::io("list", dir))? {
            if name == TEMP_FILE_NAME || name == SPARE_FILE_NAME {
                let path = dir.join(name);
                disk.remove(&path).map_err(Error::io("remove", path))?;
            }
        }
        let dir = dir.to_owned();
        let throttle_bypass = ThrottleBypass::default();
        Ok(SegmentAllocator {
            disk,
            dir,
            segment_bytes,
            next_segment_number,
            high_water_mark,
            unrecorded_segment: None,
            spare_file: None,
            first_recyclable_number: 0,
            throttle_bypass,
        })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns a handle with which the caller can turn off I/O throttling when it needs the next segment
    /// urgently.
    pub(super) fn throttle_bypass(&self) -> &ThrottleBypass {
        &self.throttle_bypass
    }

    /// Returns `true` if an allocation that failed for lack of space is worth retrying. Retrying without
    /// enough space would briefly fill the disk again.
    pub(super) fn may_have_space(&self) -> bool {
        self.spare_file.is_some()
            || self.unrecorded_segment.is_some()
            || !matches!(self.disk.available_space(&self.dir), Ok(Some(available)) if available < self.segment_bytes.into())
    }

    /// Allocates all disk blocks of the next segment, so that log writes only overwrite existing blocks. Then
    /// records the segment's number in the high-water mark file, so that recovery notices if the segment goes
    /// missing.
    pub(super) fn allocate(&mut self) -> Result<Segment, Error> {
        let segment = match self.unrecorded_segment.take() {
            Some(segment) => segment,
            None => self.create_segment()?,
        };
        debug_assert_eq!(segment.number, self.next_segment_number, "a failed allocation uses up no number");

        // The file already has its final name, so a retry must record this segment instead of creating
        // another.
        if let Err(error) = self.high_water_mark.write(segment.number) {
            self.unrecorded_segment = Some(segment);
            return Err(error);
        }

        self.next_segment_number += 1;
        Ok(segment)
    }

    /// Creates the next segment file, writes its header and an end mark, syncs it and renames it into place.
    fn create_segment(&mut self) -> Result<Segment, Error> {
        let (temp_path, file) = self.spare_or_new_file()?;

        // A reused file is not zeroed. Its old frames and end marks become invalid because the new header
        // gives it another checksum seed.
        let salt = Uuid::new_v4().as_u64_pair().0;
        let header = SegmentHeader { number: self.next_segment_number, size_bytes: self.segment_bytes, salt };
        let mut pages = header.encode();
        end_mark::append(&mut pages, header.checksum_seed(), segment::PAGE_BYTES);

        // The header must be durable before the file gets a segment's name, because recovery refuses a
        // segment without a valid header.
        file.write_at(0, &pages).map_err(Error::write("write", &temp_path))?;
        file.sync().map_err(Error::sync(&temp_path))?;

        let path = segment::file_path(&self.dir, self.next_segment_number);
        self.disk.rename(&temp_path, &path).map_err(Error::io("rename", &temp_path))?;
        self.sync_dir()?;
        Ok(Segment::new(header, path, file))
    }

    fn spare_or_new_file(&mut self) -> Result<(PathBuf, Arc<dyn File>), Error> {
        if let Some(file) = self.spare_file.take() {
            return Ok((self.dir.join(SPARE_FILE_NAME), file));
        }
        let path = self.dir.join(TEMP_FILE_NAME);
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
        let mut throttle = IoThrottle::new(&self.throttle_bypass);
        let mut written = 0;
        while written < self.segment_bytes {
            let len = next_write_len(written, throttle.is_active()).min(self.segment_bytes - written);
            let mut result = file.zero_fill(written.into(), len.into());
            written += len;
            if written.is_multiple_of(SYNC_EVERY_BYTES) || written == self.segment_bytes {
                result = result.and_then(|()| file.sync());
            }
            // Some file systems report a full disk only on sync. That is safe to retry here, because the file
            // holds no data yet and the caller removes it.
            result.map_err(Error::write("allocate", path))?;
            throttle.pause();
        }
        Ok(())
    }

    /// Removes a segment that the log no longer needs, keeping its file as the spare if possible.
    ///
    /// Segments must be freed in ascending order. The directory is synced after each removal so that a crash
    /// cannot leave a gap in the segment numbers.
    pub(super) fn free(&mut self, segment: Arc<Segment>) -> Result<(), Error> {
        let path = segment.path.clone();
        let is_reusable = |segment: &Segment| {
            self.spare_file.is_none()
                && segment.number >= self.first_recyclable_number
                && segment.size_bytes == self.segment_bytes
                && segment.damage.get().is_none()
        };

        // Reuse the file only if no reader still holds the segment.
        match Arc::into_inner(segment).filter(is_reusable) {
            Some(segment) => match self.disk.rename(&path, &self.dir.join(SPARE_FILE_NAME)) {
                Ok(()) => self.spare_file = Some(segment.file),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(Error::io("rename", &path)(error)),
            },
            None => self.remove_if_present(&path)?,
        }
        self.sync_dir()
    }

    /// Someone else may have deleted the file, which is no reason to stop the log.
    fn remove_if_present(&self, path: &Path) -> Result<(), Error> {
        match self.disk.remove(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(Error::io("remove", path)),
        }
    }

    /// Removes the spare file, and stops reusing the files of the segments before `number`.
    pub(super) fn retire_files_before(&mut self, number: u64) -> Result<(), Error> {
        self.first_recyclable_number = number;
        if self.spare_file.take().is_some() {
            self.remove_if_present(&self.dir.join(SPARE_FILE_NAME))?;
        }
        self.sync_dir()
    }

    fn sync_dir(&self) -> Result<(), Error> {
        self.disk.sync_dir(&self.dir).map_err(Error::sync(&self.dir))
    }
}

/// Returns the size of the next write. The chunk size changes when throttling is turned on or off. Each write
/// ends on a multiple of the current chunk size, so that `written` never skips a multiple of
/// `SYNC_EVERY_BYTES`.
fn next_write_len(written: u32, is_throttled: bool) -> u32 {
    let chunk_len = if is_throttled { WRITE_CHUNK_BYTES } else { UNTHROTTLED_WRITE_BYTES };
    chunk_len - written % chunk_len
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::disk::SimDisk;

    /// Returns an allocator of 5 MiB segments.
    pub(in crate::log) fn test_allocator(disk: &SimDisk) -> SegmentAllocator {
        let dir = Path::new("/log");
        disk.create_dir(dir).expect("create log directory");
        let high_water_mark = SegmentHighWaterMark::open(disk, dir, 0).expect("open high-water mark");
        SegmentAllocator::open(disk.process_handle(), dir, 5 << 20, 1, high_water_mark)
            .expect("open allocator")
    }

    #[test]
    fn zero_fill_uses_small_writes_unless_urgent() {
        let count_writes_and_syncs = |is_urgent: bool| {
            let disk = SimDisk::new();
            let mut allocator = test_allocator(&disk);
            let _bypass = is_urgent.then(|| allocator.throttle_bypass().engage());
            let (writes, syncs) = (disk.write_count(), disk.sync_count());
            allocator.spare_or_new_file().expect("create segment file");
            (disk.write_count() - writes, disk.sync_count() - syncs)
        };
        assert_eq!([false, true].map(count_writes_and_syncs), [(80, 2), (20, 2)]);
        assert_eq!(
            next_write_len(SYNC_EVERY_BYTES - WRITE_CHUNK_BYTES, false),
            WRITE_CHUNK_BYTES,
            "write skips a sync boundary"
        );
    }
}
