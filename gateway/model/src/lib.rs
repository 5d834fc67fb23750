//! The bodies and status words of the HTTP API, with their conversions from the engine's views. The gateway writes
//! the responses, and the command line, the load generator, imports and exports read them. The bodies in [`request`]
//! travel the other way.
//!
//! A client may be older or newer than its server. It ignores unknown fields, and keeps unknown [`Word`]s. A field that
//! an older server omits needs `#[serde(default)]`, with `#[schema(required)]` if this server always sends it.
//! If a client must notice its absence, it is an `Option` whose `value_type` is not.

mod access;
mod access_codes;
mod audit;
mod cancellation;
mod client_address;
mod cluster;
mod cluster_change;
mod cluster_problem;
pub mod diagnosis;
mod entry;
mod gate;
mod group;
mod operator;
mod order;
mod payment_audit;
mod product;
mod quota;
mod report;
pub mod request;
mod reservation;
mod sale_page;
mod sale_state;
pub mod schemas;
mod sink;
mod storefront;
mod times;
mod words;

use std::collections::BTreeMap;

pub use access::*;
pub use access_codes::*;
pub use audit::*;
pub use cancellation::*;
pub use client_address::*;
pub use cluster::*;
pub use cluster_change::*;
pub use cluster_problem::*;
use engine::Metadata;
pub use entry::*;
pub use gate::*;
pub use group::*;
pub use operator::*;
pub use order::*;
pub use payment_audit::*;
pub use product::*;
pub use quota::*;
pub use report::*;
pub use reservation::*;
pub use sale_page::*;
pub use sale_state::*;
use serde::{Deserialize, Serialize};
pub use sink::*;
pub use storefront::*;
pub use times::*;
pub use words::*;

/// A page of a list.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListPageJson<T> {
    pub data: Vec<T>,
    pub has_more: bool,
    pub next_cursor: Option<String>,
}

impl<T> ListPageJson<T> {
    /// Creates a page of an append-only list. It always has a cursor, so that the client can poll for new
    /// items.
    pub fn with_cursor(data: Vec<T>, has_more: bool, cursor: String) -> ListPageJson<T> {
        ListPageJson { data, has_more, next_cursor: Some(cursor) }
    }

    /// Creates a page of `items`. If there are more, `next_cursor` is the cursor of the last item.
    pub fn new<'a, I>(
        items: &'a [I],
        has_more: bool,
        cursor_of: impl Fn(&I) -> String,
        to_json: impl Fn(&'a I) -> T,
    ) -> ListPageJson<T> {
        let last = items.last().filter(|_| has_more);
        ListPageJson { data: items.iter().map(to_json).collect(), has_more, next_cursor: last.map(cursor_of) }
    }
}

fn metadata_map(metadata: &Metadata) -> BTreeMap<String, String> {
    metadata.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
