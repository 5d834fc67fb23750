//! Identifies the caller of a request and checks its permissions.

use std::borrow::Cow;

use api_model::Role;
use axum::http::HeaderMap;
use engine::{BuyerId, SubmitError};

use super::email_address::{BuyerAddress, NamedBuyer};
use super::jwt::{JwtError, JwtVerifier, ReadToken};
use super::sign_in_token::{EmailSignInConfig, SignInTokens};
use super::staff_token::STAFF_TOKEN_PREFIX;
use super::token::{ApiTokens, bearer_token};
use crate::http::header::{Headers, Known};
use crate::http::problem::{ErrorCode, Problem};
use crate::http::time;

const EXPECTED_AUTHORIZATION: &str = "Bearer and one token";

#[derive(Clone, Debug)]
pub(crate) struct Authenticator {
    buyer_auth: BuyerAuth,
    api_tokens: ApiTokens,
    email_sign_in: Option<EmailSignInConfig>,
}

/// Caller authenticated by an API token of any role.
#[derive(Clone, Debug)]
pub(crate) struct ApiTokenCaller {
    pub(crate) role: Role,
    /// Buyer on whose behalf the caller acts, if any.
    pub(crate) buyer: Option<BuyerId>,
}

impl ApiTokenCaller {
    /// Returns the namespace of this caller's idempotency keys: the buyer's id, or else a name for the role.
    pub(crate) fn idempotency_namespace(&self) -> &str {
        self.buyer.as_deref().unwrap_or(self.role.idempotency_namespace())
    }
}

/// What the caller of a read endpoint may see.
#[derive(Clone, Debug)]
pub(crate) struct ReadPermission {
    /// Buyer to whose records the read is restricted; `None` allows all records.
    pub(crate) buyer: Option<BuyerId>,
    /// Whether reservations are rendered for their buyer or for a third party.
    pub(crate) audience: ResponseAudience,
}

/// The caller of a route that reserves or purchases units.
pub(crate) struct AttemptCaller {
    /// Unless `token` is `None` or verified, this is only the buyer whom the token names.
    pub(crate) buyer: Result<BuyerId, Problem>,
    /// The buyer's JWT, if this node defers signatures.
    pub(crate) token: Option<ReadToken>,
}

/// Credentials of a request: a role, a buyer, both or neither.
struct Caller {
    role: Option<Role>,
    buyer: Option<BuyerId>,
}

impl Authenticator {
    pub(crate) fn new(
        buyer_auth: BuyerAuth,
        api_tokens: ApiTokens,
        email_sign_in: Option<EmailSignInConfig>,
    ) -> Authenticator {
        Authenticator { buyer_auth, api_tokens, email_sign_in }
    }

    pub(crate) fn email_sign_in(&self) -> Option<&EmailSignInConfig> {
        self.email_sign_in.as_ref()
    }

    /// Returns whether the verified address in a JWT is the buyer id.
    #[inline(always)]
    pub(crate) fn jwts_use_email(&self) -> bool {
        matches!(&self.buyer_auth, BuyerAuth::Jwt(verifier) if verifier.uses_email())
    }

    /// Returns whether buyers are known by their verified addresses, however they sign in.
    pub(crate) fn has_email_ids(&self) -> bool {
        self.email_sign_in.is_some() || self.jwts_use_email()
    }

    /// Returns whether buyers are known by the opaque ids of an identity provider. A shop that signs its own tokens may
    /// well put addresses in `sub`.
    pub(crate) fn has_provider_ids(&self) -> bool {
        matches!(&self.buyer_auth, BuyerAuth::Jwt(verifier) if verifier.fetches_keys() && !verifier.uses_email())
    }

    /// Returns the buyer that an operator means by `text`. An address may have the prefix `email:`.
    pub(crate) fn named_buyer(&self, text: &str) -> Option<NamedBuyer> {
        let address = self.has_email_ids().then(|| text.strip_prefix(BuyerId::EMAIL_PREFIX).unwrap_or(text));
        match address.and_then(BuyerAddress::parse) {
            Some(address) => Some(address.buyer),
            None => Some(NamedBuyer { id: text.parse().ok()?, former_id: None }),
        }
    }

