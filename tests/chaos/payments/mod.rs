//! Payments under node failures: between each provider call and its commit, and at random times combined with
//! provider faults.

mod buyers;
mod combined_faults;
mod coverage;
mod forger;
mod provider_faults;
mod session;
mod settlement;
mod unrecorded;
