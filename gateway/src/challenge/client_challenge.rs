//! The `challenge` field of a `challenge_required` problem.

use std::sync::Arc;

use serde::{Serialize, Serializer};
use serde_json::json;

use crate::port::CaptchaVerifier;

/// Challenge that the client must complete before retrying.
#[derive(Clone, Debug)]
pub(crate) enum ClientChallenge {
    /// An ALTCHA challenge to solve.
    ProofOfWork(Box<altcha::Challenge>),
    /// A token to obtain from the external CAPTCHA service.
    Captcha(Arc<dyn CaptchaVerifier>),
}

impl Serialize for ClientChallenge {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            ClientChallenge::ProofOfWork(challenge) => challenge.serialize(serializer),
            ClientChallenge::Captcha(verifier) => {
                json!({ "site_key": verifier.site_key() }).serialize(serializer)
            }
        }
    }
}
