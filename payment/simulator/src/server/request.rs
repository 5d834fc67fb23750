//! Incoming HTTP requests.

use bytes::Bytes;
use http::{HeaderMap, Method, Request};

/// An unparsed request with its body fully read.
#[derive(Debug)]
pub(crate) struct IncomingRequest {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl From<Request<Bytes>> for IncomingRequest {
    fn from(request: Request<Bytes>) -> IncomingRequest {
        let (head, body) = request.into_parts();
        IncomingRequest {
            method: head.method,
            path: head.uri.path().to_owned(),
            query: head.uri.query().unwrap_or_default().to_owned(),
            headers: head.headers,
            body,
        }
    }
}

impl IncomingRequest {
    /// Returns the value of a header, if it is present and is visible ASCII.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// Returns whether the body can be decoded as a form: it is empty, or its content type is absent or
    /// URL-encoded.
    pub(crate) fn is_form(&self) -> bool {
        self.body.is_empty()
            || self
                .header("content-type")
                .is_none_or(|content_type| content_type.starts_with("application/x-www-form-urlencoded"))
    }
}
