//! Authenticates, routes, rate-limits and parses a request. A request that fails here is never executed.

use http::Method;
use tokio::time::Instant;

use super::asked::Asked;
use crate::account::{Caller, Grant, authenticate};
use crate::api::{self, Operation, Route};
use crate::form::{Fields, Form};
use crate::idempotency::LENGTH_MAX;
use crate::object::error::ApiError;
use crate::provider::Provider;
use crate::version::Version;

/// An authenticated request with valid parameters.
pub(super) struct Call {
    pub(super) caller: Caller,
    pub(super) route: &'static Route,
    pub(super) operation: Box<dyn Operation>,
    /// The idempotency key. Only POST requests have one.
    pub(super) key: Option<String>,
    /// Digest of the parameters.
    pub(super) digest: String,
}

/// Parses a request, running the checks in the same order as Stripe.
pub(super) fn understand(provider: &Provider, asked: &Asked, version: Version) -> Result<Call, ApiError> {
    let caller = authenticate(&provider.accounts, &asked.headers)?;
    let (route, id) = api::find(&asked.method, &asked.path)?;
    let parse = match caller.grant {
        Grant::Secret => route.parse,
        Grant::Publishable => route.publishable.ok_or_else(ApiError::secret_key_required)?,
    };
    provider.lock().limits.admit(caller.account, route.name, Instant::now())?;
    let key = idempotency_key(asked)?;
    let form = decode(asked)?;
    let operation = parse(id, Fields::of(version, form.root))?;
    Ok(Call { caller, route, operation, key, digest: form.digest })
}

/// Returns the version in the `Stripe-Version` header, or the account's default.
pub(super) fn version(asked: &Asked) -> Result<Version, ApiError> {
    match asked.headers.get("stripe-version").map(|name| String::from_utf8_lossy(name.as_bytes())) {
        Some(name) => Version::read(&name),
        None => Ok(Version::default()),
    }
}

/// Returns the idempotency key of a POST request. Other methods are already idempotent and ignore the header.
fn idempotency_key(asked: &Asked) -> Result<Option<String>, ApiError> {
    if asked.method != Method::POST {
        return Ok(None);
    }
    match asked.headers.get("idempotency-key").map(|value| value.to_str()) {
        None | Some(Ok("")) => Ok(None),
        Some(Ok(key)) if key.len() <= LENGTH_MAX => Ok(Some(key.to_owned())),
        Some(_) => Err(ApiError::invalid(format!(
            "The Idempotency-Key header takes at most {LENGTH_MAX} visible ASCII characters."
        ))),
    }
}

fn decode(asked: &Asked) -> Result<Form, ApiError> {
    if asked.method != Method::POST {
        return Form::decode(asked.query.as_bytes());
    }
    if !asked.is_form() {
        return Err(ApiError::invalid(
            "Invalid request (check that your POST content type is application/x-www-form-urlencoded). If you have \
             any questions, we can help at https://support.stripe.com/.",
        ));
    }
    if !asked.query.is_empty() {
        return Err(ApiError::invalid("POST parameters must be sent in the body, not in the query string."));
    }
    Form::decode(&asked.body)
}
