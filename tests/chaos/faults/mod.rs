//! Tests that each inject one kind of fault into a cluster of real processes.

mod cluster_status;
mod crashes;
mod delayed_duplicate;
mod disk_full;
mod divergence;
mod expiry;
mod failed_sync;
mod file_corruption;
mod follower_killed;
mod graceful_shutdown;
mod holds;
mod idempotency_key_reuse;
mod leader_paused;
mod log_volume;
mod lost_directory;
mod startup;
mod wall_clock;
mod webhook_delivery;
