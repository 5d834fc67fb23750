//! Stripe API errors and their HTTP statuses.

use serde_json::{Map, Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorType {
    Api,
    Card,
    Idempotency,
    InvalidRequest,
}

impl ErrorType {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            ErrorType::Api => "api_error",
            ErrorType::Card => "card_error",
            ErrorType::Idempotency => "idempotency_error",
            ErrorType::InvalidRequest => "invalid_request_error",
        }
    }
}

/// The additional fields of a payment error.
#[derive(Clone, Debug, Default)]
pub(crate) struct PaymentErrorDetails {
    pub(crate) decline_code: Option<String>,
    pub(crate) charge_id: Option<String>,
    /// The PaymentIntent in its current state, as a full object instead of an id.
    pub(crate) payment_intent: Option<Value>,
    /// The declined payment method, as a full object instead of an id.
    pub(crate) payment_method: Option<Value>,
}

/// An error response: status, body fields and retry headers.
#[derive(Clone, Debug)]
pub(crate) struct ApiError {
    pub(crate) status: u16,
    pub(crate) kind: ErrorType,
    pub(crate) message: String,
    pub(crate) code: Option<String>,
    pub(crate) param: Option<String>,
    /// Present only for errors that concern a PaymentIntent.
    pub(crate) details: Option<Box<PaymentErrorDetails>>,
    /// Value of the `Stripe-Should-Retry` header, if it is sent.
    pub(crate) should_retry: Option<bool>,
    /// Value of the `Stripe-Rate-Limited-Reason` header.
    pub(crate) rate_limit_reason: Option<&'static str>,
}

impl ApiError {
    pub(crate) fn new(status: u16, kind: ErrorType, message: impl Into<String>) -> ApiError {
        ApiError {
            status,
            kind,
            message: message.into(),
            code: None,
            param: None,
            details: None,
            should_retry: None,
            rate_limit_reason: None,
        }
    }

    /// Returns a 400 `invalid_request_error`.
    pub(crate) fn invalid_request(message: impl Into<String>) -> ApiError {
        ApiError::new(400, ErrorType::InvalidRequest, message)
    }

    /// Returns a `resource_missing` error. The status is 404 for an id in the path, and usually 400 for an id
    /// in a parameter.
    pub(crate) fn resource_missing(status: u16, object_name: &str, id: &str, param: &str) -> ApiError {
        ApiError::new(status, ErrorType::InvalidRequest, format!("No such {object_name}: '{id}'"))
            .with_code("resource_missing")
            .with_param(param)
    }

    /// Returns the error for two parameters that must not be combined.
    pub(crate) fn mutually_exclusive_params(one: &str, other: &str) -> ApiError {
        ApiError::invalid_request(format!("You may only specify one of these parameters: {one}, {other}."))
    }

    pub(crate) fn secret_key_required() -> ApiError {
        ApiError::new(
            403,
            ErrorType::InvalidRequest,
            "This API call cannot be made with a publishable API key. Please use a secret API key. You can find a list \
             of your API keys at https://dashboard.stripe.com/account/apikeys.",
        )
        .with_code("secret_key_required")
    }

    pub(crate) fn ledger_full() -> ApiError {
        let message = "The simulator's ledger is full; restart it with a new data directory.";
        ApiError::new(500, ErrorType::Api, message).with_should_retry(false)
    }

    pub(crate) fn with_code(mut self, code: impl Into<String>) -> ApiError {
        self.code = Some(code.into());
        self
    }

    pub(crate) fn with_param(mut self, param: impl Into<String>) -> ApiError {
        self.param = Some(param.into());
        self
    }

    pub(crate) fn with_details(mut self, details: PaymentErrorDetails) -> ApiError {
        self.details = Some(Box::new(details));
        self
    }

    pub(crate) fn with_should_retry(mut self, retry: bool) -> ApiError {
        self.should_retry = Some(retry);
        self
    }

    pub(crate) fn body(&self) -> Value {
        let mut error = Map::new();
        let mut put = |name: &str, value: Value| {
            if !value.is_null() {
                error.insert(name.to_owned(), value);
            }
        };
        put("type", json!(self.kind.as_str()));
        put("message", json!(self.message));
        put("param", json!(self.param));
        put("code", json!(self.code));
        let slug = self.code.as_ref().map(|code| code.replace('_', "-"));
        put("doc_url", json!(slug.map(|slug| format!("https://stripe.com/docs/error-codes/{slug}"))));
        if let Some(details) = &self.details {
            put("charge", json!(details.charge_id));
            put("decline_code", json!(details.decline_code));
            put("payment_intent", json!(details.payment_intent));
            put("payment_method", json!(details.payment_method));
        }
        json!({ "error": error })
    }
}