    /// Returns the `sub` of the request's JWT and the id of its verified address. It does not verify the JWT.
    #[inline]
    pub(crate) fn ids_in_jwt(&self, headers: &impl Headers) -> Option<(BuyerId, Option<BuyerId>)> {
        let BuyerAuth::Jwt(_) = self.buyer_auth else { return None };
        let is_jwt = |token: &&[u8]| {
            !SignInTokens::is_sign_in_token(token) && self.api_tokens.role_of(token).is_none()
        };
        JwtVerifier::ids(unverified_bearer_token(headers).filter(is_jwt)?)
    }

    pub(crate) fn buyer_auth(&self) -> &BuyerAuth {
        &self.buyer_auth
    }

    pub(crate) fn api_tokens(&self) -> &ApiTokens {
        &self.api_tokens
    }

    /// Returns the buyer that a request is for: the caller, or the buyer named in `Buyer-Id` by a caller with
    /// a service token.
    pub(crate) fn authorize_buyer(&self, headers: &impl Headers) -> Result<BuyerId, Problem> {
        let caller = self.authenticate_rejecting_erased_buyer(headers)?;
        match (caller.role, caller.buyer) {
            (None, None) => Err(self.missing_credentials_problem()),
            (Some(role), _) if !self.can_act_as_buyer(role) => Err(role_required_problem(Role::Service)),
            (Some(_), None) => Err(Problem::invalid_field("Buyer-Id", BuyerId::EXPECTED)),
            (_, Some(buyer)) => Ok(buyer),
        }
    }

    /// Like [`Authenticator::authorize_buyer`], but may leave the signature of a JWT to
    /// [`Authenticator::is_signature_valid`].
    #[inline(always)]
    pub(crate) fn identify_for_attempt(&self, headers: &impl Headers) -> AttemptCaller {
        if let BuyerAuth::Jwt(verifier) = &self.buyer_auth
            && verifier.defers_signatures()
            && let Some(caller) = self.read_jwt(verifier, headers)
        {
            return caller;
        }
        AttemptCaller { buyer: self.authorize_buyer(headers), token: None }
    }

    /// Returns `None` unless a valid signature is all that the request could still lack.
    #[inline(never)]
    fn read_jwt(&self, verifier: &JwtVerifier, headers: &impl Headers) -> Option<AttemptCaller> {
        let claimed_buyer = parse_buyer_id_header(headers).ok()?;
        let value = headers.single(Known::Authorization, EXPECTED_AUTHORIZATION).ok()??;
        let text = bearer_token(value.as_bytes()).filter(|text| self.api_tokens.role_of(text).is_none())?;
        let (buyer, token) = verifier.read(text, time::now())?;

        let is_accepted =
            !buyer.is_erased() && claimed_buyer.is_none_or(|claimed_buyer| claimed_buyer == buyer);
        is_accepted.then_some(AttemptCaller { buyer: Ok(buyer), token: Some(token) })
    }

