//! The generic containers that hold a shard's records and indexes. They know no record type.
//!
//! All of them grow in small steps, so that a large reallocation never stalls the shard. Those that hold records
//! use copy-on-write pages, so that a snapshot shares the pages instead of copying them.

pub(crate) mod chunked_vec;
pub(crate) mod hash_index;
pub(crate) mod hashing;
pub(crate) mod page;
pub(crate) mod page_directory;
pub(crate) mod paged_queue;
pub(crate) mod paged_slab;
pub(crate) mod slot_lists;

/// A record's index in its [`paged_slab::PagedSlab`].
pub(crate) type StorageSlot = u32;

pub(crate) const NO_SLOT: StorageSlot = StorageSlot::MAX;
