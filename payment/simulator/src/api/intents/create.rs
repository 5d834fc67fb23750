//! Creates an intent and optionally confirms it.

use serde_json::Value;

use super::accepted_methods::read_accepted_methods;
use super::authorize::authorize;
use super::confirm::check_confirmable;
use super::params::{
    ConfirmParams, IntentDetails, check_amount, find_card, read_capture_method, read_currency,
    read_three_d_secure,
};
use crate::api::customers::check_customer;
use crate::api::operation::{Operation, TargetIntent};
use crate::expand::{Expand, ObjectKind};
use crate::form::Fields;
use crate::id;
use crate::object::{AcceptedMethods, ApiError, CaptureMethod, EventObject, Intent, IntentStatus, Metadata};
use crate::store::Transaction;

struct CreateParams {
    amount: i64,
    currency: String,
    capture_method: CaptureMethod,
    accepts: AcceptedMethods,
    payment_method: Option<String>,
    customer: Option<String>,
    three_d_secure: Option<String>,
    details: IntentDetails,
    confirmation: Option<ConfirmParams>,
    expand: Expand,
}

pub(in crate::api) fn create(_: String, mut fields: Fields) -> Result<Operation, ApiError> {
    let amount = fields.integer_min("amount", 1)?.ok_or_else(|| fields.missing_error("amount"))?;
    let currency = read_currency(&mut fields)?.ok_or_else(|| fields.missing_error("currency"))?;
    check_amount(amount, &currency)?;
    // The simulator does not support `confirmation_method=manual`, which requires a second confirmation after
    // 3-D Secure.
    fields.one_of("confirmation_method", &["automatic"])?;
    let confirm = fields.boolean("confirm")?.unwrap_or(false);
    let (mut confirmation, first_confirm_param) = ConfirmParams::read(&mut fields)?;
    if let (false, Some(name)) = (confirm, first_confirm_param) {
        return Err(ApiError::invalid(format!("The parameter {name} can only be used with confirm=true."))
            .param(name));
    }
    let payment_method = fields.text("payment_method")?;
    confirmation.payment_method.clone_from(&payment_method);
    let create = CreateParams {
        amount,
        currency,
        capture_method: read_capture_method(&mut fields)?.unwrap_or(CaptureMethod::AutomaticAsync),
        accepts: read_accepted_methods(&mut fields)?.unwrap_or(AcceptedMethods::Automatic),
        payment_method,
        customer: fields.text("customer")?,
        three_d_secure: read_three_d_secure(&mut fields)?,
        details: IntentDetails::read(&mut fields)?,
        confirmation: confirm.then_some(confirmation),
        expand: Expand::read(&mut fields, ObjectKind::Intent)?,
    };
    fields.finish()?;
    let target = TargetIntent::New { confirms: confirm };
    Ok(Operation::new(target, |txn| create.execute(txn)))
}

impl CreateParams {
    fn execute(mut self, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        if let Some(customer) = &self.customer {
            check_customer(txn, customer)?;
        }
        if let Some(method) = &self.payment_method {
            find_card(txn, method, self.customer.as_deref())?;
        }
        let mut intent = Intent {
            id: String::new(),
            serial: 0,
            order: 0,
            secret: id::secret(),
            created: txn.now_secs(),
            amount: self.amount,
            currency: self.currency,
            status: match self.payment_method {
                Some(_) => IntentStatus::RequiresConfirmation,
                None => IntentStatus::RequiresPaymentMethod,
            },
            capture_method: self.capture_method,
            accepts: self.accepts,
            payment_method: self.payment_method,
            customer: self.customer,
            description: None,
            receipt_email: None,
            statement_descriptor: None,
            statement_descriptor_suffix: None,
            transfer_group: None,
            metadata: Metadata::new(),
            request_three_d_secure: self.three_d_secure.unwrap_or_else(|| "automatic".into()),
            amount_received: 0,
            latest_charge: None,
            action: None,
            failure: None,
            canceled_at: None,
            cancellation_reason: None,
            hold_seconds: None,
        };
        self.details.apply(&mut intent)?;
        // Check before storing anything, so that an invalid confirmation creates no intent.
        let card =
            self.confirmation.as_mut().map(|confirmation| check_confirmable(txn, &intent, confirmation));
        let card = card.transpose().map_err(|error| ApiError { details: None, ..error })?;
        (intent.id, intent.serial) = txn.next_id("pi");
        intent.order = txn.assign_order_number();
        txn.put_intent(intent.clone());
        txn.emit("payment_intent.created", EventObject::Intent(Box::new(intent.clone())));
        if let (Some(card), Some(confirmation)) = (card, self.confirmation) {
            intent = authorize(txn, intent, card, confirmation)?;
        }
        Ok(txn.renderer().intent(&intent, &self.expand))
    }
}
