//! Request ids, returned in `X-Request-Id` and attached to every log line of the request.

use std::fmt;

use axum::http::{HeaderMap, HeaderName, HeaderValue};

const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Maximum length of a client-supplied id.
const LENGTH_MAX: usize = 128;

/// A request id, either supplied by the client in `X-Request-Id` or generated. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestId(Name);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Name {
    Given(HeaderValue),
    /// Hex digits. Not stored as a `HeaderValue`, because cloning one allocates.
    Made([u8; 32]),
}

tokio::task_local! {
    static CURRENT: RequestId;
}

impl RequestId {
    /// Returns the id of the request that the current task is handling, if any. Costs one thread-local read.
    pub fn current() -> Option<RequestId> {
        CURRENT.try_with(Clone::clone).ok()
    }

    /// Returns the client's id if there is exactly one and it is safe to log. Otherwise generates one.
    pub fn of(headers: &HeaderMap) -> RequestId {
        let mut given = headers.get_all(X_REQUEST_ID).iter();
        match (given.next(), given.next()) {
            (Some(name), None) if is_harmless(name.as_bytes()) => RequestId(Name::Given(name.clone())),
            _ => RequestId::new(),
        }
    }

    /// Generates an id. It is random, so it does not reveal the request count.
    fn new() -> RequestId {
        RequestId(Name::Made(hex(rand::random())))
    }

    /// Runs `future` with this id as the current request id.
    ///
    /// Not an `async fn`: the generated future would hold two copies of `future`.
    pub fn during<F: Future>(&self, answering: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), answering)
    }

    /// Sets the `X-Request-Id` response header.
    pub fn tell(self, headers: &mut HeaderMap) {
        let name = match self.0 {
            Name::Given(name) => name,
            Name::Made(digits) => {
                HeaderValue::from_bytes(&digits).expect("hex digits are a valid header value")
            }
        };
        headers.insert(X_REQUEST_ID, name);
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Both variants contain only visible ASCII.
        let name = match &self.0 {
            Name::Given(name) => name.as_bytes(),
            Name::Made(digits) => digits,
        };
        f.write_str(str::from_utf8(name).unwrap_or_default())
    }
}

/// Returns whether `id` can appear unescaped in logs, JSON and shell commands.
fn is_harmless(name: &[u8]) -> bool {
    let harmless = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:/+=@".contains(byte);
    (1..=LENGTH_MAX).contains(&name.len()) && name.iter().all(harmless)
}

fn hex(number: u128) -> [u8; 32] {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut digits = [0; 32];
    for (pair, byte) in digits.chunks_exact_mut(2).zip(number.to_be_bytes()) {
        pair[0] = DIGITS[usize::from(byte >> 4)];
        pair[1] = DIGITS[usize::from(byte & 0xf)];
    }
    digits
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    fn of(names: &[&str]) -> RequestId {
        let mut headers = HeaderMap::new();
        for name in names {
            headers
                .append(X_REQUEST_ID, HeaderValue::from_bytes(name.as_bytes()).expect("valid header value"));
        }
        RequestId::of(&headers)
    }

    #[test]
    fn a_name_is_taken_if_it_does_no_harm() {
        let long = "a".repeat(128);
        for good in
            ["a", "0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f", "Root=1-67891233-abcdef012345678912345678", &long]
        {
            assert_eq!(of(&[good]).to_string(), good);
        }
        for wrong in ["", "a b", "a\"b", "a\\b", "\u{e9}", "$(a)", &format!("{long}a")] {
            assert_eq!(of(&[wrong]).to_string().len(), 32, "{wrong}");
        }
        assert_eq!(of(&["a", "b"]).to_string().len(), 32);
    }

    #[test]
    fn made_names_differ() {
        let names: HashSet<String> = (0..10_000).map(|_| of(&[]).to_string()).collect();
        assert_eq!(names.len(), 10_000);
        assert!(names.iter().all(|name| name.bytes().all(|byte| byte.is_ascii_hexdigit())));
    }

    #[tokio::test]
    async fn a_request_has_its_name_while_it_is_answered() {
        let name = of(&["cart-7"]);
        assert_eq!(name.during(async { RequestId::current() }).await, Some(name));
        assert_eq!(RequestId::current(), None);
    }
}
