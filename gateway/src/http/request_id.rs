//! Request ids, returned in `X-Request-Id` and attached to every log line of the request.

use std::fmt;

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use super::header::{Headers, Known};

const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Maximum length of a client-supplied id.
const SUPPLIED_ID_LENGTH_MAX: usize = 128;

/// A request id, either supplied by the client in `X-Request-Id` or generated. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestId(RequestIdRepr);

#[derive(Clone, Debug, PartialEq, Eq)]
enum RequestIdRepr {
    FromClient(HeaderValue),
    /// Hex digits. Not stored as a `HeaderValue`, because cloning a `HeaderValue` allocates.
    Generated([u8; 32]),
}

tokio::task_local! {
    static CURRENT_REQUEST_ID: RequestId;
}

impl RequestId {
    /// Returns the id of the request that the current task is handling, if any. Costs one thread-local read.
    pub fn current() -> Option<RequestId> {
        CURRENT_REQUEST_ID.try_with(Clone::clone).ok()
    }

    /// Returns the client's `X-Request-Id` if there is exactly one and it is safe to log. Otherwise generates
    /// an id.
    pub fn from_headers(headers: &HeaderMap) -> RequestId {
        RequestId::of_request(headers)
    }

    pub(crate) fn of_request(headers: &impl Headers) -> RequestId {
        match headers.find(Known::RequestId).only() {
            Some(id) if is_safe_to_log(id.as_bytes()) => RequestId(RequestIdRepr::FromClient(id.clone())),
            _ => RequestId::generate(),
        }
    }

    /// Generates an id. It is random, so it does not reveal the request count.
    fn generate() -> RequestId {
        RequestId(RequestIdRepr::Generated(random_hex_digits()))
    }

    /// Runs `future` with this id as the current request id.
    ///
    /// Not an `async fn`: the generated future would hold two copies of `future`.
    pub fn scope<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT_REQUEST_ID.scope(self.clone(), future)
    }

    pub(crate) fn sync_scope(&self, work: impl FnOnce()) {
        CURRENT_REQUEST_ID.sync_scope(self.clone(), work);
    }

    /// Sets the `X-Request-Id` response header.
    pub fn set_header(self, headers: &mut HeaderMap) {
        let id = match self.0 {
            RequestIdRepr::FromClient(id) => id,
            RequestIdRepr::Generated(digits) => {
                HeaderValue::from_bytes(&digits).expect("hex digits are a valid header value")
            }
        };
        headers.insert(X_REQUEST_ID, id);
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Both variants contain only visible ASCII.
        let id = match &self.0 {
            RequestIdRepr::FromClient(id) => id.as_bytes(),
            RequestIdRepr::Generated(digits) => digits,
        };
        f.write_str(str::from_utf8(id).unwrap_or_default())
    }
}

/// Returns whether `id` can appear unescaped in logs, JSON and shell commands.
fn is_safe_to_log(id: &[u8]) -> bool {
    let is_safe_byte = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:/+=@".contains(byte);
    (1..=SUPPLIED_ID_LENGTH_MAX).contains(&id.len()) && id.iter().all(is_safe_byte)
}

fn random_hex_digits() -> [u8; 32] {
    // Arithmetic instead of a table, so that the loop is vectorized.
    let bytes = rand::random::<u128>().to_ne_bytes();
    let mut digits = [0; 32];
    digits[..16].copy_from_slice(&bytes.map(|byte| byte >> 4));
    digits[16..].copy_from_slice(&bytes.map(|byte| byte & 0xf));
    for digit in &mut digits {
        *digit += if *digit < 10 { b'0' } else { b'a' - 10 };
    }
    digits
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn id_from_header_values(header_values: &[&str]) -> RequestId {
        let mut headers = HeaderMap::new();
        for id in header_values {
            headers.append(X_REQUEST_ID, HeaderValue::from_bytes(id.as_bytes()).expect("valid header value"));
        }
        RequestId::from_headers(&headers)
    }

    #[test]
    fn keeps_only_safe_client_ids() {
        let longest_valid_id = "a".repeat(128);
        for valid in [
            "a",
            "0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f",
            "Root=1-67891233-abcdef012345678912345678",
            &longest_valid_id,
        ] {
            assert_eq!(id_from_header_values(&[valid]).to_string(), valid);
        }
        for invalid in ["", "a b", "a\"b", "a\\b", "\u{e9}", "$(a)", &format!("{longest_valid_id}a")] {
            assert_eq!(id_from_header_values(&[invalid]).to_string().len(), 32, "{invalid}");
        }
        assert_eq!(id_from_header_values(&["a", "b"]).to_string().len(), 32);
    }

    #[test]
    fn generated_ids_are_unique() {
        let ids: HashSet<String> = (0..10_000).map(|_| id_from_header_values(&[]).to_string()).collect();
        assert_eq!(ids.len(), 10_000);
        assert!(ids.iter().all(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit())));
    }

    #[tokio::test]
    async fn current_id_is_set_only_within_scope() {
        let id = id_from_header_values(&["cart-7"]);
        assert_eq!(id.scope(async { RequestId::current() }).await, Some(id));
        assert_eq!(RequestId::current(), None);
    }
}
