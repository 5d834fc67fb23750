//! Tests of the payment provider client, and of reconciling orders with the provider's payments. A scripted
//! HTTP server on loopback plays the provider.

mod client;
mod fixtures;
mod reconcile;
mod reconcile_recheck;
mod server;
mod stripe_mock;
