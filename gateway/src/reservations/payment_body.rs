//! The payment fields of `POST …/purchases` and `POST …/payment`.

use api_model::schemas;
use axum::http::Uri;
use engine::saga::PaymentOptions;
use engine::{AccountName, EmailAddress, PaymentMethod, ReturnUrl};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::handler::shared_fields::deserialize_integer_or_null;
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

pub(super) const PAYMENT_METHOD_FIELD: FieldSpec = (
    "payment_method",
    "the payment provider's ID of the card (1 to 255 visible ASCII characters), or null with \
     `confirmation_token`",
);
pub(super) const CONFIRMATION_TOKEN_FIELD: FieldSpec =
    ("confirmation_token", "the ID of a confirmation token from Stripe.js, or null with `payment_method`");
pub(super) const RETURN_URL_FIELD: FieldSpec = (
    "return_url",
    "an http or https URL with a host, or an app's URL like \"myshop://paid\", of at most 2048 visible ASCII \
     characters, or null",
);
pub(super) const RECEIPT_EMAIL_FIELD: FieldSpec =
    ("receipt_email", "an email address of at most 254 characters, or null");
pub(super) const EXPECTED_AMOUNT_FIELD: FieldSpec = (
    "expected_amount",
    "the total that the buyer agreed to, as an integer in the smallest currency unit, or null",
);
pub(super) const CUSTOMER_FIELD: FieldSpec =
    ("customer", "the payment provider's ID of the customer that owns a saved card, or null");
pub(super) const ACCOUNT_FIELD: FieldSpec =
    ("account", "the name of the configured provider account that owns `customer`, or null for the buyer's");

/// Schemes that are not accepted as links to a merchant's app. Most run code or read local data in the
/// buyer's browser.
const NON_APP_SCHEMES: [&str; 8] = ["http", "https", "ftp", "javascript", "vbscript", "data", "file", "blob"];

/// The validated parameters of a payment.
pub(crate) struct PaymentDetails {
    /// A payment method or a confirmation token; `options` says which.
    pub(crate) method: PaymentMethod,
    pub(crate) return_url: Option<ReturnUrl>,
    pub(crate) options: PaymentOptions,
    /// The payment provider account to use. `None` selects the account that the server assigns to the buyer.
    pub(crate) account: Option<AccountName>,
}

/// Parameters for paying for a reservation. Exactly one of `payment_method` and `confirmation_token` is
/// required. `customer` and `account` require a `service` token.
#[derive(Deserialize, ToSchema)]
#[schema(as = Card)]
#[serde(deny_unknown_fields)]
pub(crate) struct PaymentDetailsBody {
    #[schema(schema_with = schemas::payment_method_or_null)]
    pub(super) payment_method: Option<String>,
    #[schema(schema_with = schemas::provider_object_id_or_null)]
    pub(super) confirmation_token: Option<String>,
    #[schema(schema_with = schemas::return_url_or_null)]
    pub(super) return_url: Option<String>,
    #[schema(schema_with = schemas::email_or_null)]
    pub(super) receipt_email: Option<String>,
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    pub(super) expected_amount: Option<u64>,
    #[schema(schema_with = schemas::provider_object_id_or_null)]
    pub(super) customer: Option<String>,
    pub(super) account: Option<String>,
}

impl JsonBody for PaymentDetailsBody {
    const FIELDS: &'static [FieldSpec] = &[
        PAYMENT_METHOD_FIELD,
        CONFIRMATION_TOKEN_FIELD,
        RETURN_URL_FIELD,
        RECEIPT_EMAIL_FIELD,
        EXPECTED_AMOUNT_FIELD,
        CUSTOMER_FIELD,
        ACCOUNT_FIELD,
    ];
}

impl PaymentDetailsBody {
    pub(crate) fn validate(self) -> Result<PaymentDetails, Problem> {
        self.validate_optional()?.ok_or_else(|| {
            Problem::invalid_request(format!(
                "`payment_method` is missing; it must be {}",
                PAYMENT_METHOD_FIELD.1
            ))
        })
    }

