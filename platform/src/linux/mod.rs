//! Implements [`Platform`] for Linux.
//!
//! It avoids system-wide files such as `/proc/meminfo` and `/proc/stat`, which a sandboxed service may not be
//! able to read.

mod cgroup;
mod scheduling;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use procfs::ProcResult;
use procfs::process::Process;
use rustix::fs::OFlags;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{Platform, ProcessUsage, micros_since_boot};

/// Maximum unsent bytes in a socket (`TCP_NOTSENT_LOWAT`). The default allows megabytes.
const UNSENT_BYTES_MAX: u32 = 4 << 10;

pub(crate) struct Linux;

impl Platform for Linux {
    fn name(&self) -> &'static str {
        "linux"
    }

    fn limitations(&self) -> Option<&'static str> {
        None
    }

    fn open_for_direct_io(&self, path: &Path) -> Option<File> {
        let flags = i32::try_from(OFlags::DIRECT.bits()).ok()?;
        File::options().read(true).write(true).custom_flags(flags).open(path).ok()
    }

    fn limit_unsent_data(&self, socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<()> {
        let socket = socket2::SockRef::from(&socket);
        socket.set_tcp_user_timeout(Some(timeout))?;
        socket.set_tcp_notsent_lowat(UNSENT_BYTES_MAX)
    }

    fn raise_open_file_limit(&self) -> io::Result<()> {
        let limit = getrlimit(Resource::Nofile).maximum;
        Ok(setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit })?)
    }

    /// Returns the lower of physical memory and the cgroup limits.
    fn memory_limit(&self) -> Option<u64> {
        let system = rustix::system::sysinfo();
        let physical = system.totalram.saturating_mul(system.mem_unit.into());
        let cgroups = cgroup::read(Path::new("/proc/self/cgroup")).ok()?;
        let limit = cgroup::memory_limit(&cgroups, Path::new("/sys/fs/cgroup")).ok()?;
        Some(limit.map_or(physical, |limit| limit.min(physical)))
    }

    /// Returns the resident memory without the pages of mapped files, because the kernel can reclaim those.
    fn memory_used(&self) -> io::Result<u64> {
        let pages = Process::myself().and_then(|process| process.statm()).map_err(io::Error::other)?;
        Ok(pages.resident.saturating_sub(pages.shared) * procfs::page_size())
    }

    fn disable_huge_pages(&self) -> io::Result<()> {
        Ok(rustix::thread::disable_transparent_huge_pages(true)?)
    }

    fn use_batch_scheduling(&self) -> io::Result<()> {
        scheduling::use_batch_policy().map_err(io::Error::other)
    }

    fn process_usage(&self) -> io::Result<ProcessUsage> {
        read_usage().map_err(io::Error::other)
    }

    fn own_program_command(&self) -> io::Result<Command> {
        let mut args = read_command_line()?;
        // After `ld.so PROGRAM`, the executable is the dynamic loader, which needs its own arguments again.
        args.truncate((args.len() + 1).saturating_sub(std::env::args_os().len()));
        let mut command = Command::new("/proc/self/exe");
        let mut args = args.into_iter();
        command.arg0(args.next().unwrap_or_default()).args(args);
        Ok(command)
    }

    fn prefer_for_oom_kill(&self) -> io::Result<()> {
        fs::write("/proc/self/oom_score_adj", "1000")
    }
}

fn read_command_line() -> io::Result<Vec<OsString>> {
    let cmdline = fs::read("/proc/self/cmdline")?;
    let args = cmdline.strip_suffix(&[0]).unwrap_or(&cmdline).split(|&byte| byte == 0);
    Ok(args.map(|arg| OsStr::from_bytes(arg).to_owned()).collect())
}

fn read_usage() -> ProcResult<ProcessUsage> {
    let process = Process::myself()?;
    let stat = process.stat()?;
    let from_ticks = |ticks: u64| Duration::from_millis(ticks * 1_000 / procfs::ticks_per_second());
    Ok(ProcessUsage {
        cpu_time: from_ticks(stat.utime + stat.stime),
        resident_bytes: stat.rss * procfs::page_size(),
        thread_count: u64::try_from(stat.num_threads).ok(),
        open_file_count: Some(process.fd_count()? as u64),
        uptime: Some(Duration::from_micros(micros_since_boot()).saturating_sub(from_ticks(stat.starttime))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_direct_sets_o_direct_where_supported() {
        let file = tempfile::NamedTempFile::new().expect("create file");
        // Not every file system supports direct I/O.
        let is_supported = rustix::fs::fcntl_setfl(&file, OFlags::DIRECT).is_ok();
        let flags =
            Linux.open_for_direct_io(file.path()).map(|file| rustix::fs::fcntl_getfl(file).expect("flags"));
        assert_eq!(flags.is_some_and(|flags| flags.contains(OFlags::DIRECT)), is_supported);
    }
}
