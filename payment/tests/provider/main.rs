//! Tests of the client, saga and reconciliation against a scripted HTTP server on loopback.

mod client;
mod reconcile;
mod saga;
mod second_look;
mod server;
mod shop;
