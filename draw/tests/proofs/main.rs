//! Tests the proofs that let anyone verify a draw, and the randomness beacons that seed a draw.

mod proof_format;
mod randomness_beacon;
mod tampering;

use draw::{BeaconChain, Proof, VerifyError, VerifyOptions, VerifyReport};

/// A proof that contains the real signature of round 123 of the drand beacon's quicknet chain. Its other
/// values were computed independently of this crate.
const KNOWN_PROOF_JSON: &str = include_str!("../round-123.json");

fn known_proof() -> Proof {
    Proof::from_json(KNOWN_PROOF_JSON.as_bytes()).expect("a valid proof")
}

fn verify_with_quicknet(proof: &Proof) -> Result<VerifyReport, VerifyError> {
    proof.verify(&BeaconChain::quicknet(), &VerifyOptions::default())
}
