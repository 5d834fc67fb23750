//! Scenario tests of the payment saga's decision logic. They check how it handles each outcome of a call to
//! the payment provider, and that no crash or fault loses or duplicates a payment.

mod authorize;
mod call_scheduling;
mod crash;
mod external_changes;
mod fake_provider;
mod fixtures;
mod harness;
mod partial_refund;
mod payment_options;
mod refund_recheck;
mod reservation_model;
mod settlement;
mod unknown_refund;
