//! Handles a request to the Stripe simulator. The steps are: parse, check the idempotency key, inject faults,
//! execute, wait until the change is on disk, and respond.

use std::sync::Arc;
use std::time::Duration;

use super::execute_request::{AdmittedRequest, admit, execute};
use super::parse_request::{parse_request, requested_version};
use crate::faults::RequestFault;
use crate::http_message::{ApiResponse, EchoedRequestInfo, IncomingRequest, Reply};
use crate::idempotency::key_in_use_error;
use crate::object::ApiError;
use crate::rate_limit::too_many_requests_error;
use crate::shared_state::SimulatedProvider;
use crate::{control_routes, id};

pub(crate) async fn handle(provider: Arc<SimulatedProvider>, request: IncomingRequest) -> Reply {
    if let Some(reply) = control_routes::handle(&provider, &request).await {
        return reply;
    }
    let api_version = match requested_version(&request) {
        Ok(version) => version,
        Err(error) => return Reply::Respond(ApiResponse::error(&error)),
    };
    let meta = EchoedRequestInfo {
        version: api_version,
        idempotency_key: request.header("idempotency-key").map(str::to_owned),
        request_id: id::random_request_id(),
    };
    let parsed = parse_request(&provider, &request, api_version);
    match parsed.and_then(|parsed| admit(&provider, parsed, &request.path, &meta)) {
        Ok(admitted) => execute_with_fault(&provider, admitted, &meta).await,
        Err(error) => meta.error_reply(&error),
    }
}

/// Executes a request. If a fault was selected for the request, injects it before or after the execution.
async fn execute_with_fault(
    provider: &Arc<SimulatedProvider>,
    admitted: AdmittedRequest,
    meta: &EchoedRequestInfo,
) -> Reply {
    let fault = admitted.fault.clone();
    match &fault {
        Some(RequestFault::ResetBefore) => return Reply::ResetConnection,
        Some(RequestFault::StallBefore(duration)) => {
            sleep_unless_stopped(provider, *duration).await;
            return Reply::ResetConnection;
        }
        Some(RequestFault::DelayBefore(duration)) if !sleep_unless_stopped(provider, *duration).await => {
            return Reply::ResetConnection;
        }
        Some(RequestFault::Conflict) => {
            return meta.error_reply(&key_in_use_error(meta.idempotency_key.as_deref().unwrap_or("none")));
        }
        Some(RequestFault::Refused { code, param }) => {
            // Stands in for Stripe rejecting the account or the request.
            let error = ApiError::invalid_request("This request was rejected by the fault script.");
            return meta.error_reply(&ApiError { code: code.clone(), param: param.clone(), ..error });
        }
        Some(RequestFault::TooManyRequests(reason)) => {
            return meta.error_reply(&too_many_requests_error(*reason));
        }
        _ => {}
    }

    let is_replay = admitted.response_to_replay.is_some();
    let (stored_response, ledger_entry_number) = execute(provider, admitted, meta);
    // If the write fails, the change may still be on disk, so report neither success nor failure.
    if provider.ledger.wait_durable(ledger_entry_number).await.is_err() {
        return Reply::ResetConnection;
    }

    match fault {
        Some(RequestFault::ResetAfter) => return Reply::ResetConnection,
        Some(RequestFault::StallAfter(duration)) => {
            sleep_unless_stopped(provider, duration).await;
            return Reply::ResetConnection;
        }
        Some(RequestFault::DelayAfter(duration)) if !sleep_unless_stopped(provider, duration).await => {
            return Reply::ResetConnection;
        }
        _ => {}
    }

    meta.reply_from_stored_response(&stored_response, is_replay)
}

/// Sleeps for `duration`. Returns `false` if the provider stops first.
async fn sleep_unless_stopped(provider: &SimulatedProvider, duration: Duration) -> bool {
    tokio::select! {
        () = tokio::time::sleep(duration) => true,
        () = provider.stop.cancelled() => false,
    }
}
