//! Renders stored objects as Stripe API JSON, applying `expand`.

mod charge;
mod endpoint;
mod event;
mod expand;
mod intent;
mod method;
mod refund;

use serde_json::Value;

pub(crate) use endpoint::endpoint;
pub(crate) use expand::{Expand, Shape};

use crate::book::AccountBook;

/// Renders the objects of one account.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) book: &'a AccountBook,
    /// Prefix of the URLs that the simulator generates.
    pub(crate) base: &'a str,
}

/// Renders an expandable field: the id, or the full object if `name` is expanded.
fn reference(
    id: Option<&str>,
    expand: &Expand,
    name: &str,
    whole: impl FnOnce(&str, &Expand) -> Value,
) -> Value {
    match (id, expand.inside(name)) {
        (None, _) => Value::Null,
        (Some(id), None) => Value::from(id),
        (Some(id), Some(inner)) => whole(id, &inner),
    }
}

/// Builds a list object that has no further pages.
fn whole_list(data: Vec<Value>, url: String) -> Value {
    serde_json::json!({ "object": "list", "data": data, "has_more": false, "url": url })
}
