//! Makes the simulation's seed the only source of entropy in this process.
//!
//! Hash map seeds, tokio's `select!` order, ids and election timeouts all derive from the C library's
//! `getrandom`. This module replaces that function, which is possible because the standard library looks it
//! up as a weak symbol. Each simulation run has its own process, so no state carries over between runs.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::rng;

static RNG_STATE: AtomicU64 = AtomicU64::new(0x5eed);

/// Seeds the process's entropy. Must be called before the run uses any randomness.
pub(crate) fn init(seed: u64) {
    RNG_STATE.store(seed ^ 0x0123_4567_89ab_cdef, Ordering::Relaxed);
}

/// Deterministic replacement for `getrandom(2)`.
///
/// # Safety
/// `buffer` must be valid for writes of `length` bytes, as for the C function.
#[expect(
    unsafe_code,
    reason = "the only way to control the entropy of libraries; writes only to the caller's buffer"
)]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    for offset in 0..length {
        let byte = rng::splitmix_output(RNG_STATE.fetch_add(rng::SPLITMIX_INCREMENT, Ordering::Relaxed))
            .to_le_bytes()[0];
        // SAFETY: the caller guarantees `length` writable bytes at `buffer`, and `offset` is less than
        // `length`.
        unsafe { buffer.add(offset).write(byte) };
    }
    isize::try_from(length).unwrap_or(isize::MAX)
}
