//! Parameters shared by the simulated Stripe calls that create, update, confirm or capture a payment intent.

use crate::card::{CardBehavior, TestCard};
use crate::currency;
use crate::form::{FormFields, MetadataUpdate};
use crate::object::{ApiError, CaptureMethod, ConfirmationToken, Intent};
use crate::store::Transaction;

const DESCRIPTION_BYTES_MAX: usize = 1_000;
const STATEMENT_DESCRIPTOR_BYTES_MAX: usize = 22;

/// Descriptive fields of an intent, which do not affect the payment.
#[derive(Debug, Default)]
pub(super) struct IntentDetails {
    description: Option<String>,
    receipt_email: Option<String>,
    statement_descriptor: Option<String>,
    statement_descriptor_suffix: Option<String>,
    transfer_group: Option<String>,
    metadata: MetadataUpdate,
}

impl IntentDetails {
    pub(super) fn read(fields: &mut FormFields) -> Result<IntentDetails, ApiError> {
        let read_bounded =
            |fields: &mut FormFields, name: &str, max: usize| match fields.take_text_or_unset(name)? {
                Some(text) if text.len() > max => {
                    Err(ApiError::invalid_request(format!("Invalid {name}: it may be at most {max} long."))
                        .with_param(name))
                }
                text => Ok(text),
            };
        Ok(IntentDetails {
            description: read_bounded(fields, "description", DESCRIPTION_BYTES_MAX)?,
            receipt_email: fields.take_email_or_unset("receipt_email")?,
            statement_descriptor: read_bounded(
                fields,
                "statement_descriptor",
                STATEMENT_DESCRIPTOR_BYTES_MAX,
            )?,
            statement_descriptor_suffix: read_bounded(
                fields,
                "statement_descriptor_suffix",
                STATEMENT_DESCRIPTOR_BYTES_MAX,
            )?,
            transfer_group: read_bounded(fields, "transfer_group", DESCRIPTION_BYTES_MAX)?,
            metadata: fields.take_metadata()?,
        })
    }

    /// Reads `receipt_email`, the only one of these fields that the confirm call accepts.
    pub(super) fn read_for_confirm(fields: &mut FormFields) -> Result<IntentDetails, ApiError> {
        let receipt_email = fields.take_email_or_unset("receipt_email")?;
        Ok(IntentDetails { receipt_email, ..IntentDetails::default() })
    }

    /// Reads the fields that the capture call accepts: metadata and statement descriptors.
    pub(super) fn read_for_capture(fields: &mut FormFields) -> Result<IntentDetails, ApiError> {
        Ok(IntentDetails {
            metadata: fields.take_metadata()?,
            statement_descriptor: fields
                .take_text_up_to("statement_descriptor", STATEMENT_DESCRIPTOR_BYTES_MAX)?,
            statement_descriptor_suffix: fields
                .take_text_up_to("statement_descriptor_suffix", STATEMENT_DESCRIPTOR_BYTES_MAX)?,
            ..IntentDetails::default()
        })
    }

    /// Applies the fields to an intent. An empty string unsets a field.
    pub(super) fn apply(self, intent: &mut Intent) -> Result<(), ApiError> {
        intent.metadata = self.metadata.applied_to(&intent.metadata)?;
        for (field, new_value) in [
            (&mut intent.description, self.description),
            (&mut intent.receipt_email, self.receipt_email),
            (&mut intent.statement_descriptor, self.statement_descriptor),
            (&mut intent.statement_descriptor_suffix, self.statement_descriptor_suffix),
            (&mut intent.transfer_group, self.transfer_group),
        ] {
            if let Some(text) = new_value {
                *field = Some(text).filter(|text| !text.is_empty());
            }
        }
        Ok(())
    }
}

/// Parameters for confirming an intent. The confirm call accepts them, as does the create call with
/// `confirm=true`.
#[derive(Debug)]
pub(super) struct ConfirmParams {
    pub(super) payment_method: Option<String>,
    pub(super) confirmation_token: Option<String>,
    pub(super) return_url: Option<String>,
    /// Whether the client handles actions through an SDK instead of a redirect.
    pub(super) use_stripe_sdk: Option<bool>,
    /// Whether the cardholder is absent. If so, a card that requires authentication is declined.
    pub(super) off_session: bool,
    pub(super) error_on_requires_action: bool,
}

impl ConfirmParams {
    /// Reads all confirmation parameters except the payment method. Also returns the name of the first
    /// parameter that was present.
    pub(super) fn read(fields: &mut FormFields) -> Result<(ConfirmParams, Option<&'static str>), ApiError> {
        let confirmation_token = fields.take_text("confirmation_token")?;
        let return_url = fields.take_url("return_url")?;
        let off_session = fields.take_one_of("off_session", &["true", "false", "one_off", "recurring"])?;
        let error_on_requires_action = fields.take_boolean("error_on_requires_action")?;
        let use_stripe_sdk = fields.take_boolean("use_stripe_sdk")?;
        let presence_by_param = [
            (confirmation_token.is_some(), "confirmation_token"),
            (return_url.is_some(), "return_url"),
            (off_session.is_some(), "off_session"),
            (error_on_requires_action.is_some(), "error_on_requires_action"),
            (use_stripe_sdk.is_some(), "use_stripe_sdk"),
        ];
        let confirm_params = ConfirmParams {
            payment_method: None,
            confirmation_token,
            return_url,
            use_stripe_sdk,
            off_session: off_session.is_some_and(|value| value != "false"),
            error_on_requires_action: error_on_requires_action.unwrap_or(false),
        };
        Ok((
            confirm_params,
            presence_by_param.into_iter().find(|(present, _)| *present).map(|(_, name)| name),
        ))
    }

