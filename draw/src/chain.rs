//! Describes a chain of drand, the public randomness beacon. A chain publishes a verifiable signature in each
//! numbered round. This module computes when rounds are due, verifies signatures, and parses the documents
//! that drand's HTTP relays serve.

use blst::BLST_ERROR;
use blst::min_sig::PublicKey;
use serde::{Deserialize, Serialize};

use crate::encoding::{FormatError, Hex, from_json, parse_hex};
use crate::{Signature, sha256};

/// Public HTTP relays of quicknet, the default chain. The relays need not be trusted, because every signature
/// is verified.
pub const DEFAULT_RELAYS: [&str; 4] = [
    "https://api.drand.sh",
    "https://api2.drand.sh",
    "https://api3.drand.sh",
    "https://drand.cloudflare.com",
];

/// The only supported scheme: signatures in G1 that depend on nothing but the round number.
pub(crate) const SCHEME: &str = "bls-unchained-g1-rfc9380";
/// The scheme's domain separation tag for hashing to the curve.
pub(crate) const DOMAIN_SEPARATION_TAG: &[u8] = b"BLS_SIG_BLS12381G1_XMD:SHA-256_SSWU_RO_NUL_";

const QUICKNET_HASH: &str = "52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971";
const QUICKNET_PUBLIC_KEY: &str = "83cf0f2896adee7eb8b5f01fcad3912212c437e0073e911fb90022d3e760183c\
                                   8c4b450b6a0a6c3ac6a5776a2d1064510d1fec758c921cc22b0e17e63aaf4bcb\
                                   5ed66304de9cf809bd274ca73bab4af5a6e9c76a4bc09e76eae8991ef5ece45a";

/// The parameters of a drand chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeaconChain {
    /// Identifies the chain in relay URLs and in the published description of a draw.
    pub hash: [u8; 32],
    /// A compressed point in G2.
    pub public_key: [u8; 96],
    /// The Unix time at which round 1 is due.
    pub genesis_seconds: u64,
    pub period_seconds: u32,
}

/// An invalid chain description or beacon signature.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BeaconError {
    #[error("not a drand chain description: {0}")]
    InvalidChainInfo(FormatError),
    #[error("not a drand round: {0}")]
    InvalidRound(FormatError),
    #[error("the chain's scheme is not {SCHEME}, the only supported one")]
    UnsupportedScheme,
    #[error("the chain's hash does not match its key, genesis time and period; fetch its description again")]
    HashMismatch,
    #[error("the chain's public key is not a valid BLS12-381 key in G2")]
    InvalidPublicKey,
    #[error("the chain's period must be at least 1 second")]
    ZeroPeriod,
    #[error("the signature is not the beacon's signature of round {round}")]
    InvalidSignature { round: u64 },
}

impl BeaconChain {
    /// Returns drand's public quicknet chain, which has a round every 3 seconds.
    pub fn quicknet() -> BeaconChain {
        BeaconChain {
            hash: parse_hex(QUICKNET_HASH).expect("a valid constant"),
            public_key: parse_hex(QUICKNET_PUBLIC_KEY).expect("a valid constant"),
            genesis_seconds: 1_692_803_367,
            period_seconds: 3,
        }
    }

    /// Creates a chain after validating its key and period. The hash is checked only if it is quicknet's.
    /// Checking another hash needs more fields, which only [`BeaconChain::from_info_json`] has.
    pub fn new(
        hash: [u8; 32],
        public_key: [u8; 96],
        genesis_seconds: u64,
        period_seconds: u32,
    ) -> Result<BeaconChain, BeaconError> {
        PublicKey::key_validate(&public_key).map_err(|_| BeaconError::InvalidPublicKey)?;
        if period_seconds == 0 {
            return Err(BeaconError::ZeroPeriod);
        }
        let chain = BeaconChain { hash, public_key, genesis_seconds, period_seconds };
        let quicknet = BeaconChain::quicknet();
        if chain.hash == quicknet.hash && chain != quicknet {
            return Err(BeaconError::HashMismatch);
        }
        Ok(chain)
    }

    /// Parses a relay's `/info` document, and checks that its hash matches its contents.
    pub fn from_info_json(json: &[u8]) -> Result<BeaconChain, BeaconError> {
        // Check the scheme first. Another scheme's key has a different length, and would cause a less useful
        // parse error.
        let scheme: ChainInfoScheme = from_json(json).map_err(BeaconError::InvalidChainInfo)?;
        if scheme.name != SCHEME {
            return Err(BeaconError::UnsupportedScheme);
        }
        let info: ChainInfo = from_json(json).map_err(BeaconError::InvalidChainInfo)?;
        if info.hash.0 != info.computed_hash() {
            return Err(BeaconError::HashMismatch);
        }
        BeaconChain::new(info.hash.0, info.public_key.0, info.genesis_time, info.period)
    }

