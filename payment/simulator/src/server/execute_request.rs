//! Runs a request to the Stripe simulator in two phases, [`admit`] and [`execute`]. Each phase is atomic,
//! because it holds the lock on the simulator's state.

use std::sync::Arc;

use serde_json::Value;

use super::parse_request::ParsedRequest;
use crate::api::{Operation, TargetIntent};
use crate::faults::{RequestFault, RequestProperties};
use crate::http_message::EchoedRequestInfo;
use crate::idempotency::StoredResponse;
use crate::object::{ApiError, ErrorType};
use crate::shared_state::{ProviderState, SimulatedProvider};
use crate::store::{AccountStore, Change, LateRequest, Transaction, TransactionContext};

/// A request that is ready to be executed or replayed.
pub(super) struct AdmittedRequest {
    operation: Operation,
    in_flight_guard: InFlightGuard,
    path: String,
    /// Digest of the request's parameters, to detect the reuse of an idempotency key for a different request.
    params_digest: String,
    late_request: Option<LateRequest>,
    /// The stored response, if this request is a replay.
    pub(super) response_to_replay: Option<StoredResponse>,
    pub(super) fault: Option<RequestFault>,
}

/// A guard that releases the request's idempotency key and reserved intent number on drop.
struct InFlightGuard {
    provider: Arc<SimulatedProvider>,
    account_index: usize,
    idempotency_key: Option<String>,
    intent_number: Option<u64>,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let mut state = self.provider.lock_state();
        if let Some(intent_number) = self.intent_number {
            state.id_counters.intent_numbers.release(intent_number);
        }
        if let (Some(key), Some(store)) = (&self.idempotency_key, state.stores.get_mut(self.account_index)) {
            store.idempotency_keys.release(key);
        }
    }
}

/// Checks the idempotency key and selects the fault to inject. If the request creates a payment intent, also
/// reserves the intent's sequence number. The number is needed this early because fault injection rules
/// select intents by it.
pub(super) fn admit(
    provider: &Arc<SimulatedProvider>,
    parsed: ParsedRequest,
    path: &str,
    echoed_info: &EchoedRequestInfo,
) -> Result<AdmittedRequest, ApiError> {
    let now = provider.clock.now_ms();
    let account_index = parsed.caller.account_index;
    let mut state = provider.lock_state();
    provider.fire_due_timers(&mut state, now);

    let mut response_to_replay = None;
    if let (Some(key), Some(store)) = (&parsed.idempotency_key, state.stores.get_mut(account_index)) {
        response_to_replay = store.idempotency_keys.acquire(key, path, &parsed.params_digest, now)?;
    }

    let creates_intent =
        response_to_replay.is_none() && matches!(parsed.operation.target, TargetIntent::New { .. });
    let reserved_intent_number = creates_intent.then(|| state.id_counters.intent_numbers.reserve());
    let fault =
        select_fault(&mut state, account_index, &parsed, reserved_intent_number, response_to_replay.as_ref());
    drop(state);

    if let Some(fault) = &fault {
        tracing::info!(request = echoed_info.request_id, path, ?fault, "injecting fault");
    }

    let idempotency_key = parsed.idempotency_key.filter(|_| response_to_replay.is_none());
    let in_flight_guard = InFlightGuard {
        provider: Arc::clone(provider),
        account_index,
        idempotency_key,
        intent_number: reserved_intent_number,
    };
    Ok(AdmittedRequest {
        operation: parsed.operation,
        in_flight_guard,
        path: path.to_owned(),
        params_digest: parsed.params_digest,
        late_request: parsed.late_request,
        response_to_replay,
        fault,
    })
}

fn select_fault(
    state: &mut ProviderState,
    account_index: usize,
    parsed: &ParsedRequest,
    reserved_intent_number: Option<u64>,
    response_to_replay: Option<&StoredResponse>,
) -> Option<RequestFault> {
    let store = state.stores.get(account_index)?;
    let target = &parsed.operation.target;
    let intent_number =
        reserved_intent_number.or_else(|| find_intent_number(store, target, response_to_replay));
    let also_confirms = *target == TargetIntent::New { also_confirms: true };
    let request_info = RequestProperties {
        account: store.id.clone(),
        call_kind: parsed.route.call_kind,
        also_confirms,
        intent_number,
        is_replay: response_to_replay.is_some(),
    };
    state.faults.request_fault(&request_info)
}

