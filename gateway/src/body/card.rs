//! The payment method fields of `POST …/purchases` and `POST …/payment`.

use axum::http::Uri;
use engine::{PaymentMethod, ReturnUrl};
use serde::Deserialize;
use utoipa::ToSchema;

use super::form::{Field, Form};
use crate::problem::Problem;
use crate::schemas;

pub(super) const RETURN_URL: Field =
    ("return_url", "an http or https URL with a host, of at most 2048 visible ASCII characters, or null");

/// A validated payment method and return URL.
pub(crate) struct Card {
    pub(crate) method: PaymentMethod,
    pub(crate) return_url: Option<ReturnUrl>,
}

impl Card {
    /// Validates the fields, using the error messages of form `F`.
    pub(super) fn validate<F: Form>(method: &str, return_url: Option<&str>) -> Result<Card, Problem> {
        let method = F::parse_field("payment_method", method)?;
        let url = return_url.map(|url| F::parse_field::<ReturnUrl>(RETURN_URL.0, url)).transpose()?;
        F::check(RETURN_URL.0, url.as_ref().is_none_or(|url| is_http_url(url)))?;
        Ok(Card { method, return_url: url })
    }
}

/// Returns whether `url` is an HTTP or HTTPS URL with a host and, if it has one, a valid port. Rejects URLs
/// with credentials, so that credentials never reach the payment provider.
pub(super) fn is_http_url(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return false };
    let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else { return false };
    let is_http = ["http", "https"].iter().any(|http| scheme.eq_ignore_ascii_case(http));
    let host = authority.host();
    let is_port_valid = authority.as_str().len() == host.len() || authority.port_u16().is_some();
    is_http && !host.is_empty() && !authority.as_str().contains('@') && is_port_valid
}

/// Parameters for paying for a reservation.
#[derive(Deserialize, ToSchema)]
#[schema(as = Card)]
#[serde(deny_unknown_fields)]
pub(crate) struct CardForm {
    #[schema(schema_with = schemas::payment_method)]
    payment_method: String,
    #[schema(schema_with = schemas::url_or_null)]
    return_url: Option<String>,
}

impl Form for CardForm {
    const FIELDS: &'static [Field] = &[("payment_method", PaymentMethod::EXPECTED), RETURN_URL];
}

impl CardForm {
    pub(crate) fn validate(self) -> Result<Card, Problem> {
        Card::validate::<CardForm>(&self.payment_method, self.return_url.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(url: &str) -> bool {
        ReturnUrl::new(url).is_ok_and(|url| is_http_url(&url))
    }

    #[test]
    fn return_url_must_be_http_with_host() {
        for url in [
            "https://shop.example",
            "HTTPS://shop.example/back?cart=7#paid",
            "http://localhost:3000/back",
            "http://127.0.0.1:9/back",
            "https://[::1]:8443/?a=b&c=%20",
            "https://xn--bcher-kva.example/",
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
