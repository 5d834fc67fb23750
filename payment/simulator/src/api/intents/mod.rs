//! The simulator's payment intent endpoints: one module per API call, plus shared code for card authorization
//! and parameter parsing.

mod accepted_payment_methods;
mod authorize;
mod cancel;
mod capture;
mod confirm;
mod create;
mod params;
mod read;
mod status_checks;
mod update;

pub(crate) use authorize::complete_authentication;
pub(super) use cancel::cancel;
pub(super) use capture::capture;
pub(super) use confirm::parse_confirm_request;
pub(super) use create::create;
pub(super) use read::{list, retrieve, retrieve_with_publishable_key};
pub(super) use update::update;
