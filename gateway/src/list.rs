//! Query parameters and pagination of list endpoints.

use std::borrow::Cow;
use std::str::FromStr;

use engine::{BuyerId, GroupId};
use serde::Serialize;

use crate::problem::Problem;
use crate::view::Word;

const LIMIT_DEFAULT: usize = 20;
const LIMIT_MAX: usize = 100;
const CURSOR: &str = "the `next_cursor` value from a previous page of this list";

/// A parsed query string without repeated or unknown parameters.
pub(crate) struct ListQuery<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> ListQuery<'a> {
    /// Parses `query`, accepting only the names in `parameters`.
    pub(crate) fn parse(query: &'a str, parameters: &[&str]) -> Result<ListQuery<'a>, Problem> {
        let mut read = ListQuery(Vec::new());
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            if !parameters.contains(&&*name) {
                let name: String = name.chars().take(100).collect();
                let known = parameters.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
                return Err(Problem::invalid(format!(
                    "unknown parameter `{name}`; supported parameters: {known}"
                )));
            }
            if read.get(&name).is_some() {
                return Err(Problem::invalid(format!("the `{name}` parameter was sent twice; send it once")));
            }
            read.0.push((name, value));
        }
        Ok(read)
    }

    /// Returns a parameter's unparsed value.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| &**value)
    }

    /// Returns the page size.
    pub(crate) fn limit(&self) -> Result<usize, Problem> {
        let Some(text) = self.get("limit") else { return Ok(LIMIT_DEFAULT) };
        let limit = text.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit));
        limit.ok_or_else(|| Problem::field("limit", "an integer from 1 to 100"))
    }

    /// Returns the cursor that the page starts after.
    pub(crate) fn after<T: FromStr>(&self) -> Result<Option<T>, Problem> {
        self.typed("after", CURSOR)
    }

    /// Returns the status to filter by.
    pub(crate) fn status<T: Word>(&self) -> Result<Option<T>, Problem> {
        let Some(text) = self.get("status") else { return Ok(None) };
        T::read(text).map(Some).ok_or_else(|| Problem::field("status", &T::takes()))
    }

    /// Returns the buyer to filter by.
    pub(crate) fn buyer(&self) -> Result<Option<BuyerId>, Problem> {
        self.typed("buyer_id", BuyerId::TAKES)
    }

    /// Returns the product group to filter by.
    pub(crate) fn group(&self) -> Result<Option<GroupId>, Problem> {
        self.typed("group", GroupId::TAKES)
    }

    /// Returns whether the page must include every change acknowledged before the request.
    pub(crate) fn consistent(&self) -> Result<bool, Problem> {
        Ok(self.typed("consistent", "true or false")?.unwrap_or(false))
    }

    /// Parses a parameter. `expected` describes a valid value for the error message.
    pub(crate) fn typed<T: FromStr>(&self, name: &str, takes: &str) -> Result<Option<T>, Problem> {
        let Some(text) = self.get(name) else { return Ok(None) };
        text.parse().map(Some).map_err(|_| Problem::field(name, takes))
    }
}

/// A page of a list.
#[derive(Serialize)]
pub(crate) struct ListJson<T> {
    data: Vec<T>,
    has_more: bool,
    next_cursor: Option<String>,
}

impl<T> ListJson<T> {
    /// Creates a page of an append-only list. It always has a cursor, so that the client can poll for new
    /// items.
    pub(crate) fn endless(data: Vec<T>, has_more: bool, cursor: String) -> ListJson<T> {
        ListJson { data, has_more, next_cursor: Some(cursor) }
    }

    /// Creates a page of `items`. If there are more, `next_cursor` is the cursor of the last item.
    pub(crate) fn new<'a, I>(
        items: &'a [I],
        has_more: bool,
        cursor: impl Fn(&I) -> String,
        show: impl Fn(&'a I) -> T,
    ) -> ListJson<T> {
        let last = items.last().filter(|_| has_more);
        ListJson { data: items.iter().map(show).collect(), has_more, next_cursor: last.map(cursor) }
    }
}