    /// Fills in the parameters that the request omitted with the values from `token`.
    pub(super) fn fill_from_token(&mut self, token: &ConfirmationToken) {
        self.payment_method.get_or_insert_with(|| token.payment_method.clone());
        self.return_url = self.return_url.take().or_else(|| token.return_url.clone());
        // Stripe sets `use_stripe_sdk` on every token.
        self.use_stripe_sdk.get_or_insert(true);
    }
}

/// Reads a supported currency and converts it to lowercase.
pub(super) fn read_currency(fields: &mut FormFields) -> Result<Option<String>, ApiError> {
    let Some(raw_currency) = fields.take_text("currency")? else { return Ok(None) };
    let currency = raw_currency.to_ascii_lowercase();
    if currency::is_supported(&currency) {
        return Ok(Some(currency));
    }
    Err(ApiError::invalid_request(format!(
        "Invalid currency: {raw_currency}. It takes a three-letter ISO code in lower case."
    ))
    .with_param("currency"))
}

/// Rejects amounts that Stripe does not accept in this currency.
pub(super) fn check_amount(amount: i64, currency: &str) -> Result<(), ApiError> {
    let min = currency::amount_min(currency);
    if amount < min {
        let min = currency::format_amount(min, currency);
        return Err(ApiError::invalid_request(format!("Amount must be at least {min}"))
            .with_code("amount_too_small")
            .with_param("amount"));
    }
    check_amount_max(amount, currency, currency::AMOUNT_MAX)?;
    let increment = currency::amount_increment(currency);
    if amount % increment != 0 {
        return Err(ApiError::invalid_request(format!(
            "Amounts in {currency} must be a multiple of {increment}"
        ))
        .with_param("amount"));
    }
    Ok(())
}

pub(super) fn check_amount_max(amount: i64, currency: &str, max: i64) -> Result<(), ApiError> {
    if amount <= max {
        return Ok(());
    }
    let max = currency::format_amount(max, currency);
    Err(ApiError::invalid_request(format!("Amount must be no more than {max}"))
        .with_code("amount_too_large")
        .with_param("amount"))
}

pub(super) fn read_capture_method(fields: &mut FormFields) -> Result<Option<CaptureMethod>, ApiError> {
    let value = fields.take_one_of("capture_method", &["automatic", "automatic_async", "manual"])?;
    Ok(value.map(|value| match value.as_str() {
        "manual" => CaptureMethod::Manual,
        "automatic" => CaptureMethod::Automatic,
        _ => CaptureMethod::AutomaticAsync,
    }))
}

/// Reads `payment_method_options[card][request_three_d_secure]`.
pub(super) fn read_three_d_secure(fields: &mut FormFields) -> Result<Option<String>, ApiError> {
    let Some(mut options) = fields.take_object("payment_method_options")? else { return Ok(None) };
    let mut three_d_secure_mode = None;
    if let Some(mut card) = options.take_object("card")? {
        three_d_secure_mode =
            card.take_one_of("request_three_d_secure", &["any", "automatic", "challenge"])?;
        card.reject_unknown()?;
    }
    options.reject_unknown()?;
    Ok(three_d_secure_mode)
}

/// Returns the test card that the payment method `payment_method_id` stands for. Fails if the method does not
/// exist, or if it belongs to a customer other than `customer`.
pub(super) fn find_card(
    txn: &Transaction<'_>,
    payment_method_id: &str,
    customer: Option<&str>,
) -> Result<&'static TestCard, ApiError> {
    let card = txn.store.find_test_card(payment_method_id);
    let card = card.ok_or_else(|| {
        ApiError::resource_missing(400, "PaymentMethod", payment_method_id, "payment_method")
    })?;
    if txn.store.is_live && card.payment_method_id == payment_method_id && card.behavior != CardBehavior::Real
    {
        return Err(ApiError::invalid_request(format!(
            "You cannot use the test ID '{payment_method_id}' in livemode. If you are testing your integration, please \
             use your testmode API keys instead."
        )));
    }

    let owning_customer =
        txn.store.payment_methods.get(payment_method_id).and_then(|stored| stored.customer.as_deref());
    match (owning_customer, customer) {
        // The error blames a `source` parameter that the request does not have, because Stripe's error does.
        (Some(owner), None) => Err(ApiError::invalid_request(format!(
            "The `payment_method` parameter supplied {payment_method_id} belongs to the Customer {owner}. Please include the \
             Customer in the `customer` parameter on the PaymentIntent."
        ))
        .with_code("parameter_missing")
        .with_param("source")),
        (Some(owner), Some(customer)) if owner != customer => Err(ApiError::invalid_request(format!(
            "The PaymentMethod {payment_method_id} does not belong to the Customer you supplied {customer}. Please use this \
             PaymentMethod with the Customer that it belongs to instead."
        ))
        .with_param("payment_method")),
        _ => Ok(card),
    }
}
