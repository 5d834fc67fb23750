//! Scenario tests for the saga core: how it handles each call outcome, and that no crash or fault loses or
//! duplicates a payment.

mod author;
mod authorize;
mod book;
mod crash;
mod ledger;
mod part;
mod recheck;
mod settle;
mod stage;
mod wait;
