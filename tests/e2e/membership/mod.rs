//! Tests operator tasks while simulated buyers keep sending requests: node replacement, rolling restarts,
//! backup and restore.

mod backup;
mod backup_history;
mod backup_payments;
mod cluster_loss;
mod concurrent;
mod interrupted;
mod new_node_lost;
mod operator;
mod refused;
mod replaced;
mod rolling;
mod sizes;
