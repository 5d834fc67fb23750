//! Tests of the client and reconciliation against a scripted HTTP server on loopback.

mod client;
mod fixtures;
mod reconcile;
mod reconcile_verify;
mod server;
