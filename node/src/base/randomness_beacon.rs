//! Fetches and verifies the random signatures that decide draws. They come from a beacon: a public service,
//! such as drand, that publishes one verifiable signature in each numbered round.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use draw::{BeaconChain, Signature};
use futures_util::future::BoxFuture;
use raft::blocking;
use tokio::time::timeout;

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// A server that publishes a beacon's signatures. It need not be trusted, because the node verifies them.
pub trait BeaconRelay: Send + Sync {
    /// Returns the unverified signature of `round`, or an error message to log.
    fn fetch(&self, round: u64) -> BoxFuture<'_, Result<Signature, String>>;
}

#[derive(Clone)]
pub struct RandomnessBeacon {
    /// The public key and the round schedule of the beacon.
    pub chain: BeaconChain,
    /// The relays to try, in order. If there are none, an operator must submit the signatures.
    pub relays: Vec<Arc<dyn BeaconRelay>>,
}

impl Default for RandomnessBeacon {
    /// Returns drand's quicknet chain, without relays.
    fn default() -> RandomnessBeacon {
        RandomnessBeacon { chain: BeaconChain::quicknet(), relays: Vec::new() }
    }
}

/// Counts this node's requests to relays by result.
#[derive(Debug, Default)]
pub struct BeaconFetchStats {
    pub verified: AtomicU64,
    /// The relay returned no signature.
    pub failed: AtomicU64,
    /// The relay returned a wrong signature.
    pub invalid: AtomicU64,
}

/// Why no valid signature was fetched.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchSignatureError {
    /// No retry can succeed: an operator must configure a relay or submit the signature.
    #[error("`draw.beacon_urls` is empty")]
    NoRelays,
    /// Has each relay's failure, in the configured order.
    #[error("{}", list_failures(.0))]
    RelaysFailed(Vec<RelayFailure>),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RelayFailure {
    #[error("the signature is invalid")]
    InvalidSignature,
    /// Has the message of [`BeaconRelay::fetch`].
    #[error("{0}")]
    NoSignature(String),
    #[error("timed out")]
    TimedOut,
}

fn list_failures(failures: &[RelayFailure]) -> String {
    let numbered =
        failures.iter().enumerate().map(|(index, failure)| format!("relay {}: {failure}", index + 1));
    Vec::from_iter(numbered).join("; ")
}

impl RandomnessBeacon {
    /// Returns whether `signature` is the chain's signature of `round`. Verifies on a blocking thread,
    /// because that takes a few milliseconds.
    pub async fn is_valid_signature(&self, round: u64, signature: Signature) -> bool {
        let chain = self.chain.clone();
        matches!(blocking::run(move || chain.verify(round, &signature)).await, Ok(Ok(())))
    }

    /// Tries each relay once, and returns the first valid signature.
    pub(crate) async fn fetch_signature(
        &self,
        round: u64,
        stats: &BeaconFetchStats,
    ) -> Result<Signature, FetchSignatureError> {
        if self.relays.is_empty() {
            return Err(FetchSignatureError::NoRelays);
        }

        let mut failures = Vec::new();
        for relay in &self.relays {
            let (counter, failure) = match timeout(FETCH_TIMEOUT, relay.fetch(round)).await {
                Ok(Ok(signature)) if self.is_valid_signature(round, signature).await => {
                    stats.verified.fetch_add(1, Ordering::Relaxed);
                    return Ok(signature);
                }
                Ok(Ok(_)) => (&stats.invalid, RelayFailure::InvalidSignature),
                Ok(Err(cause)) => (&stats.failed, RelayFailure::NoSignature(cause)),
                Err(_) => (&stats.failed, RelayFailure::TimedOut),
            };
            counter.fetch_add(1, Ordering::Relaxed);
            failures.push(failure);
        }
        Err(FetchSignatureError::RelaysFailed(failures))
    }
}
