//! The checks and steps that both the commands' handlers and the features use.

pub(super) mod activation;
pub(super) mod cancel;
pub(super) mod cart_checks;
pub(super) mod claims;
pub(super) mod erasure_checks;
pub(super) mod order;
pub(super) mod product;
pub(super) mod refund;
pub(super) mod reservation_checks;
pub(super) mod reserve;
pub(super) mod returns;
pub(super) mod sale_terms;
