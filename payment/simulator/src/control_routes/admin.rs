//! The payment simulator's control endpoints. They read and advance its clock, count injected faults, and
//! rotate webhook secrets.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::find_endpoint;
use crate::form::FormFields;
use crate::object::{ApiError, RetiringSecret, SigningSecret};
use crate::render_json;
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
        Ok(render_json::webhook_endpoint(&endpoint, true))
    })
}
