//! Identifies the caller of a request and checks its permissions.

use std::borrow::Cow;

use axum::http::{HeaderMap, HeaderName, header};
use engine::BuyerId;

use super::jwt::Jwt;
use super::role::Role;
use super::token::Tokens;
use crate::config::Buyers;
use crate::header::single;
use crate::problem::{Code, Problem};
use crate::time;
use crate::view::Audience;

const BUYER_ID: HeaderName = HeaderName::from_static("buyer-id");

/// Authenticates requests from their headers.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    buyers: Buyers,
    tokens: Tokens,
}

/// Caller authenticated by an API token.
#[derive(Clone, Debug)]
pub(crate) struct Operator {
    pub(crate) role: Role,
    /// Buyer on whose behalf the caller acts, if any.
    pub(crate) buyer: Option<BuyerId>,
}

impl Operator {
    /// Returns the principal that scopes this caller's idempotency keys.
    pub(crate) fn principal(&self) -> &str {
        self.buyer.as_deref().unwrap_or(self.role.principal())
    }
}

/// Caller of a read endpoint.
#[derive(Clone, Debug)]
pub(crate) struct Reader {
    /// Buyer to whose records the read is restricted; `None` allows all records.
    pub(crate) buyer: Option<BuyerId>,
    /// Whether the caller gets the buyer's own view or a third party's.
    pub(crate) audience: Audience,
}

/// Credentials of a request: a role, a buyer, both or neither.
struct Caller {
    role: Option<Role>,
    buyer: Option<BuyerId>,
}

impl Identity {
    pub(crate) fn new(buyers: Buyers, tokens: Tokens) -> Identity {
        Identity { buyers, tokens }
    }

    pub(crate) fn buyers(&self) -> &Buyers {
        &self.buyers
    }

    /// Returns the buyer of an attempt: the caller, or the buyer that a service acts for.
    pub(crate) fn buyer(&self, headers: &HeaderMap) -> Result<BuyerId, Problem> {
        let caller = self.caller(headers)?;
        match (caller.role, caller.buyer) {
            (None, None) => Err(self.nobody()),
            (Some(role), _) if !self.may_be_a_buyer(role) => Err(forbidden(Role::Service)),
            (Some(_), None) => Err(Problem::field("Buyer-Id", BuyerId::TAKES)),
            (_, Some(buyer)) => Ok(buyer),
        }
    }

    /// Authorizes a read. A buyer sees only their own records; a token without `Buyer-Id` sees all records.
    pub(crate) fn reader(&self, headers: &HeaderMap) -> Result<Reader, Problem> {
        let Caller { role, buyer } = self.caller(headers)?;
        let is_buyer = buyer.is_some() && role.is_none_or(|role| self.may_be_a_buyer(role));
        match (role, is_buyer) {
            (_, true) => Ok(Reader { buyer, audience: Audience::Buyer }),
            (Some(_), false) => Ok(Reader { buyer, audience: Audience::Others }),
            (None, false) => Err(self.nobody()),
        }
    }

    /// Authorizes releasing a hold. Returns the buyer that must own it, or `None` if a service may release
    /// any hold.
    pub(crate) fn holder(&self, headers: &HeaderMap) -> Result<Option<BuyerId>, Problem> {
        let Caller { role, buyer } = self.caller(headers)?;
        match (role, buyer) {
            (None, None) => Err(self.nobody()),
            (Some(Role::Viewer), None) => Err(forbidden(Role::Service)),
            (Some(role), Some(_)) if !self.may_be_a_buyer(role) => Err(forbidden(Role::Service)),
            (_, buyer) => Ok(buyer),
        }
    }

    /// Authorizes reading the catalog. This requires credentials unless buyers are `open`.
    pub(crate) fn visitor(&self, headers: &HeaderMap) -> Result<(), Problem> {
        match (&self.buyers, self.caller(headers)?) {
            (Buyers::Service | Buyers::Jwt(_), Caller { role: None, buyer: None }) => Err(self.nobody()),
            _ => Ok(()),
        }
    }

