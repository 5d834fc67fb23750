//! Simulates Stripe's customer endpoints.

use super::operation::{Operation, TargetIntent};
use crate::form::FormFields;
use crate::object::{ApiError, Customer, Metadata};
use crate::store::{Change, Transaction};

pub(super) fn create(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let is_non_empty = |text: &String| !text.is_empty();
    let email = fields.take_email_or_unset("email")?.filter(is_non_empty);
    let name = fields.take_text_or_unset("name")?.filter(is_non_empty);
    let description = fields.take_text_or_unset("description")?.filter(is_non_empty);
    let metadata = fields.take_metadata()?.applied_to(&Metadata::new())?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let (id, serial) = txn.next_id("cus");
        let customer = Customer { id, serial, created: txn.now_secs(), email, name, description, metadata };
        let rendered = txn.renderer().customer(&customer);
        txn.put(Change::Customer(Box::new(customer)));
        Ok(rendered)
    }))
}

pub(super) fn retrieve(id: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let customer = txn.store.customers.get(&id).map(|customer| txn.renderer().customer(customer));
        customer.ok_or_else(|| ApiError::resource_missing(404, "customer", &id, "id"))
    }))
}

/// Checks that `id`, the value of a request's `customer` parameter, names an existing customer.
pub(super) fn check_customer_exists(txn: &Transaction<'_>, id: &str) -> Result<(), ApiError> {
    let customer = txn.store.customers.get(id);
    customer.map(|_| ()).ok_or_else(|| ApiError::resource_missing(400, "customer", id, "customer"))
}
