//! Keeps a sale from stalling on page faults: prefaults memory (touches it in advance) at startup (ADR 7),
//! and disables huge pages.

use std::convert::Infallible;
use std::ffi::OsStr;
use std::hint::black_box;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Instant;
use std::{env, fs, io, iter};

use rustix::process::{Resource, getrlimit};
use tracing::{info, warn};

use crate::config::StorageConfig;

/// The environment variable that, when set to [`NEVER`], stops mimalloc from returning memory to the OS.
/// mimalloc reads it before `main`; changing the option later requires unsafe code.
const PURGE_DELAY_VAR: &str = "MIMALLOC_PURGE_DELAY";
const NEVER: &str = "-1";
/// One block size per mimalloc size class (small, medium, large, huge). Each class allocates from its own
/// regions and fills the current one first. If only one size were prefaulted, a sale's first reservations
/// would still allocate from untouched regions.
const BLOCK_BYTES: [usize; 4] = [4 << 10, 32 << 10, 256 << 10, 2 << 20];
/// Subtracted from rlimits, which count reserved address space. The allocator reserves this much at a time.
const ADDRESS_HEADROOM: u64 = 1 << 30;

/// If the configuration file at `path` enables prefaulting, re-executes the process so that mimalloc never
/// returns memory to the OS.
///
/// Call this before consuming any input that can be read only once, such as a secret in a pipe. Configuration
/// errors are ignored here and reported when the whole configuration is loaded.
pub(crate) fn prepare_prefault(path: &Path) {
    let is_enabled =
        || path.is_file() && StorageConfig::load(path).is_ok_and(|storage| storage.prefault_bytes > 0);
    if env::var_os(PURGE_DELAY_VAR).is_none() && is_enabled() {
        let Err(error) = reexec();
        warn!(%error, "cannot re-execute the process");
    }
}

/// Calls `exec` with the original path and arguments. This preserves the process name, and the dynamic loader
/// if it was invoked explicitly.
fn reexec() -> io::Result<Infallible> {
    let cmdline = fs::read("/proc/self/cmdline")?;
    let mut args =
        cmdline.strip_suffix(&[0]).unwrap_or(&cmdline).split(|&byte| byte == 0).map(OsStr::from_bytes);
    // A bare name would be resolved through `PATH`.
    let program = Path::new(".").join(OsStr::from_bytes(rustix::param::linux_execfn().to_bytes()));
    let name = args.next().unwrap_or_default();
    Err(Command::new(program).arg0(name).args(args).env(PURGE_DELAY_VAR, NEVER).exec())
}

/// Allocates and touches about `requested` bytes, subject to the memory `limit`, and then frees them for the
/// allocator to reuse. Takes seconds for gigabytes. Cancel safe.
pub(super) async fn prefault(requested: u64, limit: u64) {
    if requested == 0 {
        return;
    }
    if env::var_os(PURGE_DELAY_VAR).is_none_or(|delay| delay != NEVER) {
        return warn!(
            "`storage.prefault_bytes` has no effect because freed memory is returned to the OS; start the \
             node with {PURGE_DELAY_VAR}={NEVER}"
        );
    }
    let (bytes, started_at) = (cap_to_limit(requested, limit.min(address_space_limit())), Instant::now());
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

/// Returns the `configured` limit on resident memory. If that is 0, returns how much the process can use before
/// it is killed or throttled: the lower of physical memory and the cgroup limits.
pub(super) fn limit(configured: u64) -> u64 {
    if configured > 0 {
        return configured;
    }
    // Avoid `/proc/meminfo`, which a sandboxed service may not be able to read.
    let system = rustix::system::sysinfo();
    let physical = system.totalram.saturating_mul(system.mem_unit.into());
    let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    cgroup_limit(&cgroups, Path::new("/sys/fs/cgroup")).map_or(physical, |limit| limit.min(physical))
}

/// Returns how much the process can allocate under its rlimits.
fn address_space_limit() -> u64 {
    let limits = [Resource::As, Resource::Data].map(|resource| getrlimit(resource).current);
    limits.into_iter().flatten().map(|limit| limit.saturating_sub(ADDRESS_HEADROOM)).fold(u64::MAX, u64::min)
}

/// Returns the lowest memory limit of the cgroups and their ancestors. `cgroups` has the format of
/// `/proc/self/cgroup`.
fn cgroup_limit(cgroups: &str, root: &Path) -> Option<u64> {
    let line_limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let names: &[&str] = match controllers {
            "" => &["memory.max", "memory.high"],
            "memory" => &["memory.limit_in_bytes"],
            _ => return None,
        };
        let directories = Path::new(group).ancestors().map(|group| root.join(controllers).join(group));
        let files = directories.flat_map(|directory| names.iter().map(move |name| directory.join(name)));
        // An unlimited cgroup contains "max", which does not parse.
        files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok()).min()
    };
    cgroups.lines().filter_map(line_limit).min()
}

/// Disables transparent huge pages for future page faults. Prefaulted huge pages are kept.
///
/// Faulting in a huge page costs as much as 512 small ones. It can stall a batch of commands for 4.5 ms if
/// the VM's host must allocate the memory first. A shard gains little from huge pages, because it waits on
/// cache misses more than on TLB misses; see `docs/performance.md`.
pub(super) fn disable_huge_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::warn!(%error, "cannot disable transparent huge pages; some batches may be slower");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_a_quarter_of_the_limit() {
        let capped = [100, 750, 751, u64::MAX].map(|requested| cap_to_limit(requested, 1_000));
        assert_eq!(capped, [100, 750, 750, 750]);
    }

    fn limit(cgroups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let file = root.path().join(name);
            std::fs::create_dir_all(file.parent().expect("the file has a parent")).expect("created");
            std::fs::write(file, text).expect("written");
        }
        cgroup_limit(cgroups, root.path())
    }

    #[test]
    fn lowest_limit_of_cgroup_and_ancestors_wins() {
        let files = [("a/b/memory.max", "max\n"), ("a/memory.max", "700\n"), ("a/c/memory.high", "500\n")];
        assert_eq!(limit("0::/a/b\n", &files), Some(700));
        assert_eq!(limit("0::/a/c\n", &files), Some(500));
        assert_eq!(limit("0::/d\n", &files), None);
    }

    #[test]
    fn container_limit_is_read_from_root() {
        assert_eq!(limit("0::/\n", &[("memory.max", "900\n")]), Some(900));
        let cgroup_v1 = "5:cpu,cpuacct:/pod\n4:memory:/pod\n";
        assert_eq!(limit(cgroup_v1, &[("memory/memory.limit_in_bytes", "800\n")]), Some(800));
    }
}
