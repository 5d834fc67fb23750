//! Finds damage in the segments of a running log, while the node can still replace them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::error::Error;
use super::log::LogHandle;
use super::segment::{PAGE_BYTES, Segment};
use super::segment_reader::SegmentReader;
use crate::blocking::lock;
use crate::disk;
use crate::io_throttle::IoThrottle;

impl LogHandle {
    /// Reads every synced frame from the device, with blocking I/O. [`LogHandle::damage`] has the result.
    pub fn verify(&self, throttle: &mut IoThrottle, is_wanted: &dyn Fn() -> bool) {
        let segments = lock(&self.driver.log_state.segments).clone();
        for segment in segments.iter().take_while(|_| is_wanted()).filter_map(|segment| segment.upgrade()) {
            match self.verify_segment(&segment, throttle) {
                // Other I/O errors, such as a lack of file descriptors, say nothing about the file.
                Err(Error::Io { source, .. }) if !disk::is_damage(&source) => {}
                Err(error) => segment.mark_damaged(&error),
                Ok(()) => {}
            }
        }
    }

    /// Describes each segment that a check or a read has found damaged. To get rid of one, purge its entries and
    /// call [`LogHandle::scrub`].
    pub fn damage(&self) -> Vec<String> {
        let segments = lock(&self.driver.log_state.segments);
        segments.iter().filter_map(|segment| segment.upgrade()?.damage.get().cloned()).collect()
    }

    fn verify_segment(&self, segment: &Arc<Segment>, throttle: &mut IoThrottle) -> Result<(), Error> {
        // The writer may be adding a frame. Stop at the last synced one, so that a write in progress is not
        // taken for damage.
        let end = segment.frames_end.load(Ordering::Acquire);
        let mut reader = SegmentReader::open(segment)?;

        // Opening the file by name checks its header, and that a restart would still find it.
        Segment::open(&*self.disk, &self.dir, segment.number)?;

        let mut offset = PAGE_BYTES;
        let mut sequence = None;
        while offset < end {
            let frame = reader.frame_at(offset, sequence)?;
            let frame =
                frame.ok_or_else(|| segment.corruption_error(offset, "no valid frame at this offset"))?;
            offset += u32::try_from(frame.bytes.len()).expect("frame fits in its segment");
            sequence = Some(frame.header.sequence + 1);
            throttle.pause();
        }
        Ok(())
    }
}