    /// Authorizes a caller whose role is at least `required`.
    pub(crate) fn operator(&self, headers: &HeaderMap, needed: Role) -> Result<Operator, Problem> {
        let Caller { role, buyer } = self.caller(headers)?;
        match (role, &self.buyers) {
            (Some(role), _) if role >= needed => Ok(Operator { role, buyer }),
            (Some(_), _) => Err(forbidden(needed)),
            (None, Buyers::Jwt(_)) if buyer.is_some() => Err(forbidden(needed)),
            (None, _) => Err(unauthenticated("a token is required")),
        }
    }

    /// Requires any API token of this cluster. Ignores JWTs: this guards endpoints without rate limits, where
    /// even rejecting a JWT would cost a signature check.
    pub(crate) fn viewer(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let role = self.tokens.role_in(headers);
        role.map(|_| ()).ok_or_else(|| unauthenticated("a token with the viewer role is required"))
    }

    /// Returns whether `role` may act on behalf of a buyer. With `open` buyers, every role may.
    fn may_be_a_buyer(&self, role: Role) -> bool {
        matches!(self.buyers, Buyers::Open) || role >= Role::Service
    }

    fn caller(&self, headers: &HeaderMap) -> Result<Caller, Problem> {
        // Parse `Buyer-Id` first: a malformed header takes precedence over bad credentials.
        let said = buyer_id(headers)?;
        let Some(value) = single(headers, &header::AUTHORIZATION, "Bearer and one token")? else {
            // An unauthenticated `Buyer-Id` counts only with `open` buyers.
            let buyer = said.filter(|_| matches!(self.buyers, Buyers::Open));
            return Ok(Caller { role: None, buyer });
        };
        let token = bearer(value.as_bytes())
            .ok_or_else(|| unauthenticated("the Authorization header must be Bearer followed by a token"))?;
        match (self.tokens.role_of(token), &self.buyers) {
            (role @ Some(_), _) => Ok(Caller { role, buyer: said }),
            (None, Buyers::Jwt(jwt)) => of_jwt(jwt, token, said),
            (None, _) => Err(unauthenticated("unknown token")),
        }
    }

    /// Returns the problem for a request without credentials, naming those that this cluster accepts.
    fn nobody(&self) -> Problem {
        unauthenticated(match self.buyers {
            Buyers::Open => "a Buyer-Id header or a token is required",
            Buyers::Service => "a service token is required, with a Buyer-Id header to act for a buyer",
            Buyers::Jwt(_) => {
                "the Authorization header must be Bearer followed by the buyer's JWT or a service token"
            }
        })
    }
}

/// Authenticates a buyer by JWT. A `Buyer-Id` header, if present, must match the subject.
fn of_jwt(jwt: &Jwt, token: &[u8], said: Option<BuyerId>) -> Result<Caller, Problem> {
    let buyer = jwt.buyer(token, time::now()).map_err(|refusal| unauthenticated(refusal.to_string()))?;
    if said.is_some_and(|said| said != buyer) {
        let detail =
            "Buyer-Id does not match the JWT's `sub`; acting for another buyer requires a service token";
        return Err(Problem::new(Code::Forbidden, detail));
    }
    Ok(Caller { role: None, buyer: Some(buyer) })
}

fn buyer_id(headers: &HeaderMap) -> Result<Option<BuyerId>, Problem> {
    let Some(value) = single(headers, &BUYER_ID, BuyerId::TAKES)? else { return Ok(None) };
    let text = value.to_str().ok().and_then(|text| BuyerId::new(text).ok());
    text.map(Some).ok_or_else(|| Problem::field("Buyer-Id", BuyerId::TAKES))
}

/// Extracts the bearer token from an `Authorization` header value.
pub(crate) fn bearer(authorization: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = authorization.split_at_checked(7)?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| token.trim_ascii())
}

fn unauthenticated(detail: impl Into<Cow<'static, str>>) -> Problem {
    Problem::new(Code::Unauthenticated, detail)
}

fn forbidden(needed: Role) -> Problem {
    Problem::new(Code::Forbidden, format!("a token with the {} role is required", needed.as_str()))
}
