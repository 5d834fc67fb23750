//! JWT verification errors.

use api_model::format_rfc3339;
use engine::{BuyerId, UnixMillis};

/// Reason for rejecting a JWT. The message is returned to the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// The token is not a JWT, or its algorithm is unknown (such as `none`).
    #[error(
        "the token is neither an API token of this cluster nor a JWT signed with HS256, RS256, PS256, \
         ES256, EdDSA or Ed25519"
    )]
    Malformed,
    #[error("no key is configured for the JWT's `alg`")]
    NoKeyForAlgorithm,
    #[error("the JWT's `kid` matches no configured key for its `alg`; a new key takes a few seconds to load")]
    UnknownKey,
    /// The token's key is unknown, but it may be valid. This node's latest fetch of keys from the identity
    /// provider has not succeeded, so its keys may be outdated.
    #[error("{}", JwtError::KEYS_UNAVAILABLE_MESSAGE)]
    KeysUnavailable,
    #[error("the JWT's signature is invalid")]
    InvalidSignature,
    #[error("the JWT's claims do not conform to RFC 7519")]
    MalformedClaims,
    /// A claim is missing or has the wrong type.
    #[error("the JWT's `{0}` claim is missing or malformed")]
    InvalidClaim(String),
    #[error("the JWT's `sub` is the buyer id and must be {}", BuyerId::EXPECTED)]
    InvalidSubject,
    #[error(
        "the JWT's `sub` cannot be `[erased]` or start with `email:`, which is reserved for verified addresses"
    )]
    ReservedSubject,
    #[error("the JWT's `iss` is not an accepted issuer")]
    InvalidIssuer,
    #[error("the JWT's `aud` is not an accepted audience")]
    InvalidAudience,
    #[error("the JWT has no `aud`, and its `client_id` is not an accepted audience")]
    InvalidClientId,
    #[error(
        "the JWT declares another purpose than access, such as a logout; send an access token or an ID token"
    )]
    OtherPurpose,
    #[error("the JWT is bound to a key (`cnf`), which flashsale cannot check; send a bearer token")]
    BoundToKey,
    #[error("the JWT belongs to an anonymous account; sign in to buy")]
    Anonymous,
    #[error("the JWT's `{0}` claim does not meet this shop's requirements")]
    UnmetClaimRequirement(String),
    #[error("the JWT expired at {}; get a new one", format_rfc3339(*.0))]
    Expired(UnixMillis),
    #[error("the JWT is not valid before {} (`nbf`)", format_rfc3339(*.0))]
    NotYetValid(UnixMillis),
}

impl JwtError {
    pub(crate) const KEYS_UNAVAILABLE_MESSAGE: &str =
        "this node cannot get the JWT's key from the identity provider; the request had no effect";
}
