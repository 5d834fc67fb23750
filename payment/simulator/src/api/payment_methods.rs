//! Payment method endpoints, which tokenize test cards.

use serde_json::Value;

use super::operation::Operation;
use crate::card::TestCard;
use crate::form::Fields;
use crate::object::error::{ApiError, ErrorType};
use crate::object::method::PaymentMethod;
use crate::store::Transaction;

struct Create {
    card: &'static TestCard,
    exp_month: i64,
    exp_year: i64,
}

pub(super) fn create(_: &str, mut fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    fields.one_of("type", &["card"])?.ok_or_else(|| fields.missing_error("type"))?;
    let mut card = fields.object("card")?.ok_or_else(|| fields.missing_error("card"))?;
    let number = card.required("number")?;
    let test_card = TestCard::by_number(&number).ok_or_else(incorrect_number)?;
    let exp_month = card.integer("exp_month")?.ok_or_else(|| card.missing_error("exp_month"))?;
    let exp_year = card.integer("exp_year")?.ok_or_else(|| card.missing_error("exp_year"))?;
    card.text_max("cvc", 4)?;
    card.finish()?;
    fields.list("expand", 20)?;
    fields.finish()?;
    Ok(Box::new(Create { card: test_card, exp_month, exp_year }))
}

impl Operation for Create {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        let card_error = |param: &str, code: &str, message: &str| {
            ApiError::new(402, ErrorType::Card, message).code(code).param(param)
        };
        if !(1..=12).contains(&self.exp_month) {
            return Err(card_error(
                "exp_month",
                "invalid_expiry_month",
                "Your card's expiration month is invalid.",
            ));
        }
        if !(2020..=2099).contains(&self.exp_year) {
            return Err(card_error(
                "exp_year",
                "invalid_expiry_year",
                "Your card's expiration year is invalid.",
            ));
        }
        let (id, serial) = txn.next_id("pm");
        let method = PaymentMethod {
            id: id.clone(),
            serial,
            created: txn.now_secs(),
            card: self.card.name.to_owned(),
            exp_month: self.exp_month,
            exp_year: self.exp_year,
        };
        txn.put_method(method);
        Ok(txn.renderer().method(&id))
    }
}

fn incorrect_number() -> ApiError {
    ApiError::new(
        402,
        ErrorType::Card,
        "Your card number is incorrect. The simulator accepts only Stripe's test cards.",
    )
    .code("incorrect_number")
    .param("number")
}

struct Retrieve(String);

pub(super) fn retrieve(id: &str, fields: Fields) -> Result<Box<dyn Operation>, ApiError> {
    fields.finish()?;
    Ok(Box::new(Retrieve(id.to_owned())))
}

impl Operation for Retrieve {
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError> {
        match txn.renderer().method(&self.0) {
            Value::Null => Err(ApiError::resource_missing(404, "PaymentMethod", &self.0, "payment_method")),
            method => Ok(method),
        }
    }
}
