//! HTTP/1 settings and request head checks.

use axum::http::{HeaderValue, StatusCode, Version};
use hyper::server::conn::http1::Builder;

use super::ConnectionConfig;
use super::request_head_timer::RequestHeadTimer;
use crate::http::header::{Headers, Known};
use crate::http::problem::Problem;

pub(crate) fn connection_builder(config: &ConnectionConfig, timer: RequestHeadTimer) -> Builder {
    let mut builder = Builder::new();
    // A client may half-close after its request and still read the response.
    builder.timer(timer).half_close(true);
    // hyper's header timeout also runs while the connection is idle, so it is set to the idle timeout. Once a
    // request has begun, `timer` enforces `config.header_read_timeout` instead.
    builder.header_read_timeout(config.idle_timeout).max_buf_size(config.header_bytes_max);
    // Copying a short response body into the head's buffer is cheaper than a vectored write.
    builder.writev(false);
    builder
}

/// Applies the checks that RFC 9112 (sections 3.2 and 6.1) requires and hyper does not perform.
///
/// # Errors
/// Fails if an HTTP/1.1 request does not have exactly one `Host` header. Also fails if the body has a
/// transfer coding that hyper does not decode, because such a body would be misread.
pub(crate) fn check_head(version: Version, headers: &impl Headers) -> Result<(), Problem> {
    if version == Version::HTTP_11 && headers.find(Known::Host).only().is_none() {
        return Err(Problem::invalid_request("an HTTP/1.1 request requires exactly one `Host` header"));
    }
    if !has_supported_transfer_encoding(headers) {
        let status = StatusCode::NOT_IMPLEMENTED;
        return Err(Problem::invalid_request("the `Transfer-Encoding` header supports only chunked")
            .with_status(status));
    }
    Ok(())
}

/// Returns whether `Transfer-Encoding` is absent or a single `chunked`. hyper decodes only one layer.
fn has_supported_transfer_encoding(headers: &impl Headers) -> bool {
    let codings = headers.find(Known::TransferEncoding);
    let is_chunked = |coding: &HeaderValue| coding.as_bytes().trim_ascii().eq_ignore_ascii_case(b"chunked");
    codings.first.is_none() || codings.only().is_some_and(is_chunked)
}
