//! Buyers, the units that count against their limits, their accounts and sign-ins, and their erasures.

pub(crate) mod accounts;
pub(crate) mod buyer;
pub(crate) mod buyer_erasures;
pub(crate) mod purchase_limit_usage;
pub(crate) mod sign_ins;
