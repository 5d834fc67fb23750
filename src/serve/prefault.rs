//! Prefaults memory at startup and keeps it, so that a sale does not stall on page faults (ADR 7).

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
use crate::config::StorageConfig;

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
    let is_enabled =
        || config.is_file() && StorageConfig::load(config).is_ok_and(|storage| storage.prefault_bytes > 0);
    if env::var_os(PURGE_DELAY).is_none() && is_enabled() {
        let Err(error) = reexec();
        warn!(%error, "cannot re-execute the process");
    }
}

/// Calls `exec` with the original path and arguments, which preserves the process name and any explicit
/// loader.
fn reexec() -> io::Result<Infallible> {
    let cmdline = fs::read("/proc/self/cmdline")?;
    let mut args =
        cmdline.strip_suffix(&[0]).unwrap_or(&cmdline).split(|&byte| byte == 0).map(OsStr::from_bytes);
    // A bare name would be resolved through `PATH`.
    let program = Path::new(".").join(OsStr::from_bytes(rustix::param::linux_execfn().to_bytes()));
    let name = args.next().unwrap_or_default();
    Err(Command::new(program).arg0(name).args(args).env(PURGE_DELAY, NEVER).exec())
}

/// Touches about `requested` bytes, subject to the memory limit, and frees them to the allocator. Gigabytes
/// take seconds. Cancel safe.
pub(super) async fn touch(requested: u64) {
    if requested == 0 {
        return;
    }
    if env::var_os(PURGE_DELAY).is_none_or(|delay| delay != NEVER) {
        return warn!(
            "`storage.prefault_bytes` has no effect because freed memory is returned to the OS; start the \
             node with {PURGE_DELAY}={NEVER}"
        );
    }
    let (bytes, started_at) = (cap_to_limit(requested, memory_limit::bytes()), Instant::now());
    info!(bytes, "prefaulting memory");
    let bytes_per_class = usize::try_from(bytes).unwrap_or(usize::MAX) / BLOCK_BYTES.len();
    let mut blocks = Vec::new();
    for size in BLOCK_BYTES.into_iter().flat_map(|size| iter::repeat_n(size, bytes_per_class / size)) {
        let mut block = Vec::new();
        if block.try_reserve_exact(size).is_err() {
            drop(blocks);
            return warn!("not enough memory for `storage.prefault_bytes`; lower it");
        }
        block.resize(size, 1_u8);
        blocks.push(black_box(block));
        tokio::task::consume_budget().await;
    }
    info!(millis = started_at.elapsed().as_millis(), "prefaulted memory");
}

/// Caps `requested` at three quarters of `limit`. The rest is for sockets, stacks and code, which cannot use
/// the allocator's memory.
fn cap_to_limit(requested: u64, limit: u64) -> u64 {
    let allowed = limit / 4 * 3;
    if allowed < requested {
        warn!(
            "prefaulting only {allowed} bytes, not the {requested} set by `storage.prefault_bytes`; lower it or \
             give the process more memory"
        );
    }
    requested.min(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_a_quarter_of_the_limit() {
        assert_eq!(
            [100, 750, 751, u64::MAX].map(|requested| cap_to_limit(requested, 1_000)),
            [100, 750, 750, 750]
        );
    }
}
