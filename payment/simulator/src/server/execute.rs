//! Admits a request by its idempotency key, then executes it. Each phase runs atomically under the state
//! lock.

use std::sync::Arc;

use serde_json::Value;

use super::handler::RequestMeta;
use super::parse::ParsedRequest;
use crate::api::{Operation, TargetIntent};
use crate::faults::{OutcomeOverride, RequestFault, RequestInfo};
use crate::idempotency::{KeyStatus, StoredResponse};
use crate::object::error::{ApiError, ErrorType};
use crate::provider::{Provider, ProviderState};
use crate::store::{AccountStore, Change, Transaction, TransactionContext};

/// Maximum number of objects in a ledger, so that the state fits in memory.
const SERIAL_MAX: u64 = 20_000_000;

/// A request that is ready to be executed or replayed.
pub(super) struct AdmittedRequest {
    account: usize,
    operation: Box<dyn Operation>,
    in_flight: InFlightGuard,
    path: String,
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
        self.order.iter().for_each(|&order| state.counters.orders.release(order));
        if let (Some(key), Some(store)) = (&self.key, state.stores.get_mut(self.account)) {
            store.keys.release(key);
        }
    }
}

/// Checks the idempotency key, reserves an order number for a new intent and selects the fault to inject.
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
    if let (Some(key), Some(store)) = (&parsed.idempotency_key, state.stores.get_mut(account))
        && let KeyStatus::Replay(record) = store.keys.acquire(key, path, &parsed.digest, now)?
    {
        replay = Some(record);
    }
    let target = parsed.operation.target_intent();
    let creates_intent = replay.is_none() && matches!(target, TargetIntent::New { .. });
    let reserved_order = creates_intent.then(|| state.counters.orders.reserve());
    let fault = select_fault(&mut state, account, &parsed, reserved_order, replay.as_ref());
    drop(state);
    if let Some(fault) = &fault {
        tracing::info!(request = meta.request_id, path, ?fault, "injecting fault");
    }
    let key = parsed.idempotency_key.filter(|_| replay.is_none());
    let in_flight = InFlightGuard { provider: Arc::clone(provider), account, key, order: reserved_order };
    Ok(AdmittedRequest {
        account,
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
    let target = parsed.operation.target_intent();
    let order = reserved_order.or_else(|| order_of(store, &target, replay));
    let confirms = target == TargetIntent::New { confirms: true };
    let request_info = RequestInfo {
        account: store.id.clone(),
        step: parsed.route.step,
        confirms,
        order,
        is_replay: replay.is_some(),
    };
    state.faults.request_fault(&request_info)
}

fn order_of(store: &AccountStore, target: &TargetIntent, replay: Option<&StoredResponse>) -> Option<u64> {
    let intent = match target {
        TargetIntent::New { .. } => &created_intent_id(replay?)?,
        TargetIntent::None => return None,
        TargetIntent::Intent(id) => id,
        TargetIntent::Charge(id) => &store.charges.get(id)?.intent,
        TargetIntent::Refund(id) => &store.refunds.get(id)?.intent,
    };
    store.intents.get(intent).map(|intent| intent.order)
}

/// Returns the id of the intent that a stored create response refers to, whether it succeeded or was
/// declined.
fn created_intent_id(record: &StoredResponse) -> Option<String> {
    let body: Value = serde_json::from_str(&record.body).ok()?;
    let id = body.get("id").or_else(|| body.pointer("/error/payment_intent/id"))?;
    id.as_str().map(str::to_owned)
}

/// Executes a request or returns its stored response. Also returns the number of the ledger entry that must
/// be durable before responding.
pub(super) fn execute(
    provider: &Provider,
    admitted: AdmittedRequest,
    meta: &RequestMeta,
) -> (StoredResponse, u64) {
    if let Some(record) = admitted.replay {
        return (record, provider.ledger.last_appended());
    }
    let AdmittedRequest { account, operation, in_flight, path, digest, fault, .. } = admitted;
    let (outcome_override, failure) = match fault {
        Some(RequestFault::Override(outcome_override)) => (Some(outcome_override), None),
        Some(RequestFault::ErrorAfter(retry)) => (None, Some(internal_error(retry))),
        _ => (None, None),
    };
    run_transaction(provider, account, meta, in_flight, outcome_override, |txn| {
        let result = if txn.is_full() { Err(ledger_full_error()) } else { operation.execute(txn) };
        let result = failure.map_or(result, Err);
        new_record(&result, path, digest)
    })
}

/// Stores and returns a 500 without executing the request.
pub(super) fn store_error(
    provider: &Provider,
    admitted: AdmittedRequest,
    meta: &RequestMeta,
    should_retry: Option<bool>,
) -> (StoredResponse, u64) {
    let AdmittedRequest { account, in_flight, path, digest, .. } = admitted;
    run_transaction(provider, account, meta, in_flight, None, |_| {
        new_record(&Err(internal_error(should_retry)), path, digest)
    })
}

fn run_transaction(
    provider: &Provider,
    account: usize,
    meta: &RequestMeta,
    in_flight: InFlightGuard,
    outcome_override: Option<OutcomeOverride>,
    apply: impl FnOnce(&mut Transaction<'_>) -> StoredResponse,
) -> (StoredResponse, u64) {
    let now = provider.clock.now_ms();
    let context = TransactionContext {
        request_id: Some(meta.request_id.clone()),
        idempotency_key: meta.idempotency_key.clone(),
        order: in_flight.order,
        outcome_override,
        ..provider.internal_context(now)
    };
    let mut state = provider.lock();
    provider.fire_due_timers(&mut state, now);
    let record = provider.transact(&mut state, account, &context, |txn| {
        let mut record = apply(txn);
        record.at = now;
        record.request.clone_from(&meta.request_id);
        if let Some(key) = &in_flight.key {
            record.key.clone_from(key);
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

fn new_record(result: &Result<Value, ApiError>, path: String, digest: String) -> StoredResponse {
    let (status, body, should_retry) = match result {
        Ok(value) => (200, value.clone(), None),
        Err(error) => (error.status, error.body(), error.should_retry),
    };
    let body = serde_json::to_string_pretty(&body).expect("JSON values serialize");
    StoredResponse {
        key: String::new(),
        path,
        digest,
        status,
        body,
        should_retry,
        request: String::new(),
        at: 0,
    }
}

fn internal_error(should_retry: Option<bool>) -> ApiError {
    let mut error = ApiError::new(
        500,
        ErrorType::Api,
        "An unexpected error occurred. If you have any questions, we can help at https://support.stripe.com/.",
    );
    error.should_retry = should_retry;
    error
}

fn ledger_full_error() -> ApiError {
    ApiError::new(
        500,
        ErrorType::Api,
        "The simulator's ledger is full; restart it with a new data directory.",
    )
    .should_retry(false)
}

impl Transaction<'_> {
    fn is_full(&self) -> bool {
        self.last_serial() >= SERIAL_MAX
    }
}
