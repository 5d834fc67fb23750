//! Request head checks that RFC 9112 (sections 3.2 and 6.1) requires and hyper does not perform.

use axum::http::{HeaderMap, HeaderValue, Request, StatusCode, Version, header};

use crate::problem::Problem;

/// Validates the head of an HTTP/1 request.
///
/// # Errors
/// Returns a problem if an HTTP/1.1 request lacks exactly one `Host` header, or if the body has a transfer
/// coding that hyper would not decode and that would therefore be misread.
pub(super) fn check<B>(request: &Request<B>) -> Result<(), Problem> {
    let headers = request.headers();
    if request.version() == Version::HTTP_11 && headers.get_all(header::HOST).iter().count() != 1 {
        return Err(Problem::invalid("an HTTP/1.1 request requires exactly one `Host` header"));
    }
    if !is_supported_encoding(headers) {
        let status = StatusCode::NOT_IMPLEMENTED;
        return Err(Problem::invalid("the `Transfer-Encoding` header supports only chunked").status(status));
    }
    Ok(())
}

/// Returns whether `Transfer-Encoding` is absent or a single `chunked`. hyper decodes only one layer.
fn is_supported_encoding(headers: &HeaderMap) -> bool {
    let mut codings = headers.get_all(header::TRANSFER_ENCODING).iter();
    let is_chunked = |coding: &HeaderValue| coding.as_bytes().trim_ascii().eq_ignore_ascii_case(b"chunked");
    codings.next().is_none_or(is_chunked) && codings.next().is_none()
}
