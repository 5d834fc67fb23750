//! Charge endpoints. They are read-only: charges are created by confirming an intent.

use serde_json::Value;

use super::operation::{Operation, TargetIntent};
use super::page::PageParams;
use crate::form::Fields;
use crate::object::error::ApiError;
use crate::render::{Expand, ObjectKind};
use crate::store::Transaction;

struct Retrieve {
    id: String,
    expand: Expand,
}

pub(super) fn retrieve(id: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let retrieve = Retrieve { id: id.to_owned(), expand: Expand::read(&mut fields, ObjectKind::Charge)? };
    fields.finish()?;
    Ok(Box::new(retrieve))
}

impl Operation for Retrieve {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let charge = txn.store.charges.get(&self.id);
        let charge = charge.ok_or_else(|| ApiError::resource_missing(404, "charge", &self.id, "id"))?;
        Ok(txn.renderer().charge(charge, &self.expand))
    }

    fn target_intent(&self) -> TargetIntent {
        TargetIntent::Charge(self.id.clone())
    }
}

struct List {
    page: PageParams,
    intent: Option<String>,
    expand: Expand,
}

pub(super) fn list(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    let list = List {
        page: PageParams::read_with_created(&mut fields)?,
        intent: fields.text("payment_intent")?,
        expand: Expand::read_list(&mut fields, ObjectKind::Charge)?,
    };
    fields.finish()?;
    Ok(Box::new(list))
}

impl Operation for List {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let renderer = txn.renderer();
        self.page.list(
            &renderer.store.charges,
            "/v1/charges",
            "charge",
            |charge| self.intent.as_ref().is_none_or(|intent| charge.intent == *intent),
            |charge| renderer.charge(charge, &self.expand),
        )
    }
}
