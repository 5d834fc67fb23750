//! Tests operator tasks while simulated buyers keep sending requests: node replacement, rolling restarts,
//! backup and restore.

mod backup;
mod backup_carts;
mod backup_events_and_archive;
mod backup_from_data;
mod backup_payments;
mod cluster_loss;
mod cluster_sizes;
mod concurrent_replacements;
mod disaster_recovery;
mod founding;
mod gateway_upgrades;
mod healing_room;
mod interrupted_replacements;
mod interrupted_restores;
mod late_volumes;
mod move_memory;
mod new_node_lost;
mod node_replacement;
mod refused_replacements;
mod replacement_steps;
mod restore_repeats;
mod rolling_restart;
mod scheduled_backups;
mod scheduled_backups_s3;
mod self_healing;
mod stuck_changes;
