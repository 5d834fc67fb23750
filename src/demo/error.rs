//! Demo errors.

use std::path::PathBuf;

use crate::{client, loadgen, signals, up};

/// An error from `flashsale demo`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(
        "--buyers {buyers}: too few to sell {stock} units, because not every buyer pays; use at least \
         {min}"
    )]
    TooFewBuyers { buyers: u32, stock: u32, min: u32 },
    #[error("invalid provider fault script: {source}")]
    Faults { source: simulator::ScriptError },
    #[error("cannot create a temporary directory: {source}")]
    TemporaryDirectory { source: std::io::Error },
    #[error(transparent)]
    LoadGenerator(#[from] loadgen::Error),
    #[error("demo verification failed: {reasons}; node data and logs are in {kept}")]
    VerificationFailed { reasons: String, kept: PathBuf },
    #[error("{source}; node data and logs are in {kept}")]
    Aborted { source: Box<Error>, kept: PathBuf },
    #[error("interrupted")]
    Interrupted,
    #[error(transparent)]
    Up(#[from] up::Error),
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error(transparent)]
    Signals(#[from] signals::Error),
}

impl Error {
    /// Returns whether the error is caused by invalid usage or configuration.
    pub(crate) fn is_misuse(&self) -> bool {
        match self {
            Error::TooFewBuyers { .. } => true,
            Error::Up(error) => error.is_misuse(),
            _ => false,
        }
    }
}
