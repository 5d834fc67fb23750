//! Query string parsing, and pagination of list endpoints.

use std::borrow::Cow;
use std::str::FromStr;

use api_model::ApiEnum;
use engine::{BuyerId, GroupId, MerchantReference};

use super::problem::Problem;

const PAGE_SIZE_DEFAULT: usize = 20;
const PAGE_SIZE_MAX: usize = 100;
const CURSOR_EXPECTED_FORMAT: &str = "the `next_cursor` value from a previous page of this list";

/// A parsed query string without repeated or unknown parameters.
pub(crate) struct QueryParams<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> QueryParams<'a> {
    /// Parses `query`, rejecting any parameter not in `allowed_names`.
    pub(crate) fn parse(query: &'a str, allowed_names: &[&str]) -> Result<QueryParams<'a>, Problem> {
        let mut parsed = QueryParams(Vec::new());
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            if !allowed_names.contains(&&*name) {
                let name: String = name.chars().take(100).collect();
                let supported =
                    allowed_names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
                return Err(Problem::invalid_request(format!(
                    "unknown parameter `{name}`; supported parameters: {supported}"
                )));
            }
            if parsed.get(&name).is_some() {
                return Err(Problem::invalid_request(format!(
                    "the `{name}` parameter was sent twice; send it once"
                )));
            }
            parsed.0.push((name, value));
        }
        Ok(parsed)
    }

    /// Returns a parameter's unparsed value.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| &**value)
    }

    /// Returns the page size.
    pub(crate) fn limit(&self) -> Result<usize, Problem> {
        let Some(text) = self.get("limit") else { return Ok(PAGE_SIZE_DEFAULT) };
        let limit = text.parse().ok().filter(|limit| (1..=PAGE_SIZE_MAX).contains(limit));
        limit.ok_or_else(|| Problem::invalid_field("limit", "an integer from 1 to 100"))
    }

    /// Returns the cursor that the page starts after.
    pub(crate) fn after_cursor<T: FromStr>(&self) -> Result<Option<T>, Problem> {
        self.parse_param("after", CURSOR_EXPECTED_FORMAT)
    }

    /// Returns the status to filter by.
    pub(crate) fn status<T: ApiEnum>(&self) -> Result<Option<T>, Problem> {
        let Some(text) = self.get("status") else { return Ok(None) };
        T::from_api_name(text)
            .map(Some)
            .ok_or_else(|| Problem::invalid_field("status", &T::describe_valid_names()))
    }

    /// Returns the buyer to filter by.
    pub(crate) fn buyer(&self) -> Result<Option<BuyerId>, Problem> {
        self.parse_param("buyer_id", BuyerId::EXPECTED)
    }

    /// Returns the product group to filter by.
    pub(crate) fn group(&self) -> Result<Option<GroupId>, Problem> {
        self.parse_param("group", GroupId::EXPECTED)
    }

    /// Returns the merchant's own id for a reservation (such as a cart id) to filter by.
    pub(crate) fn merchant_reference(&self) -> Result<Option<MerchantReference>, Problem> {
        self.parse_param("reference", MerchantReference::EXPECTED)
    }

    /// Returns whether the page must include every change acknowledged before the request.
    pub(crate) fn wants_consistent_read(&self) -> Result<bool, Problem> {
        Ok(self.parse_param("consistent", "true or false")?.unwrap_or(false))
    }

    /// Parses a parameter. `expected` describes a valid value for the error message.
    pub(crate) fn parse_param<T: FromStr>(&self, name: &str, expected: &str) -> Result<Option<T>, Problem> {
        let Some(text) = self.get(name) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| Problem::invalid_field(name, expected))
    }
}
