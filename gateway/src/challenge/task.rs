//! The `challenge` member of a `challenge_required` problem.

use std::sync::Arc;

use serde::{Serialize, Serializer};
use serde_json::json;

use crate::port::Verifier;

/// Challenge that the client must complete before retrying.
#[derive(Clone, Debug)]
pub(crate) enum Task {
    /// An ALTCHA challenge to solve.
    Proof(Box<altcha::Challenge>),
    /// A token to obtain from the external CAPTCHA service.
    Token(Arc<dyn Verifier>),
}

impl Serialize for Task {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Task::Proof(challenge) => challenge.serialize(serializer),
            Task::Token(verifier) => json!({ "site_key": verifier.site_key() }).serialize(serializer),
        }
    }
}
