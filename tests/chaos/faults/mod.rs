//! Tests that each inject one kind of fault into a cluster of real processes.

mod cluster_status;
mod crashes;
mod damage;
mod delayed_duplicate;
mod disk_full;
mod divergence;
mod events;
mod expiry;
mod failed_sync;
mod follower_killed;
mod holds;
mod leader_paused;
mod log_volume;
mod lost_directory;
mod same_key;
mod startup;
mod stopping;
mod wall_clock;
