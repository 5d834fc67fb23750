//! Load generator errors.

use crate::client;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("the load generator thread failed: {reason}")]
    Thread { reason: String },
    #[error("cannot start a runtime: {source}")]
    Runtime { source: std::io::Error },
    #[error(transparent)]
    Client(#[from] client::Error),
}
