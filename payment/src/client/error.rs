//! Error from building the client.

use std::io;

/// The provider client could not be built.
#[derive(Debug, thiserror::Error)]
pub enum ClientBuildError {
    /// The system has no root certificates to verify the provider with.
    #[error("cannot load the system root certificates: {0}; install the ca-certificates package")]
    RootCertificates(io::Error),
}
