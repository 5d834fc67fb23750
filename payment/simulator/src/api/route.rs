//! The route table of the simulated Stripe API.

use http::Method;

use super::operation::{Operation, TargetIntent};
use super::{
    charges, confirmation_tokens, customers, disputes, events, intents, payment_methods, radar, refunds,
    webhook_endpoints,
};
use crate::api_version::ApiVersion;
use crate::faults::ApiCallKind;
use crate::form::{DecodedForm, FormFields};
use crate::object::{ApiError, ErrorType};
use crate::store::{Change, LateRequest, Transaction};

/// Parses the id in the path and the request parameters into an operation.
type ParseFn = fn(String, FormFields) -> Result<Operation, ApiError>;

pub(crate) struct Route {
    /// Method and path pattern, where `{id}` matches any id. It is also the key of the per-endpoint rate
    /// limit.
    pub(crate) method_and_path: &'static str,
    /// The kind of call. A fault-injection script selects the requests to disrupt by their kind.
    pub(crate) call_kind: ApiCallKind,
    pub(crate) parse: ParseFn,
    /// The parser for requests with a publishable key, if the route allows them.
    pub(crate) publishable_key_parser: Option<ParseFn>,
}

const fn route(method_and_path: &'static str, call_kind: ApiCallKind, parse: ParseFn) -> Route {
    Route { method_and_path, call_kind, parse, publishable_key_parser: None }
}

impl Route {
    const fn with_publishable_key_parser(self, parse: ParseFn) -> Route {
        Route { publishable_key_parser: Some(parse), ..self }
    }
}

#[rustfmt::skip]
const ROUTES: &[Route] = &[
    route("POST /v1/payment_intents", ApiCallKind::Create, intents::create),
    route("GET /v1/payment_intents", ApiCallKind::List, intents::list),
    route("GET /v1/payment_intents/{id}", ApiCallKind::Retrieve, intents::retrieve).with_publishable_key_parser(intents::retrieve_with_publishable_key),
    route("POST /v1/payment_intents/{id}", ApiCallKind::Update, intents::update),
    route("POST /v1/payment_intents/{id}/confirm", ApiCallKind::Confirm, intents::parse_confirm_request),
    route("POST /v1/payment_intents/{id}/capture", ApiCallKind::Capture, intents::capture),
    route("POST /v1/payment_intents/{id}/cancel", ApiCallKind::Cancel, intents::cancel),
    route("POST /v1/refunds", ApiCallKind::Refund, refunds::create),
    route("GET /v1/refunds", ApiCallKind::ListRefunds, refunds::list),
    route("GET /v1/refunds/{id}", ApiCallKind::RetrieveRefund, refunds::retrieve),
    route("POST /v1/refunds/{id}", ApiCallKind::Other, refunds::update),
    route("GET /v1/charges", ApiCallKind::Other, charges::list),
    route("GET /v1/charges/{id}", ApiCallKind::Other, charges::retrieve),
    route("GET /v1/disputes", ApiCallKind::Other, disputes::list),
    route("GET /v1/disputes/{id}", ApiCallKind::Other, disputes::retrieve),
    route("POST /v1/disputes/{id}", ApiCallKind::Other, disputes::update),
    route("POST /v1/disputes/{id}/close", ApiCallKind::Other, disputes::close),
    route("GET /v1/reviews", ApiCallKind::Other, radar::list_reviews),
    route("GET /v1/reviews/{id}", ApiCallKind::Other, radar::retrieve_review),
    route("GET /v1/radar/early_fraud_warnings", ApiCallKind::Other, radar::list_warnings),
    route("GET /v1/account", ApiCallKind::Other, retrieve_account),
    route("GET /v1/events", ApiCallKind::Other, events::list),
    route("GET /v1/events/{id}", ApiCallKind::Other, events::retrieve),
    route("POST /v1/webhook_endpoints", ApiCallKind::Other, webhook_endpoints::create),
    route("GET /v1/webhook_endpoints", ApiCallKind::Other, webhook_endpoints::list),
    route("GET /v1/webhook_endpoints/{id}", ApiCallKind::Other, webhook_endpoints::retrieve),
    route("POST /v1/webhook_endpoints/{id}", ApiCallKind::Other, webhook_endpoints::update),
    route("DELETE /v1/webhook_endpoints/{id}", ApiCallKind::Other, webhook_endpoints::delete),
    route("POST /v1/payment_methods", ApiCallKind::Other, payment_methods::create).with_publishable_key_parser(payment_methods::create),
    route("GET /v1/payment_methods/{id}", ApiCallKind::Other, payment_methods::retrieve),
    route("POST /v1/payment_methods/{id}/attach", ApiCallKind::Other, payment_methods::attach),
    route("POST /v1/customers", ApiCallKind::Other, customers::create),
    route("GET /v1/customers/{id}", ApiCallKind::Other, customers::retrieve),
    route("POST /v1/test_helpers/confirmation_tokens", ApiCallKind::Other, confirmation_tokens::create),
    route("GET /v1/confirmation_tokens/{id}", ApiCallKind::Other, confirmation_tokens::retrieve),
];

