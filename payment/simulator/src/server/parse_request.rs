//! Authenticates, routes, rate-limits and parses a request to the Stripe simulator. A request that fails here
//! is never executed.

use http::Method;
use tokio::time::Instant;

use crate::account::{ApiKeyKind, Caller, authenticate};
use crate::api::{self, Operation, Route};
use crate::api_version::ApiVersion;
use crate::form::{DecodedForm, FormFields};
use crate::http_message::IncomingRequest;
use crate::idempotency::KEY_LENGTH_MAX;
use crate::object::ApiError;
use crate::shared_state::SimulatedProvider;

/// An authenticated request with valid parameters.
pub(super) struct ParsedRequest {
    pub(super) caller: Caller,
    pub(super) route: &'static Route,
    pub(super) operation: Operation,
    /// The idempotency key. Only POST requests have one.
    pub(super) idempotency_key: Option<String>,
    /// Digest of the request's parameters, to detect the reuse of an idempotency key for a different request.
    pub(super) params_digest: String,
}

/// Parses a request, running the checks in the same order as Stripe.
pub(super) fn parse_request(
    provider: &SimulatedProvider,
    request: &IncomingRequest,
    version: ApiVersion,
) -> Result<ParsedRequest, ApiError> {
    let caller = authenticate(&provider.accounts, &request.headers)?;
    let (route, object_id) = api::find_route(&request.method, &request.path)?;
    let parse_operation = match caller.key_kind {
        ApiKeyKind::Secret => route.parse,
        ApiKeyKind::Publishable => route.publishable_key_parser.ok_or_else(ApiError::secret_key_required)?,
    };
    provider.lock_state().rate_limiter.admit(caller.account_index, route.method_and_path, Instant::now())?;
    let idempotency_key = read_idempotency_key(request)?;
    let form = decode_form(request)?;
    let operation = parse_operation(object_id.to_owned(), FormFields::with_version(version, form.params))?;
    Ok(ParsedRequest { caller, route, operation, idempotency_key, params_digest: form.digest })
}

/// Returns the API version in the `Stripe-Version` header, or the default version if the header is absent.
pub(super) fn requested_version(request: &IncomingRequest) -> Result<ApiVersion, ApiError> {
    match request.headers.get("stripe-version").map(|name| String::from_utf8_lossy(name.as_bytes())) {
        Some(name) => ApiVersion::parse(&name),
        None => Ok(ApiVersion::default()),
    }
}

/// Returns the idempotency key of a POST request. Other methods are already idempotent and ignore the header.
fn read_idempotency_key(request: &IncomingRequest) -> Result<Option<String>, ApiError> {
    if request.method != Method::POST {
        return Ok(None);
    }
    match request.headers.get("idempotency-key").map(|value| value.to_str()) {
        None | Some(Ok("")) => Ok(None),
        Some(Ok(key)) if key.len() <= KEY_LENGTH_MAX => Ok(Some(key.to_owned())),
        Some(_) => Err(ApiError::invalid_request(format!(
            "The Idempotency-Key header takes at most {KEY_LENGTH_MAX} visible ASCII characters."
        ))),
    }
}

fn decode_form(request: &IncomingRequest) -> Result<DecodedForm, ApiError> {
    if request.method != Method::POST {
        return DecodedForm::decode(request.query.as_bytes());
    }
    if !request.has_form_body() {
        return Err(ApiError::invalid_request(
            "Invalid request (check that your POST content type is application/x-www-form-urlencoded). If you have \
             any questions, we can help at https://support.stripe.com/.",
        ));
    }
    if !request.query.is_empty() {
        return Err(ApiError::invalid_request(
            "POST parameters must be sent in the body, not in the query string.",
        ));
    }
    DecodedForm::decode(&request.body)
}
