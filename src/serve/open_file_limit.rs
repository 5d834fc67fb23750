//! Limits the number of client connections to fit the process's open file limit.

use rustix::process::{Resource, getrlimit};

/// File descriptors reserved for Raft log and snapshot files (two descriptors per file), and for connections
/// to peers and the payment provider.
const RESERVED_FDS: u64 = 1_024;

/// Makes room for `connections` in the kernel's table of descriptors, at 8 bytes each. Once a process has threads, Linux
/// blocks the caller for milliseconds whenever that table doubles, which would happen just as a crowd connects.
pub(super) fn grow_descriptor_table(connections: usize) {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if let Ok(count) = i32::try_from(limit.min(connections as u64 + RESERVED_FDS)) {
        drop(rustix::io::fcntl_dupfd_cloexec(std::io::stderr(), count - 1));
    }
}

/// Caps `requested` client connections so that the node can still open its own files. Warns if that leaves
/// fewer than `expected`.
pub(super) fn connection_limit(requested: usize, expected: usize) -> usize {
    let Some(open_file_limit) = getrlimit(Resource::Nofile).current else { return requested };
    let allowed = cap_connections(requested, open_file_limit);
    if allowed < expected {
        tracing::warn!(
            "only {allowed} clients can connect, not the {requested} that `limits.connections` allows, because the \
             open file limit is {open_file_limit}; raise it with `ulimit -n` or the service's `LimitNOFILE=`"
        );
    } else if allowed < requested {
        tracing::info!(
            connections = allowed,
            open_file_limit,
            "the open file limit caps `limits.connections`"
        );
    }
    allowed
}

fn cap_connections(requested: usize, open_file_limit: u64) -> usize {
    // Under a very low limit, still accept some clients.
    let allowed = open_file_limit.saturating_sub(RESERVED_FDS).max(open_file_limit / 2).max(1);
    requested.min(usize::try_from(allowed).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_leaves_reserved_fds() {
        assert_eq!(cap_connections(20_000, 65_536), 20_000);
        assert_eq!(cap_connections(20_000, 20_000), 18_976);
        assert_eq!(cap_connections(20_000, 600), 300);
    }
}
