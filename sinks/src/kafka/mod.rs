//! The Kafka sink. Its options exist in every build, so that a build without the `kafka` feature can explain
//! why it refuses them.

#[cfg(feature = "kafka")]
mod client;
mod options;
#[cfg(feature = "kafka")]
mod producer;

pub use options::{
    EVENT_TYPES, INVENTORY_RESERVED, InvalidOptions, Options, SaslCredentials, SaslMechanism, TlsFiles,
    UnknownSaslMechanism,
};
#[cfg(feature = "kafka")]
pub use producer::{Message, Producer, SendError};

/// Whether this build has the `kafka` feature.
pub const IS_AVAILABLE: bool = cfg!(feature = "kafka");
