//! Errors of `flashsale rehearse`, which runs a load test against a cluster.

use std::path::PathBuf;
use std::time::Duration;

use cli::admin_client;
use platform::signals;

use crate::loadgen;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "--pay: {product} has payment mode \"{payment_mode}\", but the load test can pay only through the \
         provider; omit --pay"
    )]
    NotPayable { product: String, payment_mode: String },
    #[error(
        "{product} has payment mode \"none\", so every reservation would become an order that cannot be \
         cancelled; use a product that requires payment, or --copy"
    )]
    NoPaymentStep { product: String },
    #[error(
        "the test's holds and orders would be written to the cluster's sinks ({names}); use a cluster without \
         sinks, or pass --allow-sinks if their readers ignore buyers and products that start with rehearsal-"
    )]
    HasSinks { names: String },
    #[error(
        "no node gave a definite response ({reasons}); pass the address of a running node's buyer listener with \
         --buyers-url"
    )]
    NoReachableBuyerListener { reasons: String },
    #[error("--jwt-key {}: {reason}", .path.display())]
    JwtKey { path: PathBuf, reason: String },
    #[error(
        "the copy has no sale page; add --buyers-url if --url is an `admin` listener, and check that the nodes have \
         `shop.enabled = true` and no `shop.groups`"
    )]
    NoSalePage,
    #[error("--buyers-url {url}: {reason}; expected a URL such as https://shop.example.com")]
    InvalidBuyersUrl { url: String, reason: String },
    #[error(
        "cannot load the sale page ({reason}); after a 401, check that `auth.jwt.keys` has the public key of \
         --jwt-key, and that --jwt-claims has the claims that `auth.jwt` requires"
    )]
    PageNotLoaded { reason: String },
    #[error("verification failed: {reasons}")]
    VerificationFailed { reasons: String },
    #[error("the copy may still be open ({reason}); archive it with `flashsale product archive {id}`")]
    ProductCopyNotArchived { id: String, reason: String },
    #[error("interrupted")]
    Interrupted,
    #[error("interrupted before all holds were cancelled; the rest expire within {} s", .hold_duration.as_secs())]
    HoldsAbandoned { hold_duration: Duration },
    #[error(transparent)]
    Client(#[from] admin_client::Error),
    #[error(transparent)]
    LoadGenerator(#[from] loadgen::Error),
    #[error(transparent)]
    Signals(#[from] signals::Error),
}

impl Error {
    pub fn is_usage_error(&self) -> bool {
        match self {
            Error::NotPayable { .. }
            | Error::NoPaymentStep { .. }
            | Error::HasSinks { .. }
            | Error::InvalidBuyersUrl { .. }
            | Error::JwtKey { .. } => true,
            Error::Client(error) => error.is_usage_error(),
            Error::LoadGenerator(error) => error.is_usage_error(),
            _ => false,
        }
    }
}
