//! Buyers and operators: sign-in, erasure, sessions, tokens and the activity log.

pub(crate) mod activity;
pub(crate) mod buyers;
pub(crate) mod email_sign_in;
pub(crate) mod session;
pub(crate) mod tokens;