    /// Returns the first round that is due at or after `unix_ms`.
    pub fn round_at_or_after(&self, unix_ms: u64) -> u64 {
        unix_ms.saturating_sub(self.due_at_ms(1)).div_ceil(u64::from(self.period_seconds) * 1000) + 1
    }

    /// Returns the Unix time at which the beacon signs `round`, or `u64::MAX` on overflow.
    pub fn due_at_ms(&self, round: u64) -> u64 {
        let since_genesis = round.saturating_sub(1).saturating_mul(self.period_seconds.into());
        self.genesis_seconds.saturating_add(since_genesis).saturating_mul(1000)
    }

    /// Checks that `signature` is this chain's signature of `round`. Takes a few milliseconds of CPU.
    ///
    /// A round's signature seeds a draw. Each round has one valid signature, and blst accepts only its
    /// canonical encoding, so the relay or operator that supplies the signature cannot influence the draw.
    pub fn verify(&self, round: u64, signature: &Signature) -> Result<(), BeaconError> {
        let key = PublicKey::key_validate(&self.public_key).map_err(|_| BeaconError::InvalidPublicKey)?;
        let result = blst::min_sig::Signature::sig_validate(signature, true)
            .map(|point| point.verify(false, &round_message(round), DOMAIN_SEPARATION_TAG, &[], &key, false));
        if result == Ok(BLST_ERROR::BLST_SUCCESS) {
            Ok(())
        } else {
            Err(BeaconError::InvalidSignature { round })
        }
    }

    /// Returns the path of `round` on an HTTP relay, with a leading slash.
    pub fn round_path(&self, round: u64) -> String {
        format!("/{}/public/{round}", hex::encode(self.hash))
    }

    /// Returns the path of the chain's description on an HTTP relay, with a leading slash.
    pub fn info_path(&self) -> String {
        format!("/{}/info", hex::encode(self.hash))
    }
}

/// Returns the message that the beacon signs in `round`.
pub(crate) fn round_message(round: u64) -> [u8; 32] {
    sha256(&[&round.to_be_bytes()])
}

/// A relay's answer for one round. It is unverified: pass the signature to [`BeaconChain::verify`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedRound {
    pub round: u64,
    pub signature: Signature,
}

impl SignedRound {
    pub fn from_json(json: &[u8]) -> Result<SignedRound, BeaconError> {
        #[derive(Deserialize)]
        #[serde(expecting = "an object")]
        struct RoundDocument {
            round: u64,
            signature: Hex<48>,
        }
        let document: RoundDocument = from_json(json).map_err(BeaconError::InvalidRound)?;
        Ok(SignedRound { round: document.round, signature: document.signature.0 })
    }

    pub fn to_json(&self) -> String {
        let randomness = Hex(sha256(&[&self.signature]));
        let signature = Hex(self.signature);
        serde_json::json!({ "round": self.round, "randomness": randomness, "signature": signature })
            .to_string()
    }
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct ChainInfoScheme {
    #[serde(rename = "schemeID", alias = "scheme")]
    name: String,
}

/// A relay's `/info` document. Version 2 of the relay API uses the field names in the serde aliases, and
/// sends `beacon_id` at the top level instead of in `metadata`.
#[derive(Deserialize, Serialize)]
pub(crate) struct ChainInfo {
    pub(crate) public_key: Hex<96>,
    pub(crate) period: u32,
    pub(crate) genesis_time: u64,
    #[serde(alias = "chain_hash")]
    pub(crate) hash: Hex<32>,
    #[serde(rename = "groupHash", alias = "genesis_seed")]
    pub(crate) group_hash: Hex<32>,
    #[serde(rename = "schemeID", alias = "scheme")]
    pub(crate) scheme: String,
    #[serde(default)]
    pub(crate) metadata: ChainMetadata,
    #[serde(skip_serializing)]
    pub(crate) beacon_id: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
pub(crate) struct ChainMetadata {
    #[serde(rename = "beaconID")]
    pub(crate) beacon_id: String,
}

impl ChainInfo {
    /// Computes the chain hash as drand does.
    pub(crate) fn computed_hash(&self) -> [u8; 32] {
        let id = self.beacon_id.as_ref().unwrap_or(&self.metadata.beacon_id);
        sha256(&[
            &self.period.to_be_bytes(),
            &self.genesis_time.to_be_bytes(),
            &self.public_key.0,
            &self.group_hash.0,
            if id == "default" { &[] } else { id.as_bytes() },
        ])
    }
}
