//! Reads request bodies with a size limit and a deadline.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Instant;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;

use super::drain::RequestBody;
use crate::http::header::{Headers, Known};
use crate::http::problem::Problem;

/// How error messages refer to the whole request body.
pub(super) const BODY_ERROR_SUBJECT: &str = "the request body";

/// Size limit and deadline for reading a body.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BodyLimits {
    pub(crate) bytes_max: usize,
    pub(crate) deadline: Instant,
}

pub(crate) async fn read(body: &mut impl RequestBody, limits: BodyLimits) -> Result<Bytes, Problem> {
    if body.size_hint().lower() > limits.bytes_max as u64 {
        return Err(payload_too_large(BODY_ERROR_SUBJECT, limits.bytes_max));
    }
    let mut collecting = pin!(collect_frames(body, limits.bytes_max));
    // Poll once first, to avoid the cost of a timer. The body has usually arrived with the headers.
    if let Poll::Ready(bytes) = poll_fn(|context| Poll::Ready(collecting.as_mut().poll(context))).await {
        return bytes;
    }
    tokio::time::timeout_at(limits.deadline.into(), collecting).await.map_err(|_| read_timeout())?
}

/// Returns whether `body` is longer than the limit. What it has to read for that is put back.
pub(crate) async fn exceeds(body: &mut Body, limits: BodyLimits) -> Result<bool, Problem> {
    let mut rest = StreamExt::fuse(std::mem::take(body).into_data_stream());
    let mut start = BytesMut::new();
    while start.len() <= limits.bytes_max {
        let next = tokio::time::timeout_at(limits.deadline.into(), rest.next()).await;
        let Some(data) = next.map_err(|_| read_timeout())? else { break };
        start.extend_from_slice(&data.map_err(read_failure)?);
    }
    let is_longer = start.len() > limits.bytes_max;
    *body = Body::from_stream(stream::iter([Ok(start.freeze())]).chain(rest));
    Ok(is_longer)
}

fn read_timeout() -> Problem {
    Problem::invalid_request("timed out while reading the request body")
        .with_status(StatusCode::REQUEST_TIMEOUT)
}

fn read_failure(error: impl Into<axum::BoxError>) -> Problem {
    let error = error.into();
    Problem::invalid_request(format!("failed to read the request body: {error}"))
}

/// Concatenates the body's frames. The usual single-frame body is not copied.
async fn collect_frames(body: &mut impl RequestBody, bytes_max: usize) -> Result<Bytes, Problem> {
    let mut bytes = Bytes::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(read_failure)?.into_data() else { continue };
        if bytes.len() + data.len() > bytes_max {
            return Err(payload_too_large(BODY_ERROR_SUBJECT, bytes_max));
        }
        let unread = usize::try_from(body.size_hint().lower()).unwrap_or(0);
        bytes = if bytes.is_empty() { data } else { concat(bytes, &data, unread) };
        // Stopping here misses nothing, because `is_end_stream` is true only if no trailers or error can
        // follow.
        if body.is_end_stream() {
            break;
        }
    }
    Ok(bytes)
}

fn concat(front: Bytes, back: &[u8], unread: usize) -> Bytes {
    let mut buffer = front.try_into_mut().unwrap_or_else(|shared| {
        // A declared length counts only up to a multiple of what has arrived.
        let received = shared.len() + back.len();
        let mut buffer = BytesMut::with_capacity(received + unread.min(3 * received));
        buffer.extend_from_slice(&shared);
        buffer
    });
    buffer.extend_from_slice(back);
    buffer.freeze()
}

pub(crate) fn payload_too_large(subject: &str, bytes_max: usize) -> Problem {
    Problem::invalid_request(format!("{subject} must not exceed {bytes_max} bytes"))
        .with_status(StatusCode::PAYLOAD_TOO_LARGE)
}

/// Checks that there is exactly one JSON `Content-Type` and no content encoding. A compressed body would
/// otherwise be misread as plain JSON.
pub(crate) fn check_json_content_type(headers: &impl Headers) -> Result<(), Problem> {
    if headers.find(Known::ContentEncoding).first.is_some() && !is_identity_encoded(headers.all()) {
        return Err(unsupported_media_type(
            "compressed request bodies are not supported; omit `Content-Encoding` or set it to identity",
        ));
    }
    match headers.find(Known::ContentType).only() {
        Some(value) if value == "application/json" || value.to_str().is_ok_and(is_json) => Ok(()),
        _ => Err(unsupported_media_type(
            "the `Content-Type` header must be sent once, as application/json with UTF-8 encoding",
        )),
    }
}

fn is_identity_encoded(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::CONTENT_ENCODING)
        .iter()
        .all(|coding| coding.as_bytes().eq_ignore_ascii_case(b"identity"))
}

fn unsupported_media_type(detail: &'static str) -> Problem {
    Problem::invalid_request(detail).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE)
}

fn is_json(content_type: &str) -> bool {
    let mut parts = content_type.split(';').map(str::trim);
    let media_type = parts.next().unwrap_or_default();
    ["application/json", "application/merge-patch+json"]
        .iter()
        .any(|json| media_type.eq_ignore_ascii_case(json))
        && parts.all(is_supported_parameter)
}

/// Rejects any charset other than UTF-8. Other parameters have no meaning for JSON (RFC 8259, section 11).
fn is_supported_parameter(parameter: &str) -> bool {
    match parameter.split_once('=') {
        Some((name, value)) if name.trim().eq_ignore_ascii_case("charset") => {
            value.trim().trim_matches('"').eq_ignore_ascii_case("utf-8")
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_utf8_json() {
        for valid in [
            "application/json",
            "Application/JSON",
            "application/json; charset=utf-8",
            "application/json;charset=\"UTF-8\"",
            "application/json; profile=x",
        ] {
            assert!(is_json(valid), "{valid}");
        }
        for invalid in ["", "text/plain", "application/jsonp", "application/json; charset=latin1", "json"] {
            assert!(!is_json(invalid), "{invalid}");
        }
    }
}
