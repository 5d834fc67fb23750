//! The Kafka sink against a real broker. The tests need Java 17 or newer and Maven, so they are ignored by default.

mod broker;
mod consumer;
mod delivery;
mod producer;
