//! Control endpoints for the clock, fault counts and webhook secret rotation.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::find_endpoint;
use crate::form::Fields;
use crate::object::{ApiError, RetiringSecret, SigningSecret};
use crate::provider::Provider;
use crate::render;

/// Maximum clock advance per call: one year.
const ADVANCE_SECONDS_MAX: i64 = 366 * 24 * 60 * 60;
/// Maximum time for which the old secret still signs deliveries after a rotation: one day, as at Stripe.
const OVERLAP_SECONDS_MAX: i64 = 24 * 60 * 60;

/// Returns how often each rule of the fault script has fired.
pub(super) fn fault_counts(provider: &Provider, fields: Fields) -> Result<Value, ApiError> {
    fields.finish()?;
    Ok(json!({ "struck": provider.lock().faults.fire_counts() }))
}

pub(super) fn clock(provider: &Provider, fields: Fields) -> Result<Value, ApiError> {
    fields.finish()?;
    Ok(clock_json(provider))
}

pub(super) fn advance(provider: &Provider, mut fields: Fields) -> Result<Value, ApiError> {
    let seconds = fields.integer_min("seconds", 1)?.ok_or_else(|| fields.missing_error("seconds"))?;
    fields.finish()?;
    if seconds > ADVANCE_SECONDS_MAX {
        return Err(ApiError::invalid(format!(
            "The clock can advance by at most {ADVANCE_SECONDS_MAX} seconds per call."
        ))
        .param("seconds"));
    }
    let by = Duration::from_secs(seconds.unsigned_abs());
    provider.advance(by).ok_or_else(|| {
        ApiError::invalid(
            "This simulator uses the system clock, which cannot be advanced; start it with --virtual-clock.",
        )
    })?;
    Ok(clock_json(provider))
}

fn clock_json(provider: &Provider) -> Value {
    json!({ "now_ms": provider.clock.now_ms(), "virtual": provider.clock.is_virtual() })
}

/// Replaces the signing secret of an endpoint. For the requested number of seconds, deliveries are signed
/// with both the old and the new secret.
pub(super) fn roll_secret(
    provider: &Provider,
    account: usize,
    id: &str,
    mut fields: Fields,
) -> Result<Value, ApiError> {
    let overlap_secs = fields.integer_min("seconds", 0)?.unwrap_or(0).min(OVERLAP_SECONDS_MAX);
    fields.finish()?;
    let now = provider.clock.now_ms();
    let context = provider.internal_context(now);
    provider.transact(&mut provider.lock(), account, &context, |txn| {
        let mut endpoint = find_endpoint(txn, id)?;
        let old = std::mem::replace(&mut endpoint.secret, SigningSecret::generate());
        endpoint.retiring =
            Some(RetiringSecret { secret: old, until: now.saturating_add(overlap_secs * 1_000) });
        txn.put_endpoint(endpoint.clone());
        Ok(render::endpoint(&endpoint, true))
    })
}
