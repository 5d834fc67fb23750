//! What a shard knows about its last restore from a backup, and about writes that it may have lost.

use bincode::{Decode, Encode};

use super::time::UnixMillis;

/// Has its default value until a shard is restored or records a loss.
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
        /// Oldest first.
        2 => pub losses: Vec<Loss>,
    }
}

/// The shard went on although its log may have lost entries. A consumer may have received their events, whose sequence
/// numbers now belong to other events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Loss {
    /// Random, because a counter could be lost and reused too. 0 stands for the time before any loss.
    pub id: u32,
    /// The events up to this sequence number are the same as before the loss.
    pub intact_through: u64,
    /// The sequence number of the [`EventPayload::Loss`](super::EventPayload::Loss) that announces it.
    pub notice_sequence: u64,
}

impl Recovery {
    pub fn losses(&self) -> &[Loss] {
        &self.extension.losses
    }

    #[inline]
    pub fn last_loss_id(&self) -> u32 {
        self.losses().last().map_or(0, |loss| loss.id)
    }

    /// Returns whether the shard still has the events up to `sequence` as a reader got them while `loss_id` was the last
    /// loss.
    pub fn is_intact(&self, loss_id: u32, sequence: u64) -> bool {
        let first_later = match self.losses().iter().position(|loss| loss.id == loss_id) {
            Some(position) => position + 1,
            None if loss_id == 0 => 0,
            None => return false,
        };
        self.losses()[first_later..].iter().all(|loss| sequence <= loss.intact_through)
    }

    /// Returns the sequence number after which a consumer may have received lost events, unless it has acknowledged
    /// every notice.
    pub fn lost_after(&self, acknowledged_sequence: u64) -> Option<u64> {
        let unacknowledged = self.losses().iter().filter(|loss| loss.notice_sequence > acknowledged_sequence);
        unacknowledged.map(|loss| loss.intact_through).min()
    }
}
