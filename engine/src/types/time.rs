//! Time types for the state machine. The state machine never reads a system clock. It takes the time from the
//! timestamps in the Raft log, so that all replicas see the same time.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::enc::write::Writer;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};

use super::decode;

/// An instant, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UnixMillis(pub u64);

/// The derived encoding, with one write for any real time.
impl Encode for UnixMillis {
    #[inline]
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.0 <= u64::from(u32::MAX) {
            return self.0.encode(encoder);
        }
        let mut bytes = [decode::U64_TAG; 9];
        bytes[1..].copy_from_slice(&self.0.to_le_bytes());
        encoder.writer().write(&bytes)
    }
}

impl<C> Decode<C> for UnixMillis {
    #[inline]
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<UnixMillis, DecodeError> {
        decode::u64(decoder).map(UnixMillis)
    }
}

bincode::impl_borrow_decode!(UnixMillis);

impl UnixMillis {
    /// An instant that is never reached.
    pub const NEVER: UnixMillis = UnixMillis(u64::MAX);

    /// Adds `duration`, saturating at [`UnixMillis::NEVER`].
    pub fn after(self, duration: DurationMillis) -> UnixMillis {
        UnixMillis(self.0.saturating_add(duration.0))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: UnixMillis) -> DurationMillis {
        DurationMillis(self.0.saturating_sub(earlier.0))
    }
}

/// A duration, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct DurationMillis(pub u64);

impl DurationMillis {
    /// Creates a duration from whole seconds.
    pub const fn from_secs(seconds: u64) -> DurationMillis {
        DurationMillis(seconds * 1_000)
    }
}
