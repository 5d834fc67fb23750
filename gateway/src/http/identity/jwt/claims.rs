//! Validates the claims of a buyer's JWT. Times here are wall-clock times, not timestamps from the Raft log.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::{BuyerId, UnixMillis};
use jsonwebtoken::{Algorithm, Validation};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::claim_rule::ClaimRule;
use super::error::JwtError;

/// Checks applied to a token with a valid signature.
#[derive(Clone, Debug, Default)]
pub struct ClaimsPolicy {
    /// Accepted `iss` values. Empty accepts any issuer.
    pub issuers: Vec<String>,
    /// Accepted values of `aud` or, in a token without `aud`, of `client_id`. Empty accepts any audience.
    pub audiences: Vec<String>,
    /// Conditions that every token must meet.
    pub rules: Vec<ClaimRule>,
    /// Allowed clock skew between the issuer and this node.
    pub leeway: Duration,
}

impl ClaimsPolicy {
    /// Builds the `jsonwebtoken` validation for `algorithm`. It omits the `exp` and `nbf` checks:
    /// `validate_at` runs those checks on every request, including requests with a cached token.
    pub(super) fn build_validation(&self, algorithm: Algorithm) -> Validation {
        let mut validation = Validation::new(algorithm);
        validation.validate_exp = false;
        validation.validate_nbf = false;
        // `sub` is required too, but the library would refuse an integer.
        let mut required = vec!["exp"];
        if !self.issuers.is_empty() {
            validation.set_issuer(&self.issuers);
            required.push("iss");
        }
        validation.validate_aud = !self.audiences.is_empty();
        if validation.validate_aud {
            validation.set_audience(&self.audiences);
        }
        validation.set_required_spec_claims(&required);
        validation
    }

    /// Applies the checks that [`ClaimsPolicy::build_validation`] cannot express, and extracts the subject
    /// and the validity period.
    pub(super) fn verify_claims(&self, claims: &Claims) -> Result<VerifiedClaims, JwtError> {
        let claim = |name| claims.get(name).unwrap_or(&Value::Null);
        let invalid_claim = |name: &str| JwtError::InvalidClaim(name.to_owned());
        // Amazon Cognito's access tokens name the application in `client_id` and have no `aud`.
        if !self.audiences.is_empty() && claim("aud").is_null() {
            let client = claim("client_id").as_str().ok_or_else(|| invalid_claim("aud"))?;
            if !self.audiences.iter().any(|audience| audience == client) {
                return Err(JwtError::InvalidClientId);
            }
        }
        if let Some(rule) = self.rules.iter().find(|rule| !rule.is_met_by(claims)) {
            return Err(JwtError::UnmetClaimRequirement(rule.name().to_owned()));
        }
        VerifiedClaims::new(claim("sub"), claim("nbf"), claim("exp"))
    }
}

/// Raw claims, before type checking.
pub(super) type Claims = Map<String, Value>;

/// Subject and validity period of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct VerifiedClaims {
    pub(super) buyer: BuyerId,
    /// `nbf`, or the Unix epoch if the claim is absent.
    not_before: UnixMillis,
    pub(super) expires_at: UnixMillis,
}

impl VerifiedClaims {
    fn new(sub: &Value, nbf: &Value, exp: &Value) -> Result<VerifiedClaims, JwtError> {
        let invalid_claim = |name: &str| JwtError::InvalidClaim(name.to_owned());
        let buyer = match sub {
            Value::String(text) => BuyerId::new(text),
            // A float could have lost digits, and so name another buyer.
            Value::Number(number) if !number.is_f64() => BuyerId::new(&number.to_string()),
            _ => return Err(invalid_claim("sub")),
        };
        let not_before = match nbf {
            Value::Null => UnixMillis(0),
            nbf => parse_numeric_date(nbf).ok_or_else(|| invalid_claim("nbf"))?,
        };
        Ok(VerifiedClaims {
            buyer: buyer.map_err(|_| JwtError::InvalidSubject)?,
            not_before,
            expires_at: parse_numeric_date(exp).ok_or_else(|| invalid_claim("exp"))?,
        })
    }

    /// Reads the claims of a token that has already passed every check. Returns `None` if one of them is repeated.
    pub(super) fn of_verified_token(token: &[u8]) -> Option<VerifiedClaims> {
        #[derive(Deserialize)]
        struct Needed {
            sub: Value,
            #[serde(default)]
            nbf: Value,
            exp: Value,
        }

        let payload = URL_SAFE_NO_PAD.decode(str::from_utf8(token).ok()?.split('.').nth(1)?).ok()?;
        let Needed { sub, nbf, exp } = serde_json::from_slice(&payload).ok()?;
        VerifiedClaims::new(&sub, &nbf, &exp).ok()
    }

    /// Returns the buyer if the token is valid at `now`, allowing `leeway` of clock skew.
    pub(super) fn validate_at(self, now: UnixMillis, leeway: Duration) -> Result<BuyerId, JwtError> {
        let leeway = u64::try_from(leeway.as_millis()).unwrap_or(u64::MAX);
        if now.0 >= self.expires_at.0.saturating_add(leeway) {
            return Err(JwtError::Expired(self.expires_at));
        }
        if now.0.saturating_add(leeway) < self.not_before.0 {
            return Err(JwtError::NotYetValid(self.not_before));
        }
        Ok(self.buyer)
    }
}

/// Parses a `NumericDate` (RFC 7519, section 2): seconds since the Unix epoch, possibly fractional.
fn parse_numeric_date(value: &Value) -> Option<UnixMillis> {
    let seconds = value.as_f64().filter(|seconds| *seconds >= 0.0)?;
    // The cast saturates at `u64::MAX`, which effectively means never.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    Some(UnixMillis((seconds * 1_000.0) as u64))
}
