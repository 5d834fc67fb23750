//! Converts the payment fields of `POST …/purchases` and `POST …/payment`.

use api_model::request::{Body, PaymentDetailsBody};
use engine::saga::PaymentOptions;
use engine::{AccountName, PaymentMethod, ReturnUrl};

use crate::http::problem::Problem;

/// The validated parameters of a payment.
pub(crate) struct PaymentDetails {
    /// A payment method or a confirmation token; `options` says which.
    pub(crate) method: PaymentMethod,
    pub(crate) return_url: Option<ReturnUrl>,
    pub(crate) options: PaymentOptions,
    /// The payment provider account to use. `None` selects the account that the server assigns to the buyer.
    pub(crate) account: Option<AccountName>,
}

impl PaymentDetails {
    /// Returns `None` if the body has neither a payment method nor a confirmation token, whatever else it has.
    pub(super) fn new(body: PaymentDetailsBody) -> Result<Option<PaymentDetails>, Problem> {
        if body.payment_method.is_none() && body.confirmation_token.is_none() {
            return Ok(None);
        }

        let body = body.check()?;
        let is_confirmation_token = body.confirmation_token.is_some();
        let Some(method) = body.payment_method.xor(body.confirmation_token) else {
            return Err(Problem::invalid_request(
                "send either `payment_method` or `confirmation_token`, not both",
            ));
        };
        check_payment_method(&method, is_confirmation_token)?;

        let email = body.receipt_email.as_deref();
        let ascii_email = email.filter(|email| !email.is_ascii()).and_then(catalog::email::parse_address);
        let options = PaymentOptions {
            is_confirmation_token,
            customer: body.customer,
            receipt_email: ascii_email.or(body.receipt_email),
            expected_amount: body.expected_amount,
        };
        Ok(Some(PaymentDetails { method, return_url: body.return_url, options, account: body.account }))
    }

    pub(super) fn required(body: PaymentDetailsBody) -> Result<PaymentDetails, Problem> {
        PaymentDetails::new(body)?.ok_or_else(|| {
            let expected = PaymentDetailsBody::declaration().expected("payment_method");
            Problem::invalid_request(format!("`payment_method` is missing; it must be {expected}"))
        })
    }
}

/// Rejects a confirmation token sent as a payment method, and the reverse. The payment provider would report
/// an unknown card, which would use up one of the buyer's limited payment attempts. Also rejects a card
/// number, which must never reach the log or the provider's error message.
fn check_payment_method(method: &str, is_token_field: bool) -> Result<(), Problem> {
    let is_card_number = method.chars().all(|c| c.is_ascii_digit() || c == '-') && method.len() >= 12;
    let detail = match is_token_field {
        _ if is_card_number => {
            "never send a card number; create a `payment_method` or `confirmation_token` with Stripe.js and send its ID"
        }
        false if method.starts_with("ctoken_") => {
            "`payment_method` has the ID of a confirmation token; send it as `confirmation_token`"
        }
        true if method.starts_with("pm_") => {
            "`confirmation_token` has the ID of a payment method; send it as `payment_method`"
        }
        _ => return Ok(()),
    };
    Err(Problem::invalid_request(detail))
}
