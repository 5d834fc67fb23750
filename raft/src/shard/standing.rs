//! The term, clock and secret that a ready leader publishes so that nodes can address requests to it.

use std::fmt;

use bincode::{Decode, Encode};
use engine::LogTime;

use super::clock::{LogClock, Moment};
use super::request::Leadership;

/// Published state of a leader that is ready to serve requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The leader and its term.
    pub leadership: Leadership,
    /// The leader's log clock.
    pub clock: LogClock,
    /// The shard's hashing secret.
    pub secret: Secret,
}

impl Standing {
    /// Returns the wire form, with the clock read at `at`.
    pub fn tell(&self, at: Moment) -> Told {
        Told { leadership: self.leadership, now: self.clock.now(at), secret: self.secret }
    }
}

/// Wire form of [`LeaderInfo`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Told {
    /// The leader and its term.
    pub leadership: Leadership,
    /// The leader's log time when it responded.
    pub now: LogTime,
    /// The shard's secret, which senders need to fingerprint idempotency keys.
    pub secret: Secret,
}

/// Key for hashing client-chosen values. Knowing it allows forcing collisions, so `Debug` redacts it.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Secret(pub [u8; 16]);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(redacted)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_not_shown() {
        assert!(!format!("{:?}", Secret([77; 16])).contains("77"));
    }
}
