//! Tests card payments end to end, with clusters of real server processes and a Stripe simulator.

mod cards;
mod client;
mod compensation;
mod dashboard;
mod disputes;
mod edits;
mod event_polling;
mod expired_authorizations;
mod payment_options;
mod proxy;
mod reconcile;
mod refunds;
mod refused_events;
mod refused_payments;
mod refused_products;
mod returns;
mod shop;
mod stripe_js;
mod three_d_secure;
