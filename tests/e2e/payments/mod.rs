//! Tests provider payments with clusters of real processes and the provider simulator.

mod cards;
mod client;
mod compensation;
mod expired_authorizations;
mod proxy;
mod reconcile;
mod refunds;
mod refused_events;
mod refused_payments;
mod refused_products;
mod stripe_js;
