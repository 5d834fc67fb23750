//! Network faults between nodes under load: partitions, delay, loss and connection resets.

mod bridge;
mod install;
mod isolation;
mod lossy;
mod one_way;
mod pinned_buyers;
mod restarting;
mod sale;
