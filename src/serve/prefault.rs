//! Memory that a node takes from the system when it starts, and keeps: else a sale waits for each page that it is the first to touch
//! (ADR 34).

use std::hint::black_box;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use std::{env, io};

use tracing::{info, warn};

use super::memory_limit;

/// What tells mimalloc to give nothing back to the system. It reads that before `main`, and is told later by unsafe code alone.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";
const NEVER: &str = "-1";
/// A size of each kind that mimalloc keeps apart. It goes on in the 32 MiB that it has begun for a kind, touched or not; any others
/// serve all kinds once they are free.
const BLOCK_BYTES: [usize; 4] = [4 << 10, 32 << 10, 256 << 10, 2 << 20];

/// Has the allocator keep what is freed. Unless it does already, this program begins anew in the same process and reads `config`
/// again, so nothing may have been done yet. Where that cannot be, the node runs as it would without.
pub(crate) fn prepare(config: &Path) {
    if is_kept() {
        return;
    }
    let why = match config.is_file() {
        true => begin_anew().to_string(),
        false => "the configuration cannot be read twice".to_owned(),
    };
    warn!("`storage.prefault_bytes` has no effect: {why}; start the node with {PURGE_DELAY}={NEVER}");
}

fn is_kept() -> bool {
    env::var_os(PURGE_DELAY).is_some_and(|delay| delay == NEVER)
}

/// Returns only if it fails.
fn begin_anew() -> io::Error {
    let mut arguments = env::args_os();
    let name = arguments.next().unwrap_or_default();
    match env::current_exe() {
        Ok(program) => Command::new(program).arg0(name).args(arguments).env(PURGE_DELAY, NEVER).exec(),
        Err(error) => error,
    }
}

/// Touches about `wanted` bytes and leaves them to the allocator, as far as there is room for them. Blocks, for seconds if they are
/// gigabytes.
pub(super) fn take(wanted: u64) {
    if wanted == 0 || !is_kept() {
        return;
    }
    let (bytes, began) = (room_for(wanted, memory_limit::bytes()), Instant::now());
    info!(bytes, "takes memory ahead");
    let of_each = usize::try_from(bytes).unwrap_or(usize::MAX) / BLOCK_BYTES.len();
    let sizes = BLOCK_BYTES.into_iter().flat_map(|size| std::iter::repeat_n(size, of_each / size));
    let blocks: Vec<Vec<u8>> = sizes.map(|size| vec![1; size]).collect();
    drop(black_box(blocks));
    info!(millis = began.elapsed().as_millis(), "has its memory");
}

/// A quarter of the `limit` stays for sockets, stacks and the program, which the allocator's memory is of no use to.
fn room_for(wanted: u64, limit: u64) -> u64 {
    let room = limit / 4 * 3;
    if room < wanted {
        warn!(
            "only {room} bytes are taken ahead, and not {wanted} as `storage.prefault_bytes` says: this process may have {limit}; \
             lower the one or raise the other"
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
