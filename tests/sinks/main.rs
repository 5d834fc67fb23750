//! Tests of the sinks against real servers. They are ignored by default; `.ci/sinks` runs them.

#[cfg(feature = "kafka")]
mod kafka;
mod outage;
mod postgres;
