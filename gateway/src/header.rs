//! Access to headers that must not be repeated.

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::problem::Problem;

/// Returns the header's value, if present. Rejects a repeated header, because it is ambiguous. The error
/// message uses `valid_value_description` to describe a valid value.
pub(crate) fn single_header_value<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
    valid_value_description: &str,
) -> Result<Option<&'a HeaderValue>, Problem> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    match values.next() {
        None => Ok(first),
        Some(_) => Err(Problem::invalid_request(format!(
            "the `{name}` header was sent twice; send it once, with {valid_value_description}"
        ))),
    }
}
