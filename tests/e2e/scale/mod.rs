//! Tests of replica placement, of adding and removing nodes, and of splitting a product's stock into lanes.

mod add_and_remove_nodes;
mod cached_reads;
mod follower_refusals;
mod from_one_node;
mod lanes;
mod lanes_backup;
mod remote_shard_reads;
mod replica_placement;
mod short_path;
