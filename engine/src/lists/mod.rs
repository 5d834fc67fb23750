//! Lists of reservations and orders, newest first, built from state snapshots.
//!
//! The shard maintains no list indexes during apply. A reader takes a snapshot and indexes it: all records
//! the first time, and afterwards only the pages that changed (ADR 22).

mod cursor;
mod entry;
mod filter;
mod index;
mod page;
mod record;
mod shard_lists;

pub use cursor::ListCursor;
pub use filter::Filter;
pub use page::{Page, orders, reservations};
pub use shard_lists::ShardLists;
