//! Operating system facilities that differ between Linux and other Unix systems (`docs/operate/platforms.md`).
//!
//! [`signals`] and [`crypto_provider`] are the same on all of them.
//!
//! [`Platform`] covers tuning and monitoring. It has a Linux and a portable implementation, and
//! `FLASHSALE_PLATFORM=portable` selects the portable one on Linux.
//!
//! `FLASHSALE_PLATFORM` does not affect [`micros_since_boot`] and [`evict_from_page_cache`]. The server's
//! correctness depends on their using the right system call for the kernel, so that call is chosen at compile
//! time.
//!
//! To flush a file to disk, use [`File::sync_all`] or [`File::sync_data`], never `rustix::fs::fsync`. On
//! macOS, plain `fsync` leaves data in the drive's cache, and only the `File` methods use `F_FULLFSYNC`
//! instead.

#[cfg(target_os = "linux")]
mod linux;
mod portable;
pub mod signals;
mod system_calls;

use std::fs::File;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;
use std::{env, io};

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, kx_group};

pub use system_calls::{CLOCK_COUNTS_SUSPEND, evict_from_page_cache, micros_since_boot};

const PLATFORM_ENV_VAR: &str = "FLASHSALE_PLATFORM";

/// The implementations in this build. The first is the default.
const AVAILABLE_PLATFORMS: &[&dyn Platform] = &[
    #[cfg(target_os = "linux")]
    &linux::Linux,
    &portable::Portable,
];

static SELECTED_PLATFORM: LazyLock<Result<&dyn Platform, UnknownPlatform>> =
    LazyLock::new(|| find_platform(&env::var_os(PLATFORM_ENV_VAR).unwrap_or_default().to_string_lossy()));

/// Tuning and monitoring facilities. The choice of implementation affects neither stored data nor the
/// protocol between nodes.
pub trait Platform: Sync {
    /// The value of `FLASHSALE_PLATFORM` that selects this implementation.
    fn name(&self) -> &'static str;

    /// Describes what an operator loses with this implementation, if anything.
    fn limitations(&self) -> Option<&'static str>;

    /// Opens an existing file for block-aligned I/O that bypasses the page cache. Returns `None` if that is
    /// not supported or fails.
    fn open_for_direct_io(&self, path: &Path) -> Option<File>;

    /// Bounds a TCP socket's unsent data, so that a slow SSE client receives the latest event instead of a
    /// backlog. Where supported, the kernel also closes the connection if the client accepts no data for
    /// `timeout`.
    fn limit_unsent_data(&self, socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<()>;

    /// Raises the soft limit on open files as far as the system allows.
    fn raise_open_file_limit(&self) -> io::Result<()>;

    /// Returns how many bytes this process can use before it is killed or throttled, or `None` if unknown.
    fn memory_limit(&self) -> Option<u64>;

    /// Returns the bytes that count toward [`Platform::memory_limit`].
    fn memory_used(&self) -> io::Result<u64>;

    /// Disables transparent huge pages for future page faults, where they exist.
    fn disable_huge_pages(&self) -> io::Result<()>;

    /// Where the scheduler supports it, stops the current thread from preempting other threads when it wakes.
    /// Threads and processes that it spawns inherit this policy.
    fn use_batch_scheduling(&self) -> io::Result<()>;

    /// Returns this process's resource usage.
    fn process_usage(&self) -> io::Result<ProcessUsage>;

    /// Returns a command that runs this program without arguments. Where supported, it runs the same build,
    /// even if an upgrade has replaced the file.
    fn own_program_command(&self) -> io::Result<Command>;

    /// Where supported, makes the kernel kill this process first if memory runs out.
    fn prefer_for_oom_kill(&self) -> io::Result<()>;
}

/// A process's resource usage. A field is `None` if the implementation cannot measure it.
#[derive(Clone, Copy, Debug)]
pub struct ProcessUsage {
    /// User and system time.
    pub cpu_time: Duration,
    pub resident_bytes: u64,
    pub thread_count: Option<u64>,
    pub open_file_count: Option<u64>,
    /// Time since the process started.
    pub uptime: Option<Duration>,
}

/// `FLASHSALE_PLATFORM` names no implementation in this build.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{PLATFORM_ENV_VAR} is {value:?}; unset it, or set it to {choices}")]
pub struct UnknownPlatform {
    value: String,
    choices: String,
}

/// Checks that `FLASHSALE_PLATFORM` names an available implementation. Call this before [`current`]. The
/// variable is read only once per process.
pub fn check_selection() -> Result<(), UnknownPlatform> {
    SELECTED_PLATFORM.clone().map(drop)
}

/// Returns the selected implementation, or the default if [`check_selection`] fails.
pub fn current() -> &'static dyn Platform {
    *SELECTED_PLATFORM.as_ref().unwrap_or(&AVAILABLE_PLATFORMS[0])
}

