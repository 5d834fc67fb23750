//! What operators keep beside products: the activity log, tokens, revocations and images.

pub(crate) mod activity;
pub(crate) mod revocations;
pub(crate) mod staff_tokens;
pub(crate) mod storefront;
