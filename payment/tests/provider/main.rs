//! Tests of the client, saga and reconciliation against a scripted HTTP server on loopback.

mod client;
mod fixtures;
mod reconcile;
mod reconcile_verify;
mod saga;
mod server;
