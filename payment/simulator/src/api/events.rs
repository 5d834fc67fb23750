//! Read-only event endpoints.

use serde_json::Value;

use super::operation::Operation;
use super::page::PageParams;
use crate::form::Fields;
use crate::object::error::ApiError;
use crate::store::Transaction;

/// Maximum number of event types in a list filter, as at Stripe.
const TYPES_MAX: usize = 20;

struct Retrieve(String);

pub(super) fn retrieve(id: &str, fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    fields.finish()?;
    Ok(Box::new(Retrieve(id.to_owned())))
}

impl Operation for Retrieve {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let event = txn
            .store
            .events
            .get(&self.0)
            .ok_or_else(|| ApiError::resource_missing(404, "event", &self.0, "id"))?;
        Ok(txn.renderer().event(event))
    }
}

struct List {
    page: PageParams,
    types: Option<Vec<String>>,
    delivered: Option<bool>,
}

pub(super) fn list(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let page = PageParams::read_with_created(&mut fields)?;
    let single = fields.text("type")?;
    let multiple = fields.list("types", TYPES_MAX)?;
    if single.is_some() && multiple.is_some() {
        return Err(
            ApiError::invalid("You may only specify one of these parameters: type, types.").param("type")
        );
    }
    let list = List {
        page,
        types: single.map(|single| vec![single]).or(multiple),
        delivered: fields.boolean("delivery_success")?,
    };
    fields.finish()?;
    Ok(Box::new(list))
}

impl List {
    fn matches_type(&self, kind: &str) -> bool {
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => kind.starts_with(prefix),
            None => kind == pattern,
        };
        self.types.as_ref().is_none_or(|types| types.iter().any(matches))
    }
}

impl Operation for List {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let renderer = txn.renderer();
        self.page.list(
            &renderer.store.events,
            "/v1/events",
            "event",
            |event| {
                let delivered = renderer.store.pending_webhooks(&event.id) == 0;
                self.matches_type(&event.kind) && self.delivered.is_none_or(|wanted| wanted == delivered)
            },
            |event| renderer.event(event),
        )
    }
}
