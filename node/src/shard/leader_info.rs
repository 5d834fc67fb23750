//! The term, clock and secret that a ready leader publishes so that nodes can address requests to it.

use bincode::{Decode, Encode};
use engine::UnixMillis;

use super::clock::{ClockReading, LogClock};
use super::request::{LeaderTerm, ShardSecret};

/// Published state of a leader that is ready to serve requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderInfo {
    pub leader_term: LeaderTerm,
    /// The leader's clock for log time, which timestamps log entries.
    pub clock: LogClock,
    /// The shard's secret for hashing idempotency keys.
    pub secret: ShardSecret,
}

impl LeaderInfo {
    /// Returns the wire form, with the log time at `reading`.
    pub fn to_response(&self, reading: ClockReading) -> LeaderInfoResponse {
        LeaderInfoResponse {
            leader_term: self.leader_term,
            now: self.clock.now(reading),
            secret: self.secret,
        }
    }
}

/// Wire form of [`LeaderInfo`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LeaderInfoResponse {
    pub leader_term: LeaderTerm,
    /// The leader's log time when it responded.
    pub now: UnixMillis,
    /// The shard's secret, which senders need to fingerprint idempotency keys.
    pub secret: ShardSecret,
}
