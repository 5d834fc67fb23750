//! The payment simulator's control endpoints. They read and advance its clock, count and replace injected faults,
//! execute late requests, and rotate webhook secrets.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::{execute_late_request, find_endpoint};
use crate::faults::FaultScript;
use crate::form::FormFields;
use crate::object::{ApiError, RetiringSecret, SigningSecret};
use crate::shared_state::SimulatedProvider;

/// Maximum clock advance per call: one year.
const ADVANCE_SECONDS_MAX: i64 = 366 * 24 * 60 * 60;
/// Maximum time for which the old secret still signs deliveries after a rotation: one day, as at Stripe.
const OVERLAP_SECONDS_MAX: i64 = 24 * 60 * 60;

/// Returns how often each configured fault injection rule has fired.
pub(super) fn fault_counts(provider: &SimulatedProvider, fields: FormFields) -> Result<Value, ApiError> {
    fields.reject_unknown()?;
    Ok(json!({ "struck": provider.lock_state().faults.fire_counts() }))
}

/// Replaces the fault script, and resets the counters.
pub(super) fn set_faults(provider: &SimulatedProvider, mut fields: FormFields) -> Result<Value, ApiError> {
    let script = fields.take_text_or_unset("script")?.ok_or_else(|| fields.missing_error("script"))?;
    fields.reject_unknown()?;
    let script = FaultScript::parse(&script)
        .map_err(|error| ApiError::invalid_request(error.to_string()).with_param("script"))?;

    let mut state = provider.lock_state();
    state.faults = script.into_injector(provider.seed);
    Ok(json!({ "struck": state.faults.fire_counts() }))
}

/// Executes the account's late requests before they are due, so that a test on the system clock need not wait.
pub(super) fn execute_late_requests(
    provider: &SimulatedProvider,
    account_index: usize,
    fields: FormFields,
) -> Result<Value, ApiError> {
    fields.reject_unknown()?;
    let context = provider.internal_context(provider.clock.now_ms());
    provider.transact(&mut provider.lock_state(), account_index, &context, |txn| {
        let serials = Vec::from_iter(txn.store.late_requests.keys().copied());
        for serial in &serials {
            execute_late_request(txn, *serial);
        }
        Ok(json!({ "executed": serials.len() }))
    })
}

pub(super) fn get_clock(provider: &SimulatedProvider, fields: FormFields) -> Result<Value, ApiError> {
    fields.reject_unknown()?;
    Ok(clock_json(provider))
}

pub(super) fn advance_clock(provider: &SimulatedProvider, mut fields: FormFields) -> Result<Value, ApiError> {
    let seconds =
        fields.take_integer_at_least("seconds", 1)?.ok_or_else(|| fields.missing_error("seconds"))?;
    fields.reject_unknown()?;
    if seconds > ADVANCE_SECONDS_MAX {
        return Err(ApiError::invalid_request(format!(
            "The clock can advance by at most {ADVANCE_SECONDS_MAX} seconds per call."
        ))
        .with_param("seconds"));
    }
    let by = Duration::from_secs(seconds.unsigned_abs());
    provider.advance_clock(by).ok_or_else(|| {
        ApiError::invalid_request(
            "This simulator uses the system clock, which cannot be advanced; start it with --virtual-clock.",
        )
    })?;
    Ok(clock_json(provider))
}

fn clock_json(provider: &SimulatedProvider) -> Value {
    json!({ "now_ms": provider.clock.now_ms(), "virtual": provider.clock.is_virtual() })
}

/// Replaces the signing secret of a webhook endpoint. For the requested number of seconds, deliveries are
/// signed with both the old and the new secret.
pub(super) fn rotate_webhook_secret(
    provider: &SimulatedProvider,
    account_index: usize,
    endpoint_id: &str,
    mut fields: FormFields,
) -> Result<Value, ApiError> {
    let overlap_secs = fields.take_integer_at_least("seconds", 0)?.unwrap_or(0).min(OVERLAP_SECONDS_MAX);
    fields.reject_unknown()?;
    let now = provider.clock.now_ms();
    let context = provider.internal_context(now);
    provider.transact(&mut provider.lock_state(), account_index, &context, |txn| {
        let mut endpoint = find_endpoint(txn, endpoint_id)?;
        let old_secret = std::mem::replace(&mut endpoint.secret, SigningSecret::generate());
        endpoint.retiring =
            Some(RetiringSecret { secret: old_secret, until: now.saturating_add(overlap_secs * 1_000) });
        txn.put_endpoint(endpoint.clone());
        Ok(txn.renderer().webhook_endpoint(&endpoint, true))
    })
}
