//! Tests that each inject one kind of fault into a cluster of real processes.

mod all_killed;
mod damage;
mod disk_full;
mod divergence;
mod events;
mod expiry;
mod failed_sync;
mod follower_killed;
mod forgery;
mod handover;
mod holds;
mod leader_killed;
mod leader_paused;
mod log_volume;
mod lost_directory;
mod older_copy;
mod readiness;
mod same_key;
mod sizes;
mod startup;
mod stopping;
mod succession;
mod told;
mod torn;
mod unread;
mod wall_clock;
