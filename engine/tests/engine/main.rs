//! Tests of the engine's public interface.

mod access;
mod added_fields;
mod after_sale;
mod archive;
mod archive_files;
mod cross_shard_listing;
mod erasure;
mod fixtures;
mod format_compatibility;
mod fuzz;
mod hold_runs;
mod lane_interleavings;
mod lanes;
mod limits;
mod mass_expiry;
mod model;
mod order_search;
mod outbox;
mod past_refusals;
mod property;
mod sample_access;
mod sample_shards;
mod script;
mod scripts;
mod snapshots;