fn find_intent_number(
    store: &AccountStore,
    target: &TargetIntent,
    response_to_replay: Option<&StoredResponse>,
) -> Option<u64> {
    let intent_id = match target {
        TargetIntent::New { .. } => &created_intent_id(response_to_replay?)?,
        TargetIntent::None => return None,
        TargetIntent::Intent(id) => id,
        TargetIntent::Charge(id) => &store.charges.get(id)?.intent,
        TargetIntent::Refund(id) => &store.refunds.get(id)?.intent,
        TargetIntent::Dispute(id) => &store.disputes.get(id)?.intent,
    };
    store.intents.get(intent_id).map(|intent| intent.order)
}

/// Returns the intent id in the stored response to a create request, whether the request succeeded or was
/// declined.
fn created_intent_id(stored: &StoredResponse) -> Option<String> {
    let body: Value = serde_json::from_str(&stored.body).ok()?;
    let id = body.get("id").or_else(|| body.pointer("/error/payment_intent/id"))?;
    id.as_str().map(str::to_owned)
}

/// Executes a request or returns its stored response. Also returns the number of a write-ahead log entry. The
/// caller must wait until that entry is durable before it responds.
pub(super) fn execute(
    provider: &SimulatedProvider,
    admitted: AdmittedRequest,
    echoed_info: &EchoedRequestInfo,
) -> (StoredResponse, u64) {
    if let Some(response) = admitted.response_to_replay {
        return (response, provider.ledger.last_entry_number());
    }

    let AdmittedRequest { operation, in_flight_guard, path, params_digest, late_request, fault, .. } =
        admitted;
    let now = provider.clock.now_ms();
    let context = TransactionContext {
        request_id: Some(echoed_info.request_id.clone()),
        idempotency_key: echoed_info.idempotency_key.clone(),
        intent_number: in_flight_guard.intent_number,
        outcome_override: match &fault {
            Some(RequestFault::Override(outcome)) => Some(outcome.clone()),
            _ => None,
        },
        ..provider.internal_context(now)
    };

    let mut state = provider.lock_state();
    provider.fire_due_timers(&mut state, now);
    let is_test_intent =
        is_test_intent_for_live_key(&state, in_flight_guard.account_index, &operation.target);
    let response = provider.transact(&mut state, in_flight_guard.account_index, &context, |txn| {
        if let (Some(RequestFault::ErrorLate { delay_ms, .. }), Some(request)) = (&fault, late_request) {
            txn.schedule_late_request(request, *delay_ms);
        }

        let (status, body, should_retry) = match run_operation(txn, operation, fault.as_ref()) {
            Ok(value) => (200, value, None),
            Err(mut error) => {
                if is_test_intent && error.code.as_deref() == Some("resource_missing") {
                    error.message +=
                        "; a similar object exists in test mode, but a live mode key was used to make this request.";
                }
                (error.status, error.body(), error.should_retry)
            }
        };

        let response = StoredResponse {
            key: in_flight_guard.idempotency_key.clone().unwrap_or_default(),
            path,
            digest: params_digest,
            status,
            body: serde_json::to_string_pretty(&body).expect("JSON values serialize"),
            should_retry,
            request: echoed_info.request_id.clone(),
            at: now,
        };
        if in_flight_guard.idempotency_key.is_some() {
            txn.put(Change::Key(Box::new(response.clone())));
        }
        response
    });

    let entry_number = provider.ledger.last_entry_number();
    drop(state);
    // The guard locks the state on drop, so the lock must be released first.
    drop(in_flight_guard);
    (response, entry_number)
}

fn is_test_intent_for_live_key(state: &ProviderState, account_index: usize, target: &TargetIntent) -> bool {
    let TargetIntent::Intent(id) = target else { return false };
    state.stores.get(account_index).is_some_and(|store| store.is_live)
        && state.stores.iter().any(|store| !store.is_live && store.intents.get(id).is_some())
}

/// Runs the operation. An injected fault can cause a 500 error, either instead of the operation or after it.
fn run_operation(
    txn: &mut Transaction<'_>,
    operation: Operation,
    fault: Option<&RequestFault>,
) -> Result<Value, ApiError> {
    if let Some(RequestFault::ErrorBefore(should_retry) | RequestFault::ErrorLate { should_retry, .. }) =
        fault
    {
        return Err(internal_error(*should_retry));
    }
    let result = if txn.is_ledger_full() { Err(ApiError::ledger_full()) } else { (operation.execute)(txn) };
    match fault {
        Some(RequestFault::ErrorAfter(should_retry)) => Err(internal_error(*should_retry)),
        _ => result,
    }
}

fn internal_error(should_retry: Option<bool>) -> ApiError {
    let message = "An unexpected error occurred. If you have any questions, we can help at https://support.stripe.com/.";
    ApiError { should_retry, ..ApiError::new(500, ErrorType::Api, message) }
}
