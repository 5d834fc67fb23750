//! Placement, growth and lanes.

mod cached_reads;
mod growth;
mod lanes;
mod placement;
