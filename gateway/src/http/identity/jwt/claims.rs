//! Validates the claims of a buyer's JWT. Times here are wall-clock times, not timestamps from the Raft log.

use std::borrow::Cow;
use std::slice;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose;
use engine::{BuyerId, UnixMillis};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use super::claim_rule::ClaimRule;
use super::error::JwtError;
use crate::http::identity::email_address::BuyerAddress;

/// The event of a token that reports a sign-out (OpenID Connect Back-Channel Logout 1.0, section 2.4).
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// What a token needs besides a valid signature.
#[derive(Clone, Debug, Default)]
pub struct ClaimsPolicy {
    /// Accepted `iss` values. Empty accepts any issuer.
    pub issuers: Vec<String>,
    /// Accepted values of `aud` or, in a token without `aud`, of `client_id`. Empty accepts only tokens without `aud`.
    pub audiences: Vec<String>,
    /// Conditions that every token must meet.
    pub rules: Vec<ClaimRule>,
    /// Whether a provider's anonymous accounts may buy. Each has a new `sub`, and so a new purchase limit.
    pub allows_anonymous: bool,
    /// Allowed clock skew between the issuer and this node.
    pub leeway: Duration,
    /// Whether an attempt may get a public refusal before its signature is checked.
    pub defers_signatures: bool,
    /// Whether a verified address is the buyer id, instead of `sub`.
    pub uses_email: bool,
}

impl ClaimsPolicy {
    /// Checks the claims of a token with a valid signature, except its validity period, which every request checks.
    pub(super) fn verify_claims(&self, token: &[u8]) -> Result<VerifiedClaims, JwtError> {
        let payload = decode_payload(token).ok_or(JwtError::Malformed)?;
        let claims: &Claims = &serde_json::from_slice(&payload).map_err(|_| JwtError::MalformedClaims)?;
        let identifying: IdentifyingClaims =
            serde_json::from_slice(&payload).map_err(|_| JwtError::MalformedClaims)?;
        let claim = |name| claims.get(name).unwrap_or(&Value::Null);
        let invalid_claim = |name: &str| JwtError::InvalidClaim(name.to_owned());

        let is_accepted = |name, accepted: &[String]| {
            let values = claim(name).as_array().map_or(slice::from_ref(claim(name)), Vec::as_slice);
            let texts = values.iter().map(Value::as_str).collect::<Option<Vec<_>>>();
            let texts = texts.ok_or_else(|| invalid_claim(name))?;
            Ok::<_, JwtError>(accepted.iter().any(|it| texts.contains(&it.as_str())))
        };
        if !self.issuers.is_empty() && !is_accepted("iss", &self.issuers)? {
            return Err(JwtError::InvalidIssuer);
        }
        if !claim("aud").is_null() && (self.audiences.is_empty() || !is_accepted("aud", &self.audiences)?) {
            return Err(JwtError::InvalidAudience);
        }
        // Amazon Cognito's access tokens name the application in `client_id` and have no `aud`.
        if !self.audiences.is_empty() && claim("aud").is_null() {
            let client = claim("client_id").as_str().ok_or_else(|| invalid_claim("aud"))?;
            if !self.audiences.iter().any(|audience| audience == client) {
                return Err(JwtError::InvalidClientId);
            }
        }

        if claim("events").get(LOGOUT_EVENT).is_some() {
            return Err(JwtError::OtherPurpose);
        }
        if !claim("cnf").is_null() {
            return Err(JwtError::BoundToKey);
        }
        if self.refuses_as_anonymous(claim("is_anonymous"), claim("firebase")["sign_in_provider"].as_str()) {
            return Err(JwtError::Anonymous);
        }
        if let Some(rule) = self.rules.iter().find(|rule| !rule.is_met_by(claims)) {
            return Err(JwtError::UnmetClaimRequirement(rule.name().to_owned()));
        }
        identifying.check(self.uses_email)
    }

    /// Takes the claims with which Supabase and Firebase mark an anonymous account.
    fn refuses_as_anonymous(&self, is_anonymous: &Value, sign_in_provider: Option<&str>) -> bool {
        !self.allows_anonymous && (*is_anonymous == true || sign_in_provider == Some("anonymous"))
    }

