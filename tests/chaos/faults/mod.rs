//! Tests that each inject one kind of fault into a cluster of real processes.

mod all_killed;
mod cluster_status;
mod damage;
mod delayed_duplicate;
mod disk_full;
mod divergence;
mod events;
mod expiry;
mod failed_sync;
mod fast_failover;
mod follower_killed;
mod handover;
mod holds;
mod leader_killed;
mod leader_paused;
mod log_tampering;
mod log_volume;
mod lost_directory;
mod older_copy;
mod readiness;
mod same_key;
mod sizes;
mod startup;
mod stopping;
mod torn;
mod wall_clock;
