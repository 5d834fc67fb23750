//! Tests of replica placement, of adding and removing nodes, and of splitting a product's stock into lanes
//! (one share per shard).

mod cached_reads;
mod growth;
mod lanes;
mod lanes_backup;
mod placement;
mod reads;
