//! Updates a payment intent.

use serde_json::Value;

use super::accepted_payment_methods::read_accepted_methods;
use super::params::{
    IntentDetails, check_amount, find_card, read_capture_method, read_currency, read_three_d_secure,
};
use super::status_checks::{find_intent, is_confirmable, unexpected_state_error};
use crate::api::operation::{Operation, TargetIntent};
use crate::expand::{ExpandPaths, ObjectKind};
use crate::form::FormFields;
use crate::object::{AcceptedMethods, ApiError, CaptureMethod, Intent, IntentStatus};
use crate::store::Transaction;

struct UpdateParams {
    id: String,
    amount: Option<i64>,
    currency: Option<String>,
    capture_method: Option<CaptureMethod>,
    accepted_methods: Option<AcceptedMethods>,
    payment_method: Option<String>,
    three_d_secure: Option<String>,
    details: IntentDetails,
    expand: ExpandPaths,
}

pub(in crate::api) fn update(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let params = UpdateParams {
        id,
        amount: fields.take_integer_at_least("amount", 1)?,
        currency: read_currency(&mut fields)?,
        capture_method: read_capture_method(&mut fields)?,
        accepted_methods: read_accepted_methods(&mut fields)?,
        payment_method: fields.take_text("payment_method")?,
        three_d_secure: read_three_d_secure(&mut fields)?,
        details: IntentDetails::read(&mut fields)?,
        expand: ExpandPaths::read(&mut fields, ObjectKind::Intent)?,
    };
    fields.reject_unknown()?;
    let target = TargetIntent::Intent(params.id.clone());
    Ok(Operation::new(target, |txn| params.execute(txn)))
}

impl UpdateParams {
    /// Returns the name of the first parameter in the request that affects the payment. Such parameters can
    /// change only while the intent can still be confirmed.
    fn first_payment_param(&self) -> Option<&'static str> {
        let payment_params = [
            (self.amount.is_some(), "amount"),
            (self.currency.is_some(), "currency"),
            (self.payment_method.is_some(), "payment_method"),
            (self.capture_method.is_some(), "capture_method"),
            (self.accepted_methods.is_some(), "payment_method_types"),
            (self.three_d_secure.is_some(), "payment_method_options"),
        ];
        payment_params.into_iter().find(|(given, _)| *given).map(|(_, name)| name)
    }

    fn check(&self, txn: &Transaction<'_>, intent: &Intent) -> Result<(), ApiError> {
        if let (Some(name), false) = (self.first_payment_param(), is_confirmable(intent.status)) {
            let message = format!(
                "This PaymentIntent's {name} could not be updated because it has a status of {}. You may only \
                 update the {name} of a PaymentIntent with one of the following statuses: \
                 requires_payment_method, requires_confirmation, requires_action.",
                intent.status.as_str()
            );
            return Err(unexpected_state_error(txn, intent, message));
        }
        let currency = self.currency.as_deref().unwrap_or(&intent.currency);
        check_amount(self.amount.unwrap_or(intent.amount), currency)?;
        self.payment_method
            .as_deref()
            .map_or(Ok(()), |method| find_card(txn, method, intent.customer.as_deref()).map(|_| ()))
    }

    fn execute(self, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let mut intent = find_intent(txn, &self.id)?;
        self.check(txn, &intent)?;
        self.details.apply(&mut intent)?;
        intent.amount = self.amount.unwrap_or(intent.amount);
        intent.currency = self.currency.unwrap_or(intent.currency);
        intent.capture_method = self.capture_method.unwrap_or(intent.capture_method);
        intent.accepts = self.accepted_methods.unwrap_or(intent.accepts);
        intent.request_three_d_secure = self.three_d_secure.unwrap_or(intent.request_three_d_secure);
        if self.payment_method.is_some() {
            intent.payment_method = self.payment_method;
            intent.status = IntentStatus::RequiresConfirmation;
            intent.action = None;
        }
        txn.put_intent(intent.clone());
        Ok(txn.renderer().intent(&intent, &self.expand))
    }
}
