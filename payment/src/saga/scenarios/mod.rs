//! Scenario tests for the saga core: how it handles each call outcome, and that no crash or fault loses or
//! duplicates a payment.

mod authorize;
mod crash;
mod external_changes;
mod fake_provider;
mod fixtures;
mod harness;
mod partial_refund;
mod payment_options;
mod recheck;
mod reservation_model;
mod scheduling;
mod settlement;
