//! Authenticates, routes, rate-limits and parses a request to the Stripe simulator. A request that fails here
//! is never executed.

use http::Method;
use tokio::time::Instant;

use crate::account::{Account, ApiKeyKind, Caller, authenticate};
use crate::api::{self, Operation, Route};
use crate::api_version::ApiVersion;
use crate::faults::ApiCallKind;
use crate::form::{DecodedForm, FormFields};
use crate::http_message::IncomingRequest;
use crate::idempotency::KEY_LENGTH_MAX;
use crate::object::ApiError;
use crate::shared_state::SimulatedProvider;
use crate::store::LateRequest;

/// An authenticated request with valid parameters.
pub(super) struct ParsedRequest {
    pub(super) caller: Caller,
    pub(super) route: &'static Route,
    pub(super) operation: Operation,
    /// The idempotency key. Only POST requests have one.
    pub(super) idempotency_key: Option<String>,
    /// Digest of the request's parameters, to detect the reuse of an idempotency key for a different request.
    pub(super) params_digest: String,
    /// What a fault needs to execute a POST request later.
    pub(super) late_request: Option<LateRequest>,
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
        ApiKeyKind::Restricted(permissions) => {
            permissions.check_request(&request.method, &request.path)?;
            route.parse
        }
        ApiKeyKind::Publishable => route.publishable_key_parser.ok_or_else(ApiError::secret_key_required)?,
    };
    provider.lock_state().rate_limiter.admit(caller.account_index, route.method_and_path, Instant::now())?;

    let idempotency_key = read_idempotency_key(request)?;
    // Stripe's own examples capture and cancel with a POST that has neither a body nor `Content-Type`.
    let is_bare_action = request.body.is_empty() && !object_id.is_empty();
    let form = decode_form(request, !is_bare_action)?;
    if let ApiKeyKind::Restricted(permissions) = caller.key_kind {
        permissions.check_expansions(&form.params)?;
    }
    if let Some(account) = provider.accounts.get(caller.account_index) {
        check_activated(account, route)?;
    }

    let operation = parse_operation(object_id.to_owned(), FormFields::with_version(version, form.params))?;
    let late_request = (request.method == Method::POST).then(|| LateRequest {
        path: request.path.clone(),
        body: String::from_utf8_lossy(&request.body).into_owned(),
        api_version: version.name().to_owned(),
    });
    Ok(ParsedRequest { caller, route, operation, idempotency_key, params_digest: form.digest, late_request })
}

fn check_activated(account: &Account, route: &Route) -> Result<(), ApiError> {
    let is_charge = matches!(route.call_kind, ApiCallKind::Create | ApiCallKind::Confirm);
    if is_charge && account.is_live() && !account.is_activated {
        let error = ApiError::invalid_request("Your account cannot currently make live charges.");
        return Err(error.with_code("testmode_charges_only"));
    }
    Ok(())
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

fn decode_form(request: &IncomingRequest, needs_content_type: bool) -> Result<DecodedForm, ApiError> {
    if request.method != Method::POST {
        return DecodedForm::decode(request.query.as_bytes());
    }
    if !request.has_form_body(needs_content_type) {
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
