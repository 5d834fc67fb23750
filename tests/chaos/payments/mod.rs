//! Payments under node failures. Nodes fail either between a provider call and the commit of its result, or
//! at random times. The random failures are combined with provider faults, or with changes to reservations
//! and orders.

mod buyers;
mod combined_faults;
mod coverage;
mod forged_webhooks;
mod order_changes;
mod provider_faults;
mod session;
mod settlement;
mod uncommitted_result;
