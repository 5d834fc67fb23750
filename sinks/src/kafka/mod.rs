//! Sends events to Kafka. The options are compiled even without the `kafka` feature, so that such a build can
//! recognize a Kafka configuration and explain why it is refused.

#[cfg(feature = "kafka")]
mod client;
mod options;
#[cfg(feature = "kafka")]
mod producer;

pub use options::{
    Compression, EVENT_TYPES, INVENTORY_RESERVED, InvalidOptions, Options, SaslCredentials, SaslMechanism,
    TlsFiles, UnknownSaslMechanism,
};
#[cfg(feature = "kafka")]
pub use producer::{Message, Producer, SendError};

/// Whether this build has the `kafka` feature.
pub const IS_COMPILED_IN: bool = cfg!(feature = "kafka");
