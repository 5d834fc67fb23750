//! Placement, growth and lanes.

mod cached_reads;
mod growth;
mod lanes;
mod lanes_backup;
mod placement;
mod reads;
