//! Endpoints of the payment provider simulator that list a merchant account's stored data for tests to check.

use serde_json::{Value, json};

use crate::audit_report;
use crate::form::FormFields;
use crate::object::ApiError;
use crate::shared_state::SimulatedProvider;
use crate::store::AccountStore;

const PAGE_SIZE_DEFAULT: i64 = 100;
const PAGE_SIZE_MAX: i64 = 1_000;

/// Returns the payment totals of the merchant account that made the request.
pub(super) fn get_payment_totals(
    provider: &SimulatedProvider,
    account_index: usize,
    fields: FormFields,
) -> Result<Value, ApiError> {
    fields.reject_unknown()?;
    render_account_store(
        provider,
        account_index,
        |store| json!({ "account": store.id, "totals": audit_report::compute_totals(store) }),
    )
}

/// Returns a page of payment intents, oldest first.
pub(super) fn list_intents(
    provider: &SimulatedProvider,
    account_index: usize,
    fields: FormFields,
) -> Result<Value, ApiError> {
    let (from, limit) = read_page_params(fields)?;
    render_account_store(provider, account_index, |store| {
        let data = audit_report::audited_intents(store, from, limit);
        let next = from + data.len();
        json!({ "data": data, "next": (next < store.intents.rows().len()).then_some(next) })
    })
}

/// Returns a page of idempotency keys, oldest first.
pub(super) fn list_idempotency_keys(
    provider: &SimulatedProvider,
    account_index: usize,
    fields: FormFields,
) -> Result<Value, ApiError> {
    let (from, limit) = read_page_params(fields)?;
    render_account_store(provider, account_index, |store| {
        let mut rows = audit_report::audited_keys(store).skip(from);
        let data: Vec<_> = rows.by_ref().take(limit).collect();
        let next = from + data.len();
        json!({ "data": data, "next": rows.next().map(|_| next) })
    })
}

fn read_page_params(mut fields: FormFields) -> Result<(usize, usize), ApiError> {
    let from = fields.take_integer_at_least("from", 0)?.unwrap_or(0);
    let limit = fields.take_integer_at_least("limit", 1)?.unwrap_or(PAGE_SIZE_DEFAULT).min(PAGE_SIZE_MAX);
    fields.reject_unknown()?;
    Ok((usize::try_from(from).unwrap_or(usize::MAX), usize::try_from(limit).unwrap_or(1)))
}

fn render_account_store(
    provider: &SimulatedProvider,
    account_index: usize,
    render: impl FnOnce(&AccountStore) -> Value,
) -> Result<Value, ApiError> {
    let now = provider.clock.now_ms();
    let mut state = provider.lock_state();
    provider.fire_due_timers(&mut state, now);
    Ok(state.stores.get(account_index).map(render).unwrap_or_default())
}
