//! Creates a payment intent and optionally confirms it.

use serde_json::Value;

use super::accepted_payment_methods::read_accepted_methods;
use super::authorize::authorize;
use super::confirm::check_confirmable;
use super::params::{
    ConfirmParams, IntentDetails, check_amount, find_card, read_capture_method, read_currency,
    read_three_d_secure,
};
use crate::api::customers::check_customer_exists;
use crate::api::operation::{Operation, TargetIntent};
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::id;
use crate::object::{AcceptedMethods, ApiError, CaptureMethod, EventObject, Intent, IntentStatus, Metadata};
use crate::store::Transaction;

struct CreateParams {
    amount: i64,
    currency: String,
    capture_method: CaptureMethod,
    accepted_methods: AcceptedMethods,
    payment_method: Option<String>,
    customer: Option<String>,
    request_three_d_secure: Option<String>,
    details: IntentDetails,
    confirmation: Option<ConfirmParams>,
    expand: ExpandPaths,
}

pub(in crate::api) fn create(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let amount = fields.take_integer_at_least("amount", 1)?.ok_or_else(|| fields.missing_error("amount"))?;
    let currency = read_currency(&mut fields)?.ok_or_else(|| fields.missing_error("currency"))?;
    check_amount(amount, &currency)?;

    // The simulator does not support `confirmation_method=manual`, which requires a second confirmation after
    // 3-D Secure.
    fields.take_one_of("confirmation_method", &["automatic"])?;
    let should_confirm = fields.take_boolean("confirm")?.unwrap_or(false);
    let (mut confirmation, first_confirm_param) = ConfirmParams::read(&mut fields)?;
    if let (false, Some(name)) = (should_confirm, first_confirm_param) {
        return Err(ApiError::invalid_request(format!(
            "The parameter {name} can only be used with confirm=true."
        ))
        .with_param(name));
    }

    let payment_method = fields.take_text("payment_method")?;
    confirmation.payment_method.clone_from(&payment_method);
    let params = CreateParams {
        amount,
        currency,
        capture_method: read_capture_method(&mut fields)?.unwrap_or(CaptureMethod::AutomaticAsync),
        accepted_methods: read_accepted_methods(&mut fields)?.unwrap_or(AcceptedMethods::Automatic),
        payment_method,
        customer: fields.take_text("customer")?,
        request_three_d_secure: read_three_d_secure(&mut fields)?,
        details: IntentDetails::read(&mut fields)?,
        confirmation: should_confirm.then_some(confirmation),
        expand: ExpandPaths::read(&mut fields, ObjectKind::Intent)?,
    };
    fields.reject_unknown()?;

    let target = TargetIntent::New { also_confirms: should_confirm };
    Ok(Operation::new(target, |txn| params.execute(txn)))
}

impl CreateParams {
    fn execute(mut self, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        if let Some(customer) = &self.customer {
            check_customer_exists(txn, customer)?;
        }
        if let Some(method) = &self.payment_method {
            find_card(txn, method, self.customer.as_deref())?;
        }

        let mut intent = Intent {
            id: String::new(),
            serial: 0,
            order: 0,
            secret: id::random_secret(),
            created: txn.now_secs(),
            amount: self.amount,
            currency: self.currency,
            status: match self.payment_method {
                Some(_) => IntentStatus::RequiresConfirmation,
                None => IntentStatus::RequiresPaymentMethod,
            },
            capture_method: self.capture_method,
            accepts: self.accepted_methods,
            payment_method: self.payment_method,
            customer: self.customer,
            description: None,
            receipt_email: None,
            statement_descriptor: None,
            statement_descriptor_suffix: None,
            transfer_group: None,
            metadata: Metadata::new(),
            request_three_d_secure: self.request_three_d_secure.unwrap_or_else(|| "automatic".into()),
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
        intent.order = txn.assign_intent_number();
        txn.put_intent(intent.clone());
        txn.emit_event("payment_intent.created", EventObject::Intent(Box::new(intent.clone())));

        if let (Some(card), Some(confirmation)) = (card, self.confirmation) {
            intent = authorize(txn, intent, card, confirmation)?;
        }
        Ok(txn.renderer().intent(&intent, &self.expand))
    }
}