    /// Checks the signature that [`Authenticator::identify_for_attempt`] left out. Fails if the token is invalid for
    /// another reason by now, as when its key has been withdrawn.
    pub(crate) fn is_signature_valid(
        &self,
        headers: &impl Headers,
        token: ReadToken,
    ) -> Result<bool, Problem> {
        let (BuyerAuth::Jwt(verifier), Some(text)) = (&self.buyer_auth, unverified_bearer_token(headers))
        else {
            return Err(Problem::internal());
        };
        match verifier.verify(text, token.read_at) {
            Ok(_) => Ok(true),
            // The other parts have been decoded already, so only the signature can be malformed.
            Err(JwtError::InvalidSignature | JwtError::Malformed) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Authorizes a batch request, in which the caller may act for any buyer. Returns the caller's role, if
    /// any.
    pub(crate) fn authorize_batch(&self, headers: &HeaderMap) -> Result<Option<Role>, Problem> {
        match self.buyer_auth {
            BuyerAuth::Open => Ok(self.authenticate_rejecting_erased_buyer(headers)?.role),
            BuyerAuth::Service | BuyerAuth::Jwt(_) => {
                Ok(Some(self.authorize_role(headers, Role::Service)?.role))
            }
        }
    }

    /// Authorizes a read. A buyer sees only their own records; an API token without `Buyer-Id` sees all
    /// records.
    pub(crate) fn authorize_read(&self, headers: &HeaderMap) -> Result<ReadPermission, Problem> {
        let Caller { role, buyer } = self.authenticate(headers)?;
        if role == Some(Role::Stock) {
            return Err(role_required_problem(Role::Viewer));
        }
        if buyer.as_ref().is_some_and(BuyerId::is_erased) {
            // Erasing a buyer's data replaces their id with one shared placeholder. Operators may
            // filter by that placeholder. A service token may not, because it relays ids from the shop's
            // users, and a user with this id would see every erased buyer's records.
            let is_operator = matches!(role, Some(Role::Viewer | Role::Support | Role::Admin));
            return is_operator
                .then_some(ReadPermission { buyer, audience: ResponseAudience::Observer })
                .ok_or_else(erased_buyer_problem);
        }
        let acts_as_buyer = buyer.is_some() && role.is_none_or(|role| self.can_act_as_buyer(role));
        match (role, acts_as_buyer) {
            (_, true) => Ok(ReadPermission { buyer, audience: ResponseAudience::Buyer }),
            (Some(_), false) => Ok(ReadPermission { buyer, audience: ResponseAudience::Observer }),
            (None, false) => Err(self.missing_credentials_problem()),
        }
    }

    /// Authorizes a change to a reservation. Returns the buyer that must own it, or `None` if the caller is a
    /// service that may change any reservation.
    pub(crate) fn authorize_buyer_or_service(&self, headers: &HeaderMap) -> Result<Option<BuyerId>, Problem> {
        let Caller { role, buyer } = self.authenticate_rejecting_erased_buyer(headers)?;
        match (role, buyer) {
            (None, None) => Err(self.missing_credentials_problem()),
            (Some(Role::Stock | Role::Viewer | Role::Support), None) => {
                Err(role_required_problem(Role::Service))
            }
            (Some(role), Some(_)) if !self.can_act_as_buyer(role) => {
                Err(role_required_problem(Role::Service))
            }
            (_, buyer) => Ok(buyer),
        }
    }

    /// Authorizes reading products and stock. Requires credentials, except with [`BuyerAuth::Open`]. Returns
    /// whether the caller has an API token, and so sees hidden products.
    pub(crate) fn authorize_catalog_read(&self, headers: &HeaderMap) -> Result<bool, Problem> {
        match (&self.buyer_auth, self.authenticate(headers)?) {
            (BuyerAuth::Service | BuyerAuth::Jwt(_), Caller { role: None, buyer: None }) => {
                Err(self.missing_credentials_problem())
            }
            (_, caller) => Ok(caller.role.is_some()),
        }
    }

    /// Authorizes a caller whose role includes `required_role`.
    pub(crate) fn authorize_role(
        &self,
        headers: &HeaderMap,
        required_role: Role,
    ) -> Result<ApiTokenCaller, Problem> {
        // Erased buyers share one placeholder id. Viewer endpoints only read, so they may filter by that id.
        let Caller { role, buyer } = if required_role == Role::Viewer {
            self.authenticate(headers)
        } else {
            self.authenticate_rejecting_erased_buyer(headers)
        }?;
        match (role, &self.buyer_auth) {
            (Some(role), _) if role.includes(required_role) => Ok(ApiTokenCaller { role, buyer }),
            (Some(_), _) => Err(role_required_problem(required_role)),
            (None, BuyerAuth::Jwt(_)) if buyer.is_some() => Err(role_required_problem(required_role)),
            (None, _) => Err(unauthenticated_problem("a token is required")),
        }
    }

    /// Requires any API token of this cluster. Ignores JWTs, because checking a signature is expensive and
    /// the endpoints that call this have no rate limit.
    pub(crate) fn require_api_token(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let role = self.api_tokens.role_from_headers(headers).filter(|role| role.includes(Role::Viewer));
        role.map(|_| ()).ok_or_else(|| unauthenticated_problem("a token with the viewer role is required"))
    }

    /// Returns whether authenticating the request could cost a signature check.
    pub(crate) fn needs_signature_check(&self, headers: &HeaderMap) -> bool {
        let BuyerAuth::Jwt(jwt) = &self.buyer_auth else { return false };
        unverified_bearer_token(headers)
            .is_some_and(|token| !SignInTokens::is_sign_in_token(token) && !jwt.is_cached(token))
    }

    /// Returns whether the request has a JWT whose signature is known to be valid. The JWT may have expired.
    pub(crate) fn has_verified_jwt(&self, headers: &HeaderMap) -> bool {
        let BuyerAuth::Jwt(jwt) = &self.buyer_auth else { return false };
        unverified_bearer_token(headers).is_some_and(|token| jwt.is_cached(token))
    }

    /// Returns whether `role` may act on behalf of a buyer. With [`BuyerAuth::Open`], every role may.
    fn can_act_as_buyer(&self, role: Role) -> bool {
        matches!(self.buyer_auth, BuyerAuth::Open) || role >= Role::Service
    }

    /// Authenticates the caller, and refuses the buyer id `[erased]`. That placeholder owns the records of
    /// all buyers whose data was erased.
    fn authenticate_rejecting_erased_buyer(&self, headers: &impl Headers) -> Result<Caller, Problem> {
        let caller = self.authenticate(headers)?;
        if caller.buyer.as_ref().is_some_and(BuyerId::is_erased) {
            Err(erased_buyer_problem())
        } else {
            Ok(caller)
        }
    }

    fn authenticate(&self, headers: &impl Headers) -> Result<Caller, Problem> {
        // Parse `Buyer-Id` first, so that a malformed header is reported even if the credentials are bad too.
        let claimed_buyer = parse_buyer_id_header(headers)?;
        let Some(value) = headers.single(Known::Authorization, EXPECTED_AUTHORIZATION)? else {
            if let Some(session) = self.api_tokens.session_signer().verify(headers) {
                return Ok(Caller { role: Some(session.token.role), buyer: claimed_buyer });
            }
            // Only `BuyerAuth::Open` trusts a `Buyer-Id` without a token.
            let buyer = claimed_buyer.filter(|_| matches!(self.buyer_auth, BuyerAuth::Open));
            return Ok(Caller { role: None, buyer });
        };
        let token = bearer_token(value.as_bytes()).ok_or_else(|| {
            unauthenticated_problem("the Authorization header must be Bearer followed by a token")
        })?;
        match (self.api_tokens.role_of(token), &self.buyer_auth) {
            (role @ Some(_), _) => Ok(Caller { role, buyer: claimed_buyer }),
            (None, BuyerAuth::Jwt(jwt)) if !token.starts_with(STAFF_TOKEN_PREFIX.as_bytes()) => {
                authenticate_buyer_token(jwt, self.email_sign_in(), token, claimed_buyer)
            }
            (None, _) => {
                self.api_tokens.staff().check_loaded(token)?;
                Err(unauthenticated_problem("unknown token, or it was revoked"))
            }
        }
    }

    /// Returns the error response for a request without credentials. It names the credentials that this
    /// cluster accepts.
    fn missing_credentials_problem(&self) -> Problem {
        unauthenticated_problem(match self.buyer_auth {
            BuyerAuth::Open => "a Buyer-Id header or a token is required",
            BuyerAuth::Service => "a service token is required, with a Buyer-Id header to act for a buyer",
            BuyerAuth::Jwt(_) => {
                "the Authorization header must be Bearer followed by the buyer's JWT or a service token"
            }
        })
    }
}

/// Authenticates a buyer by JWT or by a sign-in's token. A `Buyer-Id` header, if present, must match the subject.
fn authenticate_buyer_token(
    verifier: &JwtVerifier,
    email_sign_in: Option<&EmailSignInConfig>,
    token: &[u8],
    claimed_buyer: Option<BuyerId>,
) -> Result<Caller, Problem> {
    let buyer = match email_sign_in {
        Some(config) if SignInTokens::is_sign_in_token(token) => config.tokens.verify(token, time::now())?,
        _ => verifier.verify(token, time::now())?,
    };
    let is_subject = |id: &BuyerId| JwtVerifier::ids(token).is_some_and(|(subject, _)| subject == *id);
    if claimed_buyer.is_some_and(|claimed_buyer| claimed_buyer != buyer && !is_subject(&claimed_buyer)) {
        let detail =
            "Buyer-Id does not match the JWT's `sub`; acting for another buyer requires a service token";
        return Err(Problem::new(ErrorCode::Forbidden, detail));
    }
    Ok(Caller { role: None, buyer: Some(buyer) })
}

impl From<JwtError> for Problem {
    fn from(error: JwtError) -> Problem {
        match error {
            JwtError::KeysUnavailable => {
                Problem::from(SubmitError::Unavailable).with_detail(JwtError::KEYS_UNAVAILABLE_MESSAGE)
            }
            error => unauthenticated_problem(error.to_string()),
        }
    }
}

/// Returns the request's bearer token, unverified.
pub(crate) fn unverified_bearer_token(headers: &impl Headers) -> Option<&[u8]> {
    bearer_token(headers.find(Known::Authorization).first?.as_bytes())
}

fn parse_buyer_id_header(headers: &impl Headers) -> Result<Option<BuyerId>, Problem> {
    let Some(value) = headers.single(Known::BuyerId, BuyerId::EXPECTED)? else {
        return Ok(None);
    };
    let buyer = value.to_str().ok().and_then(|buyer| BuyerId::new(buyer).ok());
    buyer.map(Some).ok_or_else(|| Problem::invalid_field("Buyer-Id", BuyerId::EXPECTED))
}

/// Validates the `buyer_id` of one request in a batch. The id is trimmed as HTTP trims a header value.
pub(crate) fn parse_buyer_id_field(text: Option<&str>) -> Result<BuyerId, Problem> {
    let buyer = text.and_then(|buyer| BuyerId::new(buyer.trim_matches([' ', '\t'])).ok());
    let buyer = buyer.ok_or_else(|| Problem::invalid_field("buyer_id", BuyerId::EXPECTED))?;
    if buyer.is_erased() { Err(erased_buyer_problem()) } else { Ok(buyer) }
}

fn unauthenticated_problem(detail: impl Into<Cow<'static, str>>) -> Problem {
    Problem::new(ErrorCode::Unauthenticated, detail)
}

fn erased_buyer_problem() -> Problem {
    Problem::new(
        ErrorCode::Forbidden,
        "the buyer id `[erased]` is reserved for erased buyers; use another id",
    )
}

fn role_required_problem(required_role: Role) -> Problem {
    Problem::new(
        ErrorCode::Forbidden,
        format!("a token with the {} role is required", required_role.as_str()),
    )
}

#[derive(Clone, Debug)]
pub enum BuyerAuth {
    /// The `Buyer-Id` header identifies the buyer and is not verified. Intended for local clusters.
    Open,
    /// The `Buyer-Id` header identifies the buyer and needs a service token. Intended for a shop's backend.
    Service,
    /// A JWT signed by the shop's identity provider. Service tokens also work, as in `Service`.
    Jwt(JwtVerifier),
}

/// The kind of caller that a reservation is shown to. Only the buyer sees the data needed to continue paying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseAudience {
    /// The buyer, or a shop acting for the buyer.
    Buyer,
    /// An operator or service that is not acting for the buyer.
    Observer,
}

impl ResponseAudience {
    /// Returns `Buyer` if the caller acts for a buyer, and `Observer` otherwise.
    pub(crate) fn for_buyer(buyer: Option<&BuyerId>) -> ResponseAudience {
        if buyer.is_some() { ResponseAudience::Buyer } else { ResponseAudience::Observer }
    }
}
