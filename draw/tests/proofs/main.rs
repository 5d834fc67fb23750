//! Tests of randomness beacons, the proofs of draws (lotteries), and their verification.

mod beacon;
mod format;
mod tampering;

use draw::{Chain, Proof, Report, VerifyError, VerifyOptions};

/// A proof with the real signature of round 123 of drand's quicknet chain. Its other values were not computed
/// by this crate.
const ROUND_123: &str = include_str!("../round-123.json");

fn proof() -> Proof {
    Proof::from_json(ROUND_123.as_bytes()).expect("a valid proof")
}

fn verify(proof: &Proof) -> Result<Report, VerifyError> {
    proof.verify(&Chain::quicknet(), &VerifyOptions::default())
}
