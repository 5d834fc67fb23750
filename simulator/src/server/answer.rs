//! HTTP responses.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderName, HeaderValue, LOCATION, WWW_AUTHENTICATE};
use http::{Response, StatusCode};
use serde_json::Value;

use crate::object::error::ApiError;

/// The result of handling a request.
#[derive(Debug)]
pub(crate) enum Reaction {
    Answer(Answer),
    /// Resets the connection without a response.
    Cut,
}

/// An HTTP response with a text body.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) body: String,
    headers: Vec<(HeaderName, String)>,
}

impl Answer {
    pub(crate) fn json(status: u16, body: &Value) -> Answer {
        let body = serde_json::to_string_pretty(body).expect("JSON values serialize");
        Answer::text(status, "application/json", body)
    }

    pub(crate) fn text(status: u16, kind: &str, body: String) -> Answer {
        Answer { status, body, headers: vec![(CONTENT_TYPE, kind.to_owned())] }
    }

    /// Builds an error response, including its retry and authentication headers.
    pub(crate) fn error(error: &ApiError) -> Answer {
        let mut answer = Answer::json(error.status, &error.body());
        if let Some(should) = error.should_retry {
            answer = answer.with("stripe-should-retry", should.to_string());
        }
        if let Some(reason) = error.rate_limited {
            answer = answer.with("stripe-rate-limited-reason", reason);
        }
        if error.status == 401 {
            answer.headers.push((WWW_AUTHENTICATE, "Basic realm=\"Stripe\"".to_owned()));
        }
        answer
    }

    /// Builds a 303 redirect.
    pub(crate) fn see_other(location: &str) -> Answer {
        let mut answer = Answer::text(303, "text/plain; charset=utf-8", String::new());
        answer.headers.push((LOCATION, location.to_owned()));
        answer
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Answer {
        self.headers.push((HeaderName::from_static(name), value.into()));
        self
    }

    pub(crate) fn into_response(self) -> Response<Bytes> {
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
