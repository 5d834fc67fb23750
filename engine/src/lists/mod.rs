//! Lists of reservations and orders, newest first, built from state snapshots.
//!
//! Applying a command updates no list index. Instead, a reader takes a snapshot and indexes it. The first
//! pass indexes all records. Later passes index only the copy-on-write storage pages that changed. See
//! `docs/adr/0022-lists.md`.

mod cursor;
mod index;
mod record;
mod shard_lists;

pub use cursor::ListCursor;
pub use record::ListFilter;
pub use shard_lists::{ListPage, ShardLists, list_orders, list_reservations};
