//! Contents of a simulated file: visible bytes, durable bytes and unsynced writes.

use std::io;

/// Sector size. A simulated crash may keep only some sectors of a write, or even only part of a sector.
const SECTOR_BYTES: usize = 512;

pub(super) type InodeId = u64;

#[derive(Default)]
pub(super) struct Inode {
    /// Contents as returned by reads (the page cache).
    pub(super) visible_bytes: Vec<u8>,
    /// Contents on the device.
    durable_bytes: Vec<u8>,
    /// Writes since the last sync, oldest first.
    unsynced_writes: Vec<UnsyncedWrite>,
}

struct UnsyncedWrite {
    offset: usize,
    bytes: Vec<u8>,
}

impl Inode {
    pub(super) fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let start = usize::try_from(offset).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let end = start.checked_add(buffer.len()).filter(|&end| end <= self.visible_bytes.len());
        let end = end.ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(&self.visible_bytes[start..end]);
        Ok(())
    }

    pub(super) fn write(&mut self, offset: usize, bytes: &[u8]) {
        copy_into(&mut self.visible_bytes, offset, bytes);
        self.unsynced_writes.push(UnsyncedWrite { offset, bytes: bytes.to_vec() });
    }

    pub(super) fn sync(&mut self) {
        for write in self.unsynced_writes.drain(..) {
            copy_into(&mut self.durable_bytes, write.offset, &write.bytes);
        }
    }

    /// Models a failed sync: unsynced pages stay readable but are marked clean and never reach the device.
    pub(super) fn discard_unsynced(&mut self) {
        self.unsynced_writes.clear();
    }

    /// Resets the visible contents to the durable contents plus the unsynced writes.
    pub(super) fn drop_cache(&mut self) {
        self.visible_bytes.clone_from(&self.durable_bytes);
        for write in &self.unsynced_writes {
            copy_into(&mut self.visible_bytes, write.offset, &write.bytes);
        }
    }

    pub(super) fn flip_bit(&mut self, offset: usize, bit: u8) {
        for bytes in [&mut self.visible_bytes, &mut self.durable_bytes] {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 1 << (bit % 8);
            }
        }
    }

    /// Truncates both the visible and the durable contents to `len` bytes.
    pub(super) fn truncate(&mut self, len: usize) {
        self.visible_bytes.truncate(len);
        self.durable_bytes.truncate(len);
        self.unsynced_writes.clear();
    }

    /// Simulates a crash. Each unsynced write is randomly lost, kept, cut to a prefix, kept only in some
    /// sectors, or garbled.
    pub(super) fn crash(&mut self, rng: &mut SplitMix64) {
        for write in std::mem::take(&mut self.unsynced_writes) {
            match rng.next_below(5) {
                0 => {}
                1 => copy_into(&mut self.durable_bytes, write.offset, &write.bytes),
                2 => copy_into(
                    &mut self.durable_bytes,
                    write.offset,
                    &write.bytes[..rng.next_below(write.bytes.len() + 1)],
                ),
                3 => self.keep_some_sectors(&write, rng),
                _ => self.garble(&write, rng),
            }
        }
        self.visible_bytes.clone_from(&self.durable_bytes);
    }

    fn keep_some_sectors(&mut self, write: &UnsyncedWrite, rng: &mut SplitMix64) {
        for (sector_index, sector) in write.bytes.chunks(SECTOR_BYTES).enumerate() {
            if rng.next_bool() {
                copy_into(&mut self.durable_bytes, write.offset + sector_index * SECTOR_BYTES, sector);
            }
        }
    }

    fn garble(&mut self, write: &UnsyncedWrite, rng: &mut SplitMix64) {
        let mut bytes = write.bytes.clone();
        let garbled_from = rng.next_below(bytes.len() + 1);
        for byte in &mut bytes[garbled_from..] {
            *byte = rng.next_u64().to_le_bytes()[0];
        }
        copy_into(&mut self.durable_bytes, write.offset, &bytes);
    }
}

fn copy_into(target: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if target.len() < end {
        target.resize(end, 0);
    }
    target[offset..end].copy_from_slice(bytes);
}

pub(super) struct SplitMix64(pub(super) u64);

impl SplitMix64 {
    fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns a number in `0..bound`. `bound` must not be zero.
    fn next_below(&mut self, bound: usize) -> usize {
        let bound = bound as u64;
        usize::try_from(self.next_u64() % bound).expect("result is less than a usize bound")
    }

    pub(super) fn next_bool(&mut self) -> bool {
        self.next_u64() & 1 == 1
    }
}
