//! The two phases of an API request, [`admit`] and [`execute`]. Each runs atomically under the state lock.
//!
//! Payment intents are numbered in sequence. Fault rules select an intent by this number, its order number.

use std::sync::Arc;

use serde_json::Value;

use super::parse::ParsedRequest;
use crate::api::{Operation, TargetIntent};
use crate::faults::{RequestFault, RequestInfo};
use crate::idempotency::StoredResponse;
use crate::message::RequestMeta;
use crate::object::{ApiError, ErrorType};
use crate::provider::{Provider, ProviderState};
use crate::store::{AccountStore, Change, Transaction, TransactionContext};

/// A request that is ready to be executed or replayed.
pub(super) struct AdmittedRequest {
    operation: Operation,
    in_flight: InFlightGuard,
    path: String,
    /// Digest of the request's parameters, to detect the reuse of an idempotency key for a different request.
    digest: String,
    /// The stored response, if this request is a replay.
    pub(super) replay: Option<StoredResponse>,
    pub(super) fault: Option<RequestFault>,
}

/// A guard that releases the request's idempotency key and reserved order number on drop.
struct InFlightGuard {
    provider: Arc<Provider>,
    account: usize,
    key: Option<String>,
    order: Option<u64>,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        let mut state = self.provider.lock();
        self.order.iter().for_each(|&order| state.counters.order_numbers.release(order));
        if let (Some(key), Some(store)) = (&self.key, state.stores.get_mut(self.account)) {
            store.idempotency_keys.release(key);
        }
    }
}

/// Checks the idempotency key, reserves the order number of a new intent and selects the fault to inject.
pub(super) fn admit(
    provider: &Arc<Provider>,
    parsed: ParsedRequest,
    path: &str,
    meta: &RequestMeta,
) -> Result<AdmittedRequest, ApiError> {
    let now = provider.clock.now_ms();
    let account = parsed.caller.account;
    let mut state = provider.lock();
    provider.fire_due_timers(&mut state, now);
    let mut replay = None;
    if let (Some(key), Some(store)) = (&parsed.idempotency_key, state.stores.get_mut(account)) {
        replay = store.idempotency_keys.acquire(key, path, &parsed.digest, now)?;
    }
    let creates_intent = replay.is_none() && matches!(parsed.operation.target, TargetIntent::New { .. });
    let reserved_order = creates_intent.then(|| state.counters.order_numbers.reserve());
    let fault = select_fault(&mut state, account, &parsed, reserved_order, replay.as_ref());
    drop(state);
    if let Some(fault) = &fault {
        tracing::info!(request = meta.request_id, path, ?fault, "injecting fault");
    }
    let key = parsed.idempotency_key.filter(|_| replay.is_none());
    let in_flight = InFlightGuard { provider: Arc::clone(provider), account, key, order: reserved_order };
    Ok(AdmittedRequest {
        operation: parsed.operation,
        in_flight,
        path: path.to_owned(),
        digest: parsed.digest,
        replay,
        fault,
    })
}

fn select_fault(
    state: &mut ProviderState,
    account: usize,
    parsed: &ParsedRequest,
    reserved_order: Option<u64>,
    replay: Option<&StoredResponse>,
) -> Option<RequestFault> {
    let store = state.stores.get(account)?;
    let target = &parsed.operation.target;
    let order = reserved_order.or_else(|| order_number_of(store, target, replay));
    let confirms = *target == TargetIntent::New { confirms: true };
    let request_info = RequestInfo {
        account: store.id.clone(),
        step: parsed.route.step,
        confirms,
        order,
        is_replay: replay.is_some(),
    };
    state.faults.request_fault(&request_info)
}

fn order_number_of(
    store: &AccountStore,
    target: &TargetIntent,
    replay: Option<&StoredResponse>,
) -> Option<u64> {
    let intent = match target {
        TargetIntent::New { .. } => &created_intent_id(replay?)?,
        TargetIntent::None => return None,
        TargetIntent::Intent(id) => id,
        TargetIntent::Charge(id) => &store.charges.get(id)?.intent,
        TargetIntent::Refund(id) => &store.refunds.get(id)?.intent,
        TargetIntent::Dispute(id) => &store.disputes.get(id)?.intent,
    };
    store.intents.get(intent).map(|intent| intent.order)
}

/// Returns the intent id in the stored response to a create request, whether the request succeeded or was
/// declined.
fn created_intent_id(record: &StoredResponse) -> Option<String> {
    let body: Value = serde_json::from_str(&record.body).ok()?;
    let id = body.get("id").or_else(|| body.pointer("/error/payment_intent/id"))?;
    id.as_str().map(str::to_owned)
}

/// Executes a request or returns its stored response. Also returns the number of the write-ahead log entry
/// that must be durable before responding.
pub(super) fn execute(
    provider: &Provider,
    admitted: AdmittedRequest,
    meta: &RequestMeta,
) -> (StoredResponse, u64) {
    if let Some(record) = admitted.replay {
        return (record, provider.ledger.last_appended());
    }
    let AdmittedRequest { operation, in_flight, path, digest, fault, .. } = admitted;
    let now = provider.clock.now_ms();
    let context = TransactionContext {
        request_id: Some(meta.request_id.clone()),
        idempotency_key: meta.idempotency_key.clone(),
        order: in_flight.order,
        outcome_override: match &fault {
            Some(RequestFault::Override(outcome)) => Some(outcome.clone()),
            _ => None,
        },
        ..provider.internal_context(now)
    };
    let mut state = provider.lock();
    provider.fire_due_timers(&mut state, now);
    let record = provider.transact(&mut state, in_flight.account, &context, |txn| {
        let (status, body, should_retry) = match run_operation(txn, operation, fault.as_ref()) {
            Ok(value) => (200, value, None),
            Err(error) => (error.status, error.body(), error.should_retry),
        };
        let record = StoredResponse {
            key: in_flight.key.clone().unwrap_or_default(),
            path,
            digest,
            status,
            body: serde_json::to_string_pretty(&body).expect("JSON values serialize"),
            should_retry,
            request: meta.request_id.clone(),
            at: now,
        };
        if in_flight.key.is_some() {
            txn.put(Change::Key(Box::new(record.clone())));
        }
        record
    });
    let entry_number = provider.ledger.last_appended();
    drop(state);
    // The guard locks the state on drop, so the lock must be released first.
    drop(in_flight);
    (record, entry_number)
}

/// Runs the operation. A fault can return a 500 error, either without running the operation or after running
/// it.
fn run_operation(
    txn: &mut Transaction<'_>,
    operation: Operation,
    fault: Option<&RequestFault>,
) -> Result<Value, ApiError> {
    if let Some(RequestFault::ErrorBefore(should_retry)) = fault {
        return Err(internal_error(*should_retry));
    }
    let result = if txn.is_full() { Err(ApiError::ledger_full()) } else { (operation.execute)(txn) };
    match fault {
        Some(RequestFault::ErrorAfter(should_retry)) => Err(internal_error(*should_retry)),
        _ => result,
    }
}

fn internal_error(should_retry: Option<bool>) -> ApiError {
    let message = "An unexpected error occurred. If you have any questions, we can help at https://support.stripe.com/.";
    ApiError { should_retry, ..ApiError::new(500, ErrorType::Api, message) }
}
