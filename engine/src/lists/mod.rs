//! Lists of reservations and orders, newest first, built from state snapshots.
//!
//! The shard maintains no list indexes during apply. A reader takes a snapshot and indexes it: all records
//! the first time, and afterwards only the pages that changed (ADR 22).

mod cursor;
mod index;
mod record;
mod shard_lists;

pub use cursor::ListCursor;
pub use record::Filter;
pub use shard_lists::{Page, ShardLists, orders, reservations};
