//! System calls for the clock and the page cache. Each is chosen at compile time for the target's kernel.

use std::fs::File;
use std::io;

use rustix::time::{ClockId, clock_gettime};

/// The clock that keeps running while the system is suspended. `CLOCK_MONOTONIC` stops during suspend on
/// Linux, but not on macOS and OpenBSD. `Instant` cannot be used, because it stops on both Linux and macOS.
const BOOT_CLOCK: ClockId = cfg_select! {
    any(target_os = "linux", target_os = "android") => ClockId::Boottime,
    _ => ClockId::Monotonic,
};

/// Whether [`micros_since_boot`] is known to advance during suspend. FreeBSD has no such clock.
pub const CLOCK_COUNTS_SUSPEND: bool =
    cfg!(any(target_os = "linux", target_os = "android", target_vendor = "apple", target_os = "openbsd"));

/// Returns monotonic microseconds since boot, including suspend if [`CLOCK_COUNTS_SUSPEND`]. On Linux it
/// costs one vDSO call.
///
/// A node needs this clock to notice that its machine was suspended. Otherwise it would treat old requests
/// that waited in socket buffers as new ones (see `docs/adr/0044-delayed-duplicates.md`).
#[inline]
pub fn micros_since_boot() -> u64 {
    let time = clock_gettime(BOOT_CLOCK);
    u64::try_from(time.tv_sec).unwrap_or(0) * 1_000_000 + u64::try_from(time.tv_nsec).unwrap_or(0) / 1_000
}

/// Evicts a file's clean pages from the page cache, so that later reads go to the device. Does nothing on
/// systems without `posix_fadvise`.
///
/// Raft log recovery calls this to read what is really on disk. After a failed write, Linux keeps the
/// unwritten pages in the cache and marks them clean. macOS leaves such pages dirty or discards them, so it
/// needs no eviction.
pub fn evict_from_page_cache(file: &File) -> io::Result<()> {
    cfg_select! {
        any(target_os = "linux", target_os = "android", target_os = "freebsd") => {
            Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?)
        }
        _ => {
            let _unused = file;
            Ok(())
        }
    }
}
