//! Simulates the Stripe API, with a route table and one module per resource.
//!
//! A request is first parsed into an [`Operation`]. If parsing fails, nothing is executed, and no response is
//! stored under the request's idempotency key. Otherwise the operation runs as one transaction on the data of
//! the calling Stripe account.

mod charges;
mod confirmation_tokens;
mod customers;
mod disputes;
mod events;
mod intents;
mod operation;
mod pagination;
mod payment_methods;
mod radar;
mod refunds;
mod route;
mod webhook_endpoints;

pub(crate) use disputes::open_dispute;
pub(crate) use intents::complete_authentication;
pub(crate) use operation::{Operation, TargetIntent};
pub(crate) use radar::{close_review, issue_warning, open_review};
pub(crate) use route::{Route, execute_late_request, find_route};
pub(crate) use webhook_endpoints::{find_endpoint, replace_all_endpoints};
