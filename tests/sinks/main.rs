//! Tests the sinks, which write the cluster's events to PostgreSQL or Kafka. The tests need real servers, so
//! they are ignored by default. The script `.ci/sinks` runs them.

#[cfg(feature = "kafka")]
mod kafka;
mod outage;
mod postgres;
