//! Network faults between nodes under load: partitions, delay, loss and connection resets.

mod alone;
mod bridge;
mod install;
mod one_way;
mod restarting;
mod rough;
mod sale;
mod stubborn;
