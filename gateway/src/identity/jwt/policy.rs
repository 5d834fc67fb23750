//! Requirements on a token's claims.

use std::time::Duration;

use jsonwebtoken::{Algorithm, Validation};

/// Checks applied to a token with a valid signature.
#[derive(Clone, Debug, Default)]
pub struct ClaimsPolicy {
    /// Accepted `iss` values. Empty accepts any issuer.
    pub issuers: Vec<String>,
    /// Accepted `aud` values. Empty accepts any audience.
    pub audiences: Vec<String>,
    /// Allowed clock skew between the issuer and this node.
    pub leeway: Duration,
}

impl ClaimsPolicy {
    /// Builds the `jsonwebtoken` validation for `algorithm`. It excludes the time checks, which run on every
    /// request (also for cached tokens) against this node's clock.
    pub(super) fn validation(&self, algorithm: Algorithm) -> Validation {
        let mut validation = Validation::new(algorithm);
        (validation.validate_exp, validation.validate_nbf) = (false, false);
        let mut required = vec!["exp", "sub"];
        if !self.issuers.is_empty() {
            validation.set_issuer(&self.issuers);
            required.push("iss");
        }
        validation.validate_aud = !self.audiences.is_empty();
        if validation.validate_aud {
            validation.set_audience(&self.audiences);
            required.push("aud");
        }
        validation.set_required_spec_claims(&required);
        validation
    }
}