    /// Returns `None` if the body has neither a payment method nor a confirmation token.
    pub(super) fn validate_optional(self) -> Result<Option<PaymentDetails>, Problem> {
        let method: PaymentMethod = match (&self.payment_method, &self.confirmation_token) {
            (None, None) => return Ok(None),
            (Some(method), None) => Self::parse_field("payment_method", method)?,
            (None, Some(token)) => Self::parse_field("confirmation_token", token)?,
            (Some(_), Some(_)) => {
                return Err(Problem::invalid_request(
                    "send either `payment_method` or `confirmation_token`, not both",
                ));
            }
        };
        check_payment_method(&method, self.confirmation_token.is_some())?;
        let return_url: Option<ReturnUrl> =
            Self::parse_optional_field("return_url", self.return_url.as_deref())?;
        Self::check_field("return_url", return_url.as_deref().is_none_or(is_return_url))?;
        // Checkout pages send the email exactly as typed, so trim it and treat an empty one as absent.
        let email = self.receipt_email.as_deref().map(str::trim).filter(|email| !email.is_empty());
        let receipt_email: Option<EmailAddress> = Self::parse_optional_field("receipt_email", email)?;
        Self::check_field("receipt_email", email.is_none_or(is_email_address))?;
        let ascii_email = email.filter(|email| !email.is_ascii()).and_then(catalog::email::parse_address);
        let options = PaymentOptions {
            is_confirmation_token: self.confirmation_token.is_some(),
            customer: Self::parse_optional_field("customer", self.customer.as_deref())?,
            receipt_email: ascii_email.or(receipt_email),
            expected_amount: self.expected_amount,
        };
        let account = Self::parse_optional_field("account", self.account.as_deref())?;
        Ok(Some(PaymentDetails { method, return_url, options, account }))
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

/// Returns whether `text` has the form `name@host.domain`. The provider refuses the whole payment if its
/// receipt address is malformed.
pub(crate) fn is_email_address(text: &str) -> bool {
    text.split_once('@').is_some_and(|(name, domain)| {
        let is_label =
            |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-');
        !name.is_empty() && domain.contains('.') && domain.split('.').all(is_label)
    })
}

fn is_return_url(url: &str) -> bool {
    is_http_url(url) || is_app_url(url)
}

/// Returns whether `url` is a link to an app, such as `myshop://paid`, without credentials. The scheme's
/// colon must be followed by a slash, so that `localhost:3000` is not mistaken for such a link.
fn is_app_url(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once(":/") else { return false };
    let is_scheme = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'));
    let authority = rest.strip_prefix('/').and_then(|rest| rest.split(['/', '?', '#']).next());
    is_scheme
        && !NON_APP_SCHEMES.iter().any(|other| scheme.eq_ignore_ascii_case(other))
        && !authority.is_some_and(|authority| authority.contains('@'))
}

/// Returns whether `url` is an HTTP or HTTPS URL with a host and, if it has one, a valid port. Rejects URLs
/// with credentials, so that credentials never reach the payment provider.
pub(crate) fn is_http_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else { return false };
    let is_http = ["http", "https"].iter().any(|http| scheme.eq_ignore_ascii_case(http));
    let host = authority.host();
    let is_port_valid = authority.as_str().len() == host.len() || authority.port_u16().is_some();
    is_http && !host.is_empty() && !authority.as_str().contains('@') && is_port_valid
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(url: &str) -> bool {
        ReturnUrl::new(url).is_ok_and(|url| is_return_url(&url))
    }

    #[test]
    fn return_url_is_http_with_host_or_has_app_scheme() {
        for url in [
            "https://shop.example",
            "HTTPS://shop.example/back?cart=7#paid",
            "http://localhost:3000/back",
            "http://127.0.0.1:9/back",
            "https://[::1]:8443/?a=b&c=%20",
            "https://xn--bcher-kva.example/",
            "myshop://",
            "my-shop://paid?user=a@b",
            "com.example.shop:/paid",
        ] {
            assert!(is_accepted(url), "{url}");
        }
        for url in [
            "",
            "http://",
            "https:///back",
            "http://:80/",
            "http://?a",
            "https://#paid",
            "http://shop.example:port/",
            "http://shop.example:65536/",
            "http://shop.example:/",
            "https://name:password@shop.example/",
            "https://shop.example@evil.example/",
            "ftp://shop.example/",
            "javascript:alert(1)",
            "JavaScript://%0aalert(1)",
            "javascript:alert(1)//:/",
            "vbscript://x",
            "data:/,x",
            "file:///etc/hosts",
            "blob:https://shop.example/1",
            "myshop://name:password@paid",
            "localhost:3000/back",
            "://paid",
            "//shop.example/",
            "/back",
            "shop.example",
            "https:shop.example",
            "https://shop example/",
        ] {
            assert!(!is_accepted(url), "{url}");
        }
        assert!(is_accepted(&format!("https://shop.example/{}", "x".repeat(2_027))));
        assert!(!is_accepted(&format!("https://shop.example/{}", "x".repeat(2_028))));
    }
}