/// Returns the cryptography for a rustls configuration.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but needs only a C compiler (ADR 10)")]
pub fn crypto_provider() -> CryptoProvider {
    // A client offers a key for the first group. rustls would start with P-384, which triples the CPU time of a new
    // connection on both sides.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    CryptoProvider { kx_groups, ..ring::default_provider() }
}

/// Like [`crypto_provider`], for a server. rustls selects P-384 whenever both sides support it, whatever their order.
/// A browser, which sends a key for X25519, would then also need another round trip.
pub fn crypto_provider_without_p384() -> CryptoProvider {
    CryptoProvider { kx_groups: vec![kx_group::X25519, kx_group::SECP256R1], ..crypto_provider() }
}

fn find_platform(value: &str) -> Result<&'static dyn Platform, UnknownPlatform> {
    let name = value.trim();
    let mut available = AVAILABLE_PLATFORMS.iter().copied();
    available.find(|platform| name.is_empty() || name.eq_ignore_ascii_case(platform.name())).ok_or_else(
        || {
            let names: Vec<_> =
                AVAILABLE_PLATFORMS.iter().map(|platform| format!("`{}`", platform.name())).collect();
            UnknownPlatform { value: value.to_owned(), choices: names.join(" or ") }
        },
    )
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn empty_value_selects_the_default_and_case_is_ignored() {
        let name = |value| find_platform(value).ok().map(Platform::name);
        let expected = [Some(AVAILABLE_PLATFORMS[0].name()), Some("portable"), None];
        assert_eq!(["", " Portable\n", "posix"].map(name), expected);
    }

    #[test]
    fn tls_prefers_the_cheap_key_exchanges_and_accepts_p384() {
        use rustls::NamedGroup::{X25519, secp256r1, secp384r1};

        let groups = Vec::from_iter(crypto_provider().kx_groups.iter().map(|group| group.name()));
        assert_eq!(groups, [X25519, secp256r1, secp384r1]);
    }

    #[test]
    fn every_implementation_measures_memory_in_bytes() {
        const BYTES: usize = 32 << 20;
        let _resident = std::hint::black_box(vec![1_u8; BYTES]);
        for platform in AVAILABLE_PLATFORMS {
            let usage = platform.process_usage().expect("read usage");
            for bytes in [usage.resident_bytes, platform.memory_used().expect("read memory")] {
                assert!((BYTES as u64..8 * BYTES as u64).contains(&bytes), "{}: {bytes}", platform.name());
            }
        }
    }

    #[test]
    fn every_implementation_bounds_unsent_data() {
        for platform in AVAILABLE_PLATFORMS {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let _client = TcpStream::connect(listener.local_addr().expect("an address")).expect("connected");
            let (mut stream, _) = listener.accept().expect("accepted");
            platform.limit_unsent_data(stream.as_fd(), Duration::from_secs(30)).expect("set options");
            stream.set_nonblocking(true).expect("set option");
            // The client never reads. Without the limit, Linux accepts megabytes.
            let written: usize = std::iter::from_fn(|| stream.write(&[0; 4_096]).ok()).sum();
            assert!((1..512 << 10).contains(&written), "{}: {written} bytes", platform.name());
        }
    }
}
