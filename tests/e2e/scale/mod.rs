//! Tests of replica placement, of adding and removing nodes, and of lanes (a product's stock split over
//! shards).

mod cached_reads;
mod growth;
mod lanes;
mod lanes_backup;
mod placement;
mod reads;
