//! Tests of randomness beacons, the proofs of draws (lotteries), and their verification.

mod beacon;
mod format;
mod tampering;

use draw::{BeaconChain, Proof, VerifyError, VerifyOptions, VerifyReport};

/// A proof with the real signature of round 123 of drand's quicknet chain. Its other values were not computed
/// by this crate.
const KNOWN_PROOF_JSON: &str = include_str!("../round-123.json");

fn known_proof() -> Proof {
    Proof::from_json(KNOWN_PROOF_JSON.as_bytes()).expect("a valid proof")
}

fn verify_with_quicknet(proof: &Proof) -> Result<VerifyReport, VerifyError> {
    proof.verify(&BeaconChain::quicknet(), &VerifyOptions::default())
}
