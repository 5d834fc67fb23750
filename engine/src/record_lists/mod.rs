//! Lists of reservations and orders, newest first, built from state snapshots.
//!
//! Applying a command updates no list index. Instead, the code that serves a list takes a snapshot and
//! indexes it. The first snapshot is indexed in full. In later snapshots, only the changed pages of the
//! copy-on-write storage are indexed. See `docs/adr/0022-lists.md`.

mod index;
mod record;
mod search;
mod search_index;
mod shard_cursors;
mod shard_lists;

pub use record::ListFilter;
pub use search::OrderSearch;
pub use shard_lists::{ListKind, ListPage, ShardListIndex, list_orders, list_reservations};

pub use crate::types::list_cursor::ListCursor;
pub use crate::types::text_folding::fold_text;
