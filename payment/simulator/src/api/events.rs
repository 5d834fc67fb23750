//! Simulates Stripe's `GET /v1/events` and `GET /v1/events/{id}`.

use super::operation::{Operation, TargetIntent};
use super::pagination::PageParams;
use crate::form::FormFields;
use crate::object::{ApiError, Event, matches_event_type};
use crate::store::Transaction;

/// Maximum number of event types in a list filter, as at Stripe.
const EVENT_TYPES_MAX: usize = 20;
/// How long after its creation an event can still be retrieved or listed.
const RETENTION_SECS: i64 = 30 * 24 * 60 * 60;

pub(super) fn retrieve(id: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let event = txn.store.events.get(&id).filter(|event| is_retained(txn, event));
        let event = event.ok_or_else(|| ApiError::resource_missing(404, "event", &id, "id"))?;
        Ok(txn.renderer().event(event))
    }))
}

pub(super) fn list(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page_params = PageParams::from_form_with_created_filter(&mut fields)?;
    let single_type = fields.take_text("type")?;
    let type_list = fields.take_list("types", EVENT_TYPES_MAX)?;
    if single_type.is_some() && type_list.is_some() {
        return Err(ApiError::mutually_exclusive_params("type", "types").with_param("type"));
    }
    let types = single_type.map(|single| vec![single]).or(type_list);
    let delivery_success = fields.take_boolean("delivery_success")?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let matches_filters = |event: &Event| {
            let is_delivered = txn.store.pending_webhook_count(&event.id) == 0;
            types.as_ref().is_none_or(|types| {
                types.iter().any(|pattern| matches_event_type(pattern, &event.event_type))
            }) && delivery_success.is_none_or(|expected| expected == is_delivered)
                && is_retained(txn, event)
        };
        page_params.render_list(&txn.store.events, "/v1/events", "event", matches_filters, |event| {
            txn.renderer().event(event)
        })
    }))
}

fn is_retained(txn: &Transaction<'_>, event: &Event) -> bool {
    txn.now_secs().saturating_sub(event.created) <= RETENTION_SECS
}
