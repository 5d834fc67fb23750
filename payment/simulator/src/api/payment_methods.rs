//! Payment method endpoints, which tokenize test cards and attach them to customers.

use serde_json::Value;

use super::customers::check_customer_exists;
use super::operation::{Operation, TargetIntent};
use crate::card::{CardBehavior, PaymentMethod, TEST_CARD_EXPIRY, TestCard};
use crate::form::FormFields;
use crate::object::{ApiError, ErrorType, PaymentErrorDetails};

pub(super) fn create(_: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    fields.take_one_of("type", &["card"])?.ok_or_else(|| fields.missing_error("type"))?;
    let mut card_fields = fields.take_object("card")?.ok_or_else(|| fields.missing_error("card"))?;
    let number = card_fields.take_required_text("number")?;
    let test_card = TestCard::by_number(&number).ok_or_else(|| {
        let message = "Your card number is incorrect. The simulator accepts only Stripe's test cards.";
        card_error("number", "incorrect_number", message)
    })?;

    let exp_month =
        card_fields.take_integer("exp_month")?.ok_or_else(|| card_fields.missing_error("exp_month"))?;
    let exp_year =
        card_fields.take_integer("exp_year")?.ok_or_else(|| card_fields.missing_error("exp_year"))?;
    card_fields.take_text_up_to("cvc", 4)?;
    card_fields.reject_unknown()?;

    fields.take_list("expand", 20)?;
    fields.reject_unknown()?;

    Ok(Operation::new(TargetIntent::None, move |txn| {
        if !(1..=12).contains(&exp_month) {
            let message = "Your card's expiration month is invalid.";
            return Err(card_error("exp_month", "invalid_expiry_month", message));
        }
        if !(2020..=2099).contains(&exp_year) {
            let message = "Your card's expiration year is invalid.";
            return Err(card_error("exp_year", "invalid_expiry_year", message));
        }

        let (id, serial) = txn.next_id("pm");
        let created = txn.now_secs();
        let card = test_card.payment_method_id.to_owned();
        txn.put_payment_method(PaymentMethod {
            id: id.clone(),
            serial,
            created,
            card,
            exp_month,
            exp_year,
            customer: None,
        });
        Ok(txn.renderer().payment_method(&id))
    }))
}

fn card_error(param: &str, code: &str, message: &str) -> ApiError {
    ApiError::new(402, ErrorType::Card, message).with_code(code).with_param(param)
}

pub(super) fn retrieve(id: String, fields: FormFields) -> Result<Operation, ApiError> {
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| match txn.renderer().payment_method(&id) {
        Value::Null => Err(ApiError::resource_missing(404, "PaymentMethod", &id, "payment_method")),
        method => Ok(method),
    }))
}

/// Saves a card for a customer. For a built-in test card such as `pm_card_visa`, attaches a copy with a new
/// id, because all customers share the original.
pub(super) fn attach(id: String, mut fields: FormFields) -> Result<Operation, ApiError> {
    let customer = fields.take_required_text("customer")?;
    fields.reject_unknown()?;
    Ok(Operation::new(TargetIntent::None, move |txn| {
        let card = txn.store.find_test_card(&id);
        let card =
            card.ok_or_else(|| ApiError::resource_missing(404, "PaymentMethod", &id, "payment_method"))?;
        check_customer_exists(txn, &customer)?;
        check_attachable(card)?;
        let mut method = txn.store.payment_methods.get(&id).cloned().unwrap_or_else(|| {
            let (id, serial) = txn.next_id("pm");
            let (exp_month, exp_year) = TEST_CARD_EXPIRY;
            let created = txn.now_secs();
            let card = card.payment_method_id.to_owned();
            PaymentMethod { id, serial, created, card, exp_month, exp_year, customer: None }
        });
        if method.customer.as_ref().is_some_and(|owner| *owner != customer) {
            return Err(ApiError::invalid_request(
                "The payment method you provided has already been attached to a customer.",
            ));
        }
        method.customer = Some(customer);
        txn.put_payment_method(method.clone());
        Ok(txn.renderer().payment_method(&method.id))
    }))
}

/// Verifies a card before it is attached, as Stripe does. Every test card that declines payments fails this
/// check, except `pm_card_chargeCustomerFail`.
fn check_attachable(card: &TestCard) -> Result<(), ApiError> {
    match card.behavior {
        CardBehavior::Declines(decline) if card.payment_method_id != "pm_card_chargeCustomerFail" => {
            let decline_code = Some(decline.decline_code.to_owned());
            let details = PaymentErrorDetails { decline_code, ..PaymentErrorDetails::default() };
            Err(ApiError::new(402, ErrorType::Card, decline.message)
                .with_code(decline.code)
                .with_details(details))
        }
        _ => Ok(()),
    }
}
