//! Log time: the replicated clock. Batches carry it, and the engine never reads a system clock.

use bincode::{Decode, Encode};

/// An instant of log time, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct LogTime(pub u64);

impl LogTime {
    /// An instant that is never reached.
    pub const NEVER: LogTime = LogTime(u64::MAX);

    /// Adds `duration`, saturating at [`LogTime::NEVER`].
    pub fn after(self, span: Span) -> LogTime {
        LogTime(self.0.saturating_add(span.0))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: LogTime) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }
}

/// A duration of log time, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Span(pub u64);

impl Span {
    /// Creates a duration from whole seconds.
    pub const fn from_secs(seconds: u64) -> Span {
        Span(seconds * 1_000)
    }
}
