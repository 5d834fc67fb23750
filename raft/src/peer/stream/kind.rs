//! Frame kinds.

/// Type of a frame. The numbers are part of the wire format and must never be reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum FrameKind {
    /// The dialler's first frame.
    Hello = 1,
    /// Accepts a hello.
    Welcome = 2,
    /// Rejects a hello before the connection is closed.
    Reject = 3,
    /// Keepalive request.
    Ping = 4,
    /// Keepalive response.
    Pong = 5,
    /// Appends entries, in order with other appends of the same shard.
    Append = 16,
    /// An empty append from the leader. Overtakes queued appends.
    Heartbeat = 17,
    /// Requests a vote.
    Vote = 18,
    /// Checks whether a vote would be granted.
    PreVote = 19,
    /// Transfers leadership.
    TransferLeader = 20,
    /// Starts a snapshot transfer.
    SnapshotBegin = 21,
    /// One chunk of a snapshot.
    SnapshotChunk = 22,
    /// Completes a snapshot transfer and installs the snapshot.
    SnapshotEnd = 23,
    /// Cancels a snapshot transfer. Has no response.
    SnapshotCancel = 24,
    /// Requests the node's current vote. Served immediately from memory.
    GetVote = 25,
    /// An application-level call.
    Call = 32,
    /// A successful response.
    Response = 64,
    /// Response to a request that was not executed, or not completed.
    Refusal = 65,
}

impl FrameKind {
    /// Returns `None` for an unknown number.
    pub fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Hello,
            2 => Self::Welcome,
            3 => Self::Reject,
            4 => Self::Ping,
            5 => Self::Pong,
            16 => Self::Append,
            17 => Self::Heartbeat,
            18 => Self::Vote,
            19 => Self::PreVote,
            20 => Self::TransferLeader,
            21 => Self::SnapshotBegin,
            22 => Self::SnapshotChunk,
            23 => Self::SnapshotEnd,
            24 => Self::SnapshotCancel,
            25 => Self::GetVote,
            32 => Self::Call,
            64 => Self::Response,
            65 => Self::Refusal,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_kinds_agree() {
        let kinds: Vec<FrameKind> = (0..=u8::MAX).filter_map(FrameKind::from_byte).collect();
        assert_eq!(kinds.len(), 18);
        assert!((0..=u8::MAX).all(|byte| FrameKind::from_byte(byte).is_none_or(|kind| kind as u8 == byte)));
    }
}
