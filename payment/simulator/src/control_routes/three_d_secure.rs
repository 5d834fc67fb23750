//! The payment simulator's 3-D Secure page. A user clicks a button to pass or fail the authentication. A
//! script can send the same POST directly.

use http::Method;
use subtle::ConstantTimeEq;

use crate::api::complete_authentication;
use crate::currency::format_amount;
use crate::form::{DecodedForm, FormFields};
use crate::http_message::{ApiResponse, IncomingRequest, Reply};
use crate::object::{ApiError, Intent, IntentStatus};
use crate::shared_state::SimulatedProvider;

/// Renders the page on `GET`. Completes the authentication on `POST` with `outcome=succeed` or
/// `outcome=fail`.
pub(super) async fn handle(provider: &SimulatedProvider, request: &IncomingRequest, subpath: &str) -> Reply {
    let response = match (respond(provider, request, subpath), provider.ledger.last_entry_number()) {
        (Err(error), _) => ApiResponse::error(&error),
        (Ok(_), entry_number) if provider.ledger.wait_durable(entry_number).await.is_err() => {
            return Reply::ResetConnection;
        }
        (Ok(response), _) => response,
    };
    Reply::Respond(response)
}

fn respond(
    provider: &SimulatedProvider,
    request: &IncomingRequest,
    subpath: &str,
) -> Result<ApiResponse, ApiError> {
    let (account, intent_id) = subpath.split_once('/').ok_or_else(not_found_error)?;
    let account_index =
        provider.accounts.iter().position(|candidate| candidate.id == account).ok_or_else(not_found_error)?;
    let token =
        FormFields::new(DecodedForm::decode(request.query.as_bytes())?.params).take_required_text("token")?;

    let authentication_succeeded = match request.method {
        Method::GET => None,
        Method::POST => {
            let mut fields = FormFields::new(DecodedForm::decode(&request.body)?.params);
            let outcome = fields
                .take_one_of("outcome", &["succeed", "fail"])?
                .ok_or_else(|| fields.missing_error("outcome"))?;
            fields.reject_unknown()?;
            Some(outcome == "succeed")
        }
        _ => {
            return Err(ApiError {
                status: 405,
                ..ApiError::invalid_request("This page accepts only GET and POST.")
            });
        }
    };

    let now = provider.clock.now_ms();
    let context = provider.internal_context(now);
    let mut state = provider.lock_state();
    provider.fire_due_timers(&mut state, now);
    provider.transact(&mut state, account_index, &context, |txn| {
        let intent = txn
            .store
            .intents
            .get(intent_id)
            .filter(|intent| awaits_authentication(intent, &token))
            .cloned()
            .ok_or_else(not_found_error)?;

        let return_url = intent.action.as_ref().and_then(|action| action.return_url.clone());
        Ok(match authentication_succeeded {
            None => ApiResponse::text(200, "text/html; charset=utf-8", challenge_page(&intent)),
            Some(succeeded) => {
                completion_response(&complete_authentication(txn, intent, succeeded), return_url)
            }
        })
    })
}

/// Returns whether the intent is waiting for the authentication that `token` identifies.
fn awaits_authentication(intent: &Intent, token: &str) -> bool {
    let expected = intent.action.as_ref().map(|action| action.token.as_bytes()).unwrap_or_default();
    intent.status == IntentStatus::RequiresAction && bool::from(expected.ct_eq(token.as_bytes()))
}

/// Redirects to the return URL or, without one, renders a completion page.
fn completion_response(intent: &Intent, return_url: Option<String>) -> ApiResponse {
    let Some(url) = return_url else {
        return ApiResponse::text(200, "text/html; charset=utf-8", completion_page(intent));
    };
    let query = form_urlencoded::Serializer::new(String::new())
        .append_pair("payment_intent", &intent.id)
        .append_pair("payment_intent_client_secret", &intent.client_secret())
        .append_pair("source_type", "card")
        .finish();
    let separator = if url.contains('?') { '&' } else { '?' };
    ApiResponse::see_other(&format!("{url}{separator}{query}"))
}

fn not_found_error() -> ApiError {
    ApiError {
        status: 404,
        ..ApiError::invalid_request("This authentication has already completed or does not exist.")
    }
}

fn challenge_page(intent: &Intent) -> String {
    // No escaping is needed: the simulator generates both the amount text and the id.
    let amount = format_amount(intent.amount, &intent.currency);
    let id = &intent.id;
    html_page(&format!(
        "<h1>3D Secure test page</h1><p>Authenticate the payment of {amount} for <code>{id}</code>?</p>\
         <form method=\"post\"><button name=\"outcome\" value=\"succeed\">Complete authentication</button> \
         <button name=\"outcome\" value=\"fail\">Fail authentication</button></form>"
    ))
}

fn completion_page(intent: &Intent) -> String {
    html_page(&format!(
        "<h1>Done</h1><p>The payment status is <code>{}</code>. You can close this window.</p>",
        intent.status.as_str()
    ))
}

fn html_page(body: &str) -> String {
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>3D Secure</title><body>{body}</body></html>\n"
    )
}
