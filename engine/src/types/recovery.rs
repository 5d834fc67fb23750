//! What a shard knows about its last restore from a backup.

use bincode::{Decode, Encode};

use super::time::UnixMillis;

/// Has its default value until a shard is restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Recovery {
    /// The random identity that the last restore got. It is not secret.
    pub restore_id: u64,
    pub extension: RecoveryExtension,
    /// Whether the shard waits for [`Command::ResumeShard`](super::Command::ResumeShard).
    pub is_paused: bool,
    /// Whether the pause ends as soon as the overdue holds have expired, which can take several batches.
    pub(crate) is_resuming: bool,
    /// Whether the shard is restored, and its first leader has yet to choose `restore_id`. The restore
    /// cannot choose it: it runs separately on each node, and must give them all the same state.
    pub(crate) awaits_init: bool,
    /// The log time of the backup that was restored last.
    pub(crate) backup_time: Option<UnixMillis>,
    /// The earliest time at which a payment that was in progress in that backup times out.
    pub(crate) payments_due_at: UnixMillis,
}

crate::extension! {
    pub struct RecoveryExtension {
        /// The log time of the last backup that was restored with an earlier time.
        1 => pub rewound_from: Option<UnixMillis>,
    }
}
