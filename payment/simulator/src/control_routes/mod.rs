//! The simulator's control routes, which are not part of the Stripe API. They serve the 3-D Secure page, list
//! an account's stored objects (`audit`), read and advance the simulated clock, and count injected faults.
//! They also open disputes and reviews and roll webhook secrets, which in reality needs a bank or Stripe's dashboard.

mod admin;
mod audit;
mod fraud;
mod three_d_secure;

use http::Method;
use serde_json::{Value, json};

use crate::account::{ApiKeyKind, authenticate};
use crate::form::{DecodedForm, FormFields};
use crate::http_message::{ApiResponse, IncomingRequest, Reply};
use crate::object::ApiError;
use crate::shared_state::SimulatedProvider;

/// Handles a control request. Returns `None` if the path is not a control route.
pub(crate) async fn handle(provider: &SimulatedProvider, request: &IncomingRequest) -> Option<Reply> {
    if let Some(subpath) = request.path.strip_prefix("/redirect/authenticate/") {
        return Some(three_d_secure::handle(provider, request, subpath).await);
    }
    let subpath = request.path.strip_prefix("/_simulator/")?;
    if subpath == "health" && request.method == Method::GET {
        return Some(Reply::Respond(ApiResponse::json(200, &json!({ "ok": true }))));
    }
    Some(match dispatch(provider, request, subpath) {
        // Respond only once everything that the response reflects is durable.
        Ok(_) if provider.ledger.wait_durable(provider.ledger.last_entry_number()).await.is_err() => {
            Reply::ResetConnection
        }
        Ok(value) => Reply::Respond(ApiResponse::json(200, &value)),
        Err(error) => Reply::Respond(ApiResponse::error(&error)),
    })
}

fn dispatch(
    provider: &SimulatedProvider,
    request: &IncomingRequest,
    subpath: &str,
) -> Result<Value, ApiError> {
    let caller = authenticate(&provider.accounts, &request.headers)?;
    if caller.key_kind != ApiKeyKind::Secret {
        let message = "This endpoint requires a secret API key.".to_owned();
        return Err(ApiError { message, ..ApiError::secret_key_required() });
    }
    let encoded_params =
        if request.method == Method::POST { &request.body[..] } else { request.query.as_bytes() };
    let fields = FormFields::new(DecodedForm::decode(encoded_params)?.params);
    let segments: Vec<&str> = subpath.split('/').collect();
    let account_index = caller.account_index;
    match (request.method.as_str(), segments.as_slice()) {
        ("GET", ["audit"]) => audit::get_payment_totals(provider, account_index, fields),
        ("GET", ["audit", "intents"]) => audit::list_intents(provider, account_index, fields),
        ("GET", ["audit", "keys"]) => audit::list_idempotency_keys(provider, account_index, fields),
        ("GET", ["faults"]) => admin::fault_counts(provider, fields),
        ("POST", ["faults"]) => admin::set_faults(provider, fields),
        ("POST", ["late_requests", "execute"]) => {
            admin::execute_late_requests(provider, account_index, fields)
        }
        ("GET", ["clock"]) => admin::get_clock(provider, fields),
        ("POST", ["clock", "advance"]) => admin::advance_clock(provider, fields),
        ("POST", ["webhook_endpoints", id, "roll"]) => {
            admin::rotate_webhook_secret(provider, account_index, id, fields)
        }
        ("POST", ["payment_intents", id, "dispute"]) => {
            fraud::open_dispute(provider, account_index, id, fields)
        }
        ("POST", ["payment_intents", id, "review"]) => {
            fraud::open_review(provider, account_index, id, fields)
        }
        ("POST", ["payment_intents", id, "review", "close"]) => {
            fraud::close_review(provider, account_index, id, fields)
        }
        ("POST", ["payment_intents", id, "early_fraud_warning"]) => {
            fraud::issue_warning(provider, account_index, id, fields)
        }
        _ => Err(ApiError { status: 404, ..ApiError::invalid_request("Unknown simulator endpoint.") }),
    }
}
