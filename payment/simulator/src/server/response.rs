//! HTTP responses.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, WWW_AUTHENTICATE};
use http::{Response, StatusCode};
use serde_json::Value;

use crate::object::error::ApiError;

/// The result of handling a request.
#[derive(Debug)]
pub(crate) enum Reply {
    Respond(ApiResponse),
    /// Resets the connection without a response.
    Reset,
}

/// An HTTP response with a text body.
#[derive(Clone, Debug)]
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    pub(crate) body: String,
    headers: Vec<(HeaderName, String)>,
}

impl ApiResponse {
    pub(crate) fn json(status: u16, body: &Value) -> ApiResponse {
        let body = serde_json::to_string_pretty(body).expect("JSON values serialize");
        ApiResponse::text(status, "application/json", body)
    }

    pub(crate) fn text(status: u16, content_type: &str, body: String) -> ApiResponse {
        ApiResponse { status, body, headers: vec![(CONTENT_TYPE, content_type.to_owned())] }
    }

    /// Builds an error response, including its retry and authentication headers.
    pub(crate) fn error(error: &ApiError) -> ApiResponse {
        let mut response = ApiResponse::json(error.status, &error.body());
        if let Some(retry) = error.should_retry {
            response = response.with_header("stripe-should-retry", retry.to_string());
        }
        if let Some(reason) = error.rate_limit_reason {
            response = response.with_header("stripe-rate-limited-reason", reason);
        }
        if error.status == 401 {
            response.headers.push((WWW_AUTHENTICATE, "Basic realm=\"Stripe\"".to_owned()));
        }
        response
    }

    /// Builds a 303 redirect.
    pub(crate) fn see_other(location: &str) -> ApiResponse {
        let mut response = ApiResponse::text(303, "text/plain; charset=utf-8", String::new());
        response.headers.push((LOCATION, location.to_owned()));
        response
    }

    pub(crate) fn with_header(mut self, name: &'static str, value: impl Into<String>) -> ApiResponse {
        self.headers.push((HeaderName::from_static(name), value.into()));
        self
    }

    pub(crate) fn into_http(self) -> Response<Bytes> {
        let mut response = Response::new(Bytes::from(self.body));
        *response.status_mut() =
            StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        for (name, value) in self.headers {
            // Skip echoed client input that is not a valid header value.
            if let Ok(value) = HeaderValue::try_from(value) {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }
}
