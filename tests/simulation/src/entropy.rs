//! Makes the seed the only source of entropy in this process.
//!
//! Hash map seeds, tokio's `select!` order, ids and election timeouts all derive from the C library's
//! `getrandom`. The standard library looks it up as a weak symbol so that programs can replace it, which this
//! module does. Each run has its own process, so no state carries over between runs.

use std::sync::atomic::{AtomicU64, Ordering};

static STATE: AtomicU64 = AtomicU64::new(0x5eed);

/// Seeds the process's entropy. Must be called before the run uses any randomness.
pub(crate) fn init(seed: u64) {
    STATE.store(seed ^ 0x0123_4567_89ab_cdef, Ordering::Relaxed);
}

fn next_u64() -> u64 {
    let state = STATE.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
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
        let byte = next_u64().to_le_bytes()[0];
        // SAFETY: the caller guarantees `length` writable bytes at `buffer`, and `offset` is less than
        // `length`.
        unsafe { buffer.add(offset).write(byte) };
    }
    isize::try_from(length).unwrap_or(isize::MAX)
}
