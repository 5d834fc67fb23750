//! A verifiable draw for limited stock. Each buyer's entry has a random public ticket. The operator publishes
//! a commitment, which is a hash of the entries and of the manifest (the draw's terms). A later signature
//! from drand, a public randomness beacon, then seeds the ranking. The published [`Proof`] lets anyone repeat
//! the computation.
//!
//! With H as SHA-256:
//!
//! ```text
//! lines      = "{ticket as lower-case hex},{product_id},{quantity}\n" for each entry, sorted by ticket
//! commitment = H("flashsale-draw-v1" ‖ H(manifest) ‖ lines)
//! seed       = H(commitment ‖ H(beacon signature))
//! ranking    = entries by H(seed ‖ ticket), ascending
//! ```
//!
//! In ranking order, an entry wins if its quantity fits in the remaining stock of its product.
//!
//! The beacon publishes one signature per numbered round, and the [`Manifest`] names the round to use. The
//! commitment is published before that round is due, so the operator cannot know the seed while the entries
//! can still change.
//!
//! Only the [`local`] module reads a clock or opens a socket.

mod chain;
mod encoding;
pub mod local;
mod manifest;
mod proof;
mod ranking;
mod verify;

pub use chain::{BeaconChain, BeaconError, DEFAULT_RELAYS, SignedRound};
pub use encoding::{FormatError, format_time, parse_hex};
pub use local::{LocalRandomnessBeacon, LocalRelay};
pub use manifest::Manifest;
pub use proof::Proof;
pub use ranking::{PublicEntry, compute_commitment, compute_seed, rank_tickets, select_winners};
pub use verify::{TicketResult, VerifyError, VerifyOptions, VerifyReport};

/// An entry's public identifier. It reveals nothing about the buyer.
pub type Ticket = [u8; 32];

/// The beacon's BLS signature for one round, encoded as a compressed point of the curve group G1.
pub type Signature = [u8; 48];

/// Returns the SHA-256 of the concatenated `parts`.
fn sha256(parts: &[&[u8]]) -> [u8; 32] {
    let mut hasher = Sha256::new();
    for part in parts.iter() {
        hasher.update(part);
    }
    hasher.finish()
}

/// An incremental SHA-256 hasher. It uses the `ring` crate, which is faster than the `sha2` crate on
/// processors without SHA instructions.
struct Sha256(ring::digest::Context);

impl Sha256 {
    fn new() -> Sha256 {
        Sha256(ring::digest::Context::new(&ring::digest::SHA256))
    }

    fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(self) -> [u8; 32] {
        self.0.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}
