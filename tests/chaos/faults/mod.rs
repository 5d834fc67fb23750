//! Tests that each inject one kind of fault into a cluster of real processes.

mod cluster_status;
mod crashes;
pub(crate) mod damaged_last_frame;
mod delayed_duplicate;
mod disk_full;
mod doubt_during_a_move;
mod failed_fsync;
mod file_corruption;
mod follower_killed;
mod frozen_reads;
mod graceful_shutdown;
mod hold_expiry;
mod hold_polling;
mod idempotency_key_reuse;
mod lagging_leader;
mod leader_change;
mod leader_paused;
mod lost_data_directory;
mod lost_events;
mod sick_machines;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod slow_resolver;
mod stale_nodes;
mod startup_errors;
mod state_divergence;
mod unreachable_peer_logging;
mod unread_log;
mod wall_clock;
mod webhook_delivery;
