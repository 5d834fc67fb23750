//! Payments under node failures: between each provider call and its commit, and at random times combined with
//! provider faults.

#[path = "../../payments/sale.rs"]
mod sale;

mod books;
mod buyers;
mod forger;
mod tally;
mod troubles;
mod unrecorded;
mod visit;
mod whatever_fails;
