//! Stripe's charge endpoints. They are read-only, because charges are created by confirming a payment intent.

use super::operation::{Operation, TargetIntent};
use super::pagination::PageParams;
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::ApiError;

pub(super) fn retrieve(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let expand = ExpandPaths::read(&mut fields, ObjectKind::Charge)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::Charge(id.clone()), move |txn| {
        let charge = txn.store.charges.get(&id);
        let charge = charge.ok_or_else(|| ApiError::resource_missing(404, "charge", &id, "id"))?;
        Ok(txn.renderer().charge(charge, &expand))
    }))
}

pub(super) fn list(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let page = PageParams::from_form_with_created_filter(&mut fields)?;
    let intent_id_filter = fields.take_text("payment_intent")?;
    let expand = ExpandPaths::read_list(&mut fields, ObjectKind::Charge)?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        page.render_list(
            &txn.store.charges,
            "/v1/charges",
            "charge",
            |charge| intent_id_filter.as_ref().is_none_or(|intent| charge.intent == *intent),
            |charge| txn.renderer().charge(charge, &expand),
        )
    }))
}
