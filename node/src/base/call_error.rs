//! The error of a call to one node, which may be this one.

use engine::codec;
use raft::peer::{self, PeerRefusal};

/// Why a call to one node returned no response. A node handles a call to itself without a connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// This node was the target, and did not complete the call.
    #[error(transparent)]
    Local(PeerRefusal),
    /// Another node was the target. The error says whether the call may have taken effect.
    #[error(transparent)]
    Peer(peer::Error),
    /// The node executed the call, but its response cannot be decoded.
    #[error(transparent)]
    InvalidResponse(codec::Error),
}
