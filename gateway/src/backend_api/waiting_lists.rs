//! Local reads of queues, waitlists and draws (lotteries), and the beacon that decides draws. The beacon is a
//! public service that publishes a verifiable random signature in numbered rounds.

use bytes::Bytes;
use engine::waiting_lists::{BeaconRound, DrawView};
use engine::{Query, Refusal, ShardId, ShardResponse, UnixMillis};
use futures_util::future::BoxFuture;

/// The operations on queues, waitlists and draws that need no consensus. Reservation requests never call this
/// trait, so its futures can be boxed.
pub trait WaitingListBackend: Send + Sync + 'static {
    /// Answers [`Query::Access`] or [`Query::Entry`] from this node's replica, which may lag. Returns `None` if
    /// the replica cannot answer, in which case the caller asks the leader.
    fn local_query(
        &self,
        shard: ShardId,
        query: Query,
    ) -> BoxFuture<'_, Option<Result<ShardResponse, Refusal>>>;

    /// Returns the configured beacon's first round that is due at or after `time`.
    fn beacon_round(&self, time: UnixMillis) -> BeaconRound;

    /// Returns whether the configured beacon is drand quicknet.
    fn is_default_beacon(&self) -> bool;

    /// Verifies the beacon's signature of `round`.
    fn verify_beacon(
        &self,
        round: BeaconRound,
        signature: [u8; 48],
    ) -> BoxFuture<'_, Result<(), BeaconError>>;

    /// Returns the proof: the public document with which anyone can recompute a draw. The draw's commitment
    /// (the hash of its entries and stock) must be published. The proof includes the signature and the
    /// winners if and only if `draw` is done. Returns `None` if this node's replica does not have that state
    /// of the draw.
    ///
    /// The document is built off the runtime's threads and cached. Dropping the future must not stop the build,
    /// which can take longer than a request may wait.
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