    /// Returns the claims of `token` if they would pass after a valid signature. `None` can also mean that they have an
    /// unusual form, so the caller must then verify the token to get its error.
    pub(super) fn read_unsigned(&self, token: &[u8]) -> Option<VerifiedClaims> {
        #[derive(Deserialize)]
        struct Registered<'a> {
            sub: Value,
            #[serde(default)]
            nbf: Value,
            exp: Value,
            #[serde(borrow)]
            iss: Option<Text<'a>>,
            #[serde(default)]
            aud: Value,
            #[serde(borrow)]
            client_id: Option<Text<'a>>,
            cnf: Option<IgnoredAny>,
            events: Option<IgnoredAny>,
            #[serde(default)]
            is_anonymous: Value,
            #[serde(default)]
            email: Value,
            #[serde(default)]
            email_verified: Value,
            #[serde(borrow)]
            firebase: Option<Firebase<'a>>,
        }
        #[derive(Deserialize)]
        struct Firebase<'a> {
            #[serde(borrow)]
            sign_in_provider: Option<Text<'a>>,
        }
        /// serde borrows a `Cow` only if it is a field.
        #[derive(Deserialize)]
        struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

        let payload = decode_payload(token)?;
        // serde would also read a struct from an array.
        let payload = str::from_utf8(&payload).ok().filter(|text| text.trim_start().starts_with('{'))?;
        let Registered {
            sub,
            nbf,
            exp,
            iss,
            aud,
            client_id,
            cnf,
            events,
            is_anonymous,
            email,
            email_verified,
            firebase,
        } = serde_json::from_str(payload).ok()?;
        let provider = firebase.and_then(|it| it.sign_in_provider);
        if cnf.or(events).is_some()
            || self.refuses_as_anonymous(&is_anonymous, provider.as_ref().map(|it| &*it.0))
        {
            return None;
        }

        let is_issuer = |issuer: Text<'_>| self.issuers.iter().any(|it| *it == issuer.0);
        let is_audience = |audience: &str| self.audiences.iter().any(|it| it == audience);
        let has_audience = match &aud {
            Value::Null => {
                self.audiences.is_empty() || client_id.is_some_and(|client| is_audience(&client.0))
            }
            Value::Array(items) => {
                items.iter().all(Value::is_string) && items.iter().filter_map(Value::as_str).any(is_audience)
            }
            single => single.as_str().is_some_and(is_audience),
        };
        let meets_rules = |claims: Claims| self.rules.iter().all(|rule| rule.is_met_by(&claims));

        let is_accepted = (self.issuers.is_empty() || iss.is_some_and(is_issuer))
            && has_audience
            && (self.rules.is_empty() || serde_json::from_str(payload).is_ok_and(meets_rules));
        is_accepted
            .then(|| IdentifyingClaims { sub, nbf, exp, email, email_verified }.check(self.uses_email).ok())?
    }
}

cfg_select! {
    any(target_arch = "x86_64", target_arch = "aarch64") => {
        static PAYLOAD_BASE64: std::sync::LazyLock<base64::engine::Simd> =
            std::sync::LazyLock::new(|| base64::engine::Simd::url_safe(general_purpose::NO_PAD));
    }
    _ => {
        use general_purpose::URL_SAFE_NO_PAD as PAYLOAD_BASE64;
    }
}

/// Returns `None` unless the token has three parts.
fn decode_payload(token: &[u8]) -> Option<Vec<u8>> {
    let mut dots = memchr::memchr_iter(b'.', token);
    let payload = &token[dots.next()? + 1..dots.next()?];
    dots.next().is_none().then(|| PAYLOAD_BASE64.decode(payload).ok())?
}

/// Raw claims, before type checking.
pub(super) type Claims = Map<String, Value>;

/// Buyer and validity period of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct VerifiedClaims {
    pub(super) buyer: BuyerId,
    /// `nbf`, or the Unix epoch if the claim is absent.
    not_before: UnixMillis,
    pub(super) expires_at: UnixMillis,
}

/// The claims that say whose token it is, and when. Decoding fails if one of them is repeated.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct IdentifyingClaims {
    sub: Value,
    nbf: Value,
    exp: Value,
    email: Value,
    email_verified: Value,
}

impl IdentifyingClaims {
    pub(super) fn of_token(token: &[u8]) -> Option<IdentifyingClaims> {
        serde_json::from_slice(&decode_payload(token)?).ok()
    }

    pub(super) fn subject(&self) -> Result<BuyerId, JwtError> {
        let subject = match &self.sub {
            Value::String(text) => BuyerId::new(text),
            // A float could have lost digits, and so name another buyer.
            Value::Number(number) if !number.is_f64() => BuyerId::new(&number.to_string()),
            _ => return Err(JwtError::InvalidClaim("sub".to_owned())),
        };
        subject.map_err(|_| JwtError::InvalidSubject)
    }

    /// Returns the id that a sign-in by email gives the address. Amazon Cognito can send the flag as text.
    pub(super) fn verified_email(&self) -> Option<BuyerId> {
        let is_verified = self.email_verified == true || self.email_verified == "true";
        Some(BuyerAddress::parse(self.email.as_str().filter(|_| is_verified)?)?.buyer.id)
    }

    pub(super) fn check(&self, uses_email: bool) -> Result<VerifiedClaims, JwtError> {
        let time = |name: &str, value| {
            parse_numeric_date(value).ok_or_else(|| JwtError::InvalidClaim(name.to_owned()))
        };
        let expires_at = time("exp", &self.exp)?;
        let mut buyer = self.subject()?;
        if uses_email {
            if buyer.is_erased() || buyer.email_address().is_some() {
                return Err(JwtError::ReservedSubject);
            }
            buyer = self.verified_email().unwrap_or(buyer);
        }

        let not_before = if self.nbf.is_null() { UnixMillis(0) } else { time("nbf", &self.nbf)? };
        Ok(VerifiedClaims { buyer, not_before, expires_at })
    }
}

impl VerifiedClaims {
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
