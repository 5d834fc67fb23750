//! The open file limit, which bounds the number of client connections.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// File descriptors reserved for the log and snapshots (two per file), peers and the payment provider.
const OWN: u64 = 1_024;

/// Raises the soft limit on open files to the hard limit. The usual default of 1,024 is easily exhausted by
/// idle connections.
pub(super) fn allow_the_most() {
    let most = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most }) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
}

/// Caps `requested` client connections so that the node can still open its own files.
pub(super) fn room_for(wanted: usize) -> usize {
    let Some(most) = getrlimit(Resource::Nofile).current else { return wanted };
    let room = room(wanted, most);
    if room < wanted {
        tracing::warn!(
            "only {room} clients can connect, not the {wanted} set by `limits.connections`, because the \
             open file limit is {most}; raise it with `ulimit -Hn` or the service's `LimitNOFILE=`"
        );
    }
    room
}

fn room(wanted: usize, most: u64) -> usize {
    // Under a very low limit, still accept some clients.
    let room = most.saturating_sub(OWN).max(most / 2).max(1);
    wanted.min(usize::try_from(room).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_the_node_its_own_files() {
        assert_eq!(room(20_000, 65_536), 20_000);
        assert_eq!(room(20_000, 20_000), 18_976);
        assert_eq!(room(20_000, 600), 300);
    }
}
