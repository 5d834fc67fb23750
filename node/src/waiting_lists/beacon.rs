//! The randomness beacon that decides draws (lotteries).
//!
//! A beacon is a public service, such as drand, that publishes a verifiable random signature in each of its
//! numbered rounds. A chain is one beacon's sequence of rounds.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use draw::{BeaconChain, Signature};
use futures_util::future::BoxFuture;
use raft::blocking;
use tokio::time::timeout;

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// A server that publishes a chain's signatures. It need not be trusted.
pub trait BeaconRelay: Send + Sync {
    /// Returns the unverified signature of `round`. The error is for the log.
    fn fetch(&self, round: u64) -> BoxFuture<'_, Result<Signature, String>>;
}

#[derive(Clone)]
pub struct Beacon {
    pub chain: BeaconChain,
    /// The relays to try, in order. If there are none, an operator must submit the signatures.
    pub relays: Vec<Arc<dyn BeaconRelay>>,
}

impl Default for Beacon {
    /// Returns drand's quicknet chain, without relays.
    fn default() -> Beacon {
        Beacon { chain: BeaconChain::quicknet(), relays: Vec::new() }
    }
}

/// The results of this node's requests to relays.
#[derive(Debug, Default)]
pub struct BeaconFetchStats {
    pub verified: AtomicU64,
    /// The relay returned no signature.
    pub failed: AtomicU64,
    /// The relay returned a wrong signature.
    pub invalid: AtomicU64,
}

impl Beacon {
    /// Returns whether `signature` is the chain's signature of `round`. Verifies on a blocking thread,
    /// because that takes a few milliseconds.
    pub async fn is_valid_signature(&self, round: u64, signature: Signature) -> bool {
        let chain = self.chain.clone();
        matches!(blocking::run(move || chain.verify(round, &signature)).await, Ok(Ok(())))
    }

    /// Tries each relay once, and returns the first valid signature. The error lists each relay's failure.
    pub(super) async fn fetch_signature(
        &self,
        round: u64,
        stats: &BeaconFetchStats,
    ) -> Result<Signature, String> {
        let mut failures = Vec::new();
        for (relay, number) in self.relays.iter().zip(1..) {
            let (count, failure) = match timeout(FETCH_TIMEOUT, relay.fetch(round)).await {
                Ok(Ok(signature)) if self.is_valid_signature(round, signature).await => {
                    stats.verified.fetch_add(1, Ordering::Relaxed);
                    return Ok(signature);
                }
                Ok(Ok(_)) => (&stats.invalid, "the signature is invalid".to_owned()),
                Ok(Err(cause)) => (&stats.failed, cause),
                Err(_) => (&stats.failed, "timed out".to_owned()),
            };
            count.fetch_add(1, Ordering::Relaxed);
            failures.push(format!("relay {number}: {failure}"));
        }
        Err(if failures.is_empty() { "`draw.beacon_urls` is empty".to_owned() } else { failures.join("; ") })
    }
}
