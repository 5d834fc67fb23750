//! Memory that a node takes from the system when it starts, and keeps: else a sale waits for each page that it is the first to touch
//! (ADR 34).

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

/// What tells mimalloc to give nothing back to the system. It reads that before `main`, and is told later by unsafe code alone.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";
const NEVER: &str = "-1";
/// mimalloc takes small, medium, large and huge blocks from regions of their own, and fills the one that it has begun before any other.
/// With blocks of one size, the first holds would go into regions that nobody has touched.
const BLOCK_BYTES: [usize; 4] = [4 << 10, 32 << 10, 256 << 10, 2 << 20];

/// Has the allocator keep what is freed, if `config` wants memory to be taken ahead. For that this program begins anew in the same
/// process, so nothing may have been read yet that is there only once, as a secret in a pipe is. What is wrong with `config` is
/// told by whoever loads all of it.
pub(crate) fn prepare(config: &Path) {
    let is_wanted =
        || config.is_file() && Storage::load(config).is_ok_and(|storage| storage.prefault_bytes > 0);
    if env::var_os(PURGE_DELAY).is_none() && is_wanted() {
        let Err(error) = begin_anew();
        warn!(%error, "the program cannot be started anew");
    }
}

/// By the same path and words as the kernel was given, so that the process keeps its name, and a loader that it was started by.
fn begin_anew() -> io::Result<Infallible> {
    let line = fs::read("/proc/self/cmdline")?;
    let mut words = line.strip_suffix(&[0]).unwrap_or(&line).split(|&byte| byte == 0).map(OsStr::from_bytes);
    // A bare name would be looked for on the `PATH`.
    let program = Path::new(".").join(OsStr::from_bytes(rustix::param::linux_execfn().to_bytes()));
    let name = words.next().unwrap_or_default();
    Err(Command::new(program).arg0(name).args(words).env(PURGE_DELAY, NEVER).exec())
}

/// Touches about `wanted` bytes and leaves them to the allocator, as far as there is room for them. That takes seconds if they are
/// gigabytes, and can be given up at any time.
pub(super) async fn take(wanted: u64) {
    if wanted == 0 {
        return;
    }
    if env::var_os(PURGE_DELAY).is_none_or(|delay| delay != NEVER) {
        return warn!(
            "`storage.prefault_bytes` has no effect, since free memory is given back: start the node with {PURGE_DELAY}={NEVER}"
        );
    }
    let (bytes, began) = (room_for(wanted, memory_limit::bytes()), Instant::now());
    info!(bytes, "takes memory ahead");
    let of_each = usize::try_from(bytes).unwrap_or(usize::MAX) / BLOCK_BYTES.len();
    let mut blocks = Vec::new();
    for size in BLOCK_BYTES.into_iter().flat_map(|size| iter::repeat_n(size, of_each / size)) {
        let mut block = Vec::new();
        if block.try_reserve_exact(size).is_err() {
            drop(blocks);
            return warn!(
                "the system has less memory to give than `storage.prefault_bytes` says: lower that"
            );
        }
        block.resize(size, 1_u8);
        blocks.push(black_box(block));
        tokio::task::consume_budget().await;
    }
    info!(millis = began.elapsed().as_millis(), "has its memory");
}

/// A quarter of the `limit` stays for sockets, stacks and the program, which the allocator's memory is of no use to.
fn room_for(wanted: u64, limit: u64) -> u64 {
    let room = limit / 4 * 3;
    if room < wanted {
        warn!(
            "only {room} bytes are taken ahead, and not {wanted} as `storage.prefault_bytes` says: lower that, or let this \
             process have more memory"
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
