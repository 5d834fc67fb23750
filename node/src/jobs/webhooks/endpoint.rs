//! Sends signed requests to a webhook endpoint.

use std::time::{Duration, UNIX_EPOCH};

use http::header::{CONTENT_TYPE, DATE, RETRY_AFTER};
use http::{HeaderMap, Uri};
use payment::client::root_cause;
use reqwest::{Client, StatusCode};

use super::signing_key::SigningKey;
use crate::jobs::delivery::{DeliveryError, FailedRequest, Oversize};

/// A longer `Retry-After` is shortened to this, so that one response cannot hold back orders for hours.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
/// Only a 413 blames the size of a body up to this size. Receivers' limits are higher.
const SMALL_BODY_BYTES_MAX: usize = 8 << 10;

#[derive(Clone, Debug)]
pub struct WebhookEndpoint {
    /// The webhook's name in the node's configuration.
    pub name: String,
    pub url: Uri,
    /// Signing keys. Each delivery is signed with all of them, which allows key rotation.
    pub signing_keys: Vec<SigningKey>,
}

impl WebhookEndpoint {
    /// Returns the host and port for logging. Omits the URL's path, which may be secret.
    pub fn host_and_port(&self) -> &str {
        self.url.authority().map_or("unknown", |authority| authority.as_str())
    }

    /// Signs and posts `body`. The response body is ignored.
    ///
    /// # Errors
    /// Fails unless the endpoint returns a 2xx status within `timeout`. The endpoint may have processed the
    /// request despite an error.
    pub async fn post(
        &self,
        client: &Client,
        delivery_id: &str,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<(), DeliveryError> {
        // Sign each retry again, because receivers reject old timestamps.
        let timestamp = telemetry::wall_clock::now().as_secs();
        let signatures: Vec<String> =
            self.signing_keys.iter().map(|key| key.sign(delivery_id, timestamp, &body)).collect();
        let body_bytes = body.len();
        let request = client
            .post(self.url.to_string())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", delivery_id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", signatures.join(" "))
            .body(body);

        // A receiver may close the connection or stop reading instead of refusing a large body, or need too long for it.
        let doubtful = if body_bytes > SMALL_BODY_BYTES_MAX { Oversize::Possibly } else { Oversize::No };
        let unanswered = |reason| {
            DeliveryError::Request(FailedRequest {
                reason,
                has_response: false,
                oversize: doubtful,
                retry_after: None,
            })
        };
        let response = match tokio::time::timeout(timeout, request.send()).await {
            Ok(Ok(response)) => response,
            // Keep only the innermost cause. The outer message contains the URL, whose path may be secret.
            Ok(Err(error)) if error.is_connect() => {
                return Err(DeliveryError::Unreachable(format!(
                    "no connection to the endpoint: {}; check its URL and, if it is set, `outbound.proxy`",
                    root_cause(&error.without_url())
                )));
            }
            Ok(Err(error)) => {
                return Err(unanswered(format!(
                    "the connection ended without a response: {}; check the receiver's log and its limit on request bodies",
                    root_cause(&error.without_url())
                )));
            }
            Err(_) => return Err(unanswered("endpoint did not respond in time".to_owned())),
        };

        let status = response.status();
        let (oversize, remedy) = match status {
            _ if status.is_success() => return Ok(()),
            StatusCode::PROXY_AUTHENTICATION_REQUIRED => {
                let reason = "the proxy returned 407; check the credentials in `outbound.proxy`";
                return Err(DeliveryError::Unreachable(reason.to_owned()));
            }
            StatusCode::PAYLOAD_TOO_LARGE => (
                Oversize::Yes,
                "raise the limit on request bodies in the receiver and in any proxy before it",
            ),
            // Some frameworks refuse a large body with 400. A proxy reports a closed connection as 502, and a timeout as 504.
            StatusCode::BAD_REQUEST | StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => {
                (doubtful, "expected a 2xx status")
            }
            // The core rules of AWS's firewall refuse any body above 8 KiB so.
            StatusCode::FORBIDDEN => (doubtful, "check the receiver's secret, and any firewall before it"),
            _ => (Oversize::No, "expected a 2xx status"),
        };
        Err(DeliveryError::Request(FailedRequest {
            reason: format!("endpoint returned {status}; {remedy}"),
            has_response: true,
            oversize,
            retry_after: retry_after(response.headers(), telemetry::wall_clock::now()),
        }))
    }
}

/// Reads `Retry-After`, which is a number of seconds or a date. `now` is the time since the Unix epoch.
fn retry_after(headers: &HeaderMap, now: Duration) -> Option<Duration> {
    let text_of = |name| headers.get(name)?.to_str().ok();
    let parse_date = |text| httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok();

    let text = text_of(RETRY_AFTER)?;
    let delay = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().map_or(RETRY_AFTER_MAX, Duration::from_secs)
    } else {
        // The date is by the receiver's clock, which may differ from this node's.
        let receiver_now = text_of(DATE).and_then(parse_date).unwrap_or(now);
        parse_date(text)?.saturating_sub(receiver_now)
    };
    Some(delay.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_read_in_both_forms_and_bounded() {
        // Sun, 06 Nov 1994 08:49:37 GMT
        let now = Duration::from_secs(784_111_777);
        for (text, date, expected_secs) in [
            ("7", None, Some(7)),
            ("86400", None, Some(300)),
            ("99999999999999999999999", None, Some(300)),
            ("Sun, 06 Nov 1994 08:50:00 GMT", None, Some(23)),
            ("Sunday, 06-Nov-94 08:50:00 GMT", None, Some(23)),
            ("Sun, 06 Nov 1994 07:00:10 GMT", Some("Sun, 06 Nov 1994 07:00:00 GMT"), Some(10)),
            ("Sun, 06 Nov 1994 07:00:10 GMT", None, Some(0)),
            ("Mon, 07 Nov 1994 08:50:00 GMT", None, Some(300)),
            ("-5", None, None),
            ("", None, None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, text.parse().expect("a header value"));
            headers.extend(date.map(|date| (DATE, date.parse().expect("a header value"))));
            assert_eq!(retry_after(&headers, now), expected_secs.map(Duration::from_secs), "{text}");
        }
    }
}
