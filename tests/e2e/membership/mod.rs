//! Tests operator tasks while simulated buyers keep sending requests: node replacement, rolling restarts,
//! backup and restore.

mod backup;
mod backup_events_and_archive;
mod backup_payments;
mod cluster_loss;
mod cluster_sizes;
mod concurrent_replacements;
mod interrupted_replacements;
mod new_node_lost;
mod node_replacement;
mod refused_replacements;
mod replacement_helpers;
mod rolling_restart;
