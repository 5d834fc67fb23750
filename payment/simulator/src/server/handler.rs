//! The request pipeline: parse, check the idempotency key, inject faults, execute, sync the ledger and
//! respond.

use std::sync::Arc;
use std::time::Duration;

use super::execute::{AdmittedRequest, admit, execute, store_error};
use super::parse::{parse_request, requested_version};
use super::request::IncomingRequest;
use super::response::{ApiResponse, Reply};
use crate::faults::RequestFault;
use crate::idempotency::{StoredResponse, key_in_use_error};
use crate::limits::too_many_requests_error;
use crate::object::error::ApiError;
use crate::provider::Provider;
use crate::version::ApiVersion;
use crate::{control, id};

/// Handles one request.
pub(crate) async fn handle(provider: Arc<Provider>, request: IncomingRequest) -> Reply {
    if let Some(reply) = control::handle(&provider, &request).await {
        return reply;
    }
    let request_id = id::request();
    let version = match requested_version(&request) {
        Ok(version) => version,
        Err(error) => {
            return Reply::Respond(ApiResponse::error(&error).with_header("request-id", request_id));
        }
    };
    let meta = RequestMeta {
        version,
        idempotency_key: request.header("idempotency-key").map(str::to_owned),
        request_id,
    };
    let parsed = match parse_request(&provider, &request, meta.version) {
        Ok(parsed) => parsed,
        Err(error) => return meta.reply(ApiResponse::error(&error)),
    };
    let admitted = match admit(&provider, parsed, &request.path, &meta) {
        Ok(admitted) => admitted,
        Err(error) => return meta.reply(ApiResponse::error(&error)),
    };
    execute_with_fault(&provider, admitted, &meta).await
}

/// The request properties that are echoed in response headers.
pub(super) struct RequestMeta {
    pub(super) version: ApiVersion,
    pub(super) idempotency_key: Option<String>,
    pub(super) request_id: String,
}

impl RequestMeta {
    fn reply(&self, reply: ApiResponse) -> Reply {
        let mut response = reply
            .with_header("request-id", &self.request_id)
            .with_header("stripe-version", self.version.name());
        if let Some(idempotency_key) = &self.idempotency_key {
            response = response.with_header("idempotency-key", idempotency_key);
        }
        Reply::Respond(response)
    }

    /// Builds the reply from a stored response, for the original request or a replay.
    fn reply_from_record(&self, record: &StoredResponse, replayed: bool) -> Reply {
        let mut response = ApiResponse::text(record.status, "application/json", record.body.clone());
        if let Some(retry) = record.should_retry {
            response = response.with_header("stripe-should-retry", retry.to_string());
        }
        if self.idempotency_key.is_some() {
            response = response.with_header("original-request", &record.request);
        }
        if replayed {
            response = response.with_header("idempotent-replayed", "true");
        }
        self.reply(response)
    }
}

/// Executes a request, applying its fault before or after execution.
async fn execute_with_fault(
    provider: &Arc<Provider>,
    admitted: AdmittedRequest,
    meta: &RequestMeta,
) -> Reply {
    let fault = admitted.fault.clone();
    match &fault {
        Some(RequestFault::ResetBefore) => return Reply::Reset,
        Some(RequestFault::StallBefore(duration)) => {
            sleep_unless_stopped(provider, *duration).await;
            return Reply::Reset;
        }
        Some(RequestFault::DelayBefore(duration)) if !sleep_unless_stopped(provider, *duration).await => {
            return Reply::Reset;
        }
        Some(RequestFault::Conflict) => {
            return meta.reply(ApiResponse::error(&key_in_use_error(
                meta.idempotency_key.as_deref().unwrap_or("none"),
            )));
        }
        Some(RequestFault::Refused(code)) => {
            return meta.reply(ApiResponse::error(&refusal_error(code.as_deref())));
        }
        Some(RequestFault::TooManyRequests(reason)) => {
            return meta.reply(ApiResponse::error(&too_many_requests_error(*reason)));
        }
        _ => {}
    }
    let replayed = admitted.replay.is_some();
    let (record, entry_number) = match &fault {
        Some(RequestFault::ErrorBefore(retry)) => store_error(provider, admitted, meta, *retry),
        _ => execute(provider, admitted, meta),
    };
    // After a write failure it is unknown whether the change is on disk, so give the client no definite
    // result.
    if provider.ledger.wait_durable(entry_number).await.is_err() {
        return Reply::Reset;
    }
    match fault {
        Some(RequestFault::ResetAfter) => return Reply::Reset,
        Some(RequestFault::StallAfter(duration)) => {
            sleep_unless_stopped(provider, duration).await;
            return Reply::Reset;
        }
        Some(RequestFault::DelayAfter(duration)) if !sleep_unless_stopped(provider, duration).await => {
            return Reply::Reset;
        }
        _ => {}
    }
    meta.reply_from_record(&record, replayed)
}

/// Returns a scripted 400, which stands in for Stripe rejecting the account or the request.
fn refusal_error(code: Option<&str>) -> ApiError {
    let error = ApiError::invalid("This request was rejected by the fault script.");
    match code {
        Some(code) => error.code(code),
        None => error,
    }
}

/// Sleeps for `duration`. Returns `false` if the provider stops first.
async fn sleep_unless_stopped(provider: &Provider, duration: Duration) -> bool {
    tokio::select! {
        () = tokio::time::sleep(duration) => true,
        () = provider.stop.cancelled() => false,
    }
}
