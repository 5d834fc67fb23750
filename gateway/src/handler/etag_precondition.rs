//! Parses and checks the `If-Match` and `If-None-Match` headers of requests that change a product. A
//! product's ETag is its revision number.

use axum::http::{HeaderMap, HeaderValue, header};

use super::refusal::revision_mismatch_problem;
use crate::http::header::single_header_value;
use crate::http::problem::Problem;

const IF_MATCH_EXPECTED_FORMAT: &str = "* or a list of ETags in double quotes, like \"3\"";
const IF_NONE_MATCH_EXPECTED_FORMAT: &str = "*";

/// A condition on the product's revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Precondition {
    None,
    MustNotExist,
    MustExist,
    RevisionIn(Vec<u64>),
    /// Never satisfied. The request has both `If-Match` and `If-None-Match`, or none of its ETags is a
    /// revision number.
    Unsatisfiable,
}

impl Precondition {
    /// Checks the condition against a revision, where 0 means that the product does not exist.
    pub(crate) fn check(&self, revision: u64) -> Result<(), Problem> {
        let is_met = match self {
            Precondition::None => true,
            Precondition::MustNotExist => revision == 0,
            Precondition::MustExist => revision != 0,
            Precondition::RevisionIn(revisions) => revisions.contains(&revision),
            Precondition::Unsatisfiable => false,
        };
        if is_met { Ok(()) } else { Err(revision_mismatch_problem(revision)) }
    }

    pub(crate) fn from_headers(headers: &HeaderMap) -> Result<Precondition, Problem> {
        let if_match = single_header_value(headers, &header::IF_MATCH, IF_MATCH_EXPECTED_FORMAT)?
            .map(parse_if_match)
            .transpose()?;
        let if_none_match =
            single_header_value(headers, &header::IF_NONE_MATCH, IF_NONE_MATCH_EXPECTED_FORMAT)?
                .map(parse_if_none_match)
                .transpose()?;
        Ok(match (if_match, if_none_match) {
            (None, None) => Precondition::None,
            (None, Some(())) => Precondition::MustNotExist,
            (Some(precondition), None) => precondition,
            (Some(_), Some(())) => Precondition::Unsatisfiable,
        })
    }
}

fn parse_if_none_match(value: &HeaderValue) -> Result<(), Problem> {
    match value.as_bytes() {
        b"*" => Ok(()),
        _ => Err(Problem::invalid_field("If-None-Match", IF_NONE_MATCH_EXPECTED_FORMAT)),
    }
}

fn parse_if_match(value: &HeaderValue) -> Result<Precondition, Problem> {
    let malformed = || Problem::invalid_field("If-Match", IF_MATCH_EXPECTED_FORMAT);
    let text = value.to_str().map_err(|_| malformed())?;
    if text.trim() == "*" {
        return Ok(Precondition::MustExist);
    }
    let mut revisions = Vec::new();
    // Split only at commas outside quotes, because an ETag may contain a comma (RFC 9110, section 8.8.3).
    let mut is_quoted = false;
    let is_separator = |c: char| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    };
    for tag in text.split(is_separator) {
        revisions.extend(parse_etag(tag.trim()).ok_or_else(malformed)?);
    }
    Ok(if revisions.is_empty() { Precondition::Unsatisfiable } else { Precondition::RevisionIn(revisions) })
}

/// Parses an ETag as a revision. Returns `None` if it is malformed, and `Some(None)` if it is weak or is not
/// a revision number.
fn parse_etag(tag: &str) -> Option<Option<u64>> {
    let (is_weak, quoted) = match tag.strip_prefix("W/") {
        Some(rest) => (true, rest),
        None => (false, tag),
    };
    let opaque = quoted.strip_prefix('"')?.strip_suffix('"').filter(|opaque| !opaque.contains('"'))?;
    let number = opaque.parse().ok().filter(|revision| *revision > 0);
    Some(number.filter(|_| !is_weak))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(name: &'static str, value: &str) -> Option<Precondition> {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().expect("valid header value"));
        Precondition::from_headers(&headers).ok()
    }

    #[test]
    fn if_match_accepts_star_or_etags() {
        assert_eq!(parse("if-match", "*"), Some(Precondition::MustExist));
        assert_eq!(parse("if-match", "\"3\""), Some(Precondition::RevisionIn(vec![3])));
        assert_eq!(parse("if-match", "\"3\", \"4\""), Some(Precondition::RevisionIn(vec![3, 4])));
        assert_eq!(parse("if-match", "\"a,b\", \"4\""), Some(Precondition::RevisionIn(vec![4])));
        for unmatchable in ["\"x\"", "W/\"3\"", "\"0\""] {
            assert_eq!(parse("if-match", unmatchable), Some(Precondition::Unsatisfiable), "{unmatchable}");
        }
        for invalid in ["", "3", "\"3", "\"3\",", "\"3\" \"4\""] {
            assert_eq!(parse("if-match", invalid), None, "{invalid}");
        }
    }

    #[test]
    fn if_none_match_accepts_only_star() {
        assert_eq!(parse("if-none-match", "*"), Some(Precondition::MustNotExist));
        assert_eq!(parse("if-none-match", "\"3\""), None);
    }
}
