//! Tests card payments end to end, with clusters of real server processes and a Stripe simulator.

mod card_testing;
mod cards;
mod client;
mod compensating_refunds;
mod disputes;
mod do_not_ship;
mod event_polling;
mod expired_authorizations;
mod outbound_proxy;
mod payment_options;
mod product_returns;
mod reconcile;
mod refunds;
mod refused_events;
mod refused_payments;
mod refused_products;
mod reservation_edits;
mod shared_cluster;
mod stripe_dashboard;
mod stripe_js;
mod three_d_secure;
mod unknown_refunds;
