//! Prefaults memory at startup and keeps it, so that a sale does not stall on page faults (ADR 34).

use std::convert::Infallible;
use std::ffi::OsStr;
use std::hint::black_box;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use std::{env, fs, io, iter};

use tracing::{info, warn};

use super::memory_limit;
use crate::config::Storage;

/// The variable that stops mimalloc from returning memory to the OS. mimalloc reads it before `main`;
/// changing the option later requires unsafe code.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";
const NEVER: &str = "-1";
/// One block size per mimalloc size class (small, medium, large, huge). Each class allocates from its own
/// regions and fills the current one first, so prefaulting a single size would leave the first holds in
/// untouched regions.
const BLOCK_BYTES: [usize; 4] = [4 << 10, 32 << 10, 256 << 10, 2 << 20];

/// Re-executes the process with purging disabled, if `config` enables prefaulting.
///
/// Call this before consuming any input that can be read only once, such as a secret in a pipe. Configuration
/// errors are ignored here and reported by the full load.
pub(crate) fn prepare(config: &Path) {
    let is_wanted =
        || config.is_file() && Storage::load(config).is_ok_and(|storage| storage.prefault_bytes > 0);
    if env::var_os(PURGE_DELAY).is_none() && is_wanted() {
        let Err(error) = begin_anew();
        warn!(%error, "cannot re-execute the process");
    }
}

/// Calls `exec` with the original path and arguments, which preserves the process name and any explicit
/// loader.
fn begin_anew() -> io::Result<Infallible> {
    let line = fs::read("/proc/self/cmdline")?;
    let mut words = line.strip_suffix(&[0]).unwrap_or(&line).split(|&byte| byte == 0).map(OsStr::from_bytes);
    // A bare name would be resolved through `PATH`.
    let program = Path::new(".").join(OsStr::from_bytes(rustix::param::linux_execfn().to_bytes()));
    let name = words.next().unwrap_or_default();
    Err(Command::new(program).arg0(name).args(words).env(PURGE_DELAY, NEVER).exec())
}

/// Touches about `requested` bytes, subject to the memory limit, and frees them to the allocator. Gigabytes
/// take seconds. Cancel safe.
pub(super) async fn take(wanted: u64) {
    if wanted == 0 {
        return;
    }
    if env::var_os(PURGE_DELAY).is_none_or(|delay| delay != NEVER) {
        return warn!(
            "`storage.prefault_bytes` has no effect because freed memory is returned to the OS; start the \
             node with {PURGE_DELAY}={NEVER}"
        );
    }
    let (bytes, began) = (room_for(wanted, memory_limit::bytes()), Instant::now());
    info!(bytes, "prefaulting memory");
    let of_each = usize::try_from(bytes).unwrap_or(usize::MAX) / BLOCK_BYTES.len();
    let mut blocks = Vec::new();
    for size in BLOCK_BYTES.into_iter().flat_map(|size| iter::repeat_n(size, of_each / size)) {
        let mut block = Vec::new();
        if block.try_reserve_exact(size).is_err() {
            drop(blocks);
            return warn!("not enough memory for `storage.prefault_bytes`; lower it");
        }
        block.resize(size, 1_u8);
        blocks.push(black_box(block));
        tokio::task::consume_budget().await;
    }
    info!(millis = began.elapsed().as_millis(), "prefaulted memory");
}

/// Caps `requested` at three quarters of `limit`. The rest is for sockets, stacks and code, which cannot use
/// the allocator's memory.
fn room_for(wanted: u64, limit: u64) -> u64 {
    let room = limit / 4 * 3;
    if room < wanted {
        warn!(
            "prefaulting only {room} bytes, not the {wanted} set by `storage.prefault_bytes`; lower it or \
             give the process more memory"
        );
    }
    wanted.min(room)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_of_the_memory_is_left() {
        assert_eq!([100, 750, 751, u64::MAX].map(|wanted| room_for(wanted, 1_000)), [100, 750, 750, 750]);
    }
}
