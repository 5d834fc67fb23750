//! Tests operator tasks under buyer load: node replacement, rolling restarts, backup and restore.

mod backup;
mod backup_paid;
mod beside;
mod interrupted;
mod lost;
mod newcomer_lost;
mod operator;
mod refused;
mod replaced;
mod rolling;
mod sizes;
mod unfounded;
