//! Access to headers that must not be repeated.

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::problem::Problem;

/// Returns the header's value, if present. A repeated header is ambiguous and is rejected; `expected`
/// describes a valid value for the error message.
pub(crate) fn single_header_value<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
    expected: &str,
) -> Result<Option<&'a HeaderValue>, Problem> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    match values.next() {
        None => Ok(first),
        Some(_) => Err(Problem::invalid_request(format!(
            "the `{name}` header was sent twice; send it once, with {expected}"
        ))),
    }
}
