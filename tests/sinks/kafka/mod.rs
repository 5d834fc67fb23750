//! Tests the export of events to Kafka against a real broker. The tests need Java 17 or newer and Maven, so
//! they are ignored by default.

pub(crate) mod broker;
pub(crate) mod consumer;
mod delivery;
mod producer;