/// Returns the route of a request and the id in its path, which is empty if the route has none.
pub(crate) fn find_route<'p>(method: &Method, path: &'p str) -> Result<(&'static Route, &'p str), ApiError> {
    let matched = ROUTES.iter().find_map(|route| {
        let (route_method, pattern) = route.method_and_path.split_once(' ')?;
        (route_method == method.as_str()).then(|| match_path(pattern, path))?.map(|id| (route, id))
    });
    matched.ok_or_else(|| {
        ApiError::new(
            404,
            ErrorType::InvalidRequest,
            format!(
                "Unrecognized request URL ({method}: {path}). Please see https://stripe.com/docs or we can help at \
                 https://support.stripe.com/."
            ),
        )
    })
}

fn retrieve_account(_: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, |txn| Ok(txn.renderer().account())))
}

/// Executes a write that was answered with a 500, unless that has happened already.
pub(crate) fn execute_late_request(txn: &mut Transaction<'_>, serial: u64) {
    let Some(request) = txn.store.late_requests.get(&serial).cloned() else { return };
    txn.put(Change::LateExecuted(serial));

    // The write can fail like any other, for example if nothing is left to refund. Its client never learns the result.
    if let Err(error) = parse_late_request(&request).and_then(|operation| (operation.execute)(txn)) {
        tracing::info!(path = request.path, error = error.message, "a late request failed");
    }
}

fn parse_late_request(request: &LateRequest) -> Result<Operation, ApiError> {
    let (route, id) = find_route(&Method::POST, &request.path)?;
    let params = DecodedForm::decode(request.body.as_bytes())?.params;
    (route.parse)(id.to_owned(), FormFields::with_version(ApiVersion::parse(&request.api_version)?, params))
}

/// Matches `path` against `pattern` and returns the id, which is empty if the pattern has none.
fn match_path<'p>(pattern: &str, path: &'p str) -> Option<&'p str> {
    let mut expected = pattern.split('/');
    let mut actual = path.split('/');
    let mut id = "";
    loop {
        match (expected.next(), actual.next()) {
            (None, None) => return Some(id),
            (Some("{id}"), Some(segment)) if !segment.is_empty() => id = segment,
            (Some(expected), Some(actual)) if expected == actual => {}
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_routes_by_method_and_path() {
        let match_route = |method: Method, path: &str| {
            find_route(&method, path).map(|(route, id)| (route.method_and_path, id.to_owned())).ok()
        };
        assert_eq!(
            match_route(Method::POST, "/v1/payment_intents/pi_1/confirm"),
            Some(("POST /v1/payment_intents/{id}/confirm", "pi_1".to_owned()))
        );
        assert_eq!(match_route(Method::GET, "/v1/refunds"), Some(("GET /v1/refunds", String::new())));
        for (method, path) in [
            (Method::PUT, "/v1/refunds"),
            (Method::GET, "/v1/refunds/"),
            (Method::GET, "/v1/customers"),
            (Method::GET, "/v1/refunds/re_1/more"),
        ] {
            assert_eq!(match_route(method, path), None, "{path}");
        }
    }
}
