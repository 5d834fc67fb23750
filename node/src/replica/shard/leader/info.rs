//! The information that a shard's leader publishes so that other nodes can send requests to it.

use bincode::{Decode, Encode};
use engine::UnixMillis;

use crate::replica::shard::clock::{ClockReading, LogClock};
use crate::replica::shard::request::{LeaderTerm, ShardSecret};

/// Published state of a leader that is ready to serve requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderInfo {
    pub leader_term: LeaderTerm,
    /// The clock that the leader uses to timestamp log entries.
    pub clock: LogClock,
    /// The shard's secret for hashing idempotency keys.
    pub idempotency_hash_secret: ShardSecret,
}

impl LeaderInfo {
    /// Returns the wire form. `local_time` is this machine's current time, which is converted to the time on
    /// `clock`.
    pub fn to_response(&self, local_time: ClockReading) -> LeaderInfoResponse {
        LeaderInfoResponse {
            leader_term: self.leader_term,
            now: self.clock.now(local_time),
            idempotency_hash_secret: self.idempotency_hash_secret,
        }
    }
}

/// Wire form of [`LeaderInfo`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LeaderInfoResponse {
    pub leader_term: LeaderTerm,
    /// The time on the leader's clock when it responded.
    pub now: UnixMillis,
    /// The shard's secret for hashing idempotency keys.
    pub idempotency_hash_secret: ShardSecret,
}
