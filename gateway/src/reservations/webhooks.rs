//! Incoming webhooks from the payment provider.

use std::time::Duration;

use api_model::schemas;
use axum::http::{HeaderName, StatusCode};
use utoipa::openapi::{Object, Response, Type};

use super::payments;
use crate::backend_api::{ProviderWebhookError, ProviderWebhookOutcome, SubmitError};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{parameters, post};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::header::single_header_value;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) const PROVIDER_WEBHOOK_PATH: &str = "/v1/webhooks/stripe";
/// Maximum size of a webhook's body. It is larger than the usual body limit, because an event embeds a whole
/// object with up to 25 KB of metadata. An event rejected for its size would be lost.
const EVENT_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of concurrent webhook requests, which bounds their bodies to 256 MiB in total.
pub(crate) const CONCURRENT_WEBHOOKS_MAX: usize = 1_024;
/// Timeout for reading the body. It is short so that a forged request cannot hold a concurrency permit for
/// long. The signature cannot be checked until the whole body has arrived.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
const SIGNATURE_HEADER: HeaderName = HeaderName::from_static("stripe-signature");
const EXPECTED_SIGNATURE_FORMAT: &str = "the provider's signature of the body, in the form t=…,v1=…";

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post(PROVIDER_WEBHOOK_PATH, "receive_stripe_event", "Receive a Stripe webhook event")
        .description(
            "Called by the payment provider. The event can have up to 256 KiB. A 200 means that it is stored \
             durably or needs no action. An event about an unknown payment also gets 200, because other \
             applications can share the account and the provider would resend it for three days. A signature \
             that is invalid or too old gets 400. After a 503, the provider should resend the event.",
        )
        .parameters([parameters::make_required(parameters::optional_header(
            "Stripe-Signature",
            stripe_signature_schema(),
            "The payment provider's signature of the request body.",
        ))])
        .json_body(Object::with_type(Type::Object).into())
        .response(200, Response::new("The event was accepted and does not need to be resent."))
        .error_codes(&[ErrorCode::NotFound, ErrorCode::Unavailable])
        .register(table, RouteCategory::Shop, handle_event);
}

/// Handles a webhook and counts its outcome. A 2xx response means that the event was recorded durably or
/// needs no action. The work that a recorded event requires is done later, in the background.
async fn handle_event(context: HandlerContext, request: ApiRequest) -> Result<StatusCode, Problem> {
    let outcome = receive_event(&context, request).await;
    context.metrics.record_webhook(match &outcome {
        Ok(ProviderWebhookOutcome::Recorded) => "taken",
        Ok(ProviderWebhookOutcome::UnknownPayment) => "unknown",
        Ok(ProviderWebhookOutcome::Ignored) => "ignored",
        Err(problem) if matches!(problem.code(), ErrorCode::Unavailable | ErrorCode::Overloaded) => {
            "unavailable"
        }
        Err(_) => "refused",
    });
    outcome.map(|_| StatusCode::OK)
}

async fn receive_event(
    context: &HandlerContext,
    mut request: ApiRequest,
) -> Result<ProviderWebhookOutcome, Problem> {
    let signature = read_signature_header(&request)?;
    // Fail instead of queueing. Otherwise a client that holds many permits could make the provider wait.
    let permits = context
        .limiter
        .acquire_webhook_permit(request.client_ip)
        .zip(context.webhook_permits.try_acquire().ok());
    let Some(_permits) = permits else { return Err(SubmitError::Overloaded.into()) };
    let read_result = tokio::time::timeout(BODY_TIMEOUT, request.read_raw_body(EVENT_BYTES_MAX)).await;
    let body = read_result.map_err(|_| SubmitError::Overloaded)??;
    let future = context.backend.payment_provider.receive_webhook(&signature, body, request.deadline);
    match with_deadline(request.deadline, future).await {
        Some(Ok(outcome)) => Ok(outcome),
        Some(Err(ProviderWebhookError::NotConfigured)) => Err(payments::no_provider_problem()),
        Some(Err(ProviderWebhookError::Invalid { reason })) => Err(Problem::invalid_request(reason)),
        Some(Err(ProviderWebhookError::Unavailable)) | None => Err(SubmitError::Unavailable.into()),
    }
}

fn read_signature_header(request: &ApiRequest) -> Result<String, Problem> {
    let value = single_header_value(&request.headers, &SIGNATURE_HEADER, EXPECTED_SIGNATURE_FORMAT)?;
    let text = value.and_then(|value| value.to_str().ok());
    text.map(str::to_owned)
        .ok_or_else(|| Problem::invalid_field("Stripe-Signature", EXPECTED_SIGNATURE_FORMAT))
}

fn stripe_signature_schema() -> Object {
    schemas::string().examples(["t=1764262800,v1=5257a869..."]).build()
}
