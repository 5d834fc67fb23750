//! The body of a request that submits the random value for a draw. The value is a signature from a beacon: a
//! public service (drand) that publishes one signature in each numbered round.

use serde::Deserialize;
use utoipa::ToSchema;

use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

/// A beacon round's signature. The answer of a drand relay is a valid body.
#[derive(Deserialize, ToSchema)]
#[schema(as = BeaconRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct BeaconSignatureBody {
    #[schema(pattern = "^[0-9a-fA-F]{96}$")]
    signature: String,
    round: Option<u64>,
    #[serde(rename = "randomness")]
    _randomness: Option<String>,
    #[serde(rename = "previous_signature")]
    _previous_signature: Option<String>,
}

impl JsonBody for BeaconSignatureBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("signature", "the beacon's signature of the draw's round, as 96 hexadecimal digits"),
        ("round", "the draw's round, or null"),
        ("randomness", "a string, which is ignored"),
        ("previous_signature", "a string, which is ignored"),
    ];
}

impl BeaconSignatureBody {
    /// Returns the signature, and the round if the body names one.
    pub(crate) fn validate(self) -> Result<([u8; 48], Option<u64>), Problem> {
        let mut signature = [0; 48];
        Self::check_field("signature", hex::decode_to_slice(&self.signature, &mut signature).is_ok())?;
        Ok((signature, self.round))
    }
}
