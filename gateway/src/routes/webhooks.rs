//! `POST /v1/webhooks/stripe`: incoming webhooks from the payment provider.

use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};

use super::payments;
use crate::call::Call;
use crate::context::{Context, within};
use crate::header::single;
use crate::port::{Heard, Payments, Unaccepted, Unsettled};
use crate::ports::Ports;
use crate::problem::{Code, Problem};

pub(crate) const EVENTS: &str = "/v1/webhooks/stripe";
/// Larger than the usual body limit, because an event embeds a whole object with up to 25 KB of metadata. An
/// event rejected for its size would be lost.
const EVENT_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of concurrent webhook requests, which bounds their bodies to 256 MiB in total.
pub(crate) const EVENTS_AT_ONCE: usize = 1_024;
/// Timeout for reading the body. The sender is unauthenticated until the whole body has arrived, and holds a
/// permit meanwhile.
const ARRIVES_WITHIN: Duration = Duration::from_secs(1);
const SIGNATURE: HeaderName = HeaderName::from_static("stripe-signature");
const SIGNATURE_TAKES: &str = "the provider's signature of the body, in the form t=…,v1=…";

/// Handles a webhook and counts its outcome. A 2xx response means that the event was recorded durably or
/// needs no action. Any follow-up work is driven by the replicated state.
pub(crate) async fn stripe<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let heard = hear(&context, Call::new(&context, request)).await;
    context.metrics.webhook(match &heard {
        Ok(Heard::Noted) => "taken",
        Ok(Heard::Unknown) => "unknown",
        Ok(Heard::Ignored) => "ignored",
        Err(problem) if matches!(problem.code(), Code::Unavailable | Code::Overloaded) => "unavailable",
        Err(_) => "refused",
    });
    heard.map(|_| StatusCode::OK.into_response())
}

async fn hear<P: Ports>(context: &Context<P>, mut call: Call) -> Result<Heard, Problem> {
    let signature = signature(&call)?;
    // Fail instead of queueing. Otherwise a client that holds many permits could make the provider wait.
    let places = context.limiter.hear(call.client).zip(context.events_at_once.try_acquire().ok());
    let Some(_places) = places else { return Err(Unsettled::Overloaded.into()) };
    let arrives = tokio::time::timeout(ARRIVES_WITHIN, call.raw(EVENT_BYTES_MAX)).await;
    let body = arrives.map_err(|_| Unsettled::Overloaded)??;
    let heard = context.ports.payments().receive(&signature, body, call.deadline);
    match within(call.deadline, heard).await {
        Some(Ok(heard)) => Ok(heard),
        Some(Err(Unaccepted::NotConfigured)) => Err(payments::not_configured()),
        Some(Err(Unaccepted::Invalid { reason })) => Err(Problem::invalid(reason)),
        Some(Err(Unaccepted::Unavailable)) | None => Err(Unsettled::Unavailable.into()),
    }
}

fn signature(call: &Call) -> Result<String, Problem> {
    let value = single(&call.headers, &SIGNATURE, SIGNATURE_TAKES)?;
    let text = value.and_then(|value| value.to_str().ok());
    text.map(str::to_owned).ok_or_else(|| Problem::field("Stripe-Signature", SIGNATURE_TAKES))
}
