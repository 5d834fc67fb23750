//! Why a rehearsal failed.

use std::time::Duration;

use crate::{client, crowd, up};

/// Why a rehearsal failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(
        "--pay: the payment of {product} is \"{payment}\", and the crowd can only pay at the provider; rehearse without it"
    )]
    NotPayable { product: String, payment: String },
    #[error(
        "the payment of {product} is \"none\": whoever gets a unit has bought it, and nothing could be given back; rehearse with a \
         product that is paid, or with --copy"
    )]
    SoldAtOnce { product: String },
    #[error("it does not add up: {reasons}")]
    Untrue { reasons: String },
    #[error("the copy may still be open ({reason}); archive it with `flashsale product archive {id}`")]
    NotArchived { id: String, reason: String },
    #[error("interrupted")]
    Interrupted,
    #[error("interrupted before all was given back: what is still held expires within {} s", .hold.as_secs())]
    Abandoned { hold: Duration },
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error(transparent)]
    Crowd(#[from] crowd::Error),
    #[error(transparent)]
    Signals(#[from] up::Error),
    #[error("cannot start a runtime: {source}")]
    Runtime { source: std::io::Error },
}

impl Error {
    /// Whether the caller has to say something else.
    pub(crate) fn is_misuse(&self) -> bool {
        match self {
            Error::NotPayable { .. } | Error::SoldAtOnce { .. } => true,
            Error::Client(error) => error.is_misuse(),
            _ => false,
        }
    }
}
