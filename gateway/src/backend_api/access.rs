//! The gateway's interface for reading queues, waitlists and draws from this node, and for checking the
//! randomness beacon. The beacon is a public service that publishes a verifiable random signature in numbered
//! rounds. One such signature decides a draw.

use bytes::Bytes;
use engine::access::{BeaconRound, DrawView};
use engine::{Query, Refusal, ShardId, ShardResponse, UnixMillis};
use futures_util::future::BoxFuture;

/// The operations on queues, waitlists and draws that need no consensus. They are off the hot path of
/// reservation requests, so the cost of boxing their futures is acceptable.
pub trait AccessBackend: Send + Sync + 'static {
    /// Answers a query from this node's replica, which may lag. Returns
    /// `None` if the replica cannot answer, in which case the caller asks the leader.
    fn local_query(
        &self,
        shard: ShardId,
        query: Query,
    ) -> BoxFuture<'_, Option<Result<ShardResponse, Refusal>>>;

    /// Returns the configured beacon's first round that is due at or after `time`.
    fn next_beacon_round(&self, time: UnixMillis) -> BeaconRound;

    /// Returns whether the configured beacon is the default one, the drand network's `quicknet` chain.
    fn uses_default_beacon(&self) -> bool;

    /// Verifies the beacon's signature of `round`.
    fn verify_beacon_signature(
        &self,
        round: BeaconRound,
        signature: [u8; 48],
    ) -> BoxFuture<'_, Result<(), BeaconError>>;

    /// Returns the public document with which anyone can recompute a draw. Call this only after the draw has
    /// published the hash of its entries and stock. The document includes the beacon's signature and the
    /// winners if and only if `draw` is done. Returns `None` if this node's replica lacks the draw, or has it
    /// in a different state than `draw`.
    ///
    /// Implementations build the document outside the async runtime and cache it. The build can outlast a
    /// request's timeout, so dropping the future must not stop it.
    fn draw_proof(&self, shard: ShardId, draw: DrawView) -> BoxFuture<'_, Option<Bytes>>;
}

/// Why a signature cannot decide a draw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeaconError {
    /// The signature is not the beacon's signature of the round.
    WrongSignature,
    /// The draw's beacon differs from the beacon in this node's configuration.
    BeaconMismatch,
}
