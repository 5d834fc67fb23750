//! Renders stored objects as Stripe API JSON, applying `expand`.

mod charge;
mod endpoint;
mod event;
mod expand;
mod intent;
mod method;
mod refund;

pub(crate) use endpoint::endpoint;
pub(crate) use expand::{Expand, ObjectKind};
use serde_json::Value;

use crate::store::AccountStore;

/// Renders the objects of one account.
#[derive(Clone, Copy)]
pub(crate) struct Renderer<'a> {
    pub(crate) store: &'a AccountStore,
    /// Prefix of the URLs that the simulator generates.
    pub(crate) base_url: &'a str,
}

/// Renders an expandable field: the id, or the full object if `name` is expanded.
fn expandable(
    id: Option<&str>,
    expand: &Expand,
    name: &str,
    render_object: impl FnOnce(&str, &Expand) -> Value,
) -> Value {
    match (id, expand.nested(name)) {
        (None, _) => Value::Null,
        (Some(id), None) => Value::from(id),
        (Some(id), Some(inner)) => render_object(id, &inner),
    }
}

/// Builds a list object that has no further pages.
fn complete_list(data: Vec<Value>, url: String) -> Value {
    serde_json::json!({ "object": "list", "data": data, "has_more": false, "url": url })
}
